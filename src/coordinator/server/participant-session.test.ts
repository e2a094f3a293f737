import { afterEach, beforeEach, expect, test } from 'vitest'
import { MemoryDisk } from '../../../lab/fakes/memory-disk.ts'
import { memoryNetwork } from '../../../lab/fakes/memory-network.ts'
import { makeTxid, parseBranchId, parseClusterId, sleep, systemClock, type Txid } from '../../base/index.ts'
import type { BranchRecord, Reply } from '../../protocol/index.ts'
import {
  type Connection,
  dial,
  type Message,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type ServerMessage,
} from '../../protocol/wire/index.ts'
import type { InDoubtAnswer } from '../admin-api/in-doubt.ts'
import type { Coordinator } from '../commit/index.ts'
import { configSchema } from '../config/config.ts'
import { ParticipantSession } from './participant-session.ts'
import { CoordinatorServer } from './server.ts'

const silent = { debug() {}, info() {}, warn() {}, error() {} }
const clusterId = parseClusterId('trips')
const branch = parseBranchId(0)
let network: ReturnType<typeof memoryNetwork>
let server: CoordinatorServer
let number = 0

beforeEach(async () => {
  network = memoryNetwork()
  const members = [{ id: 1, address: '10.0.0.1:7400' }]
  const config = configSchema.parse({ cluster: 'trips', node: 1, data: '/data', members, participants: ['expected'] })
  server = await CoordinatorServer.start(config, silent, { network, disk: new MemoryDisk(), resources: [] })
  while (!server.status().serving) await sleep(systemClock, 5)
})
afterEach(() => server.stop())

/** One instance, as the wire shows it. */
class RawInstance {
  readonly got: ServerMessage[] = []
  readonly connection: Connection
  closed: Error | undefined

  constructor(connection: Connection) {
    this.connection = connection
    connection.onMessage = (message) => void this.got.push(message as ServerMessage)
    connection.onClose = (reason) => {
      this.closed = reason
    }
  }

  static async connect(name: string, role: 'participant' | 'client' = 'participant'): Promise<RawInstance> {
    const hello = {
      kind: 'hello',
      protocolMajor: PROTOCOL_MAJOR,
      protocolMinor: PROTOCOL_MINOR,
      role,
      clusterId,
      node: undefined,
      name,
    } as const
    return new RawInstance(await dial({ network, host: '10.0.0.1', port: 7400, hello, clock: systemClock }))
  }

  of<Kind extends Message['kind']>(kind: Kind): Extract<Message, { kind: Kind }>[] {
    return this.got.filter((message): message is Extract<ServerMessage, { kind: Kind }> => message.kind === kind)
  }
}

function commit(participant: string, timeoutMs = 5_000): { readonly txid: Txid; readonly reply: Promise<Reply> } {
  number += 1
  const txid = makeTxid(Date.now(), new Uint8Array(10).fill(number))
  const record: BranchRecord = { branch, kind: 'service', participant, vote: undefined, evidence: undefined }
  const reply = new Promise<Reply>((resolve) =>
    server.coordinator.commit({ clusterId, txid, timeoutMs, branches: [record] }, resolve),
  )
  return { txid, reply }
}

test('PREPARE, vote, decision and ACK: one transaction over the wire', async () => {
  const [holder, other] = [await RawInstance.connect('mail'), await RawInstance.connect('mail')]
  const { txid, reply } = commit('mail')
  // PREPARE is repeated until there is a vote, so there may be several.
  await expect.poll(() => holder.of('prepare').length > 0 && other.of('prepare').length > 0).toBe(true)
  expect(holder.of('prepare')[0]).toMatchObject({ txid, branch, participant: 'mail', timeoutMs: 5_000 })
  holder.connection.send({ kind: 'vote', txid, branch, vote: 'commit', evidence: undefined })
  expect(await reply).toEqual({ kind: 'outcome', outcome: { kind: 'committed' } })
  await expect.poll(() => holder.of('decision')[0]).toMatchObject({ txid, branch, decision: 'commit' })
  expect(other.of('decision')).toEqual([])
  holder.connection.send({ kind: 'ack', txid, branches: [branch] })
  await expect.poll(() => server.coordinator.status().undeliveredCount).toBe(0)
})

test('a participant speaks for its own branches only', async () => {
  const [holder, meddler] = [await RawInstance.connect('mail'), await RawInstance.connect('other')]
  const { txid, reply } = commit('mail')
  await expect.poll(() => holder.of('prepare').length).toBeGreaterThan(0)
  meddler.connection.send({ kind: 'vote', txid, branch, vote: 'abort', evidence: undefined })
  await sleep(systemClock, 30)
  holder.connection.send({ kind: 'vote', txid, branch, vote: 'commit', evidence: undefined })
  expect(await reply).toMatchObject({ outcome: { kind: 'committed' } })
  meddler.connection.send({ kind: 'ack', txid, branches: [branch] })
  await sleep(systemClock, 30)
  expect(server.coordinator.status().undeliveredCount).toBe(1)
  holder.connection.send({ kind: 'ack', txid, branches: [branch] })
  await expect.poll(() => server.coordinator.status().undeliveredCount).toBe(0)
})

test('P1, P4: an application speaks for no service: it neither votes nor acknowledges in its place', async () => {
  const [holder, application] = [await RawInstance.connect('mail'), await RawInstance.connect('shop', 'client')]
  const { txid, reply } = commit('mail')
  await expect.poll(() => holder.of('prepare').length).toBeGreaterThan(0)
  // PREPARE may leave before the ledger has applied the transaction's first record.
  await expect.poll(() => server.coordinator.knowledge(txid).kind).toBe('preparing')
  application.connection.send({ kind: 'vote', txid, branch, vote: 'commit', evidence: undefined })
  await sleep(systemClock, 30)
  expect(server.coordinator.knowledge(txid).kind).toBe('preparing')
  holder.connection.send({ kind: 'vote', txid, branch, vote: 'commit', evidence: undefined })
  expect(await reply).toMatchObject({ outcome: { kind: 'committed' } })
  application.connection.send({ kind: 'ack', txid, branches: [branch] })
  await sleep(systemClock, 30)
  expect(server.coordinator.status().undeliveredCount).toBe(1)
  holder.connection.send({ kind: 'ack', txid, branches: [branch] })

  const voted = { branch, kind: 'service', participant: 'mail', vote: 'commit', evidence: undefined } as const
  const request = { kind: 'commit', clusterId, txid: makeTxid(Date.now(), new Uint8Array(10).fill(202)) } as const
  application.connection.send({ ...request, requestId: 1, timeoutMs: 1_000, branches: [voted] })
  await expect.poll(() => holder.of('prepare').at(-1)).toMatchObject({ txid: request.txid })
})

test('P3: a participant that ended a branch otherwise is heard once, of its own branches only, and an operator sees it', async () => {
  const [mail, other] = [await RawInstance.connect('mail'), await RawInstance.connect('other')]
  const { txid, reply } = commit('mail')
  await expect.poll(() => mail.of('prepare').length).toBeGreaterThan(0)
  mail.connection.send({ kind: 'vote', txid, branch, vote: 'commit', evidence: undefined })
  expect(await reply).toMatchObject({ outcome: { kind: 'committed' } })
  other.connection.send({ kind: 'heuristic', txid, branch, found: 'aborted' })
  await sleep(systemClock, 30)
  expect(server.coordinator.status()).toMatchObject({ undeliveredCount: 1, heuristicCount: 0 })
  for (let i = 0; i < 2; i++) mail.connection.send({ kind: 'heuristic', txid, branch, found: 'aborted' })
  await expect.poll(() => server.coordinator.status()).toMatchObject({ undeliveredCount: 0, heuristicCount: 1 })
  expect(server.coordinator.transaction(txid)?.heuristics).toEqual([{ branch, found: 'aborted' }])
})

test('a configured name is waited for until the deadline, and an instance that connects meanwhile is asked', async () => {
  const { reply } = commit('expected', 300)
  expect(await reply).toMatchObject({ outcome: { kind: 'aborted', reason: 'deadline', participant: 'expected' } })
  const later = commit('expected')
  const late = await RawInstance.connect('expected')
  await expect.poll(() => late.of('prepare').length).toBeGreaterThan(0)
  late.connection.send({ kind: 'vote', txid: later.txid, branch, vote: 'readOnly', evidence: undefined })
  expect(await later.reply).toMatchObject({ outcome: { kind: 'committed' } })
})

test('no instance of that name: aborted at once', async () => {
  expect(await commit('stranger').reply).toMatchObject({ outcome: { kind: 'aborted', reason: 'unreachable' } })
})

test('a participant may inquire', async () => {
  const instance = await RawInstance.connect('mail')
  const txid = makeTxid(Date.now(), new Uint8Array(10).fill(200))
  instance.connection.send({ kind: 'inquire', requestId: 4, clusterId, txid, settle: true })
  await expect
    .poll(() => instance.of('outcome')[0])
    .toMatchObject({ requestId: 4, txid, outcome: { kind: 'aborted', reason: 'presumed' } })
})

test('P1: an instance that promised nothing hears of a commit only while that waits for a branch of its name', async () => {
  const [mail, other] = [await RawInstance.connect('mail'), await RawInstance.connect('other')]
  const { txid } = commit('mail')
  await expect.poll(() => mail.of('prepare').length).toBeGreaterThan(0)
  mail.connection.send({ kind: 'vote', txid, branch, vote: 'commit', evidence: undefined })
  await expect.poll(() => mail.of('decision').length).toBeGreaterThan(0)
  let requestId = 0
  const heard = async (instance: RawInstance, settle: boolean): Promise<string | undefined> => {
    const id = ++requestId
    instance.connection.send({ kind: 'inquire', requestId: id, clusterId, txid, settle })
    const answer = () => instance.of('outcome').find((each) => each.requestId === id)?.outcome.kind
    await expect.poll(answer).toBeDefined()
    return answer()
  }
  expect([await heard(mail, false), await heard(other, false)]).toEqual(['committed', 'forgotten'])
  mail.connection.send({ kind: 'ack', txid, branches: [branch] })
  expect([await heard(mail, false), await heard(mail, true)]).toEqual(['forgotten', 'committed'])
})

test('a participant decides nothing: another request closes its connection', async () => {
  const instance = await RawInstance.connect('mail')
  const txid = makeTxid(Date.now(), new Uint8Array(10).fill(201))
  instance.connection.send({ kind: 'abort', requestId: 1, clusterId, txid, participant: undefined, branches: [] })
  await expect.poll(() => instance.closed).toBeDefined()
  expect(server.coordinator.knowledge(txid).kind).toBe('unknown')
})

test('an operator’s question what is in doubt goes to the participants, over the connection that is there', async () => {
  const [mail, operator] = [await RawInstance.connect('mail'), await RawInstance.connect('cli', 'client')]
  const txid = makeTxid(Date.now(), new Uint8Array(10).fill(203))
  const ask = (requestId: number): boolean =>
    operator.connection.send({ kind: 'admin', requestId, method: 'in-doubt', json: '{}' })
  const answer = (requestId: number) => {
    const json = operator.of('adminResult').find((each) => each.requestId === requestId)?.json
    return json === undefined ? undefined : (JSON.parse(json) as InDoubtAnswer)
  }
  ask(1)
  await expect.poll(() => mail.of('askInDoubt')).toHaveLength(1)
  const { requestId } = mail.of('askInDoubt')[0]!
  const held = { txid, branch, ageMs: 5_000, holds: { locks: 3, waiting: 2 } }
  mail.connection.send({ kind: 'inDoubt', requestId: requestId + 1, count: 0, branches: [] })
  mail.connection.send({ kind: 'inDoubt', requestId, count: 4, branches: [held] })
  await expect.poll(() => answer(1)).toBeDefined()
  expect(answer(1)?.branches).toMatchObject([{ ...held, resource: 'mail', endedBy: 'participant', isListed: true }])
  expect(answer(1)?.resources).toMatchObject([
    { name: 'expected', error: expect.stringMatching(/no instance is connected/) },
    { name: 'mail', inDoubt: 1, notes: [expect.stringMatching(/has 3 more branches in doubt/)] },
  ])
  ask(2)
  await expect.poll(() => mail.of('askInDoubt')).toHaveLength(2)
  mail.connection.close('it ends before it answers')
  await expect.poll(() => answer(2)?.resources[1]).toMatchObject({ name: 'mail', error: expect.any(String) })
})

test('a participant needs a name', async () => {
  await expect(RawInstance.connect('')).rejects.toMatchObject({ peerCode: 'PARTICIPANT_NAME_INVALID' })
  await expect(RawInstance.connect('a b')).rejects.toMatchObject({ peerCode: 'PARTICIPANT_NAME_INVALID' })
})

test('a slow instance gets no more messages beyond a limit', () => {
  let bytesQueued = 0
  const connection = {
    remote: { name: 'mail' },
    get bytesQueued() {
      return bytesQueued
    },
    send: () => true,
  } as unknown as Connection
  const coordinator = {} as Coordinator
  const registry = { voted() {}, acknowledged() {} }
  const deadlocks = { lockWaits() {}, leave() {} }
  const session = new ParticipantSession(connection, {
    coordinator,
    resolver: { asked() {} },
    registry,
    deadlocks,
    hint: () => undefined,
    onEnd() {},
  })
  const order = { kind: 'decision', txid: makeTxid(1, new Uint8Array(10)), branch, decision: 'abort' } as const
  expect(session.send(order)).toBe(true)
  bytesQueued = 1024 * 1024
  expect(session.send(order)).toBe(false)
})
