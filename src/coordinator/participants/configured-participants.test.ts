import { expect, test } from 'vitest'
import { branch, CLUSTER, newTxid, settle, TestCoordinator } from '../../../lab/support/coordinator/coordinator.ts'
import { FakeDatabase } from '../../../lab/support/coordinator/fake-database.ts'
import { silentLogger } from '../../base/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import { databaseParticipantName } from '../../protocol/index.ts'
import { ConfiguredParticipants } from './configured-participants.ts'
import { ParticipantRegistry } from './participant-registry.ts'

const BRANCHES = ['flights', 'hotels'].map((name, at) => branch(at, databaseParticipantName(name), 'service'))

/** A leader that asks two databases for their votes, as it does for callers over HTTP. */
async function world() {
  const registry = new ParticipantRegistry([])
  const bench = await TestCoordinator.leading({}, { participants: registry })
  const databases = { flights: new FakeDatabase(), hotels: new FakeDatabase() }
  const resources = Object.entries(databases).map(([name, inDoubt]) => ({ name, kind: 'postgres', inDoubt }))
  const parts = { clusterId: CLUSTER, coordinator: bench.coordinator, registry, logger: silentLogger }
  new ConfiguredParticipants(resources as unknown as Resource<unknown>[], [], parts)
  const txid = newTxid()
  const awaited = () => bench.coordinator.awaited(txid)?.map((record) => record.branch)
  return { bench, registry, txid, awaited, ...databases }
}

test('a database votes commit for a prepared branch, and gets the decision as a service does', async () => {
  const { bench, txid, awaited, flights, hotels } = await world()
  const gids = [flights.prepare(txid, 0), hotels.prepare(txid, 1)]
  const replies = bench.commit(txid, BRANCHES)
  await settle()
  expect(replies.word).toBe('committed')
  expect([...flights.done, ...hotels.done]).toEqual(gids.map((gid) => `commit ${gid}`))
  expect(awaited()).toEqual([])
})

test('a database votes abort for a branch that is not prepared, and that branch needs no rollback', async () => {
  const { bench, txid, awaited, flights } = await world()
  const gid = flights.prepare(txid, 0)
  const replies = bench.commit(txid, BRANCHES)
  await settle()
  expect(replies.word).toBe('aborted votedAbort')
  expect(flights.done).toEqual([`abort ${gid}`])
  expect(awaited()).toEqual([])
})

test('a busy branch gets its commit again, and one that has vanished is never taken as committed', async () => {
  const { bench, txid, awaited, flights, hotels } = await world()
  const [busy, vanishing] = [flights.prepare(txid, 0), hotels.prepare(txid, 1)]
  flights.busy.add(busy)
  hotels.busy.add(vanishing)
  bench.commit(txid, BRANCHES)
  await settle()
  expect(awaited()).toEqual([0, 1])
  flights.busy.clear()
  hotels.busy.clear()
  hotels.prepared.clear()
  await bench.clock.advance(5_000)
  expect(awaited()).toEqual([1])
})

test('the names that stand for databases are not listed among the participants', async () => {
  const { registry } = await world()
  expect(registry.knows(databaseParticipantName('flights'))).toBe(true)
  expect(registry.knows(databaseParticipantName('cars'))).toBe(false)
  expect(registry.list()).toEqual([])
})
