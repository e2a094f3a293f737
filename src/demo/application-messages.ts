import type { Txid } from '../base/index.ts'
import type { DatabaseEndpoints, Endpoints } from './companies.ts'

/** The first message to a new application process. */
export interface ApplicationConfig {
  readonly kind: 'start'
  /** Unique in the whole run, because booking numbers begin with it. */
  readonly name: string
  readonly seed: number
  /** Without coordinators, the database of flights decides. */
  readonly endpoints: Endpoints | DatabaseEndpoints
  /** The number of concurrent bookings. */
  readonly concurrency: number
  /** The file to which each known outcome is appended, as a line `booking outcome`. */
  readonly outcomesFile: string
  readonly horizon: number
  /** Whether it also transfers money between the two databases, and sums it. */
  readonly hasAuditor?: boolean | undefined
}

export type ApplicationMessage =
  | ApplicationReport
  | { readonly kind: 'audited'; readonly isRight: boolean }
  /** From a replica, before its first booking. All its txids name the same issuer as this one. */
  | { readonly kind: 'started'; readonly txid: Txid }
  /** From a replica, after its last report. It keeps running, because without a fleet only replicas recover. */
  | { readonly kind: 'finished' }

/** What an application reports to the main process, several times a second. */
export interface ApplicationReport {
  readonly kind: 'news'
  /** When the application learned of each commit, in ms since 1970. */
  readonly committed: number[]
  /** The latency of each commit, in the same order. */
  readonly latenciesMs: number[]
  aborted: number
  /** How many of the aborted bookings were refused by a company (seat taken, room taken, not enough money). */
  refused: number
  unknown: number
  /** Trips that were booked as a saga. */
  inSteps: number
  /** Sagas that compensated their steps. */
  undone: number
  /** The reasons of all other aborted bookings, in short. */
  readonly faults: string[]
}
