import { execFile, execFileSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdtempSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { packageVersion } from '../../src/base/package-files.ts'
import { plainEnvironment, program, root } from '../support/program.support.ts'
import { runFolder } from '../support/run-folder.support.ts'

/** Nothing of the npm that runs these tests may steer the npm of a user. */
export const env: NodeJS.ProcessEnv = {
  ...Object.fromEntries(Object.entries(plainEnvironment()).filter(([name]) => !/^npm_/i.test(name))),
  NODE_EXTRA_CA_CERTS: process.env.CONCORDAT_NPM_CA_CERTS,
}

export function run(cwd: string, command: string, ...args: readonly string[]): string {
  return execFileSync(command, args, { cwd, env, encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] }).trim()
}

export interface Ended {
  readonly code: number | string
  /** Both stdout and stderr. */
  readonly output: string
}

/** Runs a command that may fail. */
export function attempt(cwd: string, [command, ...args]: readonly string[], more = {}): Promise<Ended> {
  return new Promise((resolve) => {
    execFile(command!, args, { cwd, env: { ...env, ...more }, maxBuffer: 2 ** 26 }, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : (error.code ?? String(error.signal)), output: `${stdout}${stderr}`.trim() }),
    )
  })
}

/** Runs a command that must succeed. @returns its stdout and stderr */
export async function succeed(cwd: string, command: readonly string[], more = {}): Promise<string> {
  const { code, output } = await attempt(cwd, command, more)
  if (code !== 0) throw new Error(`${command.join(' ')} exited with code ${code}:\n${output}`)
  return output
}

/** The files of this checkout, committed or not, as a repository of one commit in `folder`. */
export function repository(folder: string): string {
  const git = join(folder, 'repository')
  run(folder, 'git', 'init', '--quiet', git)
  const inCheckout = ['--git-dir', join(git, '.git'), '--work-tree', root]
  run(root, 'git', ...inCheckout, 'add', '--all')
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost', '-c', 'commit.gpgSign=false']
  run(root, 'git', ...inCheckout, ...author, 'commit', '--quiet', '--message', 'all')
  return git
}

/** The build of this checkout, as `npm pack` makes it, in `folder`. Packing takes seconds, so a run's tests share the result. */
export function packed(folder: string): string {
  program()
  const name = `concordat-${packageVersion()}.tgz`
  const shared = join(runFolder(), name)
  if (!existsSync(shared)) {
    // Another worker must never read half of it.
    const draft = mkdtempSync(join(runFolder(), 'pack-'))
    run(root, 'npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', draft)
    renameSync(join(draft, name), shared)
  }
  copyFileSync(shared, join(folder, name))
  return join(folder, name)
}
