import { beforeEach, expect, test } from 'vitest'
import { branch, CLUSTER, newTxid, settle, TestCoordinator } from '../../../../lab/support/coordinator/coordinator.ts'
import { FakeDatabase } from '../../../../lab/support/coordinator/fake-database.ts'
import type { BranchId } from '../../../base/index.ts'
import type { HeldBranch } from '../../../protocol/wire/index.ts'
import { remoteDatabase } from '../../commit/index.ts'
import { connectedParticipants } from '../../participants/connected-participants.ts'
import { bareBranch, inDoubtSourceOf, reportOf } from '../../participants/in-doubt-source.ts'
import { type Instance, ParticipantRegistry } from '../../participants/participant-registry.ts'
import { InDoubtSurvey } from './in-doubt-survey.ts'

let bench: TestCoordinator
let flights: FakeDatabase
let registry: ParticipantRegistry
/** Databases of which branches have waited for long although no coordinator has them configured. */
let unconfigured: string[]

beforeEach(async () => {
  bench = await TestCoordinator.leading()
  await settle()
  flights = new FakeDatabase()
  registry = new ParticipantRegistry([])
  unconfigured = []
})

/** An instance that is connected, and holds these branches. */
function connect(name: string, held: () => Promise<readonly HeldBranch[]>): Instance {
  const inDoubt = async () => {
    const branches = await held()
    return { count: branches.length, branches }
  }
  const instance = { send: () => true, inDoubt }
  registry.enter(name, instance)
  return instance
}

/**
 * What is found, in short: `stock 2 committed`, with a `?` for what no participant lists; and the places that could not
 * be seen.
 */
async function look(own = false, { coordinator, log, clock } = bench) {
  const database = inDoubtSourceOf(remoteDatabase({ name: 'flights', inDoubt: flights }), { kind: 'postgres' })
  const named = unconfigured.map((participant) => ({ participant, branchCount: 1 }))
  const survey = new InDoubtSurvey({
    coordinator,
    log,
    resolver: {
      startedMs: 0,
      status: () => ({ running: coordinator.isLeading, resources: [], unconfigured: named, orphans: [] }),
    },
    resources: [],
    sources: () => [database, ...connectedParticipants(registry)],
    clusterId: CLUSTER,
    node: 1,
    clock,
  })
  const { branches, resources } = await survey.survey({ own, limit: 50, waitMs: 1_000 })
  return {
    branches: branches
      .map((each) => `${each.resource} ${each.branch} ${each.decision.kind}${each.isListed ? '' : ' ?'}`)
      .sort(),
    unseen: resources.flatMap(({ name, error }) => (error === undefined ? [] : [name])),
  }
}

const SERVICES = [branch(0, 'mail', 'service'), branch(1, 'stock', 'kv')]

test('a participant reports its branches, their locks, and the transactions that wait for them', async () => {
  const txid = newTxid()
  const held = { txid, branch: 1 as BranchId, ageMs: 5_000, holds: { locks: 3, waiting: 2 } }
  connect('stock', async () => [held])
  expect(await look()).toEqual({ branches: ['stock 1 unknown'], unseen: [] })
  const [source] = connectedParticipants(registry)
  expect(source).toMatchObject({ name: 'stock', kind: 'participant' })
  expect((await source?.read(CLUSTER))?.branches).toMatchObject([{ cluster: CLUSTER, ...held }])
})

test('of a participant that is away the decisions that it has not acknowledged are named', async () => {
  const txid = newTxid()
  bench.commit(txid, SERVICES)
  await settle()
  expect(await look(), 'votes are being gathered').toEqual({
    branches: ['mail 0 preparing ?', 'stock 1 preparing ?'],
    unseen: ['mail', 'stock'],
  })
  for (const number of [0, 1]) bench.vote(txid, number)
  await settle()
  bench.ack(txid, 0)
  expect(await look()).toEqual({ branches: ['stock 1 committed ?'], unseen: ['stock'] })
  const instance = connect('stock', async () => [])
  expect(await look(), 'it answers, and has lost the branch').toEqual({ branches: ['stock 1 committed ?'], unseen: [] })
  bench.ack(txid, 1)
  expect(await look()).toEqual({ branches: [], unseen: [] })
  registry.leave('stock', instance)
  expect(await look(), 'whatever it may hold').toEqual({ branches: [], unseen: ['stock'] })
})

test('one instance that does not tell makes the participant one that was not seen', async () => {
  connect('mail', async () => [])
  connect('mail', () => Promise.reject(new Error('gone')))
  expect((await look()).unseen).toEqual(['mail'])
})

test('of votes that are being gathered only those are named that a participant has given', async () => {
  const txid = newTxid()
  connect('mail', async () => [])
  connect('stock', async () => [{ txid, branch: 1 as BranchId, ageMs: 1, holds: undefined }])
  bench.commit(txid, SERVICES)
  await settle()
  expect(await look()).toEqual({ branches: ['stock 1 preparing'], unseen: [] })
})

test('a database that is down, or that is not configured, is no reason to say nothing of its branches', async () => {
  const txid = newTxid()
  bench.commit(txid, [branch(0, 'flights'), branch(1, 'cars')])
  await settle()
  expect(await look(), 'an application that is at work acknowledges in a moment').toEqual({ branches: [], unseen: [] })
  unconfigured = ['cars']
  expect(await look()).toEqual({ branches: ['cars 1 committed ?'], unseen: ['cars'] })
  flights.down = true
  expect(await look()).toEqual({
    branches: ['cars 1 committed ?', 'flights 0 committed ?'],
    unseen: ['flights', 'cars'],
  })
})

test('without a leader the acknowledgements are unknown: connected participants tell them', async () => {
  const txid = newTxid()
  connect('mail', async () => [])
  bench.commit(txid, SERVICES)
  await settle()
  for (const number of [0, 1]) bench.vote(txid, number)
  await settle()
  bench.log.follow()
  bench.log.readBarrier = () => Promise.reject(new Error('no majority'))
  expect(await look(true)).toEqual({ branches: ['stock 1 committed ?'], unseen: ['stock'] })
})

test('a process that joined, and a service that is called at its URL, are looked into elsewhere', () => {
  registry.enter('joined.0123456789ab.stock', { send: () => true, inDoubt: async () => ({ count: 0, branches: [] }) })
  registry.enter('wallet', { send: () => true })
  expect(connectedParticipants(registry)).toEqual([])
})

test('a service with several URLs that lists a branch is not called away', async () => {
  const read = async () => reportOf([bareBranch(CLUSTER, newTxid(), 0 as BranchId)])
  const { coordinator, log, clock } = bench
  const survey = new InDoubtSurvey({
    ...{ coordinator, log, clock, clusterId: CLUSTER, node: 1 },
    resolver: { startedMs: 0, status: () => ({ running: true, resources: [], unconfigured: [], orphans: [] }) },
    resources: [],
    sources: () => [{ name: 'mail at its second URL', participant: 'mail', kind: 'service', read }],
  })
  expect((await survey.survey({ own: false, limit: 50, waitMs: 1_000 })).resources).toMatchObject([
    { inDoubt: 1, error: undefined },
  ])
})
