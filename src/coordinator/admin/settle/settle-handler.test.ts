import { expect, test } from 'vitest'
import {
  branch,
  CLUSTER,
  LOCAL,
  MIXED,
  newTxid,
  settle,
  TestCoordinator,
} from '../../../../lab/support/coordinator/coordinator.ts'
import { FakeDatabase } from '../../../../lab/support/coordinator/fake-database.ts'
import { MemoryLog, payload } from '../../../../lab/support/coordinator/memory-log.ts'
import { type BranchId, type IssuerId, issueTxid, makeGid, type Txid, txidTimeMs } from '../../../base/index.ts'
import type { Resource } from '../../../databases/sql/index.ts'
import { REQUEST_SCHEMAS } from '../../admin-api/schemas/request-schemas.ts'
import { remoteDatabase } from '../../commit/index.ts'
import type { LedgerCommand } from '../../ledger/index.ts'
import { inDoubtSourceOf } from '../../participants/in-doubt-source.ts'
import { InDoubtSurvey } from '../in-doubt/in-doubt-survey.ts'
import { BranchForcer } from './branch-forcer.ts'
import { SettleHandler } from './settle-handler.ts'

/** A leader with two databases, and its handler. */
async function handler(records: readonly LedgerCommand[] = []) {
  const bench = new TestCoordinator({}, new MemoryLog(records.map(payload)))
  await bench.coordinator.start()
  bench.log.lead()
  await settle()
  const [flights, hotels, mail] = [new FakeDatabase(), new FakeDatabase(), new FakeDatabase()]
  const resources = [resource('flights', flights), resource('hotels', hotels)]
  const { coordinator, log, clock } = bench
  const shared = { coordinator, log, resources, clusterId: CLUSTER, node: 1, clock }
  const service = { name: 'mail', kind: 'service', inDoubt: mail } as const
  const inDoubt = new InDoubtSurvey({
    ...shared,
    sources: () => [...resources, service].map((each) => inDoubtSourceOf(remoteDatabase(each), { kind: each.kind })),
    resolver: { startedMs: 0, status: () => ({ resources: [] }) as never },
  })
  const parts = { ...shared, inDoubt }
  const settleHandler = new SettleHandler(parts)
  const forcer = new BranchForcer(parts)
  const show = (question: object) => settleHandler.show(REQUEST_SCHEMAS.settle.parse(question))
  const acknowledge = (question: object) =>
    settleHandler.acknowledge(REQUEST_SCHEMAS['settle.acknowledge'].parse(question), 'here:1')
  const force = (txid: Txid, action: 'commit' | 'abort', more: object = {}) => {
    const order = REQUEST_SCHEMAS['settle.force'].parse({
      txid,
      branch: 0,
      action,
      by: 'ann',
      reason: 'because',
      ...more,
    })
    return forcer.force(order, { from: 'here:1', requireApproval: () => '' })
  }
  return { bench, flights, hotels, mail, show, acknowledge, force }
}

function resource(name: string, inDoubt: FakeDatabase): Resource<unknown> {
  return { name, kind: 'postgres', inDoubt } as unknown as Resource<unknown>
}

/** What is proposed from then on waits. */
function holdAfterTheLook({ log }: TestCoordinator): void {
  log.readBarrier = async () => {
    log.held = true
  }
}

async function committed(bench: TestCoordinator, branches = LOCAL): Promise<Txid> {
  const txid = newTxid()
  bench.commit(txid, branches)
  await settle()
  return txid
}

test('the order is in the log before the database hears of it, and the end before the acknowledgement', async () => {
  const { bench, flights, force } = await handler()
  const txid = await committed(bench)
  flights.prepare(txid, 0)
  holdAfterTheLook(bench)
  const done = force(txid, 'commit')
  await settle()
  expect(bench.log.waiting, 'the order was proposed').toHaveLength(1)
  expect(flights.done, 'the order is not in the log').toEqual([])
  bench.log.held = false
  bench.log.commit()
  const { settlement, decision } = await done
  expect(decision).toEqual({ kind: 'committed' })
  expect(settlement).toMatchObject({ standing: 'asDecided', by: 'ann (here:1)', reason: 'because' })
  expect(bench.kinds()).toEqual(['commit', 'settle', 'settled'])
  expect([...bench.coordinator.undelivered()][0]?.branches).toMatchObject([{ branch: 1 }])
})

test('P5: a branch of an unknown transaction is rolled back only after its abort was decided', async () => {
  const { bench, flights, force } = await handler()
  const txid = newTxid()
  flights.prepare(txid, 0)
  await expect(force(txid, 'commit')).rejects.toMatchObject({ code: 'SETTLE_AGAINST_DECISION' })
  expect(bench.kinds(), 'refused before anything was decided').toEqual([])
  expect(await force(txid, 'abort')).toMatchObject({ decision: { kind: 'aborted', reason: 'presumed' } })
  expect(bench.kinds().slice(0, 3)).toEqual(['aborted', 'settle', 'settled'])
})

test('P2: an unknown transaction of which a branch is forced to commit is aborted first, so it can’t be committed later', async () => {
  const { bench, flights, force } = await handler()
  const txid = newTxid()
  flights.prepare(txid, 0)
  const { settlement, decision } = await force(txid, 'commit', { mean: 'againstDecision' })
  expect(decision).toMatchObject({ kind: 'aborted' })
  expect(settlement).toMatchObject({ found: 'committed', standing: 'against' })
  expect(bench.coordinator.transaction(txid)).toMatchObject({ heuristicMixed: true })
  const late = bench.commit(txid)
  await settle()
  expect(late.word).toBe('aborted presumed')
})

test('while votes are gathered nothing is forced', async () => {
  const { bench, flights, force, show } = await handler()
  const txid = newTxid()
  bench.commit(txid, MIXED)
  await settle()
  flights.prepare(txid, 0)
  for (const mean of ['asDecided', 'againstDecision', 'withoutDecision'])
    await expect(force(txid, 'abort', { mean })).rejects.toMatchObject({ code: 'SETTLE_TOO_EARLY', retryable: true })
  expect(flights.done).toEqual([])
  expect(await show({ txid })).toMatchObject({ forcing: { commit: 'tooEarly', abort: 'tooEarly' } })
})

test('a branch that ended in the same moment is recorded as its database proves', async () => {
  const { bench, flights, force } = await handler()
  const txid = await committed(bench)
  const gid = flights.prepare(txid, 0)
  flights.evidenceOf.set(gid, 'committed')
  // It is listed, and gone when it should be rolled back.
  const list = flights.list.bind(flights)
  flights.list = async (cluster) => {
    const listed = await list(cluster)
    flights.prepared.clear()
    return listed
  }
  const { settlement } = await force(txid, 'abort', { mean: 'againstDecision' })
  expect(settlement).toMatchObject({ action: 'abort', found: 'committed', standing: 'asDecided' })
  expect(flights.tokens).toEqual(['700'])
})

test('an order that its database did not carry out stays open, and its repeat finds out how the branch ended', async () => {
  const { bench, flights, force, acknowledge } = await handler()
  const txid = await committed(bench)
  const gid = flights.prepare(txid, 0)
  const { commit } = flights
  flights.commit = async () => {
    throw new Error('the connection was lost')
  }
  await expect(force(txid, 'commit')).rejects.toMatchObject({ code: 'SETTLE_UNFINISHED', retryable: true })
  expect(bench.coordinator.unacknowledged).toMatchObject([{ standing: 'ordered' }])
  // The answer was lost, the commit was not.
  flights.prepared.clear()
  flights.evidenceOf.set(gid, 'committed')
  flights.down = true
  await expect(force(txid, 'commit')).rejects.toMatchObject({ code: 'SETTLE_UNSEEN' })
  flights.down = false
  flights.commit = commit
  expect(await force(txid, 'commit')).toMatchObject({ settlement: { standing: 'asDecided', found: 'committed' } })
  expect(bench.coordinator.unacknowledged).toEqual([])
  const records = bench.kinds().length
  expect(await force(txid, 'commit'), 'and once more').toMatchObject({ settlement: { found: 'committed' } })
  expect(bench.kinds()).toHaveLength(records)
  await expect(acknowledge({ txid, by: 'ann', reason: 'seen' })).rejects.toMatchObject({
    code: 'NOTHING_TO_ACKNOWLEDGE',
  })
})

test('P1: a commit against the decision whose answer is lost, and of which no trace tells, is not taken for an abort', async () => {
  const { bench, flights, force } = await handler()
  const txid = newTxid()
  flights.prepare(txid, 0)
  flights.commit = async () => {
    flights.prepared.clear()
    throw new Error('the connection was lost')
  }
  const order = () => force(txid, 'commit', { mean: 'againstDecision' })
  await expect(order()).rejects.toMatchObject({ code: 'SETTLE_UNFINISHED' })
  expect(await order()).toMatchObject({ settlement: { standing: 'ordered' } })
  expect(bench.coordinator.unacknowledged).toMatchObject([{ txid, action: 'commit' }])
})

test('a branch that a live session holds is not ended, and that is said', async () => {
  const { bench, flights, force } = await handler()
  const txid = await committed(bench)
  flights.busy.add(flights.prepare(txid, 0))
  await expect(force(txid, 'commit')).rejects.toMatchObject({ code: 'SETTLE_BUSY', retryable: true })
})

test('a branch that is prepared nowhere, or not in a database, is not ended', async () => {
  const { bench, hotels, mail, force } = await handler()
  const txid = await committed(bench)
  await expect(force(txid, 'commit')).rejects.toMatchObject({ code: 'SETTLE_NOT_PREPARED' })
  hotels.down = true
  await expect(force(txid, 'commit')).rejects.toMatchObject({ code: 'SETTLE_UNSEEN', retryable: true })
  hotels.down = false
  const withService = newTxid()
  bench.commit(withService, [branch(0, 'flights'), branch(1, 'mail', 'service', 'commit')])
  await settle()
  // Its service lists it as prepared, and ends it by itself all the same.
  mail.prepare(withService, 1)
  await expect(force(withService, 'commit', { branch: 1 })).rejects.toThrow('belongs to mail, and only mail can end it')
  expect([bench.kinds(), mail.done]).toEqual([['commit', 'commit'], []])
})

test('P8: a leadership that is lost amid it leaves the order’s fate open, and the next leader has the book', async () => {
  const { bench, flights, force } = await handler()
  const txid = await committed(bench)
  flights.prepare(txid, 0)
  holdAfterTheLook(bench)
  const done = expect(force(txid, 'commit')).rejects.toMatchObject({ code: 'SETTLE_NOT_RECORDED', retryable: true })
  await settle()
  expect(bench.log.waiting).toHaveLength(1)
  bench.log.follow(1)
  await done
  expect(flights.done).toEqual([])
  await expect(force(txid, 'commit')).rejects.toMatchObject({ code: 'NOT_LEADER' })
  const next = await bench.successor()
  expect(next.coordinator.unacknowledged).toMatchObject([{ txid, standing: 'ordered', by: 'ann (here:1)' }])
})

test('two orders for one branch are not carried out at the same time', async () => {
  const { bench, flights, force } = await handler()
  const txid = await committed(bench)
  flights.prepare(txid, 0)
  const [first, second] = await Promise.allSettled([
    force(txid, 'commit'),
    force(txid, 'abort', { mean: 'againstDecision' }),
  ])
  expect(first.status).toBe('fulfilled')
  expect(second).toMatchObject({ status: 'rejected', reason: { code: 'SETTLE_UNFINISHED' } })
  expect(flights.done).toEqual([`commit ${makeGid(CLUSTER, txid, 0 as BranchId)}`])
})

test('shows votes, prepared branches, how the others ended, and earlier orders', async () => {
  const { bench, flights, hotels, force, show } = await handler()
  const txid = await committed(bench)
  flights.prepare(txid, 0)
  hotels.evidenceOf.set(makeGid(CLUSTER, txid, 1 as BranchId), 'aborted')
  const shown = await show({ txid })
  expect(shown).toMatchObject({
    decision: { kind: 'committed' },
    transaction: { branches: [{ vote: 'commit' }, { vote: 'commit' }] },
    prepared: [{ branch: 0, resource: 'flights' }],
    ended: [{ branch: 1, resource: 'hotels', evidence: 'aborted' }],
    unseen: [],
    forcing: { commit: 'asDecided', abort: 'against' },
    settlements: [],
  })
  await force(txid, 'commit')
  expect(await show({ txid })).toMatchObject({ prepared: [], settlements: [{ action: 'commit' }] })
  await expect(show({ txid, cluster: 'others' })).rejects.toMatchObject({ code: 'WRONG_CLUSTER' })
})

test('P1: an orphan without a vote can’t be committed, and an order opposite to a sibling’s end must be meant', async () => {
  const { bench, flights, hotels, mail, force } = await handler()
  const txid = issueTxid(bench.clock.wallMs() - 120_000, 7 as IssuerId, 0)
  flights.prepare(txid, 0)
  hotels.prepare(txid, 1)
  mail.prepare(txid, 2, 60_000, false)
  const mean = 'withoutDecision'
  await expect(force(txid, 'commit', { branch: 2, mean: 'againstDecision' })).rejects.toThrow(
    'mail never voted for branch 2',
  )
  const against = { code: 'SETTLE_AGAINST_DECISION' }
  await expect(force(txid, 'commit', { mean })).rejects.toMatchObject(against)
  mail.prepared.clear()
  await force(txid, 'abort', { mean })
  await expect(force(txid, 'commit', { branch: 1, mean })).rejects.toMatchObject(against)
  expect([flights.done.length, hotels.done, mail.done]).toEqual([1, [], []])
})

test.each([
  ['committed', 'commit', 'abort'],
  ['aborted', 'abort', 'commit'],
] as const)(
  'P1: under a guard, an override must follow a database’s proof that a sibling %s',
  async (end, same, opposite) => {
    const txid = newTxid()
    const { flights, hotels, show, force } = await handler([
      { kind: 'prepared', txid, timeoutMs: 1_000, branches: [...LOCAL, branch(2, 'mail', 'service')] },
      { kind: 'guard', beforeMs: txidTimeMs(txid) + 1, reason: 'a backup was restored' },
    ])
    const gid = flights.prepare(txid, 0)
    hotels.witnessed = async () => []
    hotels.evidenceOf.set(makeGid(CLUSTER, txid, 1 as BranchId), end)
    const mean = 'withoutDecision'
    await expect(force(txid, opposite, { mean })).rejects.toMatchObject({ code: 'SETTLE_AGAINST_DECISION' })
    expect(await show({ txid })).toMatchObject({ decision: { kind: 'unknown' }, siblingsEnded: same })
    await force(txid, same, { mean })
    expect(flights.done).toEqual([`${same} ${gid}`])
  },
)
