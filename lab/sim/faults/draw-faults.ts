import type { Prng } from '../../../src/base/index.ts'
import type { Fault, FaultAction, FaultTarget } from './fault.ts'

/** The number of processes of each kind in a run. */
export interface ProcessCounts {
  readonly nodes: number
  readonly databases: number
  readonly applications: number
}

/** Draws one fault of a kind. */
export type DrawFault = (prng: Prng, cast: ProcessCounts) => FaultAction

/** Each kind of fault, with its relative frequency. */
const MAKERS: FaultMenu['makers'] = [
  [6, (prng, cast) => ({ kind: 'crash', target: anyProcess(prng, cast), death: anyDeath(prng), downMs: downMs(prng) })],
  [1, (prng) => ({ kind: 'blackout', downMs: downMs(prng) })],
  [
    5,
    (prng, cast) => ({
      kind: 'crashAt',
      target: anyProcess(prng, cast),
      seam: prng.pick(['task', 'timer', 'later', 'send', 'disk', 'disk', 'any'] as const),
      uses: prng.between(1, prng.pick([3, 30])),
      death: anyDeath(prng),
      downMs: downMs(prng),
    }),
  ],
  [2, (prng, cast) => ({ kind: 'restart', target: anyNode(prng, cast), downMs: downMs(prng) })],
  [3, (prng, cast) => ({ kind: 'pause', target: anyProcess(prng, cast), forMs: prng.between(100, 2_500) })],
  [
    4,
    (prng, cast) => ({
      kind: 'partition',
      side: someNodes(prng, cast),
      oneWay: prng.chance(0.3),
      reachable: prng.chance(0.4),
      forMs: prng.between(100, 4_000),
    }),
  ],
  [
    2,
    (prng, cast) => ({
      kind: 'cut',
      from: anyProcess(prng, cast),
      to: anyProcess(prng, cast),
      forMs: prng.between(100, 5_000),
    }),
  ],
  [2, (prng, cast) => ({ kind: 'reset', a: anyProcess(prng, cast), b: anyProcess(prng, cast) })],
  [1, (prng, cast) => ({ kind: 'swallow', from: anyProcess(prng, cast), to: anyProcess(prng, cast) })],
  [3, (prng) => ({ kind: 'network', conditions: anyConditions(prng), forMs: prng.between(500, 5_000) })],
  [
    2,
    (prng, cast) => ({
      kind: 'slowDisk',
      target: anyNode(prng, cast),
      latencyMs: prng.pick([5, 50, 400]),
      forMs: prng.between(300, 4_000),
    }),
  ],
  [
    2,
    (prng, cast) => ({
      kind: 'badDisk',
      target: anyNode(prng, cast),
      writeError: prng.pick([0, 0.02, 0.3]),
      readError: prng.pick([0, 0, 0.05, 0.5]),
      forMs: prng.between(200, 2_000),
    }),
  ],
  [
    1,
    (prng, cast) => ({
      kind: 'fullDisk',
      target: anyNode(prng, cast),
      roomBytes: prng.pick([0, 4_096, 70_000]),
      forMs: prng.between(500, 4_000),
    }),
  ],
  [
    1,
    (prng, cast) => ({
      kind: 'bitFlip',
      target: anyNode(prng, cast),
      bits: prng.pick([1, 1, 3, 100]),
      seed: prng.uint32(),
    }),
  ],
  [
    1,
    (prng, cast) => ({ kind: 'misdirect', target: anyNode(prng, cast), byBytes: prng.pick([1, 512, 4_096, 20_000]) }),
  ],
  [1, (prng, cast) => ({ kind: 'transfer', to: prng.pick([undefined, prng.between(1, cast.nodes)]) })],
  [2, (prng) => ({ kind: 'addMember', forced: prng.chance(0.1), forMs: operatorMs(prng) })],
  [2, (prng, cast) => ({ kind: 'removeMember', target: anyMember(prng, cast), forMs: operatorMs(prng) })],
  [1, (prng, cast) => ({ kind: 'demote', target: anyMember(prng, cast), forMs: operatorMs(prng) })],
  [1, (prng, cast) => ({ kind: 'promote', target: anyMember(prng, cast), forMs: operatorMs(prng) })],
  [1, (prng, cast) => ({ kind: 'replaceMember', target: anyMember(prng, cast), forMs: operatorMs(prng) })],
  [1, (prng, cast) => ({ kind: 'swapMember', target: anyMember(prng, cast), forMs: operatorMs(prng) })],
  [1, (prng, cast) => wallJumpOf(anyProcess(prng, cast), prng)],
]

/** Kinds of faults with their relative frequencies, and the average pauses between two faults, of which a run uses one. */
export interface FaultMenu {
  readonly makers: readonly (readonly [number, DrawFault])[]
  readonly gapsMs: readonly number[]
}

/** The faults of coordinators, databases and applications. */
export const FLEET_FAULTS: FaultMenu = { makers: MAKERS, gapsMs: [150, 500, 1_500] }

/**
 * Draws the faults of a run. Each run uses only some kinds, so that rare ones also occur together ("swarm testing").
 *
 * @param firstId the first free id
 */
export function drawFaults(menu: FaultMenu, prng: Prng, cast: ProcessCounts, untilMs: number, firstId = 0): Fault[] {
  const chosen = menu.makers.filter(() => prng.chance(0.5))
  const makers = chosen.flatMap(([weight, maker]) => Array<DrawFault>(weight).fill(maker))
  if (makers.length === 0) return []
  const gapMs = prng.pick(menu.gapsMs)
  const faults: Fault[] = []
  for (let atMs = prng.below(1_000); atMs < untilMs; atMs += 1 + prng.below(2 * gapMs)) {
    faults.push({ id: firstId + faults.length, atMs, action: prng.pick(makers)(prng, cast) })
  }
  return faults
}

/** The wall clock of the leader jumps about every two seconds. @param firstId the first free id */
export function drawLeaderJumps(prng: Prng, untilMs: number, firstId: number): Fault[] {
  const faults: Fault[] = []
  for (let atMs = prng.between(1_000, 3_000); atMs < untilMs; atMs += prng.between(1_000, 3_000)) {
    faults.push({ id: firstId + faults.length, atMs, action: wallJumpOf('leader', prng) })
  }
  return faults
}

export function wallJumpOf(target: FaultTarget, prng: Prng): FaultAction {
  return { kind: 'wallJump', target, byMs: prng.pick([-3_600_000, -5_000, 5_000, 3_600_000]) }
}

function anyNode(prng: Prng, { nodes }: ProcessCounts): FaultTarget {
  return prng.chance(0.3) ? 'leader' : prng.between(1, nodes)
}

function anyProcess(prng: Prng, cast: ProcessCounts): FaultTarget {
  const { databases, applications } = cast
  const which = prng.below(10)
  if (which === 0 && databases > 0) return `database:${prng.between(1, databases)}`
  if (which === 1 && applications > 0) return `application:${prng.between(1, applications)}`
  return anyNode(prng, cast)
}

function someNodes(prng: Prng, { nodes }: ProcessCounts): FaultTarget[] {
  const all = Array.from({ length: nodes }, (_, i) => i + 1)
  const count = prng.between(1, Math.max(1, nodes - 1))
  return Array.from({ length: count }, () => all.splice(prng.below(all.length), 1)[0]!)
}

/** Includes nodes that may have been added during the run. */
function anyMember(prng: Prng, { nodes }: ProcessCounts): FaultTarget {
  return prng.chance(0.2) ? 'leader' : prng.between(1, nodes + 3)
}

function operatorMs(prng: Prng): number {
  return prng.pick([500, 3_000, 8_000])
}

export function anyDeath(prng: Prng): 'killed' | 'power' {
  return prng.chance(0.5) ? 'killed' : 'power'
}

function downMs(prng: Prng): number {
  return prng.pick([0, 50, 400, 1_500, 4_000])
}

function anyConditions(prng: Prng): Extract<FaultAction, { kind: 'network' }>['conditions'] {
  return {
    latencyMs: prng.pick([0.1, 1, 20]),
    jitterMs: prng.pick([0.3, 5, 60]),
    spike: prng.pick([0, 0.01, 0.1]),
    spikeMs: prng.between(10, 800),
    break: prng.pick([0, 0, 0.001]),
    frames: {
      drop: prng.pick([0, 0.02, 0.2]),
      duplicate: prng.pick([0, 0.02, 0.2]),
      delay: prng.pick([0, 0.05, 0.2]),
      delayMsMax: prng.between(1, 500),
    },
  }
}
