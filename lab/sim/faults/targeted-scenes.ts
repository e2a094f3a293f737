import type { Prng } from '../../../src/base/index.ts'
import type { Fault, FaultAction } from './fault.ts'
import type { Plan } from './plan.ts'
import { alone, crashOf } from './scenes.ts'

// Scenes of the profile `targeted`. Each exposes a known mistake that random faults find only after dozens of runs.

interface TargetedScene {
  /** Default: 3. */
  readonly nodes?: number
  /** The end of the faults. Default: 5 s. */
  readonly faultsMs?: number
  /** Default: `decisions`, with one application. */
  readonly workload?: Partial<Plan['workload']>
  readonly coordination?: Plan['fleet']['coordination']
  /** Their times count from the start of the run. The first election takes place in the first second. */
  readonly cues: readonly Omit<Fault, 'id'>[]
}

export const TARGETED_SCENES = {
  blackoutWithSlowDisks,
  staleTail,
  readsAtAFrozenLeader,
  repeatedAnswersToReads,
  failedWrites,
  rotInTheMiddle,
  pausedApplications,
  meddlingAdministrator,
  clockSetBack,
  lateCommits,
  restoredBesideTheOriginal,
  commitsAtAFrozenLeader,
  restoredWithLegacyTxids,
  abandonedServices,
  overtakenPrepares,
  longOutage,
} satisfies Record<string, (prng: Prng) => TargetedScene>

export type SceneName = keyof typeof TARGETED_SCENES

/** The limit of scenes. With a fixed cycle, a scene that is appended leaves each other one its first seed in every cycle. */
const CYCLE = 17

/** Successive seeds take the scenes in turn. */
export function sceneOf(seed: number): SceneName {
  const names = Object.keys(TARGETED_SCENES) as SceneName[]
  return names[(seed % CYCLE) % names.length]!
}

const NODES = [1, 2, 3]
/** Outcomes are forgotten as soon as the watermark moves, which it does in steps of eight seconds. */
const FORGETTING = { keepMs: 100, keepCount: 0, fenceMs: 1_000, watermarkPeriodMs: 100 }

/** The power fails while entries are on their way to the disks. */
function blackoutWithSlowDisks(prng: Prng): TargetedScene {
  const slow = NODES.map((target): FaultAction => ({ kind: 'slowDisk', target, latencyMs: 100, forMs: 3_000 }))
  const fast: FaultAction = { kind: 'slowDisk', target: 'leader', latencyMs: 1, forMs: 3_000 }
  return {
    cues: [
      ...[...slow, fast].map((action) => ({ atMs: 1_500, action })),
      { atMs: prng.between(2_000, 3_000), action: { kind: 'blackout', downMs: 0 } },
    ],
  }
}

/** A leader appends entries alone, and returns after two elections. So the first entry that it is asked for differs. */
function staleTail(prng: Prng): TargetedScene {
  const ambush = { moment: 'elected', nth: 1, afterMs: prng.between(2, 6) } as const
  return {
    cues: [
      { atMs: 1_500, action: alone('leader', 2_000) },
      { atMs: 1_500, ambush, action: { kind: 'crash', target: 'subject', death: 'killed', downMs: 0 } },
    ],
  }
}

/** A leader is paused until its successor has committed entries, and then gets reads while it is cut off. */
function readsAtAFrozenLeader(): TargetedScene {
  return {
    cues: [
      { atMs: 1_500, action: { kind: 'pause', target: 'leader', forMs: 1_500 } },
      { atMs: 1_500, action: alone('leader', 2_500) },
      { atMs: 2_900, action: { kind: 'reads', everyMs: 10, forMs: 600 } },
    ],
  }
}

/** The answer to a forwarded read arrives again during a later read. */
function repeatedAnswersToReads(): TargetedScene {
  const frames = { drop: 0, duplicate: 0.3, delay: 0.3, delayMsMax: 100 }
  return {
    cues: [
      { atMs: 1_500, action: { kind: 'network', conditions: { latencyMs: 5, frames }, forMs: 2_000 } },
      { atMs: 1_500, action: { kind: 'reads', everyMs: 10, forMs: 2_000 } },
    ],
  }
}

/** Writes fail on all disks, and then the power fails. */
function failedWrites(prng: Prng): TargetedScene {
  const bad = (target: number): FaultAction => ({ kind: 'badDisk', target, writeError: 0.5, readError: 0, forMs: 500 })
  return {
    cues: [
      ...NODES.map((target) => ({ atMs: 1_500, action: bad(target) })),
      { atMs: prng.between(1_700, 2_200), action: { kind: 'blackout', downMs: 0 } },
    ],
  }
}

/** A leader commits entries with one follower, whose log rots. Both crash, and the node that lacks the entries returns. */
function rotInTheMiddle(prng: Prng): TargetedScene {
  const behind = prng.pick(NODES)
  const rotten = (behind % NODES.length) + 1
  return {
    cues: [
      { atMs: 1_000, action: crashOf(behind, 2_000) },
      { atMs: 2_900, action: { kind: 'bitFlip', target: rotten, bits: 3, seed: prng.uint32() } },
      { atMs: 2_900, action: crashOf((rotten % NODES.length) + 1, 2_000) },
      { atMs: 2_900, action: crashOf(rotten, 0) },
    ],
  }
}

/** A new leader finds prepared branches just before their applications repeat their requests to commit. */
function pausedApplications(prng: Prng): TargetedScene {
  const applications = 4
  const atMs = prng.between(1_500, 2_000)
  const pauses = Array.from({ length: applications }, (_, index) => ({
    atMs,
    ambush: { moment: 'elected', nth: 1, afterMs: 0 } as const,
    action: { kind: 'pause', target: `application:${index + 1}`, forMs: 100 } as const,
  }))
  return {
    workload: { kind: 'bank', applications, transactions: 200 },
    cues: [{ atMs, action: crashOf('leader', 1_000) }, ...pauses],
  }
}

/** An administrator ends prepared branches by hand, while a slow network keeps them prepared for longer. */
function meddlingAdministrator(): TargetedScene {
  const slow: FaultAction = { kind: 'network', conditions: { latencyMs: 20 }, forMs: 3_000 }
  return { workload: { kind: 'bank', meddlings: 200 }, cues: [{ atMs: 1_000, action: slow }] }
}

/** The wall clocks go back by an hour while votes are due. If only the leader's did, it would hand its role over. */
function clockSetBack(prng: Prng): TargetedScene {
  const atMs = prng.between(2_000, 3_000)
  const jumps = NODES.map((target) => ({ atMs, action: { kind: 'wallJump', target, byMs: -3_600_000 } as const }))
  return { workload: { kind: 'raw', applications: 2 }, cues: jumps }
}

/** Requests to commit are lost, and are repeated after the coordinators have presumed an abort and forgotten it. */
function lateCommits(): TargetedScene {
  return {
    faultsMs: 15_000,
    workload: { kind: 'raw', applications: 2, transactions: 300, durationMs: 4_000 },
    coordination: FORGETTING,
    cues: times(1_000, 100, 25).map((atMs, index) => ({
      atMs,
      action: { kind: 'reset', a: `application:${1 + (index % 2)}`, b: 'leader' },
    })),
  }
}

/** A backup is restored beside its original. The applications move between both, and their clocks are ahead of the guard. */
function restoredBesideTheOriginal(prng: Prng): TargetedScene {
  const ahead = (number: number): FaultAction => ({ kind: 'wallJump', target: `application:${number}`, byMs: 60_000 })
  const copy: FaultAction = { kind: 'copy', guarded: true, replaces: false, startMs: 0, liftMs: undefined }
  const moves = times(1_700, 200, 15).map((atMs) => ({
    atMs,
    log: prng.below(2),
    action: { kind: 'move', application: prng.below(2), blindMs: 150 } as const,
  }))
  return {
    nodes: 1,
    workload: { kind: 'logs', applications: 2 },
    cues: [...[1, 2].map((number) => ({ atMs: 1, action: ahead(number) })), { atMs: 1_500, action: copy }, ...moves],
  }
}

/** A leader is paused, and then gets requests for txids that were claimed at its successor. */
function commitsAtAFrozenLeader(): TargetedScene {
  return { ...readsAtAFrozenLeader(), workload: { kind: 'raw', applications: 2 } }
}

/** A backup replaces the log. Legacy txids have no claims, so only the guard protects the transactions that it lacks. */
function restoredWithLegacyTxids(prng: Prng): TargetedScene {
  const liftMs = prng.pick([undefined, 0])
  return {
    nodes: 1,
    faultsMs: 12_000,
    workload: { kind: 'logs', applications: 2, legacyApplications: 2 },
    coordination: FORGETTING,
    cues: [{ atMs: 1_500, action: { kind: 'copy', guarded: true, replaces: true, startMs: 3_000, liftMs } }],
  }
}

/** Services vote in their responses, and restart. The applications die too, so no coordinator knows of these branches. */
function abandonedServices(prng: Prng): TargetedScene {
  const targets = [1, 2, 3, 4, 5, 6].map((number) => `participant:${number}`).concat('application:1', 'application:2')
  const slow: FaultAction = { kind: 'network', conditions: { latencyMs: 10 }, forMs: 7_000 }
  const crashes = times(prng.between(1_500, 2_000), 1_200, 5).flatMap((atMs) =>
    targets.map((target) => ({ atMs, action: crashOf(target, 50) })),
  )
  return {
    faultsMs: 8_000,
    workload: { kind: 'mixed', applications: 2 },
    cues: [{ atMs: 1_000, action: slow }, ...crashes],
  }
}

/** Many participants vote to abort, and the decision overtakes the delayed PREPARE of another one. */
function overtakenPrepares(): TargetedScene {
  const action: FaultAction = { kind: 'network', conditions: { spike: 0.05, spikeMs: 60 }, forMs: 4_000 }
  return {
    workload: { kind: 'mixed', applications: 2, transactions: 150, calm: true },
    cues: [{ atMs: 1_000, action }],
  }
}

/** The coordinators are down for so long that the inquiries of participants in doubt time out. */
function longOutage(prng: Prng): TargetedScene {
  return {
    faultsMs: 25_000,
    workload: { kind: 'mixed', applications: 2, durationMs: 3_000, calm: true },
    cues: [
      { atMs: 1_000, action: { kind: 'network', conditions: { latencyMs: 10 }, forMs: 2_000 } },
      { atMs: prng.between(1_500, 2_000), action: { kind: 'blackout', downMs: 20_000 } },
    ],
  }
}

function times(firstMs: number, everyMs: number, count: number): number[] {
  return Array.from({ length: count }, (_, index) => firstMs + index * everyMs)
}
