import type { Txid } from '../../../base/index.ts'
import type { AnyResource } from '../resource.ts'

/** A participant with branches: a database, or a key-value store, whose `begin` returns the branch. */
export type Enlistable<Session> =
  | AnyResource<Session>
  | { readonly kind: 'kv'; readonly name: string; readonly begin: (...args: never[]) => Promise<Session> }

/** Runs after a transaction, outside of it. A promise that it returns is awaited. */
export type Hook = () => unknown

/** What the integration of an ORM can ask of one attempt. The ORM knows its own savepoints, so these hooks ignore them. */
export interface OrmHooks {
  afterCommit(hook: Hook): void
  afterRollback(hook: Hook): void
  /**
   * Calls `restore` unless the attempt reports a commit, so that a repeat does not skip the save of an object that believes it is
   * saved. The last one is called first, and all before the hooks.
   */
  restoreOnFailure(restore: () => void): void
}

/** The running transaction, for plain calls of a resource anywhere in its callback. */
export interface AmbientTransaction {
  /** Calls `listener` when the transaction has ended. */
  onRelease(listener: () => void): void
  readonly txid: Txid
  /** The result of `currentTransaction()`; undefined once the transaction has ended. */
  readonly transaction: object | undefined
  /** Whether the attempt has ended without reporting a commit, or has ended after the rollback of the caller's nested transaction. */
  readonly hasFailed: boolean
  /** Whether it is known that none of its work has committed. */
  readonly isRolledBack: boolean
  /**
   * The participant's session in this transaction. The first call opens the branch. @throws TransactionEndedError when
   * the transaction has ended
   */
  enlist<Session>(participant: Enlistable<Session>): Promise<Session>
  /** The same for a database, but returns the branch, which creates its `session` only if that is read. */
  branchIn(resource: AnyResource<unknown>): Promise<{ readonly session: unknown }>
  /**
   * Notes that work in this participant has begun. The transaction does not commit before the returned function is
   * called, because work that is not awaited may be half done.
   * @throws TransactionEndedError when the transaction has ended
   */
  started(participant: string): () => void
  /** Undefined once the transaction has ended. */
  readonly hooks: OrmHooks | undefined
  /** Identifies the nested transaction over all databases in which the calling code runs, if there is one. */
  readonly scope: object | undefined
  /** Aborts the transaction if the calling code runs in a nested one that was rolled back. */
  checkScope(): void
  /** Whether two participants are at work. */
  hasParallelWork(): boolean
  /** Whether an earlier attempt has failed, and whether a later one may follow. All attempts have the same `callback`. */
  readonly attempt: { readonly isRepeat: boolean; readonly mayRepeat: boolean; readonly callback?: object } | undefined
  /** If this attempt fails, no other follows. Instead of one, the caller gets an `UnsafeCallError` with `reason`. */
  forbidRepeat(reason: string): void
  /** Makes the transaction abort with `error`, even if its callback goes on and returns. */
  abortWith(error: Error): void
  /** The same, without waiting for the callback. */
  interrupt(error: Error): void
  /** The isolation level that was requested for this database. */
  isolationOf(participant: string): string | undefined
  /**
   * Notes a statement that its driver sends only when it is awaited. The transaction does not commit unless the
   * returned function is called, or `isPart` says that the statement became a part of another one.
   * @param kind `unflushed` for the writes that an ORM sends only when it flushes
   */
  unsent(participant: string, isPart: () => boolean, kind?: 'unflushed'): () => void
  /**
   * A promise that was created in the callback was rejected, and no code handles it.
   * @returns undefined if this does not concern the transaction; otherwise a function to call when the rejection is
   * handled after all
   */
  unhandled(reason: unknown): (() => void) | undefined
}

/**
 * Runs `work` with the participant's session in `tx`. The call counts as running from its start, because a call that is
 * not awaited may still wait for its session when the callback ends.
 *
 * @throws TransactionEndedError, and what opening the branch throws
 */
export async function inBranch<Session, T>(
  tx: AmbientTransaction,
  participant: Enlistable<Session>,
  work: (session: Session) => T | Promise<T>,
): Promise<T> {
  const done = tx.started(participant.name)
  try {
    return await work(await tx.enlist(participant))
  } finally {
    done()
  }
}
