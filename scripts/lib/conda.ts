// Programs from conda-forge, which has the servers and versions that Debian lacks.
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CACHE } from './cache.ts'
import { hasProgram } from './debian.ts'
import { run } from './unstable.ts'

/** A conda environment can't be renamed, so this file says that it is complete. */
const MARK = '.complete'

/** The path of a program in the environment `name`, if that was installed before. */
export function condaProgram(name: string, program: string): string | undefined {
  return existsSync(join(CACHE, name, MARK)) ? join(CACHE, name, 'bin', program) : undefined
}

/**
 * Installs one package or several into the environment `name`, and checks that its `program` runs with the arguments `check`.
 *
 * @throws an error that says why that failed
 */
export function installFromConda(
  name: string,
  spec: string | readonly string[],
  program: string,
  check: readonly string[] = ['--version'],
): void {
  if (!hasProgram('micromamba')) throw new Error('micromamba is not on PATH')
  const folder = join(CACHE, name)
  rmSync(folder, { recursive: true, force: true })
  const channel = ['--override-channels', '-c', 'conda-forge']
  run('micromamba', ['create', '--yes', '--quiet', '--prefix', folder, ...channel, ...[spec].flat()])
  run(join(folder, 'bin', program), check)
  writeFileSync(join(folder, MARK), '')
}
