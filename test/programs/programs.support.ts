import { afterAll, beforeAll, expect } from 'vitest'
import { Campaign, formatFinding } from '../../lab/programs/campaign.ts'
import type { AnyFocus } from '../../lab/programs/families.ts'
import { Lane, OWN_ENTRY } from '../../lab/programs/lane.ts'
import type { AnyCell } from '../../lab/programs/matrix.ts'
import { SEED } from '../../lab/support/base/extent.ts'

export const OWN_BUILD = { entry: OWN_ENTRY, patienceMs: 120_000 }

export const slowOn = (server: string): string[] => (server === 'postgres' ? ['slow'] : ['slow', server])

/** One lane for all tests of a file. */
export function useLane(): () => Lane {
  let lane: Lane
  beforeAll(() => {
    lane = new Lane()
  })
  afterAll(() => lane.close())
  return () => lane
}

export async function expectP10(
  lane: Lane,
  cells: readonly AnyCell[],
  programsPerCell: number,
  focus?: AnyFocus,
): Promise<void> {
  const target = OWN_BUILD
  const count = cells.length * programsPerCell
  const campaign = new Campaign({ target, cells, seed: SEED, count, shrinkMs: 20_000, findingsMax: 1, ...focus })
  const report = await campaign.run([lane])
  expect(report.findings.map(formatFinding).join('\n')).toBe('')
  expect(report.programs).toBe(count)
  expect(campaign.commitsEnough, JSON.stringify(report.outcomes)).toBe(true)
}
