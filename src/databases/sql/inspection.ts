import type { ClusterId } from '../../base/index.ts'
import type { ListOptions, PreparedBranch } from './prepared-branches.ts'

/** Diagnostics for operators. Read-only: nothing here changes a row, a lock or a setting. */
export interface DatabaseInspector {
  /**
   * The prepared branches of `cluster` and of other clusters, and what they block.
   * @throws ResourceUnavailableError, ResourceMisconfiguredError
   */
  inDoubt(cluster: ClusterId | undefined, scope?: InspectionScope): Promise<InDoubtReport>

  /**
   * Checks that the database's settings, version and privileges support Concordat's guarantees. Never throws: an
   * unreachable database is reported as an observation.
   */
  examine(): Promise<readonly Observation[]>
}

/** PostgreSQL does not name the tables of other databases. */
export interface InspectionScope extends ListOptions {
  /** Chooses the report's `branches`, instead of the cluster. */
  readonly selects?: (branch: Pick<PreparedBranch, 'cluster' | 'database'>) => boolean
}

/** The branches that are prepared in one database. */
export interface InDoubtReport {
  readonly branches: readonly BranchInDoubt[]
  /** Concordat's branches of other clusters. They may be orphans. */
  readonly otherClusters?: readonly BranchInDoubt[]
  /** What prepared branches block, if the database does not say which branch it is (InnoDB). */
  readonly unattributed: Blocked
  /** Prepared transactions of other clusters and other transaction managers. The resolver never touches them. */
  readonly foreign: {
    /** In this database, or on this server if it does not distinguish databases (XA). */
    readonly here: number
    /** In other databases of the same server, because they use the same slots. */
    readonly elsewhere: number
  }
  /** Slots for prepared transactions on the whole server; undefined when there is no limit. */
  readonly slots: { readonly max: number; readonly used: number } | undefined
  /** Why this user can't end some of the branches that have been prepared for a while, and what to do. */
  readonly refusal?: string | undefined
  /** What could not be checked, and why. */
  readonly notes: readonly string[]
}

/** A prepared branch and what it blocks. */
export interface BranchInDoubt extends PreparedBranch, Blocked {
  /** The user that prepared it; undefined when the database does not say (XA). */
  readonly owner: string | undefined
  /** PostgreSQL: how the branch holds back vacuum. */
  readonly vacuum: VacuumHold | undefined
  /** A key-value store: the branch's locks, and the number of transactions that wait for them. */
  readonly holds?: { readonly locks: number; readonly waiting: number } | undefined
}

/** What is blocked. Lists have at most `BLOCKED_LISTED_MAX` entries, but the counts are complete. */
export interface Blocked {
  readonly sessions: readonly BlockedSession[]
  readonly sessionCount: number
  readonly tables: readonly LockedTable[]
  readonly tableCount: number
}

/** The maximum number of sessions and of tables listed for one branch. */
const BLOCKED_LISTED_MAX = 20

/** A session that waits for a lock of a prepared branch. */
export interface BlockedSession {
  /** The server's own number: a process id, or a connection id. */
  readonly id: number
  readonly user: string | undefined
  /** The application's name, or its host. */
  readonly client: string | undefined
  readonly waitMs: number | undefined
  /** What it waits for: `a row of public.seats`. */
  readonly waitsFor: string
  /** The session that blocks it, if it waits for the branch only indirectly. */
  readonly behind: number | undefined
  /** The beginning of its statement, up to the first value. */
  readonly statement: string | undefined
}

/** A table that a prepared branch has locked. */
export interface LockedTable {
  readonly name: string
  /** The strongest lock, in the database's terms: `RowExclusiveLock`, `IX`. */
  readonly mode: string
}

/** How a prepared branch holds back vacuum. */
export interface VacuumHold {
  /** Transaction ids that were assigned since its first write. Dead rows of these transactions may have to stay. */
  readonly xids: number
  /** Whether the branch is the oldest obstacle to vacuum on the server, so that ending it helps. */
  readonly isOldest: boolean
}

/** One result of `examine`. */
export interface Observation {
  /**
   * `error`: transactions fail or stay stuck, or a crash breaks a guarantee. `warning`: this can happen under the
   * conditions that the message names.
   */
  readonly level: 'ok' | 'warning' | 'error'
  /** A stable identifier, for example `preparedTransactionsOff`. */
  readonly what: string
  /** What was found, and what it means. */
  readonly message: string
  /** What to do; undefined when nothing needs to be done. */
  readonly advice: string | undefined
}

export const NOTHING_BLOCKED: Blocked = { sessions: [], sessionCount: 0, tables: [], tableCount: 0 }

/** Truncates the lists to `BLOCKED_LISTED_MAX` entries. */
export function blocked(sessions: readonly BlockedSession[], tables: readonly LockedTable[]): Blocked {
  return {
    sessions: sessions.slice(0, BLOCKED_LISTED_MAX),
    sessionCount: sessions.length,
    tables: tables.slice(0, BLOCKED_LISTED_MAX),
    tableCount: tables.length,
  }
}

/** Everything is fine. The advice, if any, is optional. */
export function ok(what: string, message: string, advice?: string): Observation {
  return { level: 'ok', what, message, advice }
}

/** This works, but may fail under the conditions that the message names. */
export function warning(what: string, message: string, advice: string): Observation {
  return { level: 'warning', what, message, advice }
}

/** Transactions fail or stay stuck, or a crash breaks a guarantee. */
export function error(what: string, message: string, advice: string): Observation {
  return { level: 'error', what, message, advice }
}

/** Clock skew distorts only the ages and times that operators see. No decision depends on a database's clock. */
const SKEW_WARNING_MS = 5_000

/** Compares a database's clock with this machine's. The database read its clock between `askedMs` and `answeredMs`. */
export function clockObservation(theirsMs: number, askedMs: number, answeredMs: number): Observation {
  const skewMs = theirsMs > answeredMs ? theirsMs - answeredMs : Math.min(0, theirsMs - askedMs)
  if (Math.abs(skewMs) < SKEW_WARNING_MS) return ok('clock', 'Its clock agrees with this machine’s.')
  const seconds = Math.round(Math.abs(skewMs) / 1_000)
  return warning(
    'clock',
    `Its clock is ${seconds} s ${skewMs > 0 ? 'ahead of' : 'behind'} this machine’s: times in its logs and in ours do not match.`,
    'Synchronise the clocks of both machines (NTP).',
  )
}
