import { expect, test } from 'vitest'
import { MemoryDisk } from '../../../../lab/fakes/memory-disk.ts'
import { memoryNetwork } from '../../../../lab/fakes/memory-network.ts'
import { CLUSTER, membersOn, replicaOptions } from '../../../../lab/support/replica/replica-group.ts'
import { parseNodeId } from '../../../base/index.ts'
import type { LogIndex } from '../../../protocol/index.ts'
import { type Hello, type NodeIdentity, PROTOCOL_MAJOR, PROTOCOL_MINOR } from '../../../protocol/wire/index.ts'
import { MemberList } from '../../decision-log/member-list.ts'
import { simpleConfiguration } from '../../raft/index.ts'
import { PeerAdmission } from './peer-admission.ts'
import { PeerIdentities } from './peer-identities.ts'

const US = parseNodeId(1)
const NO_CONTEXT = new Uint8Array(0)

function identity(nodeId: number, durableIndex = 0): NodeIdentity {
  return { nodeId: parseNodeId(nodeId), storeId: 'ab'.repeat(16), durableIndex }
}

function hello(node: NodeIdentity): Hello {
  return {
    kind: 'hello',
    protocolMajor: PROTOCOL_MAJOR,
    protocolMinor: PROTOCOL_MINOR,
    role: 'peer',
    clusterId: CLUSTER,
    node,
    name: 'a peer',
  }
}

/** What node 1 answers when it has applied entry 9, and these are the members. */
function answer(members: MemberList, node: NodeIdentity, doubtful = false): string {
  const disk = new MemoryDisk()
  const seams = { network: memoryNetwork(), disk, directory: '/log', members: membersOn([7001, 7002]), nodeId: US }
  const admission = new PeerAdmission({
    replica: replicaOptions(seams, (error) => expect.unreachable(error.message)),
    identities: new PeerIdentities(new Map()),
    members: () => members,
    self: () => identity(US),
    hasLostLog: () => doubtful,
    appliedIndex: () => 9,
    conflictWith: () => undefined,
  })
  return admission.check(hello(node), '10.0.0.9:5000')?.code ?? 'welcome'
}

test('a removed node is accepted until its removal is confirmed, because the remaining members may need its messages', () => {
  const three = MemberList.bootstrap(membersOn([7001, 7002, 7003]))
  const removal = { configuration: { ...simpleConfiguration([US, parseNodeId(2)]), retired: [parseNodeId(3)] } }
  const removed = three.next({ ...removal, context: NO_CONTEXT, index: 5 as LogIndex })
  expect(answer(removed, identity(3))).toBe('welcome')
  const confirmed = removed.next({ ...removal, context: NO_CONTEXT, index: 6 as LogIndex })
  expect(answer(confirmed, identity(3))).toBe('NODE_REMOVED')
  expect(answer(confirmed, identity(3, 99)), 'however long its log is').toBe('NODE_REMOVED')
})

test('an unknown node is accepted only when its log may contain members that are not known here', () => {
  const two = MemberList.bootstrap(membersOn([7001, 7002]))
  expect(answer(two, identity(2))).toBe('welcome')
  expect(answer(two, identity(7, 9))).toBe('NODE_NOT_MEMBER')
  expect(answer(two, identity(7, 10))).toBe('welcome')
})

test('the only member of a group takes no unknown node for a member, unless it lost a part of its log', () => {
  const alone = MemberList.bootstrap(membersOn([7001]))
  expect(answer(alone, identity(2, 99))).toBe('NODE_NOT_MEMBER')
  expect(answer(alone, identity(2, 99), true)).toBe('welcome')
})
