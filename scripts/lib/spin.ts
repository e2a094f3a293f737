// Builds and runs Spin's verifier for the models in lab/models.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Check, Model } from '../../lab/models/searches.ts'
import { root } from './prepare.ts'

export interface Report {
  readonly result: 'holds' | 'violated' | 'inconclusive'
  readonly states: number
  /** The assertion that failed. */
  readonly property?: string
  /** Why the search is inconclusive. */
  readonly reason?: string
}

type Options = Record<'variant' | 'scenario' | 'checked', Map<string, number>>

const MODELS = {
  fleet: { folder: join(root, 'lab/models'), main: 'commit.pml' },
  deciding: { folder: join(root, 'lab/models/deciding'), main: 'deciding.pml' },
  shards: { folder: join(root, 'lab/models/shards'), main: 'shards.pml' },
  services: { folder: join(root, 'lab/models/services'), main: 'services.pml' },
  keys: { folder: join(root, 'lab/models/keys'), main: 'keys.pml' },
  serializable: { folder: join(root, 'lab/models/serializable'), main: 'serializable.pml' },
}
const MEMORY_MB_MAX = 3500
const PROGRESS_STATES_MIN = 1_000_000
/** Every step reads shared state, so partial order reduction gains nothing. */
const COMPILER_FLAGS = ['-w', '-DSAFETY', '-DNOREDUCE', '-DNOCOMP', `-DMEMLIM=${MEMORY_MB_MAX}`]

/** The numbers that options.pml gives to the names of each group: `variant`, `scenario` and `checked`. */
export function modelOptions(model: Model): Options {
  const options: Options = { variant: new Map(), scenario: new Map(), checked: new Map() }
  const source = readFileSync(join(MODELS[model].folder, 'options.pml'), 'utf8')
  for (const [, name, group, number] of source.matchAll(/^#define (?:CHECK_)?(\w+) +\((\w+) (?:==|&) (\d+)\)/gm)) {
    options[group as keyof Options].set(name!.toLowerCase().replaceAll('_', '-'), Number(number))
  }
  return options
}

/**
 * Interprets the verifier's output. The verifier exits with code 0 and reports "errors: 0" even after a partial search,
 * so `holds` needs the report of a full search without any warning.
 */
export function readReport(output: string, exitCode: number | string): Report {
  const states = Number(/^ *([\d.e+]+) states, stored/m.exec(output)?.[1] ?? 0)
  const errors = /errors: (\d+)/.exec(output)?.[1]
  const inconclusive = (reason: string): Report => ({ result: 'inconclusive', reason, states })
  if (exitCode !== 0 || errors === undefined) return inconclusive(`the verifier failed (${exitCode})`)
  if (errors !== '0') {
    const error = /^pan:\d+: (.*?)(?: \(at depth \d+\))?$/m.exec(output)?.[1] ?? 'an unknown error'
    const assertion = /^assertion violated (\w+)$/.exec(error)?.[1]
    if (assertion === undefined) return inconclusive(error)
    return { result: 'violated', property: assertion.replaceAll('_', '-'), states }
  }
  const warning = /max search depth too small|out of memory|reached -DMEMLIM bound|Search not completed/.exec(output)
  if (warning !== null) return inconclusive(warning[0])
  if (!/^Full statespace search/m.test(output)) return inconclusive('the search was not exhaustive')
  return { result: 'holds', states }
}

/** Whether a search had the result that `check` requires. A violation of another property does not count. */
export function isExpected(check: Pick<Check, 'expected' | 'properties'>, report: Report): boolean {
  return report.result === check.expected && (report.result === 'holds' || check.properties.includes(report.property!))
}

/** A verifier in a folder of its own. It runs one program at a time. */
export class Verifier {
  readonly #folder: string
  readonly #signal: AbortSignal
  #options: Options | undefined
  #isOptimized = false
  /** The programs that have been compiled for the current model. */
  readonly #compiled = new Set<string>()

  /** @param signal kills the running program; the current call then rejects, after the program has ended */
  constructor(folder: string, signal: AbortSignal) {
    this.#folder = folder
    this.#signal = signal
  }

  /** Replaces the previous model. */
  async load(model: Model, isOptimized: boolean): Promise<void> {
    const { folder, main } = MODELS[model]
    this.#options = modelOptions(model)
    this.#isOptimized = isOptimized
    this.#compiled.clear()
    for (const name of readdirSync(folder)) {
      if (name.endsWith('.pml')) copyFileSync(join(folder, name), join(this.#folder, name))
    }
    await this.#succeed('spin', ['-Pcc -E -x c', '-a', main])
  }

  /**
   * Compiles the verifier for a check, unless it exists. Breadth first finds the shortest counterexample, and depth first
   * exhausts a large search in half the time.
   */
  async compile({ isQuick, expected }: Check): Promise<string> {
    const isDepthFirst = !isQuick && expected === 'holds'
    const program = isDepthFirst ? './depth-first' : './breadth-first'
    if (!this.#compiled.has(program)) {
      const flags = isDepthFirst ? ['-O2'] : ['-DBFS', this.#isOptimized ? '-O1' : '-O0']
      await this.#succeed('cc', [...COMPILER_FLAGS, ...flags, '-o', program, 'pan.c'])
      this.#compiled.add(program)
    }
    return program
  }

  /** @param onStates receives the number of states so far, during a long search */
  async search(check: Check, onStates: (states: number) => void): Promise<Report> {
    // The hash table's size affects only the speed. A large one takes longer to clear than a small search to run.
    const hashBits = check.isQuick ? 20 : 24
    const program = await this.compile(check)
    const { output, exitCode } = await this.#run(program, ['-E', '-n', `-w${hashBits}`], this.#env(check), (chunk) => {
      const states = Number(/States= *([\d.e+]+)/.exec(chunk)?.[1])
      if (states >= PROGRESS_STATES_MIN) onStates(states)
    })
    return readReport(output, exitCode)
  }

  /** The steps of the counterexample that the last search found. */
  async trace(check: Check): Promise<string[]> {
    const { output } = await this.#run(await this.compile(check), ['-r', '-S', '-w10'], this.#env(check))
    return output
      .split('\n')
      .filter((line) =>
        /^(client|another client|database \d|log \d|tables \d|service \d|recovery|cleaner)\b/.test(line),
      )
  }

  #env({ variant, scenario, properties }: Check): NodeJS.ProcessEnv {
    return {
      MODEL_VARIANT: this.#sum('variant', variant === undefined ? [] : [variant]),
      MODEL_SCENARIO: this.#sum('scenario', scenario),
      MODEL_CHECKED: this.#sum('checked', properties),
    }
  }

  #sum(group: keyof Options, names: readonly string[]): string {
    let sum = 0
    for (const name of names) {
      const number = this.#options![group].get(name)
      if (number === undefined) throw new Error(`options.pml does not define "${name}" in the group "${group}"`)
      sum |= number
    }
    return String(sum)
  }

  async #succeed(program: string, args: readonly string[]): Promise<void> {
    const { output, exitCode } = await this.#run(program, args)
    if (exitCode !== 0) throw new Error(`${program} failed (${exitCode}):\n${output}`)
  }

  async #run(
    program: string,
    args: readonly string[],
    env: NodeJS.ProcessEnv = {},
    onOutput?: (chunk: string) => void,
  ): Promise<{ output: string; exitCode: number | string }> {
    this.#signal.throwIfAborted()
    // In its own process group, so that one signal also ends the compiler's child processes.
    const child = spawn(program, args, {
      cwd: this.#folder,
      // A search reads its memory at random, which is faster with huge pages.
      env: { GLIBC_TUNABLES: 'glibc.malloc.hugetlb=1', ...process.env, ...env, TMPDIR: this.#folder },
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    })
    const kill = () => killGroup(child.pid!)
    this.#signal.addEventListener('abort', kill)
    let output = ''
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (chunk: string) => {
        output += chunk
        onOutput?.(chunk)
      })
    }
    try {
      const [code, signal] = await once(child, 'close')
      this.#signal.throwIfAborted()
      return { output, exitCode: code ?? signal }
    } finally {
      this.#signal.removeEventListener('abort', kill)
    }
  }
}

function killGroup(pid: number): void {
  try {
    process.kill(-pid, 'SIGKILL')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}
