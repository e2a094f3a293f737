import { beforeEach, expect, test } from 'vitest'
import type { MemoryDisk } from '../../../lab/fakes/memory-disk.ts'
import { TXIDS } from '../../../lab/support/base/txids.ts'
import { fresh, restarted, settle, type TestParticipant } from '../../../lab/support/kv/participant.ts'
import { type BranchId, parseBranchId, parseClusterId, type Txid } from '../../base/index.ts'
import { KV_LISTENER_LIMITS, KvBranchRegistry, KvSession } from '../../databases/kv/index.ts'
import type { Decision, InquireRequest, Reply, Vote } from '../../protocol/index.ts'
import { formatBranchTicket } from '../../protocol/index.ts'
import { branchKey } from '../endpoint/branch-key.ts'
import { Inquirer } from '../endpoint/inquirer.ts'
import { ENDPOINT_DEFAULTS } from '../endpoint/options.ts'
import { ParticipantEndpoint } from '../endpoint/participant-endpoint.ts'
import { KvBranchManager } from './kv-branch-manager.ts'

const [A, B] = TXIDS as [Txid, Txid]
const clusterId = parseClusterId('trips')
const branch = parseBranchId(3)

let disk: MemoryDisk
let at: TestParticipant
let branches: KvBranchRegistry
let participant: KvBranchManager
let endpoint: ParticipantEndpoint
const acks: [Txid, readonly BranchId[]][] = []
const heuristics: [Txid, BranchId, string][] = []
const errors: string[] = []
const logger = { debug() {}, info() {}, warn() {}, error: (_: object, message: string) => void errors.push(message) }

function open(given: TestParticipant): void {
  at = given
  const { kv, clock } = at
  branches = new KvBranchRegistry({
    kv,
    name: 'stock',
    clusterId,
    clock,
    limits: KV_LISTENER_LIMITS,
    status: () => ({}),
  })
  participant = new KvBranchManager({ kv, branches, clock, logger })
  endpoint = new ParticipantEndpoint({ participant, clock, logger, options: ENDPOINT_DEFAULTS })
}

beforeEach(async () => {
  acks.length = 0
  heuristics.length = 0
  errors.length = 0
  const made = await fresh()
  disk = made.disk
  open(made)
})

/** Begins a branch and writes in it. */
async function work(txid: Txid, key: string): Promise<void> {
  const session = new KvSession(branches)
  const ticket = formatBranchTicket({ cluster: clusterId, txid, branch, participant: 'stock', timeoutMs: 5_000 })
  expect(await session.call({ kind: 'begin', ticket }, 1)).toEqual({ kind: 'done' })
  const statement = { kind: 'put', key, value: 1 } as const
  expect(await session.call({ kind: 'work', txid, statement }, 1)).toEqual({ kind: 'done' })
}

function prepare(txid: Txid, id = branch): Promise<Vote> {
  return new Promise((resolve) =>
    endpoint.prepare(branchKey(clusterId, txid, id), 1_000, {}, (cast) => resolve(cast!.vote)),
  )
}

function decide(txid: Txid, decision: Decision): void {
  endpoint.decide(branchKey(clusterId, txid, branch), decision, {}, (answer) => {
    if (answer === 'done') acks.push([txid, [branch]])
    else if (answer !== undefined) heuristics.push([txid, branch, answer])
  })
}

test('a vote, the same vote again, a decision, the same decision again: and each decision is acknowledged', async () => {
  await work(A, 'a')
  expect([await prepare(A), await prepare(A)]).toEqual(['commit', 'commit'])
  expect(at.kv.inDoubtCount).toBe(1)
  decide(A, 'commit')
  decide(A, 'commit')
  await settle()
  expect(acks).toEqual([
    [A, [branch]],
    [A, [branch]],
  ])
  expect([at.kv.inDoubtCount, await at.kv.get('a')]).toEqual([0, 1])
})

test('an abort before PREPARE rolls back at once, is acknowledged, and PREPARE afterwards is refused', async () => {
  await work(A, 'a')
  decide(A, 'abort')
  await settle()
  expect(acks).toEqual([[A, [branch]]])
  expect([branches.openCount, await at.kv.get('a')]).toEqual([0, undefined])
  expect(await prepare(A)).toBe('abort')
})

test('PREPARE for what is not here is a vote to abort; one for another branch leaves ours alone', async () => {
  expect(await prepare(B)).toBe('abort')
  await work(A, 'a')
  expect(await prepare(A, parseBranchId(7))).toBe('abort')
  expect(await prepare(A)).toBe('commit')
  expect(await prepare(A, parseBranchId(7))).toBe('abort')
  expect(errors).toHaveLength(2)
})

test('a decision that contradicts what is on disk is never carried out nor acknowledged, and the coordinators hear of it', async () => {
  await work(A, 'a')
  await prepare(A)
  decide(A, 'abort')
  await settle()
  decide(A, 'commit')
  // A branch that was never here can't be committed, so this is no success.
  decide(B, 'commit')
  await settle()
  expect(acks).toEqual([[A, [branch]]])
  expect(heuristics).toEqual([
    [A, branch, 'aborted'],
    [B, branch, 'none'],
  ])
  expect(errors).toHaveLength(2)
  expect(await at.kv.get('a')).toBeUndefined()
})

test('P7: a commit of a branch that was never asked for its vote is not carried out, and its locks go', async () => {
  await work(A, 'a')
  decide(A, 'commit')
  await settle()
  expect([acks.length, errors.length]).toEqual([0, 1])
  expect([branches.openCount, at.kv.transactions, await at.kv.get('a')]).toEqual([0, 0, undefined])
})

test('P7: a branch in doubt after a restart asks at once, keeps its locks meanwhile, and does what it hears', async () => {
  await work(A, 'a')
  await work(B, 'b')
  await Promise.all([prepare(A), prepare(B)])
  open(await restarted(disk, { lockTimeoutMs: 10_000 }))
  const asked: InquireRequest[] = []
  let answer: (txid: Txid) => Reply = () => ({ kind: 'outcome', outcome: { kind: 'preparing' } })
  const inquirer = new Inquirer({
    participant,
    decide: ({ txid }, decision) => decide(txid, decision),
    coordinators: {
      inquire: async (request) => {
        asked.push(request)
        return answer(request.txid)
      },
    },
    clusterId,
    clock: at.clock,
    logger,
    options: ENDPOINT_DEFAULTS,
  })
  inquirer.start()
  await settle()
  expect(asked).toMatchObject([
    { txid: A, settle: true },
    { txid: B, settle: true },
  ])
  let isRead = false
  const reading = at.kv.get('a').then((value) => {
    isRead = true
    return value
  })
  await settle()
  expect(isRead).toBe(false)
  answer = (txid) => ({
    kind: 'outcome',
    outcome: txid === A ? { kind: 'committed' } : { kind: 'aborted', reason: 'presumed', participant: undefined },
  })
  // The next inquiry comes after a little more than one second.
  for (let tick = 0; tick < 9; tick++) at.clock.leap(100)
  expect(asked).toHaveLength(2)
  for (let tick = 0; tick < 5; tick++) {
    at.clock.leap(100)
    await settle()
  }
  inquirer.stop()
  expect([await reading, await at.kv.get('b')]).toEqual([1, undefined])
  expect(acks.map(([txid]) => txid).sort()).toEqual([A, B])
  expect(at.kv.inDoubtCount).toBe(0)
})

test('a read-only branch votes so, and is not in doubt', async () => {
  const session = new KvSession(branches)
  const ticket = formatBranchTicket({ cluster: clusterId, txid: A, branch, participant: 'stock', timeoutMs: 5_000 })
  await session.call({ kind: 'begin', ticket }, 1)
  await session.call({ kind: 'work', txid: A, statement: { kind: 'get', key: 'a' } }, 1)
  expect([await prepare(A), await prepare(A)]).toEqual(['readOnly', 'readOnly'])
  expect([at.kv.inDoubtCount, branches.openCount]).toEqual([0, 0])
})

test('what is forgotten here has ended as it was decided, so it is acknowledged', async () => {
  await work(A, 'a')
  await prepare(A)
  decide(A, 'commit')
  await settle()
  await at.kv.forgetBefore(at.clock.wallMs())
  decide(A, 'commit')
  await settle()
  expect([acks.length, errors]).toEqual([2, []])
})

test('closing waits for orders that are under way', async () => {
  await work(A, 'a')
  let vote: Vote | undefined
  void prepare(A).then((given) => {
    vote = given
  })
  await endpoint.drain()
  await settle()
  expect(vote).toBe('commit')
})
