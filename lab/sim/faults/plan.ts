import { Prng } from '../../../src/base/index.ts'
import type { SimFleetOptions } from '../fleet/fleet.ts'
import { seedOf } from '../kernel/hash.ts'
import type { WorkloadSize } from '../kernel/workload.ts'
import { drawConsensusScenes } from './consensus-scenes.ts'
import { drawFaults, drawLeaderJumps, FLEET_FAULTS } from './draw-faults.ts'
import { drawLogFaults } from './draw-log-faults.ts'
import type { Fault } from './fault.ts'
import { PARTICIPANT_FAULTS } from './participant-faults.ts'
import { drawScenes } from './scenes.ts'
import { sceneOf, TARGETED_SCENES } from './targeted-scenes.ts'

/** Everything that determines a run, as data. It is drawn from the seed, and shrinking reduces it. */
export interface Plan {
  readonly seed: number
  readonly fleet: SimFleetOptions
  readonly workload: WorkloadSize & { readonly kind: 'decisions' | 'bank' | 'raw' | 'mixed' | 'logs' }
  readonly faults: readonly Fault[]
  /** When the faults end. */
  readonly faultsMs: number
  /** How soon after the last fault everything must have settled. */
  readonly livenessMs: number
  /** A database decides. Such a run has no fleet, and draws its faults while it runs. */
  readonly isDeciding?: boolean
}

/**
 * What a run tests:
 *
 * - `databases`: coordinators, applications and databases;
 * - `participants`: also key-value stores and services, with faults of their own and audits;
 * - `joining`: the same, and one database is behind a service that joins the transactions of its callers;
 * - `consensus`: five coordinators and few transactions, in scenes that each belong to a known mistake in consensus;
 * - `targeted`: one short scene for a known mistake that random faults rarely find;
 * - `clocks`: as `databases`, and the leader's wall clock jumps again and again;
 * - `logs`: fleets are wiped, copied and restored, twins share their databases, and clients move between them;
 * - `deciding`: no fleet, but a deciding database that fails over, and is copied and restored.
 *
 * The same seed gives another run in each profile, so a new profile changes no existing run.
 */
export type Profile = (typeof PROFILES)[number]
export const PROFILES = [
  'databases',
  'participants',
  'joining',
  'consensus',
  'targeted',
  'clocks',
  'logs',
  'deciding',
] as const

/** A branch without an inquiry waits until its transaction's time is over, and after a restart for 40 s. */
const PARTICIPANTS_LIVENESS_MS = 120_000

/** A branch counts as an orphan after a minute at the latest. */
const LOGS_LIVENESS_MS = 90_000

/** Draws the whole plan of a run from its seed. */
export function planOf(seed: number, profile: Profile = 'databases'): Plan {
  const plan = basePlanOf(seed)
  switch (profile) {
    case 'databases':
      return plan
    case 'participants':
      return withParticipants(plan)
    case 'joining': {
      const mixed = withParticipants(plan)
      return { ...mixed, workload: { ...mixed.workload, joining: true } }
    }
    case 'consensus':
      return withScenesAlone(plan)
    case 'targeted':
      return withTargetedScene(plan)
    case 'clocks':
      return withLeaderJumps(plan)
    case 'logs':
      return withSeveralLogs(plan)
    case 'deciding':
      return { ...plan, isDeciding: true, faults: [], faultsMs: Math.min(plan.faultsMs, 15_000) }
  }
}

function withParticipants(plan: Plan): Plan {
  const { seed, faultsMs, faults } = plan
  const prng = new Prng(seedOf(seed, 'participants'))
  const cast = { nodes: plan.fleet.nodes, databases: 2, applications: plan.workload.applications }
  const theirs = drawFaults(PARTICIPANT_FAULTS, prng, cast, faultsMs, nextId(faults))
  return {
    ...plan,
    workload: {
      ...plan.workload,
      kind: 'mixed',
      transactions: Math.round((faultsMs / 1_000) * prng.pick([3, 6, 12])),
    },
    faults: prng.chance(0.5) ? theirs : [...faults, ...theirs],
    livenessMs: PARTICIPANTS_LIVENESS_MS,
  }
}

function withScenesAlone(plan: Plan): Plan {
  const { seed, fleet } = plan
  const prng = new Prng(seedOf(seed, 'consensus'))
  const nodes = 5
  const faultsMs = 7_000
  const applications = 1
  return {
    ...plan,
    fleet: { ...fleet, nodes, tuning: { ...fleet.tuning, electionTimeoutMs: 300 } },
    workload: { kind: 'decisions', applications, transactions: 20, durationMs: faultsMs },
    faults: drawConsensusScenes(prng, { nodes, databases: 0, applications }, faultsMs),
    faultsMs,
  }
}

function withTargetedScene(plan: Plan): Plan {
  const { seed, fleet } = plan
  const {
    nodes = 3,
    faultsMs = 5_000,
    workload,
    coordination,
    cues,
  } = TARGETED_SCENES[sceneOf(seed)](new Prng(seedOf(seed, 'targeted')))
  return {
    ...plan,
    fleet: {
      ...fleet,
      nodes,
      tuning: { ...fleet.tuning, electionTimeoutMs: 300 },
      coordination: { ...fleet.coordination, ...coordination },
      resolver: { ...fleet.resolver, graceMs: 200 },
    },
    workload: { kind: 'decisions', applications: 1, transactions: 100, durationMs: faultsMs, ...workload },
    faults: cues.map((cue, id) => ({ id, ...cue })),
    faultsMs,
    livenessMs: PARTICIPANTS_LIVENESS_MS,
  }
}

function withLeaderJumps(plan: Plan): Plan {
  const { seed, faultsMs, faults } = plan
  const jumps = drawLeaderJumps(new Prng(seedOf(seed, 'clocks')), faultsMs, nextId(faults))
  return { ...plan, faults: [...faults, ...jumps] }
}

function withSeveralLogs({ seed, fleet }: Plan): Plan {
  const prng = new Prng(seedOf(seed, 'logs'))
  const faultsMs = prng.pick([5_000, 10_000, 15_000])
  const [nodes, applications] = [prng.pick([1, 1, 3]), prng.between(2, 3)]
  const legacyApplications = prng.chance(0.4) ? prng.between(1, applications) : 0
  const forgetting = prng.chance(0.6) ? { keepMs: 500, keepCount: 0, fenceMs: 1_000, watermarkPeriodMs: 500 } : {}
  const transactions = (faultsMs / 1_000) * prng.pick([8, 20])
  return {
    seed,
    fleet: { ...fleet, nodes, coordination: { ...fleet.coordination, ...forgetting } },
    workload: { kind: 'logs', applications, legacyApplications, transactions, durationMs: faultsMs },
    faults: drawLogFaults(prng, { nodes, databases: 2, applications, legacyApplications }, faultsMs),
    faultsMs,
    livenessMs: LOGS_LIVENESS_MS,
  }
}

function nextId(faults: readonly Fault[]): number {
  return faults.reduce((next, { id }) => Math.max(next, id + 1), 0)
}

function basePlanOf(seed: number): Plan {
  const prng = new Prng(seedOf(seed, 'plan'))
  const faultsMs = prng.pick([5_000, 10_000, 20_000])
  const applications = prng.between(1, 4)
  const nodes = prng.pick([1, 3, 3, 3, 3, 3, 5, 5])
  const cast = { nodes, databases: 3, applications }
  const faults = drawFaults(FLEET_FAULTS, new Prng(seedOf(seed, 'faults')), cast, faultsMs)
  const scenes = drawScenes(new Prng(seedOf(seed, 'scenes')), cast, faultsMs, faults.length)
  return {
    seed,
    fleet: {
      nodes,
      tuning: {
        segmentBytesMax: prng.pick([32, 32, 64, 64, 256]) * 1024,
        heartbeatMs: prng.pick([50, 100, 100]),
        electionTimeoutMs: prng.pick([300, 400, 500]),
        inFlightMessagesMax: prng.pick([2, 64]),
        cacheBytesMax: prng.pick([2_048, 16 * 1024 * 1024]),
        ...drawSnapshots(prng),
        ...drawFlow(new Prng(seedOf(seed, 'flow'))),
      },
      coordination: {
        batchBytesMax: 8 * 1024,
        completedBatchMax: 100,
        ...drawForgetting(new Prng(seedOf(seed, 'forgetting'))),
      },
      resolver: { scanMs: 1_000, graceMs: prng.pick([200, 1_000]) },
    },
    workload: {
      kind: prng.pick(['decisions', 'bank', 'bank', 'raw'] as const),
      applications,
      transactions: Math.round((faultsMs / 1_000) * prng.pick([2, 10, 40])),
      durationMs: faultsMs,
    },
    faults: scenes.only ? scenes.faults : [...faults, ...scenes.faults],
    faultsMs,
    livenessMs: 60_000,
  }
}

/** Either messages with one entry each and few of them in flight, or messages with all available entries. */
function drawFlow(prng: Prng): SimFleetOptions['tuning'] {
  return {
    messageBytesMax: prng.pick([1, 1_024, 512 * 1_024]),
    inFlightBytesMax: prng.pick([4_096, 4 * 1_024 * 1_024]),
    uncommittedBytesMax: prng.pick([8_192, 16 * 1_024 * 1_024, 16 * 1_024 * 1_024]),
  }
}

/** Finished transactions are either forgotten as soon as that is safe, or kept for the whole run. */
function drawForgetting(prng: Prng): SimFleetOptions['coordination'] {
  if (prng.chance(0.6)) return {}
  return { keepMs: 1_000, keepCount: prng.pick([0, 50]), fenceMs: prng.pick([2_000, 8_000]), watermarkPeriodMs: 500 }
}

/** Either enough snapshots for followers to fall behind them, or hardly any. */
function drawSnapshots(prng: Prng): SimFleetOptions['tuning'] {
  if (prng.chance(0.3)) return {}
  return {
    snapshotEntries: prng.pick([10, 50, 300]),
    snapshotBytes: prng.pick([4_096, 65_536]),
    tailEntries: prng.pick([0, 5, 100]),
    tailBytes: prng.pick([0, 2_048, 65_536]),
    snapshotChunkBytes: prng.pick([64, 256, 4_096]),
  }
}
