import { WorkerPool } from '../campaign/worker-pool.ts'
import type { Profile } from '../faults/plan.ts'
import type { Mutant } from './index.ts'
import RECORDED from './seeds.json' with { type: 'json' }

/** The default limit of runs for one mutant. */
export const SEEDS_MAX = 1_000

/** A run that failed a check. */
export interface Finding {
  readonly seed: number
  readonly check: string
  readonly what: string
}

export interface HuntResult {
  /** Undefined if no run failed. */
  readonly found: Finding | undefined
  readonly runs: number
  /** Runs that also fail without the mutant. Each shows a bug in the product or in the simulator. */
  readonly broken: readonly Finding[]
}

/** Hunts mutants, one at a time. The same sources always give the same result. */
export class MutantHunter implements Disposable {
  readonly #original = new WorkerPool(1, [])
  /** Many mutants are found by the same seed, which runs only once without them. */
  readonly #withoutMutant = new Map<string, Promise<Finding | undefined>>()

  /** Simulates the mutant's recorded seed, and then 1, 2, 3 …, until one fails that passes without the mutant. */
  async hunt({ name, profile = 'databases' }: Mutant, seedsMax = SEEDS_MAX): Promise<HuntResult> {
    const recorded = (RECORDED as Readonly<Record<string, number>>)[name] ?? 1
    const seeds = new Set([recorded, ...Array.from({ length: seedsMax }, (_, index) => index + 1)])
    using mutated = new WorkerPool(1, ['--import', `${import.meta.resolve('./plant.ts')}?mutant=${name}`])
    const broken: Finding[] = []
    let runs = 0
    for (const seed of seeds.values().take(seedsMax)) {
      runs++
      const found = await simulateIn(mutated, profile, seed)
      if (found === undefined) continue
      const original = () => simulateIn(this.#original, profile, seed)
      const failure = await this.#withoutMutant.getOrInsertComputed(`${profile} ${seed}`, original)
      if (failure === undefined) return { found, runs, broken }
      broken.push(failure)
    }
    return { found: undefined, runs, broken }
  }

  [Symbol.dispose](): void {
    this.#original[Symbol.dispose]()
  }
}

async function simulateIn(pool: WorkerPool, profile: Profile, seed: number): Promise<Finding | undefined> {
  const requests = [{ seed, overrides: { profile } }]
  let finding: Finding | undefined
  await pool.run(
    () => requests.pop(),
    (answer) => {
      if (answer.kind === 'broken') throw new Error(`the simulator itself failed at seed ${seed}: ${answer.error}`)
      const { failure } = answer.report
      finding = failure && { seed, check: failure.check, what: failure.what.split('\n')[0]! }
    },
  )
  return finding
}
