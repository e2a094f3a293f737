import { type Clock, type Logger, type Txid, toError } from '../../base/index.ts'
import type { LockWait, LockWaitSource } from '../../databases/sql/index.ts'
import type { ReportedTransaction } from './wait-registry.ts'

export interface LockWaitClientParts {
  /** The databases that can be asked, by the names that applications use. */
  readonly resources: readonly { readonly name: string; readonly lockWaits?: LockWaitSource | undefined }[]
  readonly clock: Clock
  readonly logger: Logger
}

/** The pause after a database could not be asked, in ms. */
const RETRY_MS = 5_000
/** The maximum number of unknown database names to remember, so that each is logged once. */
const NAMED_MAX = 100

/**
 * Asks databases which session waits for which, and cancels statements in them. Failures are logged, because no caller
 * waits for them.
 */
export class LockWaitClient {
  readonly #parts: LockWaitClientParts
  readonly #sources: ReadonlyMap<string, LockWaitSource>
  readonly #retryAtMs = new Map<string, number>()
  readonly #unknown = new Set<string>()
  /** Waits for which a cancellation was sent. */
  readonly #cancelled = new Set<string>()

  constructor(parts: LockWaitClientParts) {
    this.#parts = parts
    this.#sources = new Map(
      parts.resources.flatMap(({ name, lockWaits }) => (lockWaits === undefined ? [] : [[name, lockWaits] as const])),
    )
  }

  missesCycles(name: string): boolean {
    return this.#sources.get(name)?.missesCycles?.() === true
  }

  /** The waits in each database that can be asked. @param byDatabase the sessions to ask for, by the database's name */
  async ask(byDatabase: ReadonlyMap<string, readonly string[]>): Promise<ReadonlyMap<string, readonly LockWait[]>> {
    const found = await Promise.all(
      [...byDatabase].map(async ([name, sessions]) => [name, await this.#askOne(name, sessions)] as const),
    )
    return new Map(found.flatMap(([name, waits]) => (waits === undefined ? [] : [[name, waits] as const])))
  }

  /**
   * Cancels the blocked statements of aborting transactions, because a database does not notice that its client has
   * given up.
   */
  cancelAborting(reported: Iterable<ReportedTransaction>, seen: ReadonlyMap<string, readonly LockWait[]>): void {
    let isAnyAborting = false
    for (const { transaction } of reported) {
      if (!transaction.isDying) continue
      isAnyAborting = true
      for (const { participant, session, statement } of transaction.branches) {
        const wait = seen.get(participant)?.find((each) => each.session === session)
        if (statement > 0 && wait !== undefined) this.#cancelOnce(transaction.txid, participant, wait)
      }
    }
    if (!isAnyAborting) this.#cancelled.clear()
  }

  async #askOne(name: string, sessions: readonly string[]): Promise<readonly LockWait[] | undefined> {
    const lockWaits = this.#sources.get(name)
    const known = sessions.filter((session) => session !== '')
    if (lockWaits === undefined && known.length > 0) this.#warnUnknown(name)
    const nowMs = this.#parts.clock.monotonicMs()
    if (lockWaits === undefined || known.length === 0 || (this.#retryAtMs.get(name) ?? 0) > nowMs) return undefined
    try {
      return await lockWaits.list(known)
    } catch (thrown) {
      this.#retryAtMs.set(name, this.#parts.clock.monotonicMs() + RETRY_MS)
      this.#parts.logger.warn(
        { resource: name, err: toError(thrown) },
        'could not read the lock waits of this database, so deadlocks that involve it are not detected for now; see docs/guides/transactions.md',
      )
      return undefined
    }
  }

  #cancelOnce(txid: Txid, name: string, wait: LockWait): void {
    const lockWaits = this.#sources.get(name)
    const key = `${txid} ${name} ${wait.wait}`
    if (lockWaits === undefined || this.#cancelled.has(key)) return
    this.#cancelled.add(key)
    lockWaits.cancel(wait).catch((thrown) => {
      this.#parts.logger.warn(
        { resource: name, txid, err: toError(thrown) },
        'could not cancel the statement of a deadlock victim; it keeps its locks until the statement ends; see docs/guides/transactions.md',
      )
    })
  }

  #warnUnknown(name: string): void {
    if (this.#unknown.has(name) || this.#unknown.size >= NAMED_MAX) return
    this.#unknown.add(name)
    this.#parts.logger.warn(
      { resource: name },
      'transactions wait in a database that is not among the resources of this coordinator, so deadlocks that involve it are not detected',
    )
  }
}
