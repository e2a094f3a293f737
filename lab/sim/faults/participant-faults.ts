import type { Prng } from '../../../src/base/index.ts'
import { anyDeath, type FaultMenu, type ProcessCounts, wallJumpOf } from './draw-faults.ts'
import type { FaultTarget } from './fault.ts'

/** Targets count up to this many participants. Numbers beyond those of the run start again from the first. */
const PARTICIPANTS = 6

/** Each kind of fault for participants in other processes, with its relative frequency. */
const MAKERS: FaultMenu['makers'] = [
  [4, (prng) => ({ kind: 'crash', target: any(prng), death: anyDeath(prng), downMs: downMs(prng) })],
  [
    6,
    (prng) => ({
      kind: 'crashAt',
      target: any(prng),
      seam: prng.pick(['task', 'timer', 'later', 'send', 'send', 'disk', 'disk', 'any'] as const),
      uses: prng.between(1, prng.pick([3, 30, 200])),
      death: anyDeath(prng),
      downMs: downMs(prng),
    }),
  ],
  [1, (prng) => ({ kind: 'restart', target: any(prng), downMs: 0 })],
  [2, (prng) => ({ kind: 'pause', target: any(prng), forMs: prng.between(100, 9_000) })],
  [3, (prng, cast) => ({ kind: 'cut', ...pair(prng, cast), forMs: prng.between(100, 8_000) })],
  [2, (prng, cast) => ({ kind: 'reset', ...ends(prng, cast) })],
  [1, (prng, cast) => ({ kind: 'swallow', ...pair(prng, cast) })],
  [
    2,
    (prng) => ({
      kind: 'slowDisk',
      target: any(prng),
      latencyMs: prng.pick([5, 50, 400]),
      forMs: prng.between(300, 4_000),
    }),
  ],
  [
    1,
    (prng) => ({
      kind: 'badDisk',
      target: any(prng),
      writeError: prng.pick([0.02, 0.3]),
      readError: prng.pick([0, 0, 0.05]),
      forMs: prng.between(200, 2_000),
    }),
  ],
  [
    1,
    (prng) => ({
      kind: 'fullDisk',
      target: any(prng),
      roomBytes: prng.pick([0, 4_096, 70_000]),
      forMs: prng.between(500, 4_000),
    }),
  ],
  [1, (prng) => wallJumpOf(any(prng), prng)],
]

export const PARTICIPANT_FAULTS: FaultMenu = { makers: MAKERS, gapsMs: [300, 1_000, 3_000] }

function any(prng: Prng): FaultTarget {
  return `participant:${prng.between(1, PARTICIPANTS)}`
}

/** A participant, and a process with which it communicates. */
function ends(
  prng: Prng,
  { nodes, applications }: ProcessCounts,
): { readonly a: FaultTarget; readonly b: FaultTarget } {
  const other = prng.chance(0.6)
    ? prng.pick(['leader', prng.between(1, nodes)])
    : `application:${prng.between(1, applications)}`
  return prng.chance(0.5) ? { a: any(prng), b: other } : { a: other, b: any(prng) }
}

function pair(prng: Prng, cast: ProcessCounts): { readonly from: FaultTarget; readonly to: FaultTarget } {
  const { a, b } = ends(prng, cast)
  return { from: a, to: b }
}

function downMs(prng: Prng): number {
  return prng.pick([0, 50, 400, 1_500, 6_000])
}
