import { expect, test } from 'vitest'
import type { BranchId, Clock } from '../../../base/index.ts'
import type { Outcome } from '../../../protocol/index.ts'
import { RecentDecisions } from './recent-decisions.ts'
import { TransactionTimes } from './transaction-times.ts'

const COMMITTED: Outcome = { kind: 'committed' }
const ABORTED: Outcome = { kind: 'aborted', reason: 'votedAbort', participant: undefined }
const branches = [
  { branch: 0 as BranchId, kind: 'local', participant: 'flights', vote: 'commit', evidence: undefined },
  { branch: 1 as BranchId, kind: 'service', participant: 'payments', vote: undefined, evidence: undefined },
] as const

function watch() {
  const now = { ms: 1_000 }
  const clock = { monotonicMs: () => now.ms, wallMs: () => 1_700_000_000_000 + now.ms } as Clock
  return { now, clock }
}

test('the leader tells when each step of an open, slow or aborted transaction happened, and soon forgets quick ones', () => {
  const { now, clock } = watch()
  const times = new TransactionTimes(clock)
  times.leading()
  const run = (txid: string, outcome: Outcome, ackAfterMs: number): void => {
    const id = txid as never
    times.requested(id, branches)
    now.ms += 4
    times.voted(id, 1 as BranchId, 'commit')
    now.ms += 2
    times.decided(id, outcome)
    now.ms += ackAfterMs
    times.acknowledged(id, [0 as BranchId])
    expect(times.of(id), 'one branch is open').toBeDefined()
    times.acknowledged(id, [1 as BranchId])
  }
  run('slow', COMMITTED, 300)
  expect(times.of('slow' as never)).toEqual({
    requestedAtMs: 1_700_000_001_000,
    decidedMs: 6,
    branches: [
      { branch: 0, participant: 'flights', votedMs: 0, endedMs: 306 },
      { branch: 1, participant: 'payments', votedMs: 4, endedMs: 306 },
    ],
  })
  run('quick', COMMITTED, 1)
  expect(times.of('quick' as never)).toBeDefined()
  run('aborted', ABORTED, 1)
  for (let n = 0; n < 100; n++) run(`later ${n}`, COMMITTED, 1)
  expect(times.of('quick' as never)).toBeUndefined()
  expect(times.of('aborted' as never)?.branches[0]?.endedMs).toBe(7)

  times.decided('presumed' as never, { kind: 'aborted', reason: 'presumed', participant: undefined })
  const listed = (question: object) => times.recent({ kind: 'recent', limit: 3, ...question })
  expect(listed({}).transactions.map(({ txid }) => txid)).toEqual(['presumed', 'later 99', 'later 98'])
  expect(listed({ kind: 'slow' }).causes).toMatchObject([
    { reason: 'acknowledgement', participant: 'flights', count: 1 },
  ])
  expect(listed({ kind: 'aborted', reason: 'votedAbort' })).toMatchObject({
    transactions: [{ txid: 'aborted' }],
    causes: [{ reason: 'votedAbort' }, { reason: 'presumed' }],
  })
})

test('rates are those of the last minute', () => {
  const { now, clock } = watch()
  const recent = new RecentDecisions(clock)
  recent.leading()
  for (let second = 0; second < 200; second++) {
    for (let i = 0; i < 9; i++) recent.decided('x' as never, COMMITTED, second === 199 ? 80 : 5)
    recent.decided('x' as never, ABORTED, undefined)
    now.ms += 1_000
  }
  const { perSecond, abortedShare, p99Ms = 0 } = recent.rates()
  expect(perSecond).toBeCloseTo(10, 0)
  expect(abortedShare).toBeCloseTo(0.1)
  expect(p99Ms, 'one second of sixty was slow').toBeGreaterThan(70)
  expect(p99Ms).toBeLessThan(95)
  now.ms += 60_000
  expect(recent.rates()).toEqual({ perSecond: 0, abortedShare: 0, p99Ms: undefined })
})

test('transactions that never end do not fill the memory: the oldest are forgotten', () => {
  const times = new TransactionTimes(watch().clock)
  for (let number = 0; number <= 100_000; number++) times.requested(String(number) as never, branches)
  expect(['0', '50000', '100000'].map((txid) => times.of(txid as never) !== undefined)).toEqual([false, true, true])
})
