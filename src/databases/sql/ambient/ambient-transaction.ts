import type { Txid } from '../../../base/index.ts'
import type { Resource } from '../resource.ts'

/** A participant with branches: a database, or a key-value store, whose `begin` returns the branch. */
export type Enlistable<Session> =
  | Resource<Session>
  | { readonly kind: 'kv'; readonly name: string; readonly begin: (...args: never[]) => Promise<Session> }

/** The running transaction, for plain calls of a resource anywhere in its callback. */
export interface AmbientTransaction {
  readonly txid: Txid
  /** The result of `currentTransaction()`; undefined once the transaction has ended. */
  readonly transaction: object | undefined
  /**
   * The participant's session in this transaction. The first call opens the branch. @throws TransactionEndedError when
   * the transaction has ended
   */
  enlist<Session>(participant: Enlistable<Session>): Promise<Session>
  /**
   * Notes that work in this participant has begun. The transaction does not commit before the returned function is
   * called, because work that is not awaited may be half done.
   * @throws TransactionEndedError when the transaction has ended
   */
  started(participant: string): () => void
  /** The isolation level that was requested for this database. */
  isolationOf?(participant: string): string | undefined
  /** The application used a database's own pool. */
  usedRaw?(use: RawUse): void
  /**
   * Notes a statement that its driver sends only when it is awaited. The transaction does not commit unless the
   * returned function is called, or `isPart` says that the statement became a part of another one.
   */
  unsent?(participant: string, isPart: () => boolean): () => void
  /**
   * A promise that was created in the callback was rejected, and no code handles it.
   * @returns undefined if this does not concern the transaction; otherwise a function to call when the rejection is
   * handled after all
   */
  unhandled?(reason: unknown): (() => void) | undefined
}

/**
 * Runs `work` with the participant's session in `tx`. The call counts as running from its start, because a call that is not awaited
 * may still wait for its session when the callback ends.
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

/** The session that such a call got. */
export interface UsedSession {
  /** The database's number of it, where it is known. */
  readonly id: string | undefined
}

/** A call of the application's own pool inside a transaction. */
export class RawUse {
  readonly resource: string
  readonly site: Error
  isOver = false
  #look: () => UsedSession | undefined = () => undefined

  constructor(resource: string, site: Error) {
    this.resource = resource
    this.site = site
  }

  /** Undefined while it waits for one. */
  get session(): UsedSession | undefined {
    return this.#look()
  }

  end(): void {
    this.isOver = true
  }

  runsIn(look: () => UsedSession | undefined): void {
    this.#look = look
  }
}
