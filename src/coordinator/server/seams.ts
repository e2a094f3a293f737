import { randomFillSync } from 'node:crypto'
import { type Clock, systemClock } from '../../base/index.ts'
import type { RaftTap, ReplicaTuning } from '../../consensus/replica/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import type { HttpExchange, HttpPlace } from '../../protocol/http/index.ts'
import { type Network, type TlsOptions, tcpNetwork } from '../../protocol/wire/index.ts'
import { type Disk, nodeDisk } from '../../wal/index.ts'
import type { CoordinatorObserver, CoordinatorOptions, ParticipantClient, ParticipantMessage } from '../commit/index.ts'

/**
 * A coordinator's dependencies on its environment. Production uses the defaults. The simulator replaces all of them,
 * which makes a run deterministic.
 */
export interface ServerSeams {
  readonly clock: Clock
  readonly disk: Disk
  /** For peers and clients. With a custom network, the rule "loopback only without TLS" is off. */
  readonly network: Network
  /** Fills a buffer with random bytes, for store ids, seeds and incarnation names. */
  readonly randomFill: (bytes: Uint8Array) => void
  /** Runs a task at the end of this turn of the event loop. */
  readonly later: (task: () => void) => void
  /** Replaces the databases of the configuration. The server closes them. */
  readonly resources: readonly Resource<unknown>[]
  /** Receives how long each durable write of the log took, when the log is not on `disk`. */
  readonly logWritten: ((durationMs: number) => void) | undefined
  /** For status pages. */
  readonly residentBytes: () => number
  /** Timing and limits of the log that the configuration file does not offer. */
  readonly tuning: Partial<ReplicaTuning>
  /** Options of the coordinator that the configuration file does not offer. */
  readonly coordination: Partial<CoordinatorOptions>
  /**
   * Replaces the registry of participants: those that connect, services with URLs, and databases that the coordinators
   * ask.
   */
  readonly participants: ParticipantClient | undefined
  /** Replaces `node:http` for services with URLs. */
  readonly httpExchange: ((place: HttpPlace) => HttpExchange) | undefined
  /** Notified of decisions, refusals and leader changes. */
  readonly observers: readonly CoordinatorObserver[]
  /** Adds the leader's span to a message for a participant. */
  readonly withTrace?: ((message: ParticipantMessage) => ParticipantMessage) | undefined
  /** Observes every step of the Raft core. */
  readonly tap: RaftTap | undefined
}

/** The seams of one server, with defaults for the required ones. */
export type ChosenSeams = Partial<ServerSeams> &
  Pick<ServerSeams, 'clock' | 'disk' | 'network' | 'randomFill' | 'later' | 'residentBytes'>

/** Fills in the production implementation for each required seam that is missing. */
export function chooseSeams(given: Partial<ServerSeams>, tls: TlsOptions | undefined): ChosenSeams {
  return {
    ...given,
    clock: given.clock ?? systemClock,
    disk: given.disk ?? nodeDisk,
    network: given.network ?? tcpNetwork(tls),
    randomFill: given.randomFill ?? randomFillSync,
    later: given.later ?? setImmediate,
    residentBytes: given.residentBytes ?? process.memoryUsage.rss,
  }
}

/** A random seed below 2^48. */
export function drawSeed({ randomFill }: Pick<ServerSeams, 'randomFill'>): number {
  const bytes = Buffer.alloc(6)
  randomFill(bytes)
  return bytes.readUIntBE(0, 6)
}
