import type { Clock, ClusterId, Logger } from '../../base/index.ts'
import type { ServiceHandlers } from './handlers.ts'
import type { Journal } from './journal.ts'

/** Limits and times of an instance. Times in milliseconds. */
export const BRANCH_MANAGER_DEFAULTS = {
  /** Limit of open branches; further calls are refused with PARTICIPANT_BUSY. */
  openMax: 10_000,
  /** Limit of remembered ended branches, which answer repeated messages and refuse late calls. */
  endedMax: 50_000,
  /** Limit of concurrent `prepare` handlers, and of concurrent `commit` and `abort` handlers. */
  concurrency: 32,
  /**
   * How long after the deadline a branch without a vote waits until abort is presumed, because the commit request may
   * be late.
   */
  joinedSlackMs: 10_000,
  /**
   * Upper limit for the time in a ticket, equal to the longest timeout of a transaction. Needed because any client that
   * reaches the service can write a ticket.
   */
  ticketMaxMs: 86_400_000,
  /** Assumed timeout of a branch whose ticket was lost in a restart. */
  joinedTimeoutMs: 30_000,
  /** Shortest and longest pause before a failed handler is called again. */
  retryMinMs: 50,
  retryMaxMs: 5_000,
  /** How often to scan a shared journal for branches that other instances left open for `foreignMs`. */
  refreshMs: 5_000,
  foreignMs: 10_000,
}

export type BranchManagerOptions = Readonly<typeof BRANCH_MANAGER_DEFAULTS>

export interface BranchManagerParts {
  readonly name: string
  readonly clusterId: ClusterId
  readonly handlers: ServiceHandlers<unknown>
  readonly journal: Journal<unknown>
  /**
   * Whether PREPARE goes to a single instance. With a shared journal any instance can vote. If only this one was asked
   * (true), it votes at once. If all were asked (false), it leaves the first PREPARE to the instance that did the work.
   */
  readonly isAskedAlone: boolean
  readonly clock: Clock
  readonly seed: number
  readonly logger: Logger
  readonly options: BranchManagerOptions
}
