import { expect, test } from 'vitest'
import { CLUSTER, LOCAL, newTxid, settle, TestCoordinator } from '../../../lab/support/coordinator/coordinator.ts'
import { LOG_ID, MemoryLog, payload } from '../../../lab/support/coordinator/memory-log.ts'
import { type IssuerId, issueTxid } from '../../base/index.ts'
import type { ClaimReply } from '../../protocol/requests.ts'
import { localClient } from './local-client.ts'

const ISSUER = 7 as IssuerId

function claim({ coordinator, clock }: TestCoordinator, logId: string | undefined): ClaimReply[] {
  const replies: ClaimReply[] = []
  const fromMs = clock.wallMs()
  coordinator.claim({ clusterId: CLUSTER, logId, issuer: ISSUER, fromMs, beforeMs: fromMs + 200 }, (reply) =>
    replies.push(reply),
  )
  return replies
}

/** The leader of a log without an identity. */
async function leaderOf(minors: MemoryLog['minors'], held = false): Promise<TestCoordinator> {
  const log = Object.assign(new MemoryLog(), { isIdentified: false, minors, held })
  const bench = new TestCoordinator({}, log)
  await bench.coordinator.start()
  log.lead()
  await settle()
  return bench
}

test('P9: a log neither commits nor aborts a transaction that was not claimed in it, even on an operator’s inquiry', async () => {
  const bench = await TestCoordinator.leading()
  const txid = issueTxid(bench.clock.wallMs(), ISSUER, 0)
  const answers = [
    bench.commit(txid),
    bench.abort(txid),
    bench.inquire(txid),
    bench.inquire(txid, true, { isOrdered: true }),
  ]
  await settle()
  expect(answers.map(({ word }) => word)).toEqual(['refused TXN_FOREIGN', 'refused TXN_FOREIGN', 'unknown', 'unknown'])
  expect(bench.kinds()).toEqual([])
})

test('a deposed leader does not call a txid foreign, because its successor may have recorded the claim', async () => {
  const bench = await TestCoordinator.leading()
  bench.log.held = true
  const txid = issueTxid(bench.clock.wallMs(), ISSUER, 0)
  const answers = [bench.commit(txid), bench.abort(txid)]
  await settle()
  bench.log.follow()
  await settle()
  expect(answers.map(({ word }) => word)).toEqual(['refused NOT_LEADER', 'refused NOT_LEADER'])
})

test('a claim is confirmed only after it was applied, and the next leader decides its transactions', async () => {
  const bench = await TestCoordinator.leading()
  bench.log.held = true
  const replies = claim(bench, LOG_ID)
  await settle()
  expect(replies).toEqual([])
  bench.log.commit()
  expect(replies).toEqual([{ kind: 'claimed', logId: LOG_ID }])
  const next = await bench.successor()
  const nowMs = bench.clock.wallMs()
  const answers = [next.commit(issueTxid(nowMs, ISSUER, 0)), next.inquire(issueTxid(nowMs, ISSUER, 1))]
  await settle()
  expect(answers.map(({ word }) => word)).toEqual(['committed', 'aborted presumed'])
})

test('a new issuer is refused if its id has a claim already', async () => {
  const bench = await TestCoordinator.leading()
  claim(bench, LOG_ID)
  await settle()
  expect(claim(bench, undefined)).toMatchObject([{ kind: 'refused', code: 'TXN_FOREIGN' }])
})

test.each([undefined, 'fedcba9876543210'])(
  'P9: a claim for the log %s only learns the id of this one',
  async (logId) => {
    const bench = await TestCoordinator.leading()
    expect(claim(bench, logId)).toEqual([{ kind: 'claimed', logId: LOG_ID }])
    await settle()
    expect(bench.kinds()).toEqual([])
  },
)

test('a claim whose leader is deposed is pending, and one that a full disk refuses is not', async () => {
  const bench = await TestCoordinator.leading()
  bench.log.refuse = 'diskFull'
  const full = claim(bench, LOG_ID)
  await settle()
  Object.assign(bench.log, { refuse: undefined, held: true })
  const pending = claim(bench, LOG_ID)
  await bench.clock.advance(1_000)
  bench.log.follow()
  expect([full, pending]).toMatchObject([[{ code: 'DISK_FULL' }], [{ code: 'OUTCOME_PENDING' }]])
})

test('P9: a new log leaves earlier transactions alone from its first moment, also while a member is down', async () => {
  const bench = await leaderOf([5, 5, undefined], true)
  const earlier = newTxid(bench.clock.wallMs() - 1)
  const [commit, inquiry, replies] = [bench.commit(earlier), bench.inquire(earlier), claim(bench, undefined)]
  await settle()
  expect(replies).toEqual([])
  bench.log.commit()
  await settle()
  expect([commit.word, inquiry.word, bench.kinds()]).toEqual(['refused TXN_FOREIGN', 'unknown', ['identity']])
  expect(replies).toEqual([{ kind: 'claimed', logId: bench.coordinator.status().logId }])
})

test('during a rolling upgrade no record is written that a member can’t read, and no transaction becomes foreign', async () => {
  const bench = await leaderOf([5, 5, 4])
  bench.commit(newTxid())
  const unclaimed = issueTxid(bench.clock.wallMs() + 100, ISSUER, 0)
  for (const minors of [
    [5, 5, 4],
    [5, 5, undefined],
  ]) {
    await settle()
    bench.log.minors = minors
    expect(claim(bench, undefined)).toEqual([{ kind: 'claimed', logId: undefined }])
  }
  expect(bench.kinds()).toEqual(['commit'])
  bench.log.minors = [5, 5, 5]
  await bench.clock.advance(5_000)
  const answers = [bench.commit(unclaimed), bench.inquire(newTxid(1))]
  await settle()
  expect(answers.map(({ word }) => word)).toEqual(['committed', 'aborted presumed'])
  expect(bench.kinds()).toEqual(['commit', 'identity', 'commit', 'aborted'])
})

test.each([
  ['an hour ago', 3_600_000, {}],
  ['just now, by an embedded coordinator', 0, { unclaimedMs: 0 }],
])(
  'P9: a copy of a log that an earlier release last used %s owns nothing that was claimed in its original',
  async (_, agoMs, options) => {
    const log = Object.assign(
      new MemoryLog([
        payload({ kind: 'commit', txid: newTxid(new TestCoordinator().clock.wallMs() - agoMs), branches: LOCAL }),
      ]),
      { isIdentified: false },
    )
    const bench = new TestCoordinator(options, log)
    await bench.coordinator.start()
    log.lead(2)
    await settle()
    const inquiry = bench.inquire(issueTxid(bench.clock.wallMs() - 1_000, ISSUER, 0))
    await settle()
    expect([inquiry.word, bench.kinds()]).toEqual(['unknown', ['commit', 'identity']])
  },
)

test('P6: after a cold start, an upgraded log owns the unclaimed txids around its last transaction, even if that is unfinished', async () => {
  const lastMs = new TestCoordinator().clock.wallMs() - 5_000
  const log = Object.assign(new MemoryLog([payload({ kind: 'commit', txid: newTxid(lastMs), branches: LOCAL })]), {
    isIdentified: false,
  })
  const bench = new TestCoordinator({}, log)
  await bench.coordinator.start()
  log.lead(2)
  await settle()
  const inquiry = bench.inquire(issueTxid(lastMs + 1_000, ISSUER, 0))
  await settle()
  expect(inquiry.word).toBe('aborted presumed')
})

test('the first claim of an embedded client needs no timer, because an application’s tests may have stopped them', async () => {
  const bench = new TestCoordinator({}, new MemoryLog())
  await bench.coordinator.start()
  const request = { clusterId: CLUSTER, logId: undefined, issuer: ISSUER, fromMs: 0, beforeMs: 1 }
  const replies: ClaimReply[] = []
  void localClient(bench.coordinator, bench.clock).claim!(request, 1_000).then((reply) => replies.push(reply))
  await settle()
  bench.log.lead()
  await settle()
  expect(replies).toEqual([{ kind: 'claimed', logId: LOG_ID }])
})
