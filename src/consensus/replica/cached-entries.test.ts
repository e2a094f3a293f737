import { afterEach, expect, test } from 'vitest'
import { eventually, ReplicaGroup } from '../../../lab/support/replica/replica-group.ts'
import type { Entry } from '../../protocol/index.ts'

let fleet: ReplicaGroup

afterEach(() => fleet.stopAll())

test('cached entries do not keep larger buffers alive, neither on the leader nor on its followers', async () => {
  fleet = new ReplicaGroup()
  /** What goes to the log also stays in the cache of the core. */
  const written = new Map<number, Entry[]>()
  for (const { nodeId } of fleet.members) {
    const entries: Entry[] = []
    written.set(nodeId, entries)
    const stepped = (effects: readonly { readonly kind: string }[]): void => {
      for (const effect of effects)
        if (effect.kind === 'write') entries.push(...(effect as { entries?: readonly Entry[] }).entries!)
    }
    fleet.more.set(nodeId, { tap: { opened: () => {}, stepped, sent: () => {} } })
  }
  await fleet.start()
  const { replica } = await fleet.leader()
  for (let turn = 0; turn < 20; turn++) {
    for (let i = 0; i < 3; i++) {
      expect(replica.propose(Buffer.from(`entry ${i} of turn ${turn}`)).kind).toBe('accepted')
      // The rest of the slab goes to something else, as in any server.
      Buffer.allocUnsafe(3_000)
    }
    await new Promise((resolve) => setImmediate(resolve))
  }
  await fleet.applied(60)
  for (const entries of written.values()) {
    await eventually('written', () => entries.length >= 61)
    const bytes = entries.reduce((sum, { data }) => sum + data.length, 0)
    const pinned = [...new Set(entries.map(({ data }) => data.buffer))].reduce((sum, each) => sum + each.byteLength, 0)
    expect(pinned).toBeLessThanOrEqual(2 * bytes)
  }
})
