import { setImmediate, setTimeout } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { MemoryDisk } from '../../../lab/fakes/memory-disk.ts'
import { eventually, ReplicaGroup } from '../../../lab/support/replica/replica-group.ts'
import type { NodeId } from '../../base/index.ts'

const SEGMENT_BYTES = 32 * 1024

test.each(['leader', 'follower'])(
  'a burst that is larger than the reserve does not end a %s with a full disk',
  async (role) => {
    const capacities = new Map<NodeId, { capacityBytes: number }>()
    const newDisk = (nodeId: NodeId) => {
      capacities.set(nodeId, { capacityBytes: Number.POSITIVE_INFINITY })
      return new MemoryDisk(capacities.get(nodeId))
    }
    // The roles must last, also on a busy machine.
    const fleet = new ReplicaGroup({ tuning: { segmentBytesMax: SEGMENT_BYTES, electionTimeoutMs: 2_000 }, newDisk })
    onTestFinished(() => fleet.stopAll())
    await fleet.start()
    const leader = await fleet.leader()
    const full = role === 'leader' ? leader : fleet.followers(leader)[0]!
    const capacity = capacities.get(full.nodeId)!
    await eventually('it has its spares', () => full.replica.status().bytesOnDisk >= 3 * SEGMENT_BYTES)
    capacity.capacityBytes = full.replica.status().bytesOnDisk
    let accepted = 0
    const propose = (): void => {
      if (leader.replica.propose(Buffer.alloc(1_000), { reserve: true }).kind === 'accepted') accepted++
    }
    while (!full.replica.status().spaceLow) {
      propose()
      await setImmediate()
      await fleet.applied(accepted)
    }

    for (let count = 0; count < (4 * SEGMENT_BYTES) / 1_000; count++) propose()
    await eventually(
      'the others have the burst',
      () => leader.recorder.applied.length === accepted || full.fatal.length > 0,
    )
    // Time for a follower to write the last messages.
    await setTimeout(50)
    expect(full.fatal).toEqual([])
    capacity.capacityBytes = Number.POSITIVE_INFINITY
    await fleet.applied(accepted)
  },
)
