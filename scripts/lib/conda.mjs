// Programs that the long run takes from conda-forge.
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { hasProgram } from './debian.mjs'
import { run } from './unstable.mjs'

const cache =
  process.getuid?.() === 0
    ? '/var/cache/concordat'
    : join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'concordat')
/** A conda environment can't be renamed, so this file says that it is complete. */
const MARK = '.complete'

/** The path of a program in the environment `name`, if that was installed before. */
export function condaProgram(name, program) {
  return existsSync(join(cache, name, MARK)) ? join(cache, name, 'bin', program) : undefined
}

/**
 * Installs the package `spec` into the environment `name`, and checks that its `program` runs.
 *
 * @returns whether that succeeded
 */
export function installFromConda(name, spec, program) {
  if (!hasProgram('micromamba')) return false
  console.error(`concordat: fetching ${spec} from conda-forge …`)
  const folder = join(cache, name)
  try {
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
      spec,
    ])
    run(join(folder, 'bin', program), ['--version'])
    writeFileSync(join(folder, MARK), '')
    return true
  } catch (error) {
    console.error(`concordat: that failed: ${error.message}`)
    return false
  }
}
