// etcd's server for the test suites. This file is JavaScript, because the check of released data searches only those for `fetchedEtcd`.
import { unpackedProgram, unpackPackage } from './debian.ts'
import { unstableApt } from './unstable.ts'

const PROGRAM = 'usr/bin/etcd'

/** etcd's server program if it was fetched before. */
export function fetchedEtcd() {
  return unpackedProgram('etcd', PROGRAM)
}

/** Prefers Debian unstable, because stable releases lag by years. Its etcd may need a newer C library than this machine has. */
export function fetchEtcd() {
  try {
    unpackPackage('etcd', 'etcd-server', PROGRAM, (args, cwd) => unstableApt('apt-get', args, cwd))
  } catch {
    unpackPackage('etcd', 'etcd-server', PROGRAM)
  }
}
