import { expect, test } from 'vitest'
import { branch, CLUSTER, newTxid, settle, TestCoordinator } from '../../../lab/support/coordinator/coordinator.ts'
import { FakeDatabase } from '../../../lab/support/coordinator/fake-database.ts'
import { MemoryLog } from '../../../lab/support/coordinator/memory-log.ts'
import { type BranchId, type Gid, silentLogger, slotOf, type Txid } from '../../base/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import { type BranchRecord, executionName, PLACEHOLDER_BRANCH, withWitnessMark } from '../../protocol/index.ts'
import { InDoubtSurvey } from '../admin/in-doubt/in-doubt-survey.ts'
import { BranchForcer } from '../admin/settle/branch-forcer.ts'
import { REQUEST_SCHEMAS } from '../admin-api/schemas/index.ts'
import { withDatabaseInMark, witnessList } from '../ledger/witnessed.ts'
import { ConfiguredParticipants, ParticipantRegistry } from '../participants/index.ts'
import { Resolver } from '../resolver/index.ts'

/** Two executions in slot 3. */
const [LISTED, STRAY] = [9_999_999_939, 67] as [BranchId, BranchId]
const RECORD: BranchRecord = branch(slotOf(LISTED), executionName(LISTED, 'stock'), 'service')

/** A leader with one database. Its resolver scans only when it has a reason. */
async function world(log = new MemoryLog(), stock = new FakeDatabase(), beforeLeading = () => {}) {
  const lines: string[] = []
  const note = (_: unknown, message?: string) => void lines.push(String(message))
  const logger = { ...silentLogger, warn: note, error: note } as typeof silentLogger
  const registry = new ParticipantRegistry([])
  const bench = new TestCoordinator({}, log, { participants: registry })
  const { coordinator, clock } = bench
  const resources = [{ name: 'stock', kind: 'postgres', inDoubt: stock } as unknown as Resource<unknown>]
  const shared = { clusterId: CLUSTER, coordinator, registry, logger, clock, log, resources, node: 1, seed: 1 }
  const { participants, sources } = new ConfiguredParticipants(resources, [], shared)
  const resolver = new Resolver({ ...shared, participants, options: { scanMs: 3_600_000 } })
  const survey = new InDoubtSurvey({ ...shared, resolver, sources: () => sources })
  const forcer = new BranchForcer({ ...shared, inDoubt: survey })
  resolver.start()
  await coordinator.start()
  beforeLeading()
  log.lead()
  await clock.advance(2_000)
  return {
    bench,
    stock,
    resolver,
    registry,
    lines,
    inDoubt: async (txid: Txid) => (await survey.branchesOf(txid, 1_000)).branches,
    force: (txid: Txid, branch: BranchId, action: string, mean?: string) =>
      forcer.force(REQUEST_SCHEMAS['settle.force'].parse({ txid, branch, action, mean, by: 'ann', reason: 'why' }), {
        from: 'here:1',
        requireApproval: () => '',
      }),
  }
}

/** A commit whose listed execution is still held by its session. */
async function openCommit() {
  const all = await world()
  const txid = newTxid()
  const [listed, stray] = [all.stock.prepare(txid, LISTED), all.stock.prepare(txid, STRAY)]
  all.stock.busy.add(listed)
  const replies = all.bench.commit(txid, [{ ...RECORD, evidence: withWitnessMark('7') }])
  await settle()
  expect(replies.word).toBe('committed')
  return { ...all, txid, listed, stray }
}

test('the log has the slot and the name, and a list of witness rows as release 0.5.0 makes it', async () => {
  const { bench, registry, stock, txid } = await openCommit()
  const [prepared] = bench.log.records().filter((record) => record.kind === 'prepared')
  expect(prepared?.branches).toMatchObject([{ branch: 3, participant: 'joined.x09999999939.stock' }])
  expect(witnessList(prepared!.branches)).toBe('3 undefined @stock')
  stock.busy.clear()
  await bench.clock.advance(5_000)
  const { coordinator } = bench
  expect(coordinator.finishedPages.flatMap((page) => coordinator.witnessed('stock', page))).toEqual([
    { txid, branch: 3, table: '' },
  ])
  expect(registry.list()).toEqual([])
})

test.for([undefined, 'app.rows'])(
  'a token that a new leader reads from the log names its database once (table %s)',
  (table) => {
    const logged = withDatabaseInMark(withWitnessMark('7', table), 'stock')
    expect(logged).toContain('@stock')
    expect(withDatabaseInMark(logged, 'stock')).toBe(logged)
  },
)

test('an execution votes abort if only another one of its slot is prepared', async () => {
  const { bench, stock } = await world()
  const txid = newTxid()
  stock.prepare(txid, STRAY)
  bench.commit(txid, [RECORD])
  await settle()
  const outcome = { kind: 'aborted', reason: 'votedAbort', participant: 'joined.000000000000.stock' }
  expect(bench.coordinator.knowledge(txid)).toEqual(outcome)
})

test('a name whose number is in another slot commits nothing, and two executions can’t share a slot', async () => {
  const { bench, stock } = await world()
  const [first, second] = [newTxid(), newTxid()]
  stock.prepare(first, LISTED)
  const replies = [
    bench.commit(first, [{ ...RECORD, branch: 4 as BranchId }]),
    bench.commit(second, [RECORD, { ...RECORD, participant: executionName(STRAY, 'stock') }]),
  ]
  await settle()
  expect(replies.map(({ word }) => word)).toEqual([
    'aborted unreachable',
    expect.stringContaining('TXN_VOTES_INCOMPLETE'),
  ])
})

test('a stray is rolled back while the listed execution is open, and the next leader commits that', async () => {
  const { bench, stock, txid, listed, stray, lines } = await openCommit()
  bench.abort(txid)
  await bench.clock.advance(1_500)
  expect([stock.done, lines]).toEqual([[`abort ${stray}`], []])
  expect(bench.coordinator.awaited(txid)).toMatchObject([{ branch: LISTED }])
  bench.log.follow()
  stock.busy.clear()
  bench.log.lead()
  await bench.clock.advance(1_000)
  expect(stock.done).toEqual([`abort ${stray}`, `commit ${listed}`])
  expect(bench.coordinator.transaction(txid)).toMatchObject({ state: 'completed', heuristics: [] })
})

test('the commit of the placeholder has the executions of failed calls rolled back soon', async () => {
  const { bench, stock, lines } = await world()
  const txid = newTxid()
  const stray = stock.prepare(txid, STRAY)
  bench.commit(txid, [PLACEHOLDER_BRANCH])
  await bench.clock.advance(1_500)
  expect([stock.done, lines]).toEqual([[`abort ${stray}`], []])
})

test.for([
  ['a stray is rolled back', false],
  ['a commit that a failover has lost is repeated', true],
] as const)('P1: after a snapshot only the slots of a finished commit are known, and %s', async ([, isLost]) => {
  const { bench, stock, txid } = await openCommit()
  stock.busy.clear()
  await bench.clock.advance(5_000)
  bench.log.follow()
  const [log, database] = [new MemoryLog(), isLost ? new FakeDatabase() : stock]
  const [inSlot, elsewhere] = [isLost ? LISTED : STRAY + 64, STRAY + 1].map((each) =>
    database.prepare(txid, each as BranchId),
  )
  const missing = async (gids: readonly Gid[]) => (isLost ? gids : [])
  Object.assign(database, { witnesses: { missing, serverRun: async () => 'run' } })
  await world(log, database, () => log.install(bench.log.snapshot()))
  expect(database.done).toEqual(
    expect.arrayContaining([`${isLost ? 'commit' : 'abort'} ${inSlot}`, `abort ${elsewhere}`]),
  )
})

test('the listed execution of an open commit is no stray, however many others commit meanwhile', async () => {
  const { bench, txid } = await openCommit()
  const commit = { kind: 'decided', outcome: { kind: 'committed' }, branches: [RECORD] } as const
  bench.coordinator.executions.note(Array.from({ length: 100_000 }, () => ({ ...commit, txid: newTxid() })))
  expect([LISTED, STRAY].map((number) => bench.coordinator.executions.isStray(txid, number))).toEqual([false, true])
})

test('a running transaction keeps its executions across a leader change and a reconnection', async () => {
  const { bench, stock, resolver, inDoubt } = await world()
  const { coordinator, log, clock } = bench
  const [txid, first, second] = [newTxid(), {}, {}]
  const gid = stock.prepare(txid, LISTED)
  coordinator.running.tell(first, [txid])
  log.follow()
  log.lead()
  await clock.advance(5_000)
  const disconnect = (application: object): void => {
    coordinator.running.leave(application)
    coordinator.clientGone()
  }
  disconnect(first)
  await clock.advance(600)
  coordinator.running.tell(second, [txid])
  await clock.advance(5_000)
  expect([stock.done, resolver.recovery.oldestInDoubtMs, resolver.status().resources[0]?.oldestMs]).toEqual([
    [],
    0,
    undefined,
  ])
  expect(await inDoubt(txid)).toMatchObject([{ decision: { kind: 'preparing' } }])
  disconnect(second)
  await clock.advance(1_300)
  expect(stock.done).toEqual([`abort ${gid}`])
})

test('an operator can only roll a stray back, and that leaves the listed execution as it is', async () => {
  const { bench, stock, txid, stray, inDoubt, force } = await openCommit()
  expect(await inDoubt(txid)).toMatchObject([
    { branch: LISTED, resource: 'stock', decision: { kind: 'committed' } },
    { branch: STRAY, resource: 'stock', decision: { kind: 'aborted' }, isStray: true },
  ])
  await expect(force(txid, STRAY, 'commit')).rejects.toThrow('can only be rolled back')
  expect((await force(txid, STRAY, 'abort')).settlement).toMatchObject({ found: 'aborted', standing: 'asDecided' })
  expect(stock.done).toEqual([`abort ${stray}`])
  expect(bench.coordinator.transaction(txid)).toMatchObject({ state: 'committed', heuristics: [] })
})

test('an override of a listed execution is recorded, and shown under its number', async () => {
  const { bench, stock, txid, force } = await openCommit()
  await expect(force(txid, LISTED, 'abort')).rejects.toThrow('--against-decision')
  stock.busy.clear()
  const { settlement } = await force(txid, LISTED, 'abort', 'againstDecision')
  expect(settlement).toMatchObject({ branch: LISTED, found: 'aborted', standing: 'against' })
  await bench.clock.advance(1_000)
  const heuristics = [{ branch: LISTED, found: 'aborted' }]
  expect(bench.coordinator.transaction(txid)).toMatchObject({ state: 'completed', heuristics })
})
