import { expect, test } from 'vitest'
import { VirtualClock } from '../../../../lab/support/base/virtual-clock.ts'
import { silentLogger, sleep } from '../../../base/index.ts'
import { FailureLog } from '../../sql-tables/index.ts'
import { ANNOUNCE_MS, type StrandedSagas } from '../journal/code-registry.ts'
import { JournalWatch } from './journal-watch.ts'

const STRANDED: StrandedSagas = { name: 'order', version: 2, runningVersion: 1, count: 3, sinceMs: 0 }

/** A watch that has made two searches, over a journal that the test controls. */
async function watching() {
  const clock = new VirtualClock()
  const errors: string[] = []
  const database = {
    stranded: [] as StrandedSagas[],
    searches: 0,
    searchMs: 0,
    announce: async (): Promise<void> => {},
  }
  const stranded = async () => {
    database.searches += 1
    await sleep(clock, database.searchMs)
    return database.stranded
  }
  const journal = {
    runPlain: (work: () => unknown) => work(),
    assertVisible: () => {},
    codes: { announce: () => database.announce(), stranded },
  }
  const failures = new FailureLog(clock, { ...silentLogger, error: (_, message) => errors.push(message) })
  new JournalWatch({ clock, journal, failures } as never, () => []).start(() => {})
  await clock.advance(2 * ANNOUNCE_MS)
  return { clock, database, errors }
}

test('a runner that has been reaching the journal logs stranded sagas at the first search that finds them, and once', async () => {
  const { clock, database, errors } = await watching()
  database.stranded = [STRANDED]
  await clock.advance(ANNOUNCE_MS)
  expect(errors).toEqual([expect.stringContaining('3 sagas "order" wait for version 2')])
  await clock.advance(2 * ANNOUNCE_MS)
  expect([errors.length, database.searches]).toEqual([1, 5])
})

test('stranded sagas are logged again when their cause changes, but not when their number does', async () => {
  const { clock, database, errors } = await watching()
  for (const change of [{ runningVersion: undefined }, {}, { count: 4 }]) {
    database.stranded = [{ ...STRANDED, ...change }]
    await clock.advance(ANNOUNCE_MS)
  }
  expect(errors).toEqual([expect.stringContaining('Start a process'), expect.stringContaining('Deploy code')])
})

test.each(['fails', 'hangs'])('after the journal %s, other runners get time to announce their code', async (how) => {
  const { clock, database, errors } = await watching()
  database.announce = () => (how === 'fails' ? Promise.reject(new Error('down')) : sleep(clock, 3.5 * ANNOUNCE_MS))
  await clock.advance(4 * ANNOUNCE_MS)
  database.announce = async () => {}
  database.stranded = [STRANDED]
  await clock.advance(how === 'fails' ? ANNOUNCE_MS : ANNOUNCE_MS / 2)
  expect([errors, database.searches]).toEqual([[], 3])
  await clock.advance(ANNOUNCE_MS)
  expect(errors).toHaveLength(1)
})

test('what a slow search finds is logged when the next one confirms it', async () => {
  const { clock, database, errors } = await watching()
  Object.assign(database, { stranded: [STRANDED], searchMs: 10_000 })
  await clock.advance(30_000)
  expect([errors, database.searches]).toEqual([[], 3])
  await clock.advance(15_000)
  expect(errors).toHaveLength(1)
})
