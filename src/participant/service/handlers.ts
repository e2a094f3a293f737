import type { BranchKey } from '../endpoint/branch-key.ts'

/**
 * A service's handlers for the end of a transaction. Each may be called several times for one branch, also concurrently
 * and on several instances, and must be idempotent. Store pending changes under `branch.gid`, where every instance can
 * find them.
 *
 * With a journal in the service's own database (`postgresJournal`, `mysqlJournal`), handlers also get `sql`, a client
 * in the journal's local transaction. Changes made through it commit exactly once, together with the journal's row.
 * With a journal in a directory, `sql` is undefined.
 */
export interface ServiceHandlers<Sql = undefined> {
  /**
   * Makes the pending changes durable, so that they can commit whatever happens. Returning is a vote to commit, which
   * is a binding promise. Throw to vote abort, also if nothing is stored under `branch.gid`, because then the call
   * failed before. The abort is retryable if the error is transient; its property `retryable` overrides that.
   * Return `readOnly` if there is nothing to change; then neither `commit` nor `abort` follows.
   */
  // biome-ignore lint/suspicious/noConfusingVoidType: a handler that returns nothing is the usual one
  prepare(branch: BranchKey, sql: Sql): Promise<'readOnly' | void> | 'readOnly' | void
  /**
   * Applies the pending changes. Throw to be called again. If there are none, the branch was normally committed before.
   * Return `unknown` if you are sure that it was not: then its work is lost, and the coordinators report it to
   * operators. Do that only if your store remembers committed branches for a day.
   */
  // biome-ignore lint/suspicious/noConfusingVoidType: a handler that returns nothing is the usual one
  commit(branch: BranchKey, sql: Sql): Promise<'unknown' | void> | 'unknown' | void
  /** Discards pending changes, if there are any. Must never undo a commit. Throw to be called again. */
  abort(branch: BranchKey, sql: Sql): Promise<void> | void
}
