import { type Clock, type Gid, toError } from '../../base/index.ts'
import {
  type ApplicationSession,
  BranchAbortedError,
  BranchEscapedError,
  type ErrorClassifier,
  ResourceUnavailableError,
  type StatementChecks,
  StatementQueue,
  type StatementRules,
  type Syntax,
  UNREPORTED_ROLLBACK,
  withSessionTimeout,
} from '../sql/index.ts'

export type Rows = readonly Readonly<Record<string, unknown>>[]

/** A session of the application's pool in which a local transaction runs. */
export interface LocalSession<Client> {
  readonly held: ApplicationSession<Client>
  /** Replaces the syntax in the driver's rules. */
  readonly syntax?: Syntax
  /** Begins under READ COMMITTED, with time limits that the server enforces where it can. */
  begin(gid: Gid, limitMs: number): Promise<void>
  /** Keeps what `begin` has set from being reset. Absent if no statement can reset it. */
  checks?(gid: Gid, limitMs: number): StatementChecks
  /** Runs one statement of Concordat. */
  run(sql: string): Promise<Rows>
  /** Runs `last` and COMMIT, unless the transaction was replaced since it began. @throws BranchEscapedError */
  commit(gid: Gid, last: string | undefined): Promise<void>
  rollBack(): Promise<void>
  /** See `MysqlPooledSession`. Absent if the database can roll everything back. */
  mayHideEscape?(): Promise<boolean>
}

/** The differences between the databases in which local transactions run. */
export interface LocalDriver<Client> {
  readonly kind: 'postgres' | 'mysql'
  readonly errors: ErrorClassifier
  readonly rules: StatementRules
  acquire(): Promise<LocalSession<Client>>
  /** Whether the error was caused only by concurrent transactions, so that a retry may succeed. */
  isConflict(error: unknown): boolean
}

/** A running local transaction. */
export interface LocalTransaction<Client> {
  /** The application's client. It can't end the transaction, and a failed statement rolls everything back. */
  client(): Promise<Client>
  run(sql: string): Promise<Rows>
}

/** How a local transaction ends. `last` is an additional statement that is sent together with COMMIT. */
export type LocalEnd<T> =
  | { readonly kind: 'commit'; readonly last?: string | undefined; readonly value: T }
  | { readonly kind: 'rollBack'; readonly value: T }

/**
 * Short transactions in one database, in sessions of the application's pool.
 *
 * 1. If a call throws, the transaction was rolled back, unless the error is a ResourceUnavailableError: then it may be
 *    committed, and only a read under the same row lock reveals the outcome. A transaction that may still commit holds
 *    its locks.
 * 2. No transaction takes longer than its limit, because its session is closed then.
 */
export class LocalDatabase<Client> {
  readonly #name: string
  readonly #driver: LocalDriver<Client>
  readonly #clock: Clock

  /** @param name the name in error messages */
  constructor(name: string, driver: LocalDriver<Client>, clock: Clock) {
    this.#name = name
    this.#driver = driver
    this.#clock = clock
  }

  /**
   * Runs `work` in one local transaction, and ends it as `work` returns.
   * @throws what `work` throws; the server's refusal; BranchAbortedError when a statement of the application failed and
   * the application continued; BranchEscapedError; ResourceUnavailableError (see above)
   */
  transact<T>(
    gid: Gid,
    limitMs: number,
    work: (transaction: LocalTransaction<Client>) => Promise<LocalEnd<T>>,
  ): Promise<T> {
    return this.#withSession(limitMs, (lease) => this.#transactIn(lease, gid, limitMs, work))
  }

  /**
   * Runs statements outside of a transaction. @returns the rows of the last; @throws the server's refusal,
   * ResourceUnavailableError
   */
  run(statements: readonly string[], limitMs: number): Promise<Rows> {
    return this.#withSession(limitMs, async ({ session }) => {
      let rows: Rows = []
      for (const sql of statements) rows = await this.#resultOf(session.run(sql))
      return rows
    })
  }

  /** Whether a retry may succeed. */
  isTransient(error: unknown): boolean {
    return error instanceof ResourceUnavailableError || this.#driver.isConflict(error)
  }

  async #transactIn<T>(
    lease: HeldSession<Client>,
    gid: Gid,
    limitMs: number,
    work: (transaction: LocalTransaction<Client>) => Promise<LocalEnd<T>>,
  ): Promise<T> {
    const { session } = lease
    const queue = new StatementQueue({
      gid,
      resource: this.#name,
      rules: this.#driver.rules,
      syntax: session.syntax,
      clock: this.#clock,
      checks: session.checks?.(gid, limitMs),
    })
    lease.work = queue.work
    await this.#resultOf(session.begin(gid, limitMs))
    let end: LocalEnd<T>
    try {
      end = await work({
        client: async () => session.held.guarded(session.held.lend(queue)),
        run: (sql) => this.#resultOf(session.run(sql)),
      })
      // Statements that the application did not await belong to the transaction, too.
      await queue.end()
      const cause = queue.work.poisonedBy
      if (end.kind === 'commit' && cause !== undefined) throw new BranchAbortedError(gid, { cause })
    } catch (thrown) {
      await queue.end()
      await rollBack(lease, queue)
      throw queue.work.escapedBy ?? thrown
    }
    if (end.kind === 'rollBack') await rollBack(lease, queue)
    else await this.#resultOf(session.commit(gid, end.last))
    if (queue.work.escapedBy !== undefined) throw queue.work.escapedBy
    return end.value
  }

  /** Awaits one of Concordat's statements. If the connection failed, the statement may or may not have run. */
  async #resultOf<R>(statement: Promise<R>): Promise<R> {
    try {
      return await statement
    } catch (thrown) {
      if (thrown instanceof BranchEscapedError || this.#driver.errors.isRefusal(thrown)) throw thrown
      const cause = toError(thrown)
      throw new ResourceUnavailableError(this.#name, cause.message, { cause })
    }
  }

  async #withSession<T>(limitMs: number, work: (lease: HeldSession<Client>) => Promise<T>): Promise<T> {
    let hasWorkFailed = false
    const acquire = async (): Promise<HeldSession<Client>> => new HeldSession(await this.#driver.acquire())
    try {
      return await withSessionTimeout(this.#clock, acquire, limitMs, async (lease) => {
        try {
          const result = await work(lease)
          lease.release()
          return result
        } catch (thrown) {
          hasWorkFailed = true
          // After a rollback the session has been released, so this closes only one that is still in use.
          lease.discard()
          throw thrown
        }
      })
    } catch (thrown) {
      // No session was available, or it timed out.
      if (!hasWorkFailed) throw this.#driver.errors.explainAccess(this.#name, thrown)
      throw thrown
    }
  }
}

/** A session that is returned exactly once: when its work ends, or at the timeout. */
class HeldSession<Client> {
  readonly session: LocalSession<Client>
  /** What the application has done in it. The pool's next user must not find its settings, locks and temporary tables. */
  work: StatementQueue['work'] | undefined
  #isReturned = false

  constructor(session: LocalSession<Client>) {
    this.session = session
  }

  release(): void {
    if (this.session.held.lost !== undefined || this.work?.changesSession === true) return this.discard()
    if (!this.#isReturned) this.session.held.release()
    this.#isReturned = true
  }

  discard(): void {
    if (!this.#isReturned) this.session.held.discard()
    this.#isReturned = true
  }
}

async function rollBack(lease: HeldSession<unknown>, { gid, resource, work }: StatementQueue): Promise<void> {
  try {
    await lease.session.rollBack()
    lease.release()
  } catch {
    // The server rolls back as soon as it notices.
    lease.discard()
    if (await lease.session.mayHideEscape?.())
      work.escape(new BranchEscapedError(gid, { resource, advice: UNREPORTED_ROLLBACK }))
  }
}
