import { afterEach, expect, test } from 'vitest'
import { eventually, membersUpTo, ReplicaGroup, type TestNode } from '../../../lab/support/replica/replica-group.ts'
import { type NodeId, parseNodeId } from '../../base/index.ts'

// Releases of protocol 1.0 know no transfer, no forwarded reads, no changes of members and no snapshots. Nodes that
// speak it here are of today's release and hold themselves back; test/compat has what a real one left on disk.

let fleet: ReplicaGroup

afterEach(() => fleet.stopAll())

async function start(...minors: readonly number[]): Promise<TestNode> {
  fleet = new ReplicaGroup({ members: membersUpTo(minors.length) })
  for (const [at, protocolMinor] of minors.entries()) fleet.more.set(parseNodeId(at + 1), { protocolMinor })
  await fleet.start()
  const leader = await fleet.leader()
  await allConnected()
  return leader
}

async function allConnected(): Promise<void> {
  await eventually('all are connected', () =>
    fleet.running.every(({ replica }) => replica.status().peers.every(({ connected }) => connected)),
  )
}

/** Lets a certain node lead, by a plain election, and waits until the others have answered it. */
async function lead(nodeId: NodeId): Promise<TestNode> {
  for (;;) {
    const leader = await fleet.leader()
    await eventually('all have answered', () =>
      leader.replica.status().raft.followers.every(({ matchIndex }) => matchIndex > 0),
    )
    if (leader.nodeId === nodeId) return leader
    await fleet.stop(leader.nodeId)
    await fleet.leader()
    await fleet.start(leader.nodeId)
    await allConnected()
  }
}

test('a fleet with some nodes of protocol 1.0 decides under any leader', async () => {
  await start(0, 1, 1)
  for (const number of [1, 2]) {
    const leader = await lead(parseNodeId(number))
    leader.propose(`led by ${number}`)
    await eventually('applied', () =>
      fleet.running.every(({ recorder }) => recorder.applied.includes(`led by ${number}`)),
    )
  }
  expect(fleet.running.flatMap(({ fatal }) => fatal)).toEqual([])
})

test('the members cannot change while one of them uses protocol 1.0, also if that is the leader', async () => {
  await start(1, 0, 1)
  const add = { kind: 'add', nodeId: parseNodeId(4), host: '127.0.0.1', port: 7004 } as const
  const leader = await lead(parseNodeId(1))
  await expect(leader.replica.changeMembers(add)).rejects.toMatchObject({ code: 'MEMBERS_MIXED_VERSIONS', nodes: [2] })
  const old = await lead(parseNodeId(2))
  await expect(old.replica.changeMembers(add)).rejects.toMatchObject({ code: 'MEMBERS_MIXED_VERSIONS' })
})

test('the leadership is never transferred to a node of protocol 1.0', async () => {
  await start(1, 0, 1)
  const leader = await lead(parseNodeId(1))
  await expect(leader.replica.transferLeadership(parseNodeId(2))).rejects.toMatchObject({
    code: 'TRANSFER_FAILED',
    reason: 'noTarget',
  })
  expect(await leader.replica.transferLeadership()).toBe(3)
  expect((await fleet.leader()).nodeId).toBe(3)
})

test('a leader of protocol 1.0 transfers the leadership to no node, and continues to lead', async () => {
  await start(0, 1, 1)
  const old = await lead(parseNodeId(1))
  expect(await old.replica.handOver(1_000)).toBe(false)
  expect(old.recorder.leads).toBe(true)
})

test('a read that cannot be forwarded to a leader of protocol 1.0 is refused as retryable', async () => {
  await start(0, 1, 1)
  const old = await lead(parseNodeId(1))
  for (const other of fleet.followers(old)) {
    await eventually('it knows the leader', () => other.replica.leader === old.nodeId)
    await expect(other.replica.readBarrier()).rejects.toMatchObject({ code: 'NOT_LEADER', retryable: true })
  }
  await old.replica.readBarrier()
})

test('the members can change once the last node is upgraded', async () => {
  await start(1, 1, 0)
  await fleet.stop(parseNodeId(3))
  fleet.more.delete(parseNodeId(3))
  await fleet.start(3)
  const leader = await fleet.leader()
  await eventually('it is connected', () => leader.replica.status().peers.every(({ connected }) => connected))
  const view = await leader.replica.changeMembers({
    kind: 'add',
    nodeId: parseNodeId(4),
    host: '127.0.0.1',
    port: 7004,
  })
  expect(view.members.map(({ nodeId }) => nodeId)).toEqual([1, 2, 3, 4])
})
