import type { AmbientTransaction } from '../context/ambient-transaction.ts'

/** An ORM's or a driver's own transaction inside a branch, where it is a savepoint. */
export interface NestedTransaction {
  /** The session of its branch. Without `strict`, its statements run inside the savepoint. */
  readonly session: object
  /** Changes when its end is requested, not when the database has answered. */
  state: 'open' | 'committed' | 'rolledBack'
}

/** The latest one of each branch, by the name of its database. A branch has one at a time: see `StatementQueue`. */
const latest = new WeakMap<AmbientTransaction, Map<string, NestedTransaction>>()

/** Records that a savepoint was created for a nested transaction. */
export function beginNested(tx: AmbientTransaction, resource: string, session: object): NestedTransaction {
  const nested: NestedTransaction = { session, state: 'open' }
  latest.getOrInsertComputed(tx, () => new Map()).set(resource, nested)
  return nested
}

/** The nested transaction that is open in the branch of this database, if any. Does not open the branch. */
export function openNested(tx: AmbientTransaction, resource: string): NestedTransaction | undefined {
  const nested = latest.get(tx)?.get(resource)
  return nested?.state === 'open' ? nested : undefined
}
