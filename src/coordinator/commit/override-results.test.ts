import { expect, test } from 'vitest'
import { LOCAL, newTxid, settle, TestCoordinator } from '../../../lab/support/coordinator/coordinator.ts'
import { FakeDatabase } from '../../../lab/support/coordinator/fake-database.ts'
import type { BranchId, Txid } from '../../base/index.ts'
import type { Decision } from '../../protocol/index.ts'
import { Resolver } from '../resolver/resolver.ts'
import { remoteDatabase } from './remote-participant.ts'

/** A leader with a resolver that may not end anything yet. */
async function world() {
  const bench = await TestCoordinator.leading()
  const { coordinator, clock } = bench
  const flights = new FakeDatabase()
  const participants = [remoteDatabase({ name: 'flights', inDoubt: flights })]
  const resolver = new Resolver({ coordinator, clusterId: coordinator.clusterId, participants, clock, seed: 1 })
  resolver.start()
  return { bench, flights }
}

/** An operator's order that the database did not carry out. */
async function order({ coordinator }: TestCoordinator, txid: Txid, action: Decision, number = 0): Promise<void> {
  const details = { by: 'ann', reason: 'because', evidence: '{}', atMs: 1 }
  coordinator.record({ kind: 'settle', txid, branch: number as BranchId, action, ...details }, () => {})
  await settle()
  expect(coordinator.unacknowledged).toMatchObject([{ txid, standing: 'ordered' }])
}

test('an order that could not be carried out has its end when the resolver ends the branch as decided', async () => {
  const { bench, flights } = await world()
  const txid = newTxid()
  const gid = flights.prepare(txid, 0)
  flights.busy.add(gid)
  await bench.clock.advance(2_000)
  await order(bench, txid, 'abort')
  flights.busy.clear()
  await bench.clock.advance(6_000)
  expect(flights.done).toEqual([`abort ${gid}`])
  expect(bench.coordinator.settlements).toMatchObject([{ txid, found: 'aborted', standing: 'asDecided' }])
  expect(bench.coordinator.unacknowledged).toEqual([])
})

test('so it has when the application ends its branch itself, also if the order was against the decision', async () => {
  const { bench } = await world()
  const txid = newTxid()
  bench.commit(txid, LOCAL)
  await settle()
  await order(bench, txid, 'abort')
  bench.ack(txid, 1)
  await settle()
  expect(bench.coordinator.unacknowledged, 'that was another branch').toHaveLength(1)
  bench.ack(txid, 0)
  await settle()
  expect(bench.coordinator.settlements).toMatchObject([{ action: 'abort', found: 'committed', standing: 'asDecided' }])
  expect(bench.kinds().filter((kind) => kind === 'settled')).toHaveLength(1)
})

test('P1: found against the decision, the branch is told of once, with the order', async () => {
  const { bench, flights } = await world()
  const txid = newTxid()
  bench.commit(txid, LOCAL)
  await settle()
  await order(bench, txid, 'abort')
  // The answer to the order was lost, and the branch rolled back.
  flights.evidenceOf.set(`cdt_test_${txid}_0` as never, 'aborted')
  await bench.clock.advance(10_000)
  expect(bench.coordinator.unacknowledged).toMatchObject([{ txid, found: 'aborted', standing: 'against' }])
  expect(bench.coordinator.transaction(txid)).toMatchObject({
    heuristics: [{ branch: 0, found: 'aborted' }],
    heuristicMixed: true,
  })
})

test('P1: a branch that the commit does not name was rolled back, and is not noted as committed', async () => {
  const { bench, flights } = await world()
  const txid = newTxid()
  bench.commit(txid, LOCAL)
  await settle()
  await order(bench, txid, 'commit', 2)
  const gid = flights.prepare(txid, 2)
  await bench.clock.advance(6_000)
  expect(flights.done).toEqual([`abort ${gid}`])
  expect(bench.coordinator.settlements).not.toMatchObject([{ found: 'committed' }])
})
