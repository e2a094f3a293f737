import { expect, test } from 'vitest'
import { CLUSTER, newTxid, TestCoordinator } from '../../../lab/support/coordinator/coordinator.ts'
import { FakeDatabase } from '../../../lab/support/coordinator/fake-database.ts'
import { type BranchId, type IssuerId, issueTxid, makeGid, parseClusterId, silentLogger } from '../../base/index.ts'
import { remoteDatabase } from '../commit/remote-participant.ts'
import { Resolver } from './resolver.ts'

const OTHER = parseClusterId('other')
const HOUR_MS = 3_600_000

async function watching() {
  const bench = await TestCoordinator.leading({ keepMs: 1 })
  const { coordinator, clock } = bench
  const [flights, hotels] = [new FakeDatabase(), new FakeDatabase()]
  const warnings: string[] = []
  const resolver = new Resolver({
    coordinator,
    clusterId: CLUSTER,
    participants: Object.entries({ flights, hotels }).map(([name, inDoubt]) => remoteDatabase({ name, inDoubt })),
    clock,
    seed: 1,
    logger: { ...silentLogger, warn: (_, message) => warnings.push(message) },
  })
  resolver.start()
  const foreign = (agoMs: number) => issueTxid(clock.wallMs() - agoMs, 7 as IssuerId, 0)
  return { bench, clock, flights, hotels, resolver, warnings, foreign }
}

test('P9: the branch of another log is never ended, and one warning names it with its siblings', async () => {
  const { bench, clock, flights, hotels, resolver, warnings, foreign } = await watching()
  const txid = foreign(HOUR_MS)
  const gid = flights.prepare(txid, 1)
  hotels.prepare(txid, 2)
  hotels.evidenceOf.set(makeGid(CLUSTER, txid, 0 as BranchId), 'committed')
  await clock.advance(60_000)
  expect([flights.done, hotels.done, bench.kinds()]).toEqual([[], [], []])
  expect(warnings).toHaveLength(1)
  expect(warnings[0]).toContain(
    `2 prepared branches are orphaned. ${gid} in flights: Also prepared: branch 2 in hotels. The transaction was committed: a witness row proves it for branch 0 in hotels.`,
  )
  hotels.prepared.clear()
  await clock.advance(HOUR_MS)
  expect(resolver.status().orphans).toEqual([{ name: 'flights', count: 1 }])
  expect(warnings).toHaveLength(2)
})

test('a branch from before the start is an orphan after ten seconds, and a later one after a minute', async () => {
  const { clock, flights, hotels, resolver } = await watching()
  flights.prepare(newTxid(clock.wallMs() - 1), 0, 'unknown', true, OTHER)
  hotels.prepare(newTxid(clock.wallMs() + 1), 0, 'unknown', true, OTHER)
  const after = async (ms: number) => {
    await clock.advance(ms)
    return resolver.status().orphans.map(({ name }) => name)
  }
  expect([await after(9_500), await after(1_000), await after(49_000), await after(1_000)]).toEqual([
    [],
    ['flights'],
    ['flights'],
    ['flights', 'hotels'],
  ])
  expect([flights.done, hotels.done]).toEqual([[], []])
})

test('short-lived branches of a live cluster cause no warning, even if its clock is far behind', async () => {
  const { clock, flights, warnings } = await watching()
  for (let round = 0; round < 30; round++) {
    flights.prepared.clear()
    flights.prepare(newTxid(clock.wallMs() - HOUR_MS), 0, 5, true, OTHER)
    await clock.advance(5_000)
  }
  expect(warnings).toEqual([])
})

test('a participant that keeps asking about a foreign transaction has an orphan, until it stops', async () => {
  const { clock, resolver, warnings, foreign } = await watching()
  const txid = foreign(HOUR_MS)
  resolver.asked('stock', newTxid(clock.wallMs() - HOUR_MS))
  resolver.asked('stock', txid)
  await clock.advance(1_000)
  expect(resolver.status().orphans).toEqual([{ name: 'stock', count: 1 }])
  expect(warnings).toEqual([expect.stringContaining(`A branch of ${txid} in stock`)])
  await clock.advance(20_000)
  expect(resolver.status().orphans).toEqual([])
})

test('the witness rows of an orphan’s siblings are kept while it is prepared', async () => {
  const { bench, clock, flights, hotels, foreign } = await watching()
  const beganMs = clock.wallMs() - HOUR_MS
  flights.prepare(foreign(HOUR_MS), 0)
  bench.inquire(newTxid(clock.wallMs()))
  await clock.advance(300_000)
  expect(new Set(hotels.forgotten)).toEqual(new Set([beganMs]))
  flights.prepared.clear()
  await clock.advance(120_000)
  expect(hotels.forgotten.at(-1)).toBeGreaterThan(beganMs)
})

test.each(['can’t be reached', 'does not record how old it is'])(
  'no witness row of an orphan’s siblings is deleted by a leader whose database %s',
  async (problem) => {
    const { bench, clock, flights, hotels, foreign } = await watching()
    const beganMs = clock.wallMs() - HOUR_MS
    flights.prepare(foreign(HOUR_MS), 0, 'unknown')
    flights.down = problem === 'can’t be reached'
    bench.inquire(newTxid(clock.wallMs()))
    await clock.advance(300_000)
    expect(hotels.scans).toBeGreaterThan(1)
    expect(Math.max(...hotels.forgotten)).toBeLessThanOrEqual(beganMs)
  },
)

test('the warning tells a branch without a vote, and witness rows that can’t be read, from evidence', async () => {
  const { clock, flights, hotels, warnings, foreign } = await watching()
  const txid = foreign(HOUR_MS)
  flights.prepare(txid, 0)
  hotels.prepare(txid, 1, 60_000, false)
  hotels.witnessed = () => Promise.reject(new Error('permission denied'))
  await clock.advance(60_000)
  expect(warnings).toEqual([
    expect.stringMatching(/Without a vote: branch 1 in hotels\..* of hotels could NOT be read/),
  ])
})
