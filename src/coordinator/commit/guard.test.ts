import { describe, expect, test } from 'vitest'
import { settle } from '../../../lab/support/base/virtual-clock.ts'
import { CLUSTER, LOCAL, MIXED, newTxid, TestCoordinator } from '../../../lab/support/coordinator/coordinator.ts'
import { FakeDatabase } from '../../../lab/support/coordinator/fake-database.ts'
import { MemoryLog, payload } from '../../../lab/support/coordinator/memory-log.ts'
import type { Txid } from '../../base/index.ts'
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

describe.each([0, GAP_MS - 1])('a transaction that was voting at the end of the log (watermark %i)', (watermarkMs) => {
  async function lifted() {
    const txid = newTxid(GAP_MS - 60_000)
    const records: LedgerCommand[] = [
      { kind: 'prepared', txid, timeoutMs: 1_000, branches: MIXED },
      { kind: 'watermark', beforeMs: watermarkMs },
      { kind: 'guard', beforeMs: GAP_MS, reason: 'a backup was restored' },
    ]
    const bench = new TestCoordinator({}, new MemoryLog(records.map(payload)))
    await bench.coordinator.start()
    bench.log.lead(2)
    await settle()
    await lift(bench)
    return { bench, txid }
  }

  const EVENTS = Object.entries<(bench: TestCoordinator, txid: Txid) => unknown>({
    silence: (bench) => bench.clock.advance(60_000),
    // A participant that has committed and forgotten its branch votes like this.
    abortVote: (bench, txid) => bench.vote(txid, 1, 'abort'),
    // The branch that had already voted may have been rolled back.
    commitVotes: (bench, txid) => [bench.vote(txid, 1), bench.vote(txid, 2)],
    abortRequest: (bench, txid) => bench.abort(txid),
    commitRequest: (bench, txid) => bench.commit(txid, MIXED),
    inquiry: (bench, txid) => bench.inquire(txid),
    election: ({ log }) => [log.follow(), log.lead(3)],
  })

  test.each(EVENTS)('P2: stays unknown after the guard is lifted, despite %s and any other event', async (_, first) => {
    for (const [name, second] of EVENTS.filter(([, each]) => each !== first)) {
      const { bench, txid } = await lifted()
      for (const event of [first, second]) {
        await event(bench, txid)
        await settle()
      }
      const answer = bench.inquire(txid)
      await settle()
      expect([answer.word, bench.participants.take()], name).toEqual(['unknown', []])
      expect(bench.coordinator.needsOperator(txid)).toBe(true)
    }
  })

  test('is not reported as open after the guard is lifted, and an operator can abort it', async () => {
    const { bench, txid } = await lifted()
    expect([bench.coordinator.status().preparingCount, bench.coordinator.list({ limit: 1 })]).toEqual([0, []])
    const answer = bench.inquire(txid, true, { isOrdered: true })
    await settle()
    expect(answer.word).toMatch(/^aborted/)
  })
})

test('under the guard, an override reaches an HTTP service whose transaction was voting', async () => {
  const txid = newTxid()
  const evidence = '{"resource":"mail","ageMs":1}'
  const records: LedgerCommand[] = [
    { kind: 'prepared', txid, timeoutMs: 1_000, branches: MIXED },
    { kind: 'guard', beforeMs: GAP_MS, reason: 'a backup was restored' },
    { kind: 'settle', txid, branch: 1 as never, action: 'commit', by: 'Ann', reason: 'checked', evidence, atMs: 1 },
  ]
  const { coordinator, log, clock } = new TestCoordinator({}, new MemoryLog(records.map(payload)))
  await coordinator.start()
  log.lead(2)
  const mail = new FakeDatabase()
  const gid = mail.prepare(txid, 1)
  const { ended: _, ...service } = remoteDatabase({ name: 'mail', inDoubt: mail })
  new Resolver({ coordinator, clusterId: CLUSTER, participants: [service], clock, seed: 1 }).start()
  await clock.advance(30_000)
  expect(mail.done).toEqual([`commit ${gid}`])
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
