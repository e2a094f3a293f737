import type { Clock, ClusterId, Logger, NodeId } from '../../base/index.ts'
import type { RaftMessage, ReadKey } from '../../protocol/index.ts'
import type { Network, TlsOptions } from '../../protocol/wire/index.ts'
import type { Disk } from '../../wal/index.ts'
import type { Member } from '../decision-log/index.ts'
import { randomId } from '../decision-log/index.ts'
import type { Configuration, Raft, RaftEffect, RaftOptions, RecoveredState } from '../raft/index.ts'
import type { HealthFacts } from './health/rules/index.ts'

/** Timing and limits. Each has a default that suits a LAN. */
export interface ReplicaTuning {
  /** The interval of the leader’s heartbeats. Default 100. */
  readonly heartbeatMs: number
  /** A follower campaigns after a silence of one to two times this length. Default 300. */
  readonly electionTimeoutMs: number
  /** Limit of unanswered AppendEntries per follower. Default 64. */
  readonly inFlightMessagesMax: number
  /** Limit of their bytes. Default 4 MiB. */
  readonly inFlightBytesMax: number
  /** Limit of entry bytes in one AppendEntries. Default 512 KiB. */
  readonly messageBytesMax: number
  /** Limit of uncommitted bytes. Beyond it, proposals are refused with `backPressure`. Default 16 MiB. */
  readonly uncommittedBytesMax: number
  /** Bytes of entries kept in memory for followers that lag. Default 16 MiB. */
  readonly cacheBytesMax: number
  /**
   * Followers that commits do not wait for get their entries in batches (consensus/raft/batching.ts). Turn it off where
   * callers wait for a follower's state machine. Default true.
   */
  readonly batchesSpareFollowers: boolean
  /** The size of one segment file. Default: the write-ahead log's default. */
  readonly segmentBytesMax: number | undefined
  /** A snapshot is taken after this many bytes of entries were applied since the last one. Default 64 MiB. */
  readonly snapshotBytes: number
  /** Or after this many entries of any size. Default 250,000. */
  readonly snapshotEntries: number
  /** Limit of the bytes of log kept before a snapshot, for followers that are slow or restart. Default 16 MiB. */
  readonly tailBytes: number
  /** Limit of the entries kept. Default 50,000. */
  readonly tailEntries: number
  /** The bytes in one message of a snapshot. At most four of them are in flight to a follower. Default 256 KiB. */
  readonly snapshotChunkBytes: number
}

/** A node's connections to databases, services and applications. */
export type ExternalConnectivity = Pick<HealthFacts, 'answers' | 'clients' | 'clientsMiss'>

export interface ReplicaOptions {
  readonly nodeId: NodeId
  readonly clusterId: ClusterId
  /**
   * The members of a new group, including this node. Once a node has a log, the log says who the members are. A group
   * of one needs no network.
   */
  readonly members: readonly Member[]
  /** With a new directory, this node waits to be added to an existing group; `members` are its contacts. */
  readonly join?: boolean | undefined
  /** The directory of the log. Created if it is missing. */
  readonly directory: string
  readonly disk: Disk
  /** Required when there are other members. */
  readonly network?: Network | undefined
  /** For dialling the other members. */
  readonly tls?: TlsOptions | undefined
  readonly clock: Clock
  /** The seed of election timeouts and back-off. The node id is mixed in, so all nodes may use the same value. */
  readonly seed: number
  readonly options?: Partial<ReplicaTuning> | undefined
  readonly logger: Logger
  /**
   * Called once, when the node cannot continue: its disk failed, its directory is not the one that the others know, or
   * an invariant broke. Nothing is acknowledged afterwards. End the process, or at least call `close()`.
   */
  readonly onFatal: (error: Error) => void
  /**
   * Runs a task at the end of the current turn of the event loop. Default setImmediate; the simulator passes its own.
   */
  readonly later?: ((task: () => void) => void) | undefined
  /**
   * Fills an array with random bytes, for values that no other run may share: the id of a new directory, and the id of
   * this run. Default: the system's secure generator.
   */
  readonly randomFill?: ((bytes: Uint8Array) => void) | undefined
  /**
   * The server's view of databases, services and applications. The members use it to decide which of them is most fit
   * to lead.
   */
  readonly outside?: (() => ExternalConnectivity) | undefined
  /**
   * Whether any work depends on a leader. If not, an idle leader sends fewer heartbeats (consensus/raft/resting.ts),
   * and the failure of its machine is detected later.
   */
  readonly isBusy?: (() => boolean) | undefined
  /** Observes the core, for the simulator's checks. */
  readonly tap?: RaftTap | undefined
}

/** An observer. It is called synchronously and must change nothing. */
export interface RaftTap {
  /** A run begins with this state from the disk. */
  opened(raft: Raft, recovered: RecoveredState): void
  /** The core was stepped; `effects` are about to be carried out, in this order. */
  stepped(effects: readonly RaftEffect[]): void
  /** This message is sent now: everything that it asserts is on disk. */
  sent(message: RaftMessage): void
}

const MIB = 1024 * 1024

const DEFAULT_TUNING: ReplicaTuning = {
  heartbeatMs: 100,
  electionTimeoutMs: 300,
  inFlightMessagesMax: 64,
  inFlightBytesMax: 4 * MIB,
  messageBytesMax: MIB / 2,
  uncommittedBytesMax: 16 * MIB,
  cacheBytesMax: 16 * MIB,
  batchesSpareFollowers: true,
  segmentBytesMax: undefined,
  snapshotBytes: 64 * MIB,
  snapshotEntries: 250_000,
  tailBytes: 16 * MIB,
  tailEntries: 50_000,
  snapshotChunkBytes: MIB / 4,
}

/** The limit of a payload's size: an AppendEntries with a single such payload stays below the largest frame (4 MiB). */
export const PROPOSAL_BYTES_MAX = 3 * MIB

/** The minimum number of ticks between two heartbeats. */
const HEARTBEAT_TICKS_MIN = 5
/**
 * The minimum number of ticks in the election timeout. Random timeouts differ by whole ticks, so the more there are,
 * the rarer two nodes campaign at the same moment.
 */
const ELECTION_TICKS_MIN = 30

/** `tuning` with defaults for what it leaves out. */
export function completeTuning(tuning: Partial<ReplicaTuning> = {}): ReplicaTuning {
  return { ...DEFAULT_TUNING, ...tuning }
}

/** The length of Raft's tick. */
export function tickMsOf(tuning: ReplicaTuning): number {
  return tuning.heartbeatMs / heartbeatTicksOf(tuning)
}

function heartbeatTicksOf({ heartbeatMs, electionTimeoutMs }: ReplicaTuning): number {
  return Math.max(HEARTBEAT_TICKS_MIN, Math.round((heartbeatMs * ELECTION_TICKS_MIN) / electionTimeoutMs))
}

/** The shortest silence, in ticks, after which a follower campaigns. */
export function electionTimeoutTicksOf(tuning: ReplicaTuning): number {
  return Math.max(heartbeatTicksOf(tuning) + 1, Math.round(tuning.electionTimeoutMs / tickMsOf(tuning)))
}

export function raftOptionsOf(
  options: ReplicaOptions,
  tuning: ReplicaTuning,
  configuration: Configuration,
): RaftOptions {
  const { nodeId, seed } = options
  return {
    nodeId,
    configuration,
    electionTimeoutTicks: electionTimeoutTicksOf(tuning),
    heartbeatTicks: heartbeatTicksOf(tuning),
    seed: seed + nodeId * 0x9e3779b1,
    firstReadKey: randomId(options) as ReadKey,
    inFlightMessagesMax: tuning.inFlightMessagesMax,
    inFlightBytesMax: tuning.inFlightBytesMax,
    messageBytesMax: tuning.messageBytesMax,
    uncommittedBytesMax: tuning.uncommittedBytesMax,
    cacheBytesMax: tuning.cacheBytesMax,
    batchesSpareFollowers: tuning.batchesSpareFollowers,
  }
}
