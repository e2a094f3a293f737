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
  let made: SourceCopy | undefined
  const copy = (): SourceCopy => (made ??= new SourceCopy(mkdtempSync(join(runFolder(), 'mutant-'))))
  // The sample of a short list could be empty.
  const sample = mutants.filter((_, index) => mutants.length < STRIDE || (index + SEED) % STRIDE === 0)
  for (const mutant of sample) {
    test(`the generator finds ${mutant.name}`, { tags: tagsOf([mutant]) }, async () => {
      expect(await hunt(mutant, copy(), lane(), SEED)).toContain(mutant.check)
    })
  }
  // A broken copy, or an edit that stays in it, would seem to be every mutant.
  const last = sample.at(-1)!
  test('the copy of the source passes after the last mutant is removed', { tags: tagsOf([last]) }, () =>
    expectPass(lane(), [last], copy().entry),
  )
}

/** A scenario that fails without a mutant would seem to find it, and CI's sample of the matrix has no scenarios. */
export function testControls(lane: () => Lane, mutants: readonly ProgramMutant[]): void {
  const groups = new Map<string, ProgramMutant[]>()
  for (const mutant of mutants.filter(needsScenario)) {
    const key = `${mutant.hazard} in ${mutant.cell}${mutant.isStrict === false ? ' without strict' : ''}`
    groups.set(key, [...(groups.get(key) ?? []), mutant])
  }
  for (const [key, group] of groups) {
    test(`the programs that find the mutants of ${key} pass without them`, { tags: tagsOf(group) }, () =>
      expectPass(lane(), group, OWN_BUILD.entry),
    )
  }
}

/** Runs the programs that find `mutants`, which have the same set-up, against a product without them. */
async function expectPass(lane: Lane, mutants: readonly AnyMutant[], entry: string): Promise<void> {
  const rounds = mutants.map((mutant) => roundFor(mutant, SEED))
  // Several mutants may have the same programs.
  const distinct = new Map(rounds.flatMap((round) => round.programs.map((each) => [JSON.stringify(each), each])))
  const round = { ...rounds[0], programs: [...distinct.values()] } as AnyRound
  const { violations, outcomes } = await lane.run(round, { ...OWN_BUILD, entry })
  expect(violations).toEqual([])
  expect(outcomes).toHaveLength(distinct.size)
}
