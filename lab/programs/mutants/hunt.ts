import { type AnyRound, generateAnyRound } from '../families.ts'
import type { Lane } from '../lane.ts'
import { allCellsMatching } from '../matrix.ts'
import type { Check } from '../oracle.ts'
import type { AnyMutant } from './mutant.ts'
import type { SourceCopy } from './source-copy.ts'

const ROUND_PROGRAMS = 40
/** A few programs find most mutants. */
const FIRST_ROUND_PROGRAMS = 12
/** How many programs may be generated to find one of a rare shape. */
const CANDIDATES_MAX = 500
const ROUNDS_MAX = 100
/** Mutants may hang, so the first limit is short. On a busy machine it could end every round early, so it doubles after each hang. */
const PATIENCE_MS = 3_000
const PATIENCE_MS_MAX = 30_000
/** A mutant's worker lives for a second or two, in which optimizing costs more than it saves. */
const FLAGS = ['--no-opt', '--no-maglev']
/** A leak or an uncaught exception belongs to no single program. */
const CHECKS_OF_ROUND: readonly Check[] = ['leaked-connection', 'left-in-transaction', 'crash']

/** Runs generated programs against a mutant until one fails the expected check. @returns all checks that failed */
export function hunt(mutant: AnyMutant, copy: SourceCopy, lane: Lane, seed: number): Promise<Check[]> {
  // The next mutant has the same path, so it needs a new worker.
  return copy.withMutant(mutant, () => search(mutant, copy.entry, lane, seed).finally(() => lane.stopWorker()))
}

async function search(mutant: AnyMutant, entry: string, lane: Lane, seed: number): Promise<Check[]> {
  const failed = new Set<Check>()
  let patienceMs = mutant.patienceMs ?? PATIENCE_MS
  for (let index = 0; index < ROUNDS_MAX && !failed.has(mutant.check); index++) {
    const round = roundFor({ ...(index === 0 && { roundPrograms: FIRST_ROUND_PROGRAMS }), ...mutant }, seed + index)
    const { violations, outcomes } = await lane.run(round, { entry, flags: FLAGS, patienceMs })
    if (violations.some(({ check }) => check === 'hang')) patienceMs = Math.min(2 * patienceMs, PATIENCE_MS_MAX)
    // A mutant that cannot even start proves nothing.
    for (const { check, program } of outcomes.length > 0 ? violations : [])
      if (program !== undefined || CHECKS_OF_ROUND.includes(check)) failed.add(check)
  }
  return [...failed]
}

/** Generates the programs with which a hunt searches for a mutant. */
export function roundFor(
  { cell, hazard, shape, isStrict = true, roundPrograms = ROUND_PROGRAMS }: AnyMutant,
  seed: number,
): AnyRound {
  // A larger count only appends programs, and most shapes need far fewer candidates than the maximum.
  for (let candidates = 1; ; candidates = Math.min(4 * candidates, CANDIDATES_MAX)) {
    const focus = { only: [hazard], isStrict }
    const round = generateAnyRound(allCellsMatching(cell)[0]!, seed, candidates * roundPrograms, focus)
    // The mutant's cell determines the family of both the round and the shape.
    const programs = round.programs.filter((program) => shape?.(program as never) ?? true).slice(0, roundPrograms)
    if (programs.length === roundPrograms || candidates === CANDIDATES_MAX) return { ...round, programs } as AnyRound
  }
}
