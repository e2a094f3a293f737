import { afterEach, expect, test } from 'vitest'
import { eventually, membersOn, ReplicaGroup, type TestNode } from '../../../../lab/support/replica/replica-group.ts'
import { type NodeId, parseNodeId } from '../../../base/index.ts'

const id = parseNodeId

let fleet: ReplicaGroup

afterEach(() => fleet.stopAll())

/** The same nodes with their own directories, stopped in good order, and started again by these configurations. */
async function restartedOn(ports: readonly number[], configured = ports): Promise<void> {
  const before = fleet
  await before.stopAll()
  fleet = new ReplicaGroup({ members: membersOn(configured), network: before.network })
  for (const [nodeId, disk] of before.disks) fleet.disks.set(nodeId, disk)
  for (const [at, port] of ports.entries()) fleet.listenPorts.set(id(at + 1), port)
  await fleet.start()
}

async function started(ports: readonly number[]): Promise<void> {
  fleet = new ReplicaGroup({ members: membersOn(ports) })
  await fleet.start()
  await decide('before')
}

/** A command is decided and known to all. */
async function decide(text: string): Promise<void> {
  const leader = await fleet.leader()
  leader.propose(text)
  await eventually(`all applied ${text}`, () => fleet.running.every(({ recorder }) => recorder.applied.includes(text)))
}

function portsSeenBy({ replica }: TestNode): readonly number[] {
  return replica.members().members.map(({ address = '' }) => Number(address.split(':')[1]))
}

async function allList(ports: readonly number[]): Promise<void> {
  await eventually(`all list ${ports}`, () =>
    fleet.running.every((node) => JSON.stringify(portsSeenBy(node)) === JSON.stringify(ports)),
  )
}

test('members that all return at new addresses find each other by their configuration files, and the member list is corrected', async () => {
  await started([7001, 7002, 7003])
  await restartedOn([7011, 7012, 7013])
  await decide('after')
  await allList([7011, 7012, 7013])
})

test('members that exchanged their addresses are recognized by their store ids', async () => {
  await started([7001, 7002, 7003])
  await restartedOn([7002, 7003, 7001])
  await decide('after')
  await allList([7002, 7003, 7001])
  expect(fleet.running.flatMap(({ fatal }) => fatal)).toEqual([])
})

test('a configuration file that names old addresses changes nothing', async () => {
  await started([7001, 7002, 7003])
  await restartedOn([7011, 7012, 7013])
  await allList([7011, 7012, 7013])
  await restartedOn([7011, 7012, 7013], [7001, 7002, 7003])
  await decide('after')
  await new Promise((resolve) => setTimeout(resolve, 1500))
  await allList([7011, 7012, 7013])
})

test('an address that an operator announced before the member moved there stays in the list', async () => {
  await started([7001, 7002, 7003])
  const leader = await fleet.leader()
  const [moving] = fleet.followers(leader) as [TestNode]
  const nodeId: NodeId = moving.nodeId
  await fleet.changeMembers({ kind: 'add', nodeId, host: '127.0.0.1', port: 7019 })
  // Meanwhile the member is reached at the address that the configuration files name.
  await eventually('connected', () => leader.replica.members().members.every((member) => member.connected))
  await new Promise((resolve) => setTimeout(resolve, 1500))
  expect(portsSeenBy(leader)).toContain(7019)
})
