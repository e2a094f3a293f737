// The mutants are spread over several files, which run in parallel.

import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { AnyRound } from '../../lab/programs/families.ts'
import type { Lane } from '../../lab/programs/lane.ts'
import { allCellsMatching } from '../../lab/programs/matrix.ts'
import { hunt, roundFor } from '../../lab/programs/mutants/hunt.ts'
import type { AnyMutant, ProgramMutant } from '../../lab/programs/mutants/mutant.ts'
import { SourceCopy } from '../../lab/programs/mutants/source-copy.ts'
import { isScenarioHazard } from '../../lab/programs/scenarios/operations.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { runFolder } from '../support/run-folder.support.ts'
import { OWN_BUILD, slowOn } from './programs.support.ts'

/** A hunt tests the generator rather than the product. The long run has all, and other runs a seeded sample. */
const STRIDE = amount(8, 1)

export const needsScenario = ({ hazard }: ProgramMutant): boolean => isScenarioHazard(hazard)

function tagsOf(mutants: readonly AnyMutant[]): string[] {
  return [...slowOn(allCellsMatching(mutants[0]!.cell)[0]!.server), ...mutants.flatMap(({ needs = [] }) => needs)]
}

export function testHunts(lane: () => Lane, mutants: readonly AnyMutant[]): void {
  let copy: SourceCopy | undefined
  for (const mutant of mutants.filter((_, index) => (index + SEED) % STRIDE === 0)) {
    test(`the generator finds ${mutant.name}`, { tags: tagsOf([mutant]) }, async () => {
      copy ??= new SourceCopy(mkdtempSync(join(runFolder(), 'mutant-')))
      expect(await hunt(mutant, copy, lane(), SEED)).toContain(mutant.check)
    })
  }
}

/** A scenario that fails without a mutant would seem to find it, and CI's sample of the matrix has no scenarios. */
export function testControls(lane: () => Lane, mutants: readonly ProgramMutant[]): void {
  const groups = new Map<string, ProgramMutant[]>()
  for (const mutant of mutants.filter(needsScenario)) {
    const key = `${mutant.hazard} in ${mutant.cell}${mutant.isStrict === false ? ' without strict' : ''}`
    groups.set(key, [...(groups.get(key) ?? []), mutant])
  }
  for (const [key, group] of groups) {
    test(`the programs that find the mutants of ${key} pass without them`, { tags: tagsOf(group) }, async () => {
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
