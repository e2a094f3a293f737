import { expect, test } from 'vitest'
import { VirtualClock } from '../../../../../lab/support/base/virtual-clock.ts'
import { sleep } from '../../../../base/index.ts'
import type { StoredSagas } from '../../../../workflows/saga/index.ts'
import { sagasView } from '../model/sagas.ts'
import { ObservedJournal } from './observed-journal.ts'
import { SharedRead, StillReading } from './shared-read.ts'

function slowQuery(durationMs: number, restMsMax?: number) {
  const clock = new VirtualClock()
  const query = { runs: 0 }
  const read = new SharedRead(
    clock,
    async () => {
      const run = ++query.runs
      await sleep(clock, durationMs)
      return run
    },
    500,
    restMsMax,
  )
  const getAfter = async (ms: number) => (await Promise.all([read.get(), clock.advance(ms)]))[0]
  return { clock, query, read, getAfter }
}

test('a query that hangs runs once, however often pages ask for it', async () => {
  const { query, getAfter } = slowQuery(60_000)
  for (let poll = 0; poll < 8; poll++) expect(await getAfter(6_000)).toBeInstanceOf(StillReading)
  expect(query.runs).toBe(1)
})

test('a slow query lets the database rest, and a page does not wait for its refresh', async () => {
  const { query, getAfter } = slowQuery(1_000)
  expect(await getAfter(19_000)).toBe(1)
  expect([await getAfter(3_000), query.runs]).toEqual([1, 1])
  expect([await getAfter(1_000), query.runs]).toEqual([1, 2])
  expect(await getAfter(0)).toBe(2)
})

test('a page says since when its figures are stale', async () => {
  const clock = new VirtualClock()
  const counts = () => sleep(clock, 2_000).then(() => [])
  const stored = { browser: { counts, list: async () => [] }, assertVisible: async () => {} } as unknown as StoredSagas
  const journal = new ObservedJournal('shop', 'sagas', { scans: stored, details: stored, changes: stored }, clock)
  const tables = { journals: [journal], outboxes: [], decisionTables: [], unread: [] }
  const filter = { name: undefined, state: undefined, id: undefined, after: undefined }
  const staleAfter = async (ms: number) =>
    (await Promise.all([sagasView(tables, [], filter, true), clock.advance(ms)]))[0].staleSinceMs
  const readMs = clock.wallMs()
  expect(await staleAfter(30_000)).toBeUndefined()
  expect(await staleAfter(15_000)).toBe(readMs)
  expect(await staleAfter(3_000), 'while it is read again').toBe(readMs)
  expect(await staleAfter(0)).toBeUndefined()
})

test('a result that matters in an incident is read again soon, however slow its query was', async () => {
  const { query, getAfter } = slowQuery(3_000, 3_000)
  await getAfter(6_001)
  await getAfter(250)
  expect(query.runs).toBe(2)
})

test('after a change, no result from before it is returned', async () => {
  const { clock, read, getAfter } = slowQuery(100)
  void read.get()
  await clock.advance(50)
  read.forget()
  expect(await getAfter(200)).toBe(2)
})
