// How often a process lists the prepared branches. The rules only trade queries for the time that locks are held.
import type { AnyResource } from '../../databases/sql/index.ts'

export type Kind = AnyResource<unknown>['kind'] | 'service'

/** The periodic scans of all servers. */
export const SCANS = {
  /** After the first transaction of a short-lived process. */
  firstMs: 200,
  /** While the process runs transactions, or a branch may become ready to be ended. */
  activeMs: 5_000,
  /** Longer than `pg` keeps an idle connection, so that a script which forgot to close its pools still exits. */
  idleMs: 15_000,
} as const

/** A busy process lists no more servers than this in a second, but each of them once a second. */
const LISTINGS_PER_SECOND_MAX = 50
const BUSY_PAUSE_MS_MAX = 1_000

const WAITING_MS_MIN = 90
/** A statement that takes longer is probably a report, or waits for an advisory lock in an otherwise idle process. */
const WAITING_MS_MAX = 60_000

/** After this many transactions a process counts as busy: the listings are little beside them. */
export function busyTransactions(databases: number): number {
  return Math.min(10, 2 * databases)
}

/**
 * The pause between the listings of a server in which a statement waits. PostgreSQL reports a branch's age, so it only has to be seen
 * within its grace period. With XA that period begins when it is seen.
 */
export function waitingPauseMs(kind: Kind): number {
  return kind === 'mysql' ? 100 : 400
}

/** The same for every server, while the process is busy or a statement waits anywhere. */
export function busyPauseMs(kind: Kind, servers: number): number {
  return Math.max(waitingPauseMs(kind), Math.min(BUSY_PAUSE_MS_MAX, (servers * 1_000) / LISTINGS_PER_SECOND_MAX))
}

/** Whether a statement may be waiting for a lock. In a distant database every statement is slow. */
export function isWaiting(runningMs: number, roundTripMs: number): boolean {
  return runningMs >= Math.max(WAITING_MS_MIN, 3 * roundTripMs) && runningMs <= WAITING_MS_MAX
}
