// @module-tag slow
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, test, vi } from 'vitest'
import { pemFile } from '../../../lab/support/certificates/index.ts'
import { awake, InvalidOptionsError, parseNodeId, silentLogger, systemClock, waitAtMost } from '../../base/index.ts'
import { freePorts } from '../../demo/local-databases/free-ports.ts'
import { TransferFailedError } from '../decision-log/index.ts'
import { LogMembersError, type LogOptions, LogStoppedError, LogUnavailableError, ReplicatedLog } from './index.ts'
import { LogMembers } from './log-members.ts'

type Command = { readonly push: string } | { readonly bad: true }

/** A node whose state is the list of all texts that it got. */
class ListNode {
  list: string[] = []
  restores = 0
  readonly leaders: (number | undefined)[] = []
  log!: ReplicatedLog<Command, { readonly length: number; readonly list: readonly string[] }>

  readonly machine = {
    apply: (command: Command) => {
      if ('bad' in command) throw new Error('the machine is broken')
      this.list.push(command.push)
      return { length: this.list.length, list: this.list }
    },
    snapshot: () => this.list,
    restore: (list: string[]) => {
      this.list = list
      this.restores++
    },
  }
}

const folder = mkdtempSync(join(tmpdir(), 'cdt-test-'))
const running = new Map<number, ListNode>()
let members: Record<number, string> = {}

afterEach(async () => {
  await Promise.all([...running.values()].map(({ log }) => log.close()))
  running.clear()
  rmSync(folder, { recursive: true, force: true })
})

async function start(node: number, more: Partial<LogOptions<never, never, never>> = {}): Promise<ListNode> {
  const started = new ListNode()
  started.log = await ReplicatedLog.open({
    node,
    members,
    data: join(folder, `${node}`),
    machine: started.machine,
    electionTimeoutMs: 300,
    timeoutMs: 60_000,
    logger: silentLogger,
    onLeader: (leader) => started.leaders.push(leader),
    ...more,
  } as LogOptions<Command, never, never>)
  running.set(node, started)
  return started
}

async function stop(node: number): Promise<void> {
  await running.get(node)!.log.close()
  running.delete(node)
}

function hasSnapshot(node: number): boolean {
  return readdirSync(join(folder, `${node}`, 'snapshots')).some((name) => name.endsWith('.snap'))
}

/** Opens a log of so many nodes. */
async function open(count: number, more: Partial<LogOptions<never, never, never>> = {}): Promise<ListNode[]> {
  const ports = await freePorts(count)
  members = Object.fromEntries(ports.map((port, at) => [at + 1, `127.0.0.1:${port}`]))
  return Promise.all(ports.map((_, at) => start(at + 1, more)))
}

test('every node takes commands, and all apply them in one order', async () => {
  const nodes = await open(3)
  const texts = Array.from({ length: 60 }, (_, at) => `${at}`)
  const results = await Promise.all(texts.map((text, at) => nodes[at % 3]!.log.propose({ push: text })))
  expect(results.map(({ length }) => length).sort((a, b) => a - b)).toEqual(texts.map((_, at) => at + 1))
  // A result is a copy: later commands do not change it.
  for (const { length, list } of results) expect(list.length).toBe(length)
  await Promise.all(nodes.map(({ log }) => log.readBarrier()))
  const [first, ...others] = nodes.map(({ list }) => list)
  expect([...first!].sort()).toEqual([...texts].sort())
  for (const list of others) expect(list).toEqual(first)
})

test('a node reads its own writes at once', async () => {
  const nodes = await open(3)
  for (const [at, { log, list }] of nodes.entries()) {
    await log.propose({ push: `${at}` })
    expect(list).toContain(`${at}`)
  }
})

test('the leadership moves on request from any node, and every node hears of it', async () => {
  // The other node must take over within an election timeout, also on a busy machine.
  const nodes = await open(3, { electionTimeoutMs: 3_000 })
  await nodes[0]!.log.propose({ push: 'a' })
  const leader = nodes[0]!.log.leader!
  const next = (leader % 3) + 1
  await nodes[next % 3]!.log.transferLeadership(next)
  await expect.poll(() => nodes.map(({ log }) => log.leader)).toEqual([next, next, next])
  expect(nodes.map(({ log }) => log.isLeader)).toEqual([1, 2, 3].map((node) => node === next))
  for (const { leaders } of nodes) expect(leaders.at(-1)).toBe(next)
  expect((await nodes[leader - 1]!.log.propose({ push: 'b' })).length).toBe(2)
})

test('a transfer waits for a voter that has not answered the leader yet, but not for a node that is no voter', async () => {
  const ports = await freePorts(3)
  members = Object.fromEntries(ports.map((port, at) => [at + 1, `127.0.0.1:${port}`]))
  const patient = { electionTimeoutMs: 3_000 }
  const [{ log }] = await Promise.all([start(1, patient), start(2, patient)])
  await log.propose({ push: 'a' })
  const refusal = { code: 'LOG_MEMBERS', reason: 'TRANSFER_FAILED' }
  await expect(log.transferLeadership(9, { timeoutMs: 3_600_000 })).rejects.toMatchObject(refusal)
  await expect(log.transferLeadership(3, { timeoutMs: 200 })).rejects.toMatchObject(refusal)
  await Promise.all([log.transferLeadership(3), start(3, patient)])
  await expect.poll(() => log.leader).toBe(3)
})

test('a transfer waits for a voter that the others report as unreachable', async () => {
  const unreachable = [{ nodeId: 3, role: 'voter', problems: [{ kind: 'unreachable' }] }]
  const transferLeadership = vi.fn().mockRejectedValueOnce(new TransferFailedError('unfit'))
  const replica = { leader: 1, members: () => ({ members: unreachable }), transferLeadership }
  const options = { replica, clock: systemClock, isLeading: () => true, isStopped: () => false }
  await awake(systemClock, () => new LogMembers(options as never).transfer(parseNodeId(3), 60_000))
  expect(transferLeadership).toHaveBeenCalledTimes(2)
})

test('a transfer to any node, asked of a follower, changes the leader once', async () => {
  const nodes = await open(3, { electionTimeoutMs: 3_000 })
  await nodes[0]!.log.propose({ push: 'a' })
  for (let round = 0; round < 3; round++) {
    await Promise.all(nodes.map(({ log }) => log.readBarrier()))
    const before = nodes.find(({ log }) => log.isLeader)!
    const { term } = before.log.status()
    // The first of the followers takes over, and the other one does not.
    const asking = nodes.filter((node) => node !== before)[round % 2]!
    await asking.log.transferLeadership(undefined, { timeoutMs: 20_000 })
    await asking.log.readBarrier()
    expect([before.log.isLeader, asking.log.status().term]).toEqual([false, term + 1])
  }
})

test('a single node refuses a transfer at once', async () => {
  const [node] = await open(1)
  await expect(node!.log.transferLeadership(undefined, { timeoutMs: 3_600_000 })).rejects.toThrow('no live voter')
})

test('after a restart of all nodes the state is there, from snapshot and log', async () => {
  const nodes = await open(3, { snapshotEntries: 20 })
  for (let at = 0; at < 50; at++) await nodes[at % 3]!.log.propose({ push: `${at}` })
  // A node that stops gives up the snapshot that it is writing.
  await expect.poll(() => [1, 2, 3].map(hasSnapshot)).toEqual([true, true, true])
  for (const node of [1, 2, 3]) await stop(node)
  const again = await Promise.all([1, 2, 3].map((node) => start(node)))
  const { list } = await again[1]!.log.propose({ push: 'after' })
  expect(list).toEqual([...Array.from({ length: 50 }, (_, at) => `${at}`), 'after'])
  expect(again.map(({ restores }) => restores)).toEqual([1, 1, 1])
})

test('nodes that come back at other addresses find their leader there, and all take commands', async () => {
  const [first] = await open(3)
  await first!.log.propose({ push: 'before' })
  for (const node of [1, 2, 3]) await stop(node)
  const moved = await open(3, { timeoutMs: 30_000 })
  for (const { log } of moved) await log.propose({ push: 'after' })
  expect(moved[2]!.list).toEqual(['before', 'after', 'after', 'after'])
})

test('a new node gets the state and votes; a removed one stops', async () => {
  const nodes = await open(3, { snapshotEntries: 10 })
  for (let at = 0; at < 30; at++) await nodes[0]!.log.propose({ push: `${at}` })
  const [port] = await freePorts(1)
  const address = `127.0.0.1:${port}`
  const fourth = await start(4, { join: true, listen: address })
  await nodes[1]!.log.addMember(4, address)
  expect(nodes[1]!.log.status().members.find(({ node }) => node === 4)).toMatchObject({ role: 'voter', address })
  await fourth.log.readBarrier()
  expect(fourth.list.length).toBe(30)
  await fourth.log.removeMember(1)
  expect((await nodes[0]!.log.failed).message).toContain('node 1 was removed')
  await expect(nodes[0]!.log.propose({ push: 'x' })).rejects.toThrow(LogStoppedError)
  expect((await fourth.log.propose({ push: 'last' })).length).toBe(31)
  await expect(fourth.log.removeMember(9)).rejects.toThrow(LogMembersError)
})

test('a change of the members that is still tried ends when the log is closed', async () => {
  const [node] = await open(1)
  const [port] = await freePorts(1)
  const adding = node!.log.addMember(2, `127.0.0.1:${port}`, { timeoutMs: 3_600_000 }).catch((error: unknown) => error)
  await expect.poll(() => node!.log.status().members).toHaveLength(2)
  await stop(1)
  expect(await waitAtMost(systemClock, 10_000, adding)).toBeInstanceOf(LogMembersError)
})

test('a longer list of members does not make a second log beside that of a single node', async () => {
  const ports = await freePorts(2)
  const both = Object.fromEntries(ports.map((port, at) => [at + 1, `127.0.0.1:${port}`]))
  members = { 1: both[1]! }
  await (await start(1)).log.propose({ push: 'a' })
  members = both
  expect((await (await start(2)).log.failed).message).toContain('start it with join: true')
  await stop(1)
  await expect(start(1)).rejects.toThrow('start node 2 with join: true, and call addMember')
})

test('a log that grew from one node opens again with all its members listed', async () => {
  const ports = await freePorts(2)
  const both = Object.fromEntries(ports.map((port, at) => [at + 1, `127.0.0.1:${port}`]))
  members = { 1: both[1]! }
  const first = await start(1)
  await first.log.propose({ push: 'a' })
  await start(2, { join: true, listen: both[2]! })
  await first.log.addMember(2, both[2]!)
  await stop(1)
  members = both
  expect((await (await start(1)).log.propose({ push: 'b' })).list).toEqual(['a', 'b'])
})

test('without a majority nothing happens, and the error names the nodes that are missing', async () => {
  const nodes = await open(3)
  await nodes[0]!.log.propose({ push: 'a' })
  await stop(2)
  await stop(3)
  await expect.poll(() => nodes[0]!.log.leader).toBeUndefined()
  const late = nodes[0]!.log.propose({ push: 'never' }, { timeoutMs: 300 })
  await expect(late).rejects.toThrow(LogUnavailableError)
  await expect(late).rejects.toThrow(/no leader is known.*node 2: .*node 3: /)
  await expect(nodes[0]!.log.readBarrier({ timeoutMs: 300 })).rejects.toThrow(LogUnavailableError)
  await start(2)
  expect((await nodes[0]!.log.propose({ push: 'b' })).list).toEqual(['a', 'b'])
})

test('a machine that throws stops its node, also after a restart, until it is corrected', async () => {
  const why = 'the machine is broken'
  const [node] = await open(1)
  await node!.log.propose({ push: 'a' })
  await expect(node!.log.propose({ bad: true })).rejects.toMatchObject({ code: 'LOG_OUTCOME_UNKNOWN' })
  expect((await node!.log.failed).message).toContain(why)
  await expect(node!.log.propose({ push: 'b' })).rejects.toThrow(LogStoppedError)
  await stop(1)
  const broken = new ListNode()
  const options = { node: 1, members, data: join(folder, '1'), logger: silentLogger, timeoutMs: 60_000 }
  const again = await ReplicatedLog.open({ ...options, machine: broken.machine })
  expect((await again.failed).message).toContain(why)
  await again.close()
  const list: string[] = []
  const machine = {
    apply: (command: Command) => list.push('push' in command ? command.push : 'mended'),
    snapshot: () => list,
    restore: () => {},
  }
  const mended = await ReplicatedLog.open({ ...options, machine })
  expect(await mended.propose({ push: 'b' })).toBe(3)
  expect(list).toEqual(['a', 'mended', 'b'])
  await mended.close()
})

test('under mutual TLS the nodes work together, and one with a foreign certificate stays outside', async () => {
  const tls = (name: string) => ({ key: pemFile(`${name}-key`), cert: pemFile(name), ca: pemFile('authority') })
  const ports = await freePorts(3)
  members = Object.fromEntries(ports.map((port, at) => [at + 1, `127.0.0.1:${port}`]))
  const [first, , foreign] = await Promise.all(
    ['node', 'node', 'foreign'].map((name, at) => start(at + 1, { tls: tls(name) })),
  )
  expect((await first!.log.propose({ push: 'a' })).list).toEqual(['a'])
  await expect(foreign!.log.propose({ push: 'b' }, { timeoutMs: 300 })).rejects.toThrow(LogUnavailableError)
  expect(foreign!.list).toEqual([])
})

test('after the loss of a majority, the remaining node goes on alone, and the lost ones cannot come back', async () => {
  const nodes = await open(3)
  await Promise.all(nodes.map(({ log }, at) => log.propose({ push: `${at}` })))
  await Promise.all(nodes.map(({ log }) => log.readBarrier()))
  const data = join(folder, '1')
  await expect(ReplicatedLog.recover({ data, reason: 'fire' })).rejects.toMatchObject({ code: 'WAL_LOCKED' })
  for (const node of [1, 2, 3]) await stop(node)
  const found = await ReplicatedLog.inspect(data)
  expect(found.node).toBe(1)
  expect(await ReplicatedLog.recover({ data, reason: 'fire' })).toMatchObject(found)
  const alone = await start(1)
  expect((await alone.log.propose({ push: 'alone' })).length).toBe(4)
  const lost = await start(2)
  expect((await lost.log.failed).message).toContain('node 2 was removed')
})

test('calls under way get their results when the leader closes', async () => {
  const nodes = await open(3)
  await nodes[0]!.log.propose({ push: 'first' })
  const leader = nodes[nodes[0]!.log.leader! - 1]!
  const calls = Array.from({ length: 20 }, (_, at) => leader.log.propose({ push: `${at}` }))
  await leader.log.close()
  expect((await Promise.all(calls)).map(({ length }) => length).sort((a, b) => a - b)).toEqual(
    calls.map((_, at) => at + 2),
  )
})

test('a closed log refuses calls, and its directory and port can be used again', async () => {
  const [node] = await open(1)
  await node!.log.propose({ push: 'a' })
  await node!.log.close()
  await expect(node!.log.propose({ push: 'b' })).rejects.toThrow('this log is closed')
  expect((await (await start(1)).log.propose({ push: 'b' })).list).toEqual(['a', 'b'])
})

test('mistakes get an error at once that says what to do', async () => {
  const [node] = await open(1)
  const { log, machine } = node!
  const free = new ListNode().machine
  const wrong = (more: object) =>
    ReplicatedLog.open({ node: 1, members, data: folder, machine: free, ...more } as never)
  const mistakes: readonly (readonly [object, string])[] = [
    [{ node: '1' }, 'node must be one of the numbers in members (1), but it is "1"'],
    [{ node: 2 }, 'node must be one of the numbers in members (1), but it is 2'],
    [{ members: ['127.0.0.1:1'] }, 'members must be an object of all nodes'],
    [{ members: { 1: 'localhost' } }, 'members[1] must be "host:port"'],
    [{ members: { 1: 'a:1', 2: 'a:1' } }, 'a different address for each node'],
    [{ members: { 1: '10.0.0.1:7600' } }, 'tls must be an object with key, cert and ca'],
    [{ data: undefined }, 'data must be the path of a directory'],
    [{ machine: { apply() {} } }, 'machine must be an object with the functions apply, snapshot and restore'],
    [{ machine: { ...free, snapshot: () => new WeakMap() } }, 'is a WeakMap, and a snapshot stores plain objects'],
    [{ machine }, 'this machine belongs to another open log'],
    [{ dataDir: folder }, 'dataDir must be left out: it is unknown'],
    [{ data: join(folder, '1') }, 'is in use by process'],
    [{ data: join(folder, 'other') }, 'is another process using the port'],
  ]
  for (const [more, message] of mistakes) await expect(wrong(more), message).rejects.toThrow(message)
  await expect(log.propose({ push: new Date() } as never)).rejects.toThrow('the command.push is a Date')
  await expect(log.propose({ push: 'x'.repeat(2 ** 20) })).rejects.toThrow('at most 1048576 are stored')
  await expect(log.propose({ push: 'x' }, { timeoutMs: 0 })).rejects.toThrow(InvalidOptionsError)
  expect((await log.propose({ push: 'a' })).list).toEqual(['a'])
})
