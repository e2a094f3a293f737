import type { ReplicaTuning } from '../../../src/consensus/replica/options.ts'
import { eventually, type TestNode } from './replica-group.ts'

/** Frequent snapshots and a short log, so that a node that was away for a moment needs a snapshot. */
export const SHORT_LOG: Partial<ReplicaTuning> = {
  segmentBytesMax: 16 * 1024,
  cacheBytesMax: 4096,
  snapshotEntries: 60,
  tailEntries: 10,
  tailBytes: 2000,
  snapshotBytes: 8000,
  snapshotChunkBytes: 4000,
  heartbeatMs: 10,
  electionTimeoutMs: 100,
}

let proposed = 0

/** Proposes `count` new payloads, and waits until the leader has applied them or no longer leads. */
export async function load(leader: TestNode, count: number): Promise<void> {
  const before = leader.recorder.applied.length
  for (let i = 0; i < count; i++) leader.propose(`p${proposed++}`.padEnd(80, '.'))
  await eventually('it is applied', () => leader.recorder.applied.length >= before + count || !leader.recorder.leads)
}

/** Proposes entries to a leader with a SHORT_LOG until it has compacted all entries that it has now. */
export async function loadUntilCut(leader: TestNode): Promise<void> {
  const { lastIndex } = leader.replica.status().raft
  while (leader.replica.status().raft.baseIndex < lastIndex) await load(leader, 20)
}
