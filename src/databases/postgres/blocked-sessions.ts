import { type Blocked, type BlockedSession, blocked, type LockedTable } from '../sql/index.ts'

/** Identifies a locked object: the columns of pg_locks before `virtualtransaction`, joined. */
export type LockTag = string

/** A lock that a prepared transaction holds. */
export interface PreparedLock {
  /** Its xid, as pg_prepared_xacts shows it. */
  readonly xid: string
  readonly tag: LockTag
  readonly mode: string
  /** The table, if it belongs to this database. */
  readonly table: string | undefined
}

/** A session that waits for a lock. */
export interface Waiter extends Omit<BlockedSession, 'behind'> {
  readonly tag: LockTag
  readonly mode: string
  /** The result of pg_blocking_pids; 0 is a prepared transaction. */
  readonly blockers: readonly number[]
}

/** PostgreSQL's "Conflicting Lock Modes", the weakest first (documentation, chapter Explicit Locking). */
const MODES = [
  'AccessShareLock',
  'RowShareLock',
  'RowExclusiveLock',
  'ShareUpdateExclusiveLock',
  'ShareLock',
  'ShareRowExclusiveLock',
  'ExclusiveLock',
  'AccessExclusiveLock',
] as const

/** For each mode, in the order of MODES, the positions of the modes that it conflicts with. */
const CONFLICTS: readonly (readonly number[])[] = [
  [7],
  [6, 7],
  [4, 5, 6, 7],
  [3, 4, 5, 6, 7],
  [2, 3, 5, 6, 7],
  [2, 3, 4, 5, 6, 7],
  [1, 2, 3, 4, 5, 6, 7],
  [0, 1, 2, 3, 4, 5, 6, 7],
]

/** What each prepared transaction blocks, by xid. */
export function blockedBy(held: readonly PreparedLock[], waiters: readonly Waiter[]): ReadonlyMap<string, Blocked> {
  const byXid = Map.groupBy(held, ({ xid }) => xid)
  return new Map([...byXid].map(([xid, own]) => [xid, blocked(sessionsBehind(own, waiters), lockedTables(own))]))
}

/** Sessions that wait for one of these locks, and sessions that wait for those. */
export function sessionsBehind(held: readonly PreparedLock[], waiters: readonly Waiter[]): readonly BlockedSession[] {
  const found = new Map<number, BlockedSession>()
  for (const waiter of waiters) {
    if (waiter.blockers.includes(0) && held.some((lock) => blocks(lock, waiter)))
      found.set(waiter.id, toSession(waiter, undefined))
  }
  // A loop over a map also visits the elements that are added meanwhile, in their order.
  for (const front of found.keys()) {
    for (const waiter of waiters) {
      if (!found.has(waiter.id) && waiter.blockers.includes(front)) found.set(waiter.id, toSession(waiter, front))
    }
  }
  return [...found.values()]
}

function blocks(lock: PreparedLock, waiter: Waiter): boolean {
  return lock.tag === waiter.tag && conflicts(lock.mode, waiter.mode)
}

function conflicts(held: string, wanted: string): boolean {
  const position = rank(wanted)
  // No session waits for predicate locks (SIReadLock).
  return position >= 0 && (CONFLICTS[rank(held)]?.includes(position) ?? false)
}

function rank(mode: string): number {
  return (MODES as readonly string[]).indexOf(mode)
}

function toSession({ id, user, client, waitMs, waitsFor, statement }: Waiter, behind: number | undefined) {
  return { id, user, client, waitMs, waitsFor, behind, statement }
}

/** Each table once, with its strongest lock; the strongest first. */
function lockedTables(held: readonly PreparedLock[]): readonly LockedTable[] {
  const strongest = new Map<string, string>()
  for (const { table, mode } of held) {
    if (table !== undefined && rank(mode) > rank(strongest.get(table) ?? '')) strongest.set(table, mode)
  }
  return [...strongest]
    .map(([name, mode]) => ({ name, mode }))
    .sort((a, b) => rank(b.mode) - rank(a.mode) || (a.name < b.name ? -1 : 1))
}
