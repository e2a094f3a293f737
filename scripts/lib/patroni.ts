// Patroni for the failover tests. It comes from PyPI, because Debian's package sets up a service.
import { spawnSync } from 'node:child_process'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CACHE } from './cache.ts'
import { installPackages } from './debian.ts'
import { run } from './unstable.ts'

const PACKAGE = 'patroni[etcd3,psycopg2-binary]==5.0.0'
const FOLDER = join(CACHE, 'patroni-5')
/** A virtual environment can't be renamed, so this file says that it is complete. */
const MARK = join(FOLDER, '.complete')
/** Not the one on PATH, which may be in root's home: servers run as `nobody`. */
const PYTHON = '/usr/bin/python3'

/** Patroni's program if it was installed before. */
export function installedPatroni(): string | undefined {
  return existsSync(MARK) ? join(FOLDER, 'bin/patroni') : undefined
}

export function installPatroni(): void {
  if (spawnSync(PYTHON, ['-c', 'import ensurepip']).status !== 0) installPackages(['python3', 'python3-venv'])
  rmSync(FOLDER, { recursive: true, force: true })
  run(PYTHON, ['-m', 'venv', FOLDER])
  run(join(FOLDER, 'bin/pip'), ['install', '--quiet', '--disable-pip-version-check', PACKAGE])
  run(join(FOLDER, 'bin/patroni'), ['--version'])
  writeFileSync(MARK, '')
}
