import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { decisionLogContract, type LogGroup } from '../../../lab/contracts/decision-log.contract.ts'
import { MemoryDisk } from '../../../lab/fakes/memory-disk.ts'
import { memoryNetwork } from '../../../lab/fakes/memory-network.ts'
import { membersOn, TestNode } from '../../../lab/support/replica/replica-group.ts'
import { type Clock, systemClock } from '../../base/index.ts'
import { freePorts } from '../../demo/local-databases/index.ts'
import { type Network, tcpNetwork } from '../../protocol/wire/index.ts'
import { type Disk, nodeDisk } from '../../wal/index.ts'
import type { Member } from './member-list.ts'

interface World {
  readonly network: Network
  readonly members: readonly Member[]
  readonly placeOf: (member: Member) => { readonly disk: Disk; readonly directory: string }
  readonly remove: () => Promise<void>
}

/** A heartbeat every 200 ms, and an election timeout of 3 s, while the clock is slow. */
const TUNING = { heartbeatMs: 20, electionTimeoutMs: 300 }
const SLOWDOWN = 10

/** A clock that runs SLOWDOWN times slower while `isSlow` holds. */
function slowingClock(isSlow: () => boolean): Clock {
  const slowdown = () => (isSlow() ? SLOWDOWN : 1)
  let readMs = systemClock.monotonicMs()
  let behindMs = 0
  const monotonicMs = (): number => {
    const nowMs = systemClock.monotonicMs()
    behindMs += (nowMs - readMs) * (1 - 1 / slowdown())
    readMs = nowMs
    return nowMs - behindMs
  }
  return {
    ...systemClock,
    monotonicMs,
    wallMs: () => Math.round(performance.timeOrigin + monotonicMs()),
    after: (delayMs, task) => systemClock.after(delayMs * slowdown(), task),
  }
}

/** All nodes of `world`, opened and listening, but not started. */
async function openGroup(world: World): Promise<LogGroup> {
  const { network, members } = world
  const nodes: TestNode[] = []
  // The contract needs one leader for a whole test. So the election is quick, and the leader outlasts a disk that stalls.
  const clock = slowingClock(() => nodes.some(({ replica }) => replica.leader !== undefined))
  const shared = { network, members, tuning: TUNING, more: { clock } }
  for (const member of members) {
    nodes.push(await TestNode.open({ ...shared, nodeId: member.nodeId, ...world.placeOf(member) }))
  }
  const stop = async () => {
    for (const node of nodes) await node.stop()
  }
  return {
    logs: nodes.map((node) => node.replica),
    reopen: async () => {
      await stop()
      return openGroup(world)
    },
    close: async () => {
      await stop()
      await world.remove()
    },
  }
}

function inMemory(count: number): Promise<LogGroup> {
  const disks = Array.from({ length: count }, () => new MemoryDisk())
  return openGroup({
    network: memoryNetwork(),
    members: membersOn(disks.map((_, at) => 7001 + at)),
    placeOf: ({ nodeId }) => ({ disk: disks[nodeId - 1]!, directory: '/log' }),
    remove: async () => {},
  })
}

async function onDisk(count: number): Promise<LogGroup> {
  const root = await mkdtemp(join(tmpdir(), 'concordat-replica-'))
  const ports = await freePorts(count)
  return openGroup({
    network: tcpNetwork(),
    members: membersOn(ports),
    placeOf: ({ nodeId }) => ({ disk: nodeDisk, directory: join(root, `node-${nodeId}`) }),
    remove: () => rm(root, { recursive: true }),
  })
}

decisionLogContract('one node, in memory', () => inMemory(1))
decisionLogContract('one node, on the disk', () => onDisk(1))
decisionLogContract('three nodes, in memory', () => inMemory(3))
decisionLogContract('three nodes, on the disk and over TCP', () => onDisk(3))
