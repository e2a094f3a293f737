import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import { COMMAND_MS_MAX, type CommandEnd, CommandRunner } from './command-runner.support.ts'

export type { CommandEnd }

/** The repository. */
export const root = resolve(dirname(fileURLToPath(import.meta.url)), '../..')

const BUILT = join(root, 'bin/cli/main.js')
/** Each build removes it. */
const QUICK = join(root, 'dist/tests/concordat.cjs')

let checked = false

/**
 * The built `concordat` program. These tests run what users run, so an old build would prove nothing.
 *
 * @throws Error when `src` was changed after the last build
 */
export function program(): string {
  if (!checked && builtMs() < newestMs(join(root, 'src'))) {
    throw new Error('bin is missing or older than src: run `npm test`, which builds first, or `npm run build`')
  }
  checked = true
  return BUILT
}

/**
 * The same program for processes that tests start by the hundred, as arguments for Node: one file, made of the built modules and the
 * drivers, that starts with half the work.
 */
export function quickProgram(): readonly string[] {
  program()
  if (!existsSync(QUICK)) {
    const { outputFiles } = buildSync({
      stdin: {
        contents: "import { runCommandLine } from './command-line.js'\nrunCommandLine()",
        resolveDir: join(root, 'dist/operator/cli'),
      },
      bundle: true,
      write: false,
      format: 'cjs',
      platform: 'node',
      target: 'node26',
      minifyWhitespace: true,
      lineLimit: 160,
      legalComments: 'none',
      external: ['lmdb', 'mongodb', 'pg-native', 'postgres'],
      // Scripts with a code cache have no import().
      supported: { 'dynamic-import': false },
      define: { 'import.meta.url': 'moduleUrl' },
      banner: { js: "const moduleUrl = require('node:url').pathToFileURL(__filename).href" },
    })
    mkdirSync(dirname(QUICK), { recursive: true })
    // Another worker may be starting it: it must never read half of it.
    writeFileSync(`${QUICK}.${process.pid}`, outputFiles[0]!.contents)
    renameSync(`${QUICK}.${process.pid}`, QUICK)
  }
  return [join(root, 'test/support/quick-start.cjs'), QUICK]
}

/** Configuration for those processes. A new coordinator writes three files of its log to the disk, 48 MiB by default. */
export const SMALL_LOG = { raft: { segmentBytes: 4 * 1024 * 1024 } } as const

/** The same program with each module in a file of its own: what Node loads before it (`--import`) can change parts of it. */
export function programInModules(): string {
  program()
  return join(root, 'dist/operator/cli/main.js')
}

function builtMs(): number {
  return statSync(BUILT, { throwIfNoEntry: false })?.mtimeMs ?? 0
}

function newestMs(folder: string): number {
  let newest = 0
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) newest = Math.max(newest, newestMs(path))
    else if (!path.endsWith('.test.ts')) newest = Math.max(newest, statSync(path).mtimeMs)
  }
  return newest
}

export interface CommandOptions {
  readonly env?: Readonly<Record<string, string>>
  readonly cwd?: string
  /** A program to run instead of `concordat` itself: `concordat` and its arguments follow it. */
  readonly through?: readonly string[]
}

/** For a command that expects an answer: by default it waits for three seconds, and a busy machine may need more. */
export const LONG_TIMEOUT = ['--timeout', '120000'] as const

/** Commands that run until they are stopped. */
const LASTING = /^(serve|demo|participant kv)\b/

let runner: CommandRunner | undefined

/** Runs `concordat` with these arguments, not at a terminal, until it ends. */
export async function concordat(args: readonly string[], options: CommandOptions = {}): Promise<CommandEnd> {
  const isPlain = Object.keys(options).length === 0 && !LASTING.test(args.join(' '))
  if (!isPlain || runner?.isBusy === true) return inNewProcess(args, options)
  if (runner?.isGone !== false) runner = new CommandRunner(program(), plainEnvironment())
  return runner.run(args)
}

async function inNewProcess(args: readonly string[], options: CommandOptions): Promise<CommandEnd> {
  const [command = '', ...rest] = [...(options.through ?? []), process.execPath, program(), ...args]
  const child = spawn(command, rest, {
    env: { ...plainEnvironment(), ...options.env },
    cwd: options.cwd,
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: COMMAND_MS_MAX,
    killSignal: 'SIGKILL',
  })
  const words = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].setEncoding('utf8').on('data', (chunk: string) => {
      words[name] += chunk
    })
  }
  const [code] = (await once(child, 'close')) as [number | null]
  return { code, ...words }
}

/** The environment of an ordinary shell: nothing of the test runner's may steer the program. */
export function plainEnvironment(): NodeJS.ProcessEnv {
  const { FORCE_COLOR, NO_COLOR, NODE_OPTIONS, CONCORDAT_COORDINATORS, VITEST, NODE_ENV, ...rest } = process.env
  // With CI set, libraries guess that colours are wanted in pipes: ours must not.
  return { ...rest, CI: 'true' }
}
