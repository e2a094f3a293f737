import type { LockWait } from '../../sql/index.ts'
import { NO_LIMIT } from '../own-statements.ts'
import type { Row } from '../shapes.ts'

// MariaDB gives a transaction its id at its first write or exclusive lock. Until then it is a **reader**, and all
// readers have the id 0, also in `innodb_lock_waits`. This file names a reader only where the counts of locks prove
// that it is the one: a missed blocker ends in a timeout, but a wrong one aborts a transaction that is in no deadlock.

/**
 * One statement, so that both tables come from one copy of InnoDB's state. MariaDB refreshes that copy only when no
 * session has read it for a tenth of a second, so a client that reads it more often always sees the same state.
 */
export const MARIADB_WAITS = `SELECT 'transaction' AS kind, trx_id AS id, trx_requested_lock_id AS requested, trx_mysql_thread_id AS session,
    CONCAT_WS('/', trx_id, trx_wait_started, trx_requested_lock_id) AS wait, trx_lock_structs AS locks, trx_tables_locked AS table_locks
  FROM information_schema.innodb_trx WHERE trx_lock_structs > 0
  UNION ALL SELECT 'conflict', blocking_trx_id, requested_lock_id, 0, '', COUNT(*), 0
  FROM information_schema.innodb_lock_waits GROUP BY requested_lock_id, blocking_trx_id ${NO_LIMIT}`

const READER = '0'
/** A prepared branch whose session has ended. */
const NO_SESSION = '0'

interface InnodbTransaction {
  readonly id: string
  readonly session: string
  /** The lock that it waits for: `id:space:page:record` or `id:table`. Readers that wait for one row share it. */
  readonly requested: string | undefined
  readonly wait: string
  /** InnoDB's lock structures, granted or not. Each covers a row at most once. */
  readonly rowLocks: number
  readonly tableLocks: number
}

/** By requested lock, and then by the blocker's id: the number of conflicts, summed over all waiters for that lock. */
type Conflicts = ReadonlyMap<string, ReadonlyMap<string, number>>

/** The waits in the rows of `MARIADB_WAITS`, each with the blockers that are certain. */
export function mariadbWaitsIn(rows: readonly Row[]): readonly LockWait[] {
  const transactions = rows.filter(({ kind }) => kind === 'transaction').map(transactionOf)
  const state = new LockState(transactions, conflictsOf(rows.filter(({ kind }) => kind === 'conflict')))
  return transactions.flatMap((waiter): LockWait[] => {
    if (waiter.requested === undefined) return []
    const blockers = [...state.writersBlocking(waiter.requested), ...state.readersBlocking(waiter, waiter.requested)]
    const sessions = blockers.map(({ session }) => session).filter((session) => session !== NO_SESSION)
    const wait = { session: waiter.session, wait: waiter.wait, blockers: sessions }
    return [sessions.length < blockers.length ? { ...wait, isForPrepared: true } : wait]
  })
}

class LockState {
  readonly #conflicts: Conflicts
  readonly #readers: InnodbTransaction[] = []
  readonly #writers = new Map<string, InnodbTransaction>()
  /** The number of transactions that wait for each requested lock. */
  readonly #waiterCounts = new Map<string, number>()

  constructor(transactions: readonly InnodbTransaction[], conflicts: Conflicts) {
    this.#conflicts = conflicts
    for (const each of transactions) {
      const { id, requested } = each
      if (id === READER) this.#readers.push(each)
      else this.#writers.set(id, each)
      if (requested !== undefined) this.#waiterCounts.set(requested, (this.#waiterCounts.get(requested) ?? 0) + 1)
    }
  }

  /** A writer that queues between two readers of one row blocks only the later one, and nothing shows which that is. */
  writersBlocking(requested: string): readonly InnodbTransaction[] {
    const blockers = [...(this.#conflicts.get(requested) ?? [])]
    return blockers.flatMap(([id]) => (this.#blocksAll(id, requested) ? (this.#writers.get(id) ?? []) : []))
  }

  /** A reader is certain if all other readers together have too few locks to explain the conflicts. */
  readersBlocking(waiter: InnodbTransaction, requested: string): readonly InnodbTransaction[] {
    const count = this.#conflicts.get(requested)?.get(READER) ?? 0
    if (count === 0 || waiter.id === READER) return []
    const possible = this.#readers.map((reader) => this.#conflictsMax(reader, waiter.id, requested))
    const spare = possible.reduce((sum, locks) => sum + locks, 0) - count
    return spare < 0 ? [] : this.#readers.filter((_, index) => possible[index]! > spare)
  }

  /** How many locks of `reader` may conflict with the lock that a writer has requested. */
  #conflictsMax(reader: InnodbTransaction, writer: string, requested: string): number {
    if (isTableLock(requested)) return reader.tableLocks
    const own = reader.requested
    if (own === undefined || isTableLock(own)) return reader.rowLocks
    const mayQueueAhead = targetOf(own) === targetOf(requested) && !this.#blocksAll(writer, own)
    return mayQueueAhead ? reader.rowLocks : reader.rowLocks - 1
  }

  #blocksAll(id: string, requested: string): boolean {
    return (this.#conflicts.get(requested)?.get(id) ?? 0) >= (this.#waiterCounts.get(requested) ?? 1)
  }
}

function transactionOf(row: Row): InnodbTransaction {
  const tableLocks = Number(row.table_locks)
  return {
    id: String(row.id),
    session: String(row.session),
    requested: row.requested === null ? undefined : String(row.requested),
    wait: String(row.wait),
    rowLocks: Number(row.locks) - tableLocks,
    tableLocks,
  }
}

function conflictsOf(rows: readonly Row[]): Conflicts {
  const conflicts = new Map<string, Map<string, number>>()
  for (const { requested, id, locks } of rows) {
    const byBlocker = conflicts.get(String(requested)) ?? new Map<string, number>()
    conflicts.set(String(requested), byBlocker.set(String(id), Number(locks)))
  }
  return conflicts
}

/** A lock's id without its transaction. */
function targetOf(lock: string): string {
  return lock.slice(lock.indexOf(':') + 1)
}

function isTableLock(lock: string): boolean {
  return !targetOf(lock).includes(':')
}
