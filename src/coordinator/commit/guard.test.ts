import { expect, test } from 'vitest'
import { settle } from '../../../lab/support/base/virtual-clock.ts'
import { CLUSTER, LOCAL, MIXED, newTxid, TestCoordinator } from '../../../lab/support/coordinator/coordinator.ts'
import { FakeDatabase } from '../../../lab/support/coordinator/fake-database.ts'
import { MemoryLog, payload } from '../../../lab/support/coordinator/memory-log.ts'
import type { LedgerCommand } from '../ledger/index.ts'
import { Resolver } from '../resolver/resolver.ts'
import { remoteDatabase } from './remote-participant.ts'

const GAP_MS = 1_750_000_000_001

/** A leader with a log that replaced one with a lost end. */
async function guarded(...later: readonly LedgerCommand[]) {
  const gap = { kind: 'guard', beforeMs: GAP_MS, reason: 'a backup was restored' } as const
  const log = new MemoryLog([gap, ...later].map(payload))
  const bench = new TestCoordinator({}, log)
  await bench.coordinator.start()
  log.lead(2)
  await settle()
  const flights = new FakeDatabase()
  const resolver = new Resolver({
    coordinator: bench.coordinator,
    clusterId: CLUSTER,
    participants: [remoteDatabase({ name: 'flights', inDoubt: flights })],
    clock: bench.clock,
    seed: 1,
  })
  resolver.start()
  return { bench, flights }
}

test('P1: after a part of the log was lost, the resolver leaves branches of unknown transactions as they are', async () => {
  const { bench, flights } = await guarded()
  flights.prepare(newTxid(), 0)
  await bench.clock.advance(30_000)
  expect(flights.scans).toBeGreaterThan(2)
  expect(flights.done).toEqual([])
  expect(bench.kinds()).toEqual(['guard'])
})

test('P8: a caller that asks about such a transaction hears that its outcome is pending, and nothing is decided', async () => {
  const { bench } = await guarded()
  const txid = newTxid()
  const answers = [bench.commit(txid, LOCAL), bench.abort(txid), bench.inquire(txid), bench.inquire(txid, false)]
  await settle()
  expect(answers.map(({ word }) => word)).toEqual(Array(4).fill('refused OUTCOME_PENDING'))
  expect(answers[0]!.replies[0]).toMatchObject({ retryable: true })
  expect(bench.kinds()).toEqual(['guard'])
})

test('P1: once the guard is lifted, a request to abort is refused, because an earlier commit may have been granted', async () => {
  const { bench } = await guarded({ kind: 'guard', beforeMs: 0, reason: 'lifted' })
  const answer = bench.abort(newTxid())
  await settle()
  expect([answer.word, bench.kinds()]).toEqual(['refused TXN_FOREIGN', ['guard', 'guard']])
})

test('transactions that were made after the loss are decided as ever', async () => {
  const { bench, flights } = await guarded()
  const answer = bench.commit(newTxid(GAP_MS), LOCAL)
  const left = newTxid(GAP_MS)
  const gid = flights.prepare(left, 0)
  await bench.clock.advance(30_000)
  expect(answer.word).toBe('committed')
  expect(flights.done).toContain(`abort ${gid}`)
})

test('P1: once the guard is lifted, what the lost part may have committed is still never presumed aborted', async () => {
  const { bench, flights } = await guarded()
  const txid = newTxid()
  flights.prepare(txid, 0)
  expect(await lift(bench)).toBe(true)
  expect(bench.coordinator.status().guard).toBeUndefined()
  await bench.clock.advance(30_000)
  const answers = [bench.inquire(txid), bench.inquire(txid, false), bench.commit(txid, LOCAL)]
  await settle()
  expect(answers.map(({ word }) => word)).toEqual(['unknown', 'unknown', 'refused TXN_TOO_OLD'])
  expect([flights.done, bench.kinds()]).toEqual([[], ['guard', 'guard']])
  expect(await lift(bench)).toBe(true)
})

test('an operator decides single transactions of the lost part, also when the watermark has passed them', async () => {
  const { bench, flights } = await guarded()
  const [aborted, committed] = [newTxid(), newTxid()]
  await lift(bench)
  expect(bench.inquire(aborted, true, { isOrdered: true }).word).toBe('nothing')
  await settle()
  expect(bench.coordinator.knowledge(aborted).kind).toBe('aborted')
  const gid = flights.prepare(committed, 0)
  const why = { by: 'Ann', reason: 'it was told so', evidence: '{"resource":"stock","ageMs":1}', atMs: 1 }
  bench.coordinator.record({ kind: 'settle', txid: committed, branch: 1 as never, action: 'commit', ...why }, () => {})
  await settle()
  const holders = [{ name: 'stock' }, { name: 'another' }, { name: 'stock', branch: 2 as never }, undefined]
  const answers = holders.map((holder) => bench.inquire(committed, true, { holder }))
  await settle()
  expect(answers.map(({ word }) => word)).toEqual(['committed', 'unknown', 'unknown', 'unknown'])
  bench.coordinator.ack(committed, [1 as never], 'another')
  await settle()
  expect(bench.coordinator.settlements.at(-1)).toMatchObject({ standing: 'ordered' })
  bench.coordinator.ack(committed, [1 as never], 'stock')
  await settle()
  expect(bench.coordinator.settlements.at(-1)).toMatchObject({ standing: 'undecided', found: 'committed' })
  expect([...flights.prepared.keys()]).toEqual([gid])
})

test('P1: silence of a participant does not abort what was preparing when the log broke off', async () => {
  const txid = newTxid()
  const log = new MemoryLog(
    [
      { kind: 'prepared', txid, timeoutMs: 1_000, branches: MIXED } as const,
      { kind: 'guard', beforeMs: GAP_MS, reason: 'a backup was restored' } as const,
    ].map(payload),
  )
  const bench = new TestCoordinator({}, log)
  await bench.coordinator.start()
  log.lead(2)
  await settle()
  await lift(bench)
  await bench.clock.advance(60_000)
  expect(bench.participants.take()).toContain('prepare mail')
  expect(bench.inquire(txid).word).toBe('nothing')
  await settle()
  expect(bench.coordinator.knowledge(txid).kind).toBe('preparing')
  bench.vote(txid, 1)
  bench.vote(txid, 2)
  await settle()
  expect(bench.coordinator.knowledge(txid).kind).toBe('committed')
})

test('only a leader lifts the guard, and one that loses its place does not claim to have done it', async () => {
  const { bench } = await guarded()
  bench.log.held = true
  const lifted = lift(bench)
  await settle()
  bench.log.follow()
  expect(await lifted).toBe(false)
  expect(await lift(bench)).toBe(false)
  expect(bench.coordinator.guard).toEqual({ fromMs: 0, beforeMs: GAP_MS })
})

test('evidence of guarded transactions is not forgotten, however far the watermark goes', async () => {
  const { bench } = await guarded({ kind: 'watermark', beforeMs: GAP_MS + 1 })
  expect(bench.coordinator.evidenceBoundMs()).toBe(0)
  expect(await lift(bench)).toBe(true)
  expect(bench.coordinator.evidenceBoundMs()).toBe(GAP_MS + 1)
})

function lift(bench: TestCoordinator): Promise<boolean> {
  return new Promise((resolve) => bench.coordinator.liftGuard('settled by hand', resolve))
}
