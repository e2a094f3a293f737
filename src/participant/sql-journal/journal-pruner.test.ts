import { expect, test } from 'vitest'
import { systemClock } from '../../base/index.ts'
import { JournalPruner, type SqlJournalParts } from './journal-pruner.ts'

const HOUR_MS = 3_600_000

test('the mark does not follow a database whose clock is a day ahead', async () => {
  let forgottenMs = 0
  let aheadMs = 0
  const run = async ([statement = '']: readonly string[]): Promise<readonly object[]> => {
    const raised = /GREATEST\(forgotten_ms, (\d+)\)/.exec(statement)?.[1]
    if (raised !== undefined) forgottenMs = Math.max(forgottenMs, Number(raised))
    return statement.includes('now_ms') ? [{ forgotten_ms: forgottenMs, now_ms: Date.now() + aheadMs }] : []
  }
  const owner = { name: 'mail', clock: systemClock, logger: console }
  const dialect = { now: 'now()', names: { table: 'j', meta: 'm' } }
  const parts = { database: { run }, dialect, owner, localMs: 1_000, keepMs: HOUR_MS }
  const pruner = new JournalPruner(parts as unknown as SqlJournalParts)
  await pruner.sample()
  expect(forgottenMs).toBeGreaterThan(0)
  aheadMs = 24 * HOUR_MS
  await pruner.sample()
  expect(forgottenMs).toBeLessThan(Date.now())
})
