// MongoDB's server for the long run. Debian has none, so it comes from conda-forge.
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { hasProgram } from './debian.mjs'
import { run } from './unstable.mjs'

const folder =
  process.getuid?.() === 0
    ? '/var/cache/concordat/mongodb'
    : join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'concordat/mongodb')
const program = join(folder, 'bin/mongod')
/** A conda environment can't be renamed, so this file says that it is complete. */
const mark = join(folder, '.complete')

/** MongoDB's server program if it was fetched before. */
export function fetchedMongodb() {
  return existsSync(mark) ? program : undefined
}

/** Makes sure that the suites find a mongod. Says how to get one where that fails; then they are skipped. */
export function ensureMongodb() {
  if (process.env.CONCORDAT_MONGOD || fetchedMongodb() || hasProgram('mongod')) return
  if (hasProgram('micromamba')) {
    console.error('concordat: fetching MongoDB for its suites from conda-forge …')
    try {
      return fetch()
    } catch (error) {
      console.error(`concordat: that failed: ${error.message}`)
    }
  }
  console.error('concordat: the MongoDB suites are skipped. Install micromamba, or name a mongod in CONCORDAT_MONGOD')
}

function fetch() {
  rmSync(folder, { recursive: true, force: true })
  run('micromamba', [
    'create',
    '--yes',
    '--quiet',
    '--prefix',
    folder,
    '--override-channels',
    '-c',
    'conda-forge',
    'mongodb',
  ])
  run(program, ['--version'])
  writeFileSync(mark, '')
}
