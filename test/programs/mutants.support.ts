// The mutants are spread over several files, which run in parallel.
import { expect, test } from 'vitest'
import type { AnyRound } from '../../lab/programs/families.ts'
import type { Lane } from '../../lab/programs/lane.ts'
import { allCellsMatching } from '../../lab/programs/matrix.ts'
import { hunt, roundFor } from '../../lab/programs/mutants/hunt.ts'
import type { AnyMutant, ProgramMutant } from '../../lab/programs/mutants/mutant.ts'
import { isScenarioHazard } from '../../lab/programs/scenarios/operations.ts'
import { SEED } from '../../lab/support/base/extent.ts'
import { TURNS } from '../../scripts/lib/turns.mjs'
import { OWN_BUILD, slowOn } from './programs.support.ts'

export const needsScenario = ({ hazard }: ProgramMutant): boolean => isScenarioHazard(hazard)

/** Each hunt bundles the package and starts a process, so they take turns in CI. */
function tagsOf(mutants: readonly AnyMutant[], index: number): string[] {
  const { server } = allCellsMatching(mutants[0]!.cell)[0]!
  return [...slowOn(server), TURNS[index % TURNS.length]!, ...mutants.flatMap(({ needs = [] }) => needs)]
}

export function testHunts(lane: () => Lane, mutants: readonly AnyMutant[]): void {
  for (const [index, mutant] of mutants.entries()) {
    test(`the generator finds ${mutant.name}`, { tags: tagsOf([mutant], index) }, async () => {
      expect(await hunt(mutant, lane(), SEED)).toContain(mutant.check)
    })
  }
}

/** A scenario that fails without a mutant would seem to find it, and the sample of the matrix has no scenarios. */
export function testControls(lane: () => Lane, mutants: readonly ProgramMutant[]): void {
  const groups = new Map<string, ProgramMutant[]>()
  for (const mutant of mutants.filter(needsScenario)) {
    const key = `${mutant.hazard} in ${mutant.cell}${mutant.isStrict === false ? ' without strict' : ''}`
    groups.set(key, [...(groups.get(key) ?? []), mutant])
  }
  for (const [index, [key, group]] of [...groups].entries()) {
    test(`the programs that find the mutants of ${key} pass without them`, { tags: tagsOf(group, index) }, async () => {
      const rounds = group.map((mutant) => roundFor(mutant, SEED))
      // Several mutants may have the same programs.
      const distinct = new Map(rounds.flatMap((round) => round.programs.map((each) => [JSON.stringify(each), each])))
      const round = { ...rounds[0], programs: [...distinct.values()] } as AnyRound
      const { violations, outcomes } = await lane().run(round, OWN_BUILD)
      expect(violations).toEqual([])
      expect(outcomes).toHaveLength(distinct.size)
    })
  }
}
