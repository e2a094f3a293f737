import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { applyEdit, type Mutant } from './index.ts'

/** The result of one mutant. */
export interface MutantResult {
  readonly mutant: Mutant
  /** The failed check; undefined when the mutant was not found in time. */
  readonly check: string | undefined
  readonly what: string
  readonly seed: number | undefined
  /** The number of runs. */
  readonly seeds: number
  readonly seconds: number
  /** Seeds that also fail without the mutant. */
  readonly broken: readonly number[]
}

interface SeedFailure {
  readonly seed: number
  readonly check: string
  readonly what: string
}

/** The part of the output of `npm run sim -- --json` that is used here. */
interface CampaignReport {
  readonly runs: number
  readonly failures: readonly SeedFailure[]
}

const COPIED = ['src', 'lab', 'package.json', 'tsconfig.json'] as const
/** The simulator without a mutant, and with one. Two levels deep, because the server reads `../../package.json`. */
const ORIGINAL = 'bundles/original'
const MUTATED = 'bundles/mutated'

/** Runs mutants, one at a time, in a copy of the sources. */
export class MutantRunner {
  readonly #directory: string
  #child: ChildProcess | undefined

  /** @param directory an empty directory, which the caller removes */
  constructor(root: string, directory: string) {
    this.#directory = directory
    for (const name of COPIED) cpSync(join(root, name), join(directory, name), { recursive: true })
    symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'))
    this.#bundle(ORIGINAL)
  }

  /**
   * Simulates seeds until one fails that passes without the mutant, or until `minutes` are over. A seed that fails
   * without the mutant as well shows a bug in the program or the simulator, and is listed in `broken`.
   */
  async hunt(mutant: Mutant, minutes: number): Promise<MutantResult> {
    const begun = performance.now()
    const spentMinutes = (): number => (performance.now() - begun) / 60_000
    const broken: number[] = []
    let seeds = 0
    let from = 1
    let found: SeedFailure | undefined
    this.#bundleMutant(mutant)
    while (found === undefined && spentMinutes() < minutes) {
      const { runs, failures } = await this.#campaign(mutant, from, minutes - spentMinutes())
      seeds += runs
      const [first] = failures
      if (first === undefined) break
      if (await this.#fails(mutant, first.seed)) broken.push(first.seed)
      else found = first
      from += runs
    }
    const what = found?.what.split('\n')[0] ?? ''
    return { mutant, check: found?.check, what, seed: found?.seed, seeds, seconds: spentMinutes() * 60, broken }
  }

  /** Ends the running campaign. */
  stop(): void {
    this.#child?.kill('SIGKILL')
  }

  /** Bundles the sources with the mutant's edits, and restores them. */
  #bundleMutant({ edits }: Mutant): void {
    const originals = new Map<string, string>()
    try {
      for (const edit of edits) {
        const path = join(this.#directory, edit.file)
        const source = readFileSync(path, 'utf8')
        if (!originals.has(path)) originals.set(path, source)
        writeFileSync(path, applyEdit(source, edit))
      }
      this.#bundle(MUTATED)
    } finally {
      for (const [path, source] of originals) writeFileSync(path, source)
    }
  }

  /** A mutant needs four processes. From TypeScript, each would take seconds to start: longer than most searches. */
  #bundle(outdir: string): void {
    buildSync({
      absWorkingDir: this.#directory,
      entryPoints: { main: 'lab/sim/cli/main.ts', worker: 'lab/sim/campaign/worker.ts' },
      outdir,
      bundle: true,
      packages: 'external',
      platform: 'node',
      format: 'esm',
      logLevel: 'error',
    })
  }

  async #campaign({ profile = 'databases' }: Mutant, from: number, minutes: number): Promise<CampaignReport> {
    const limits = [
      '--profile',
      profile,
      '--from',
      String(from),
      '--minutes',
      String(minutes),
      '--jobs',
      '1',
      '--failures',
      '1',
    ]
    const { code, output, errors } = await this.#simulate(MUTATED, [...limits, '--no-shrink', '--json'])
    // 3: the campaign missed required marks. That is fine here, because a mutant may prevent a rare branch.
    if (code === 0 || code === 1 || code === 3) return JSON.parse(output) as CampaignReport
    throw new Error(`the simulator ended with ${code}: ${errors.trim().slice(-2000)}`)
  }

  async #fails({ profile = 'databases' }: Mutant, seed: number): Promise<boolean> {
    const { code } = await this.#simulate(ORIGINAL, [
      '--profile',
      profile,
      '--from',
      String(seed),
      '--seeds',
      '1',
      '--jobs',
      '1',
      '--no-shrink',
      '--json',
    ])
    return code === 1
  }

  async #simulate(
    bundle: string,
    flags: readonly string[],
  ): Promise<{ code: number | null; output: string; errors: string }> {
    const main = join(this.#directory, bundle, 'main.js')
    const child = spawn(process.execPath, [main, ...flags], {
      cwd: this.#directory,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.#child = child
    let output = ''
    let errors = ''
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      output += chunk
    })
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
      errors += chunk
    })
    const [code] = (await once(child, 'close')) as [number | null]
    return { code, output, errors }
  }
}
