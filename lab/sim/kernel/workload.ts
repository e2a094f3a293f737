import type { ClusterId, NodeId } from '../../../src/base/index.ts'
import type { ParticipantClient } from '../../../src/coordinator/commit/index.ts'
import type { ServerConfig } from '../../../src/coordinator/config/config.ts'
import type { Resource } from '../../../src/databases/sql/index.ts'
import type { HttpExchange, HttpPlace } from '../../../src/protocol/http/http-exchange.ts'
import type { TransactionView } from '../../../src/protocol/transaction.ts'
import type { SimDisk } from '../disk/sim-disk.ts'
import type { Process } from './process.ts'

/** The coordinators, as applications and databases see them. */
export interface FleetView {
  readonly clusterId: ClusterId
  /** `host:port` of each coordinator, for `new Concordat({ coordinators })`. */
  readonly addresses: readonly string[]
  /** For checks only: the applied state of each running coordinator. */
  readonly coordinators: () => readonly CoordinatorView[]
}

export interface CoordinatorView {
  readonly nodeId: NodeId
  readonly leading: boolean
  /** A transaction's state in this node's ledger. */
  readonly knowledge: (txid: string) => { readonly kind: string }
  /** The same, as operators see it. */
  readonly transaction: (txid: string) => TransactionView | undefined
  readonly undeliveredCount: number
  readonly openCount: number
  readonly heuristicCount: number
}

/** The size of the workload. Shrinking reduces it. */
export interface WorkloadSize {
  readonly applications: number
  /** The first applications, up to this number, make legacy txids, which name no issuer and have no claims. */
  readonly legacyApplications?: number
  /** The number of all transactions, spread over `durationMs`. */
  readonly transactions: number
  /** How long the workload runs, in ms. */
  readonly durationMs: number
  /**
   * True: the workload has no faults of its own. No server misbehaves, no operator ends branches, and no application
   * exits by itself.
   */
  readonly calm?: boolean
  /** How often an administrator ends a prepared branch by hand. Default: random. */
  readonly meddlings?: number
  /** True: applications reach one of the databases only through a service that joins their transactions. */
  readonly joining?: boolean
  /** The chance that an operation has only one place. Default: 0.08. */
  readonly lone?: number
}

/** What coordinators reach outside of the fleet. */
export interface Surroundings {
  /** The resources for a coordinator's resolver. Their pools belong to `process`. */
  resources(process: Process): readonly Resource<unknown>[]
  /** How a coordinator in `process` reaches participants in other processes, if there are any. */
  participantClient?(process: Process): ParticipantClient
  /** The services that coordinators call at URLs, as in their configuration, and how they call them. */
  readonly services?: ServerConfig['participants']
  httpExchange?(process: Process, place: HttpPlace): HttpExchange
}

/** A database, application or participant that faults can hit. */
export interface Victim {
  readonly name: string
  readonly host: string
  readonly kind: 'database' | 'application' | 'participant'
  /** Starts the process with its data on disk. Does nothing while it runs. */
  start(): void
  /** SIGTERM, if the process handles it. */
  stop?(): void
  /** The machine's disk, if faults may damage it. */
  readonly disk?: SimDisk
}
