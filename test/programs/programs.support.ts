import { expect } from 'vitest'
import { Campaign, formatFinding } from '../../lab/programs/campaign.ts'
import type { AnyFocus, AnyRound } from '../../lab/programs/families.ts'
import { type Lane, OWN_ENTRY } from '../../lab/programs/lane.ts'
import type { AnyCell } from '../../lab/programs/matrix.ts'
import { SEED } from '../../lab/support/base/extent.ts'

const PATIENCE_MS = 120_000

export async function expectP10(
  lane: Lane,
  cells: readonly AnyCell[],
  programsPerCell: number,
  focus?: AnyFocus,
): Promise<void> {
  const target = { entry: OWN_ENTRY, patienceMs: PATIENCE_MS }
  const count = cells.length * programsPerCell
  const campaign = new Campaign({ target, cells, seed: SEED, count, shrinkMs: 20_000, findingsMax: 1, ...focus })
  const report = await campaign.run([lane])
  expect(report.findings.map(formatFinding).join('\n')).toBe('')
  expect(report.programs).toBe(count)
  expect(campaign.commitsEnough, JSON.stringify(report.outcomes)).toBe(true)
}

/** Runs the programs of rounds with the same setup in one application. Several mutants may have the same programs. */
export async function expectPassing(lane: Lane, rounds: readonly AnyRound[]): Promise<void> {
  const distinct = new Map(rounds.flatMap((round) => round.programs.map((each) => [JSON.stringify(each), each])))
  const round = { ...rounds[0], programs: [...distinct.values()] } as AnyRound
  const { violations, outcomes } = await lane.run(round, { entry: OWN_ENTRY, patienceMs: PATIENCE_MS })
  expect(violations).toEqual([])
  expect(outcomes).toHaveLength(distinct.size)
}
