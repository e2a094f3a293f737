import { WorkerPool } from '../campaign/worker-pool.ts'
import type { Profile } from '../faults/plan.ts'
import { sceneOf } from '../faults/targeted-scenes.ts'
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

  /** Simulates seeds until one fails that passes without the mutant. */
  async hunt(mutant: Mutant, seedsMax = SEEDS_MAX): Promise<HuntResult> {
    const { name, profile = 'databases' } = mutant
    using mutated = new WorkerPool(1, ['--import', `${import.meta.resolve('./plant.ts')}?mutant=${name}`])
    const broken: Finding[] = []
    let runs = 0
    for (const seed of seedsOf(mutant).take(seedsMax)) {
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

/** The recorded seed, and then 1, 2, 3 …. If the mutant has a scene, only the seeds with that scene. */
function* seedsOf({ name, scene }: Mutant): Generator<number> {
  const recorded = (RECORDED as Readonly<Record<string, number>>)[name]
  if (recorded !== undefined) yield recorded
  for (let seed = 1; ; seed++) if (seed !== recorded && (scene === undefined || sceneOf(seed) === scene)) yield seed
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
