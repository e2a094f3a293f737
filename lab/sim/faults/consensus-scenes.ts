import type { Prng } from '../../../src/base/index.ts'
import type { ProcessCounts } from './draw-faults.ts'
import type { Fault, FaultAction } from './fault.ts'
import { crashOf, type Scene } from './scenes.ts'

// Scenes of the profile `consensus`. Each belongs to a mistake that was made in a real implementation of Raft, and
// needs a few steps in a certain order within milliseconds. Nothing else goes wrong in such a run, so each scene is
// cheap.

const SCENES: readonly Scene[] = [
  forgottenTerm,
  changeByANewLeader,
  changesAtOnce,
  electionBeforeApplying,
  overlappingReads,
  changeWithSlowDisks,
]

/** The limit of a scene's duration, including the election after it. */
const SCENE_MS = 3_000

/** Draws the scenes of one run, one after the other. */
export function drawConsensusScenes(prng: Prng, cast: ProcessCounts, untilMs: number): Fault[] {
  const faults: Fault[] = []
  // The first election takes place in the first second.
  for (let beginMs = 1_000; beginMs + SCENE_MS <= untilMs; beginMs += SCENE_MS) {
    for (const { atMs, ambush, action } of prng.pick(SCENES)(prng, cast)) {
      faults.push({ id: faults.length, atMs: beginMs + atMs, ambush, action })
    }
  }
  return faults
}

/**
 * A follower with a slow disk receives several messages from a new leader, and dies before the new term is on its disk.
 */
function forgottenTerm(prng: Prng, { nodes }: ProcessCounts): ReturnType<Scene> {
  const slow = prng.between(1, nodes)
  const ambush = { moment: 'elected', nth: 1, afterMs: prng.between(50, 400) } as const
  return [
    { atMs: 0, action: { kind: 'slowDisk', target: slow, latencyMs: prng.pick([100, 400]), forMs: 1_500 } },
    { atMs: 20, action: { kind: 'transfer', to: undefined } },
    { atMs: 0, ambush, action: crashOf(slow, prng.pick([0, 50])) },
  ]
}

/**
 * A leader replicates a membership change to one other node, and dies. A second machine is down, so only that node can
 * be elected. It is asked for another change before anything of its term is committed (Ongaro, "bug in single-server
 * membership changes", raft-dev, 2015).
 */
function changeByANewLeader(prng: Prng, { nodes }: ProcessCounts): ReturnType<Scene> {
  const [down, second] = drawn(prng, nodes)
  const forMs = 2_500
  const after = (afterMs: number) => ({ moment: 'elected', nth: 1, afterMs }) as const
  const side = ['subject', 'bystander']
  return [
    { atMs: 0, action: { kind: 'network', conditions: { latencyMs: prng.pick([1, 5]), jitterMs: 2 }, forMs } },
    { atMs: 10, action: { kind: 'transfer', to: undefined } },
    {
      atMs: 0,
      ambush: after(50),
      action: { kind: 'partition', side, oneWay: false, reachable: true, forMs: 100 },
    },
    { atMs: 0, ambush: after(60), action: { kind: 'demote', target: 'subject', forced: true, forMs: 50 } },
    { atMs: 0, ambush: after(100), action: crashOf('subject', 1_500) },
    { atMs: 0, ambush: after(100), action: crashOf(down, 1_500) },
    {
      atMs: 0,
      ambush: { moment: 'elected', nth: 2, afterMs: 0 },
      action: { kind: 'demote', target: second, forced: true, forMs: 100 },
    },
  ]
}

/** Two operators change the members at the same time. */
function changesAtOnce(prng: Prng, { nodes }: ProcessCounts): ReturnType<Scene> {
  const [first, second] = drawn(prng, nodes)
  const forMs = 1_000
  return [
    { atMs: 0, action: { kind: 'network', conditions: { latencyMs: prng.pick([5, 20]), jitterMs: 5 }, forMs } },
    { atMs: 20, action: { kind: 'demote', target: first, forced: true, forMs } },
    { atMs: 20 + prng.pick([0, 1, 5, 15]), action: { kind: 'demote', target: second, forced: true, forMs } },
  ]
}

/**
 * After two changes the power fails, and the disks stall before the nodes have read again which entries are committed.
 */
function electionBeforeApplying(prng: Prng, { nodes }: ProcessCounts): ReturnType<Scene> {
  const [first, second] = drawn(prng, nodes)
  const stalledAtMs = 800 + prng.between(3, 12)
  return [
    { atMs: 0, action: { kind: 'demote', target: first, forced: true, forMs: 300 } },
    { atMs: 400, action: { kind: 'demote', target: second, forced: true, forMs: 300 } },
    { atMs: 800, action: { kind: 'blackout', downMs: 0 } },
    ...Array.from({ length: nodes }, (_, i) => ({
      atMs: stalledAtMs,
      action: { kind: 'slowDisk', target: i + 1, latencyMs: 500, forMs: 1_000 } as const,
    })),
  ]
}

/** Reads arrive while the leader confirms earlier ones over a slow network, and entries are committed meanwhile. */
function overlappingReads(prng: Prng): ReturnType<Scene> {
  const forMs = 1_500
  return [
    { atMs: 0, action: { kind: 'network', conditions: { latencyMs: prng.pick([5, 20]), jitterMs: 10 }, forMs } },
    { atMs: 0, action: { kind: 'reads', everyMs: prng.pick([5, 15]), forMs } },
  ]
}

/**
 * The leader loses its vote, or a voter is replaced. Two or three disks are slow, so it matters whose acknowledgements
 * the leader counts during the change.
 */
function changeWithSlowDisks(prng: Prng, { nodes }: ProcessCounts): ReturnType<Scene> {
  const forMs = 2_500
  const first = prng.below(nodes)
  const isSwap = prng.chance(0.5)
  const change: FaultAction = isSwap
    ? { kind: 'swapMember', target: first + 1, forMs }
    : { kind: 'demote', target: 'leader', forMs }
  return [
    ...Array.from({ length: isSwap ? 3 : 2 }, (_, i) => ({
      atMs: 0,
      action: { kind: 'slowDisk', target: ((first + i) % nodes) + 1, latencyMs: 30, forMs } as const,
    })),
    { atMs: 20, action: change },
  ]
}

/** Two different coordinators, drawn at random. */
function drawn(prng: Prng, nodes: number): readonly [number, number] {
  const first = prng.between(1, nodes)
  const second = prng.between(1, nodes - 1)
  return [first, second < first ? second : second + 1]
}
