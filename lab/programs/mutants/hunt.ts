import { generateAnyRound } from '../families.ts'
import { Lane, OWN_ENTRY, type Target } from '../lane.ts'
import { type AnyCell, allCellsMatching } from '../matrix.ts'
import type { Violation } from '../oracle.ts'
import type { Mutant } from './mutants.ts'

const ROUNDS_MAX = 8
const ROUND_PROGRAMS = 30
/** Some mutants hang, so it is short. It must exceed the five seconds after which Concordat ends a wait by itself. */
const PATIENCE_MS = 10_000

export type HuntResult =
  /** The mutant's check has failed in a round that passes without it. */
  | { readonly kind: 'caught'; readonly seed: number; readonly violation: Violation }
  /** That round also fails without the mutant, which shows a bug in the product or in the oracle. */
  | { readonly kind: 'broken'; readonly seed: number; readonly violation: Violation }
  | { readonly kind: 'survived'; readonly otherChecks: readonly string[] }

export function cellOf({ cell }: Mutant): AnyCell {
  return allCellsMatching(cell)[0]!
}

export function describeResult(result: HuntResult): string {
  if (result.kind === 'survived')
    return `SURVIVED; other checks that failed: ${result.otherChecks.join(', ') || 'none'}`
  const { check, what } = result.violation
  const note = result.kind === 'broken' ? ', WITHOUT THE MUTANT' : ''
  return `seed ${result.seed}${note}: ${check}: ${what.split('\n', 1)[0]!.slice(0, 100)}`
}

/** Hunts mutants, one at a time. */
export class MutantHunter implements AsyncDisposable {
  /** Each has its own servers, so that what a mutant leaves behind cannot fail the control. */
  readonly #mutated = new Lane()
  readonly #control = new Lane()

  async hunt(mutant: Mutant): Promise<HuntResult> {
    const { name, hazard, check, programs = ROUND_PROGRAMS } = mutant
    const otherChecks = new Set<string>()
    for (let seed = 1; seed <= ROUNDS_MAX; seed++) {
      const round = generateAnyRound(cellOf(mutant), seed, programs, { only: [hazard] })
      const { violations, outcomes } = await this.#mutated.run(round, targetWith(name))
      // A worker that has exited proves nothing: the edit may be a syntax error.
      const violation = violations.find((each) => each.check === check && outcomes.length > 0)
      if (violation !== undefined) {
        const [unrelated] = (await this.#control.run(round, targetWith(''))).violations
        return unrelated ? { kind: 'broken', seed, violation: unrelated } : { kind: 'caught', seed, violation }
      }
      for (const each of violations) otherChecks.add(each.check)
    }
    return { kind: 'survived', otherChecks: [...otherChecks] }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#mutated.close(), this.#control.close()])
  }
}

function targetWith(mutant: string): Target {
  return { entry: OWN_ENTRY, patienceMs: PATIENCE_MS, preload: `${import.meta.resolve('./plant.ts')}?mutant=${mutant}` }
}
