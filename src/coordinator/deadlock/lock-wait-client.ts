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
const BLIND_MS = 5_000
/** The limit of the database names that are remembered, so that each is logged once. */
const NAMED_MAX = 100

/**
 * Asks databases which session waits for which, and ends statements in them. Failures are logged, because no caller
 * waits for them.
 */
export class LockWaitClient {
  readonly #parts: LockWaitClientParts
  readonly #ports: ReadonlyMap<string, LockWaitSource>
  readonly #blindUntilMs = new Map<string, number>()
  readonly #unknown = new Set<string>()
  /** Waits whose end was requested. */
  readonly #cancelled = new Set<string>()

  constructor(parts: LockWaitClientParts) {
    this.#parts = parts
    this.#ports = new Map(
      parts.resources.flatMap(({ name, lockWaits }) => (lockWaits === undefined ? [] : [[name, lockWaits] as const])),
    )
  }

  /** The waits in each database that can be asked. @param places the sessions to ask for, by the database's name */
  async ask(places: ReadonlyMap<string, readonly string[]>): Promise<ReadonlyMap<string, readonly LockWait[]>> {
    const found = await Promise.all(
      [...places].map(async ([name, sessions]) => [name, await this.#askOne(name, sessions)] as const),
    )
    return new Map(found.flatMap(([name, waits]) => (waits === undefined ? [] : [[name, waits] as const])))
  }

  /**
   * Ends the statements in which dying transactions wait, because a database does not notice that its client has given
   * up.
   */
  endDying(reported: Iterable<ReportedTransaction>, seen: ReadonlyMap<string, readonly LockWait[]>): void {
    let isAnyDying = false
    for (const { transaction } of reported) {
      if (!transaction.isDying) continue
      isAnyDying = true
      for (const { participant, session, statement } of transaction.branches) {
        const wait = seen.get(participant)?.find((each) => each.session === session)
        if (statement > 0 && wait !== undefined) this.#endOnce(transaction.txid, participant, wait)
      }
    }
    if (!isAnyDying) this.#cancelled.clear()
  }

  async #askOne(name: string, sessions: readonly string[]): Promise<readonly LockWait[] | undefined> {
    const lockWaits = this.#ports.get(name)
    const known = sessions.filter((session) => session !== '')
    if (lockWaits === undefined && known.length > 0) this.#sayUnknown(name)
    const nowMs = this.#parts.clock.monotonicMs()
    if (lockWaits === undefined || known.length === 0 || (this.#blindUntilMs.get(name) ?? 0) > nowMs) return undefined
    try {
      return await lockWaits.list(known)
    } catch (thrown) {
      this.#blindUntilMs.set(name, this.#parts.clock.monotonicMs() + BLIND_MS)
      this.#parts.logger.warn(
        { resource: name, err: toError(thrown) },
        'the database does not say which session waits for which, so deadlocks over it are not found now; see docs/transactions.md',
      )
      return undefined
    }
  }

  #endOnce(txid: Txid, name: string, wait: LockWait): void {
    const lockWaits = this.#ports.get(name)
    const key = `${txid} ${name} ${wait.wait}`
    if (lockWaits === undefined || this.#cancelled.has(key)) return
    this.#cancelled.add(key)
    lockWaits.cancel(wait).catch((thrown) => {
      this.#parts.logger.warn(
        { resource: name, txid, err: toError(thrown) },
        'the statement of a transaction that died in a deadlock could not be ended; its locks stay until it ends by itself; see docs/transactions.md',
      )
    })
  }

  #sayUnknown(name: string): void {
    if (this.#unknown.has(name) || this.#unknown.size >= NAMED_MAX) return
    this.#unknown.add(name)
    this.#parts.logger.warn(
      { resource: name },
      'transactions wait in a database that is not among the resources of this coordinator, so deadlocks over it are not found',
    )
  }
}
