import { type Clock, InvalidOptionsError, systemClock, toError, withinTime } from '../../base/index.ts'
import { type Concordat, commitLast, isJoined, type Transaction } from '../../client/index.ts'
import type { IsolationLevel, Resource, Send } from '../../databases/sql/index.ts'
import { askThrough, findSession, outside } from '../../databases/sql/index.ts'
import { RowVisibility } from './row-visibility.ts'
import { TableSessions } from './table-sessions.ts'
import { TableSetup, type TablesPlan } from './table-setup.ts'
import type { JoinedCall } from './transaction-joiner.ts'
import { TransactionJoiner } from './transaction-joiner.ts'

/** How often a process writes a heartbeat, which includes its session number. */
export const BEAT_MS = 250
/**
 * A process counts as dead if it has sent no heartbeat for this long and its session has ended. The session alone
 * proves nothing: pools also close sessions of live processes.
 */
export const MISSED_MS = 600

const ATTEMPTS = 10
/** The timeout of a plain statement. After it, the statement is retried in a transaction, which has its own limits. */
const ANSWER_MS_MAX = 30_000

type TablesClient = Pick<Concordat, 'transaction'>

/** The base class for a group of Concordat's tables in an application's database. */
export class ApplicationTables {
  protected readonly visibility: RowVisibility
  readonly #concordat: TablesClient
  readonly #resource: Resource<unknown>
  readonly #sessions: TableSessions
  readonly #setup: TableSetup
  readonly #joiner: TransactionJoiner
  /** Transactions that run no application code. Needed only until the tables are located. */
  readonly #own = new WeakSet<Transaction>()

  constructor(concordat: TablesClient, resource: Resource<unknown>, plan: TablesPlan) {
    const sessions = new TableSessions(resource, plan.meta)
    this.#concordat = concordat
    this.#resource = resource
    this.#sessions = sessions
    this.visibility = new RowVisibility(resource.kind, plan)
    this.#setup = new TableSetup({
      kind: resource.kind,
      plan,
      sessions,
      visibility: this.visibility,
      run: (work) =>
        untilKnown(() => this.#transact(undefined, async (tx) => work(sessions.over(await tx.enlist(resource))))),
    })
    this.#joiner = new TransactionJoiner({
      resource,
      sessions,
      table: plan.meta,
      open: (caller) => this.open(this.#setup.mayCreate, caller),
      sendIn: (tx) => this.sendIn(tx),
    })
  }

  /** Statements that create the tables, for a migration. */
  get schema(): string {
    return this.#setup.schema
  }

  /** Lets the first use create missing tables. Call it right after the constructor, with the option `create`. */
  allowCreate(create: boolean): void {
    this.#setup.mayCreate = create
  }

  /**
   * Runs a public method, such as `send`, in its caller's transaction, after checking the tables. That transaction is
   * the first of:
   *
   * 1. the ORM's or driver's own transaction whose handle is in the option `transaction`;
   * 2. the running Concordat transaction. It aborts if the call is not awaited;
   * 3. none: `call.alone` runs. The call must be in `outside()`, unless it runs the application's work itself.
   *
   * Call it before the first `await`, so that the transaction counts the call from its start.
   *
   * @throws TransactionEndedError in code that outlives its transaction; InvalidOptionsError for a handle that does not
   * belong to an open transaction; UnsafeCallError; any error of `open`
   */
  join<T>(call: JoinedCall<T>): Promise<T> {
    return this.#joiner.join(call)
  }

  /**
   * Checks the tables once, and creates the missing ones if `create` is true.
   *
   * @param caller runs the check in the caller's transaction, so that it needs no second session
   * @throws the error created by `plan.error`
   */
  open(create: boolean, caller?: Send): Promise<void> {
    return caller === undefined || this.#setup.isOpen ? this.#setup.open(create) : this.#setup.openIn(caller, create)
  }

  /** Returns a `Send` for this database's branch of `tx`. */
  async sendIn(tx: Transaction): Promise<Send> {
    const send = this.#sessions.over(await tx.enlist(this.#resource))
    return this.#sessions.qualified(send, () => this.#own.has(tx))
  }

  /**
   * Returns the `Send` for a `beforePrepare` hook of a joined call. The hook normally runs when the call's nested
   * transaction has ended, but in a service that joined `tx` it runs at once.
   */
  async sendForHook(tx: Transaction, caller: Send): Promise<Send> {
    return isJoined(tx) ? caller : this.sendIn(tx)
  }

  /** For work that other processes pick up: this branch commits after those in other databases. */
  commitLast(tx: Transaction, onCommitted: () => void): void {
    commitLast(tx, this.#resource, onCommitted)
  }

  /**
   * Sends like a plain query of the application: in the enclosing transaction if there is one, and otherwise in
   * autocommit mode.
   */
  get plainly(): Send {
    return this.#sessions.plainly
  }

  /**
   * For background work: each statement runs in autocommit mode with a timeout. A statement that timed out keeps its
   * session. Until it ends, later statements run in transactions, which close their sessions on timeout, so that a
   * locked table does not exhaust the pool.
   */
  sendInTime(clock: Clock): Send {
    let overdue = 0
    return (...statement) => {
      if (overdue > 0) return this.runOnce((send) => send(...statement))
      const answer = outside(() => this.plainly(...statement))
      return withinTime(clock, ANSWER_MS_MAX, answer, () => {
        overdue++
        void Promise.allSettled([answer]).then(() => overdue--)
        return noAnswer()
      })
    }
  }

  /**
   * Runs `work` in a new transaction. Retries after a transient error or an unknown outcome, so `work` must be
   * idempotent.
   */
  run<T>(work: (send: Send) => Promise<T>): Promise<T> {
    return untilKnown(() => this.runOnce(work))
  }

  /**
   * Like `run`, for statements that need no enclosing transaction: each autocommits in one round trip. Falls back to
   * `run` after an error.
   */
  async runPlain<T>(work: (send: Send) => Promise<T>): Promise<T> {
    let hasFailed = false
    const send: Send = async (...statement) => {
      try {
        return await answeredInTime(this.plainly(...statement))
      } catch (error) {
        hasFailed = true
        throw error
      }
    }
    try {
      return await outside(() => work(send))
    } catch (thrown) {
      // No statement failed: `work` itself threw, so don't retry.
      if (!hasFailed) throw thrown
      return this.run(work)
    }
  }

  /** @throws the error created by `plan.error` if row-level security may hide rows from the session of `send` */
  assertVisible(send: Send): Promise<void> {
    return this.visibility.assert(askThrough(send))
  }

  /** Wraps the work of a transaction, so that it fails instead of taking hidden rows for missing ones. */
  visibly<T>(work: (send: Send) => Promise<T>): (send: Send) => Promise<T> {
    return async (send) => {
      const result = await work(send)
      await this.assertVisible(send)
      return result
    }
  }

  /** Like `runPlain`, for reads whose missing rows mean something. Only PostgreSQL needs a transaction for that. */
  read<T>(work: (send: Send) => Promise<T>): Promise<T> {
    return this.#resource.kind === 'postgres' ? this.run(this.visibly(work)) : this.runPlain(work)
  }

  /** Like `run`, for work that is not idempotent. @throws OutcomeUnknownError if the response to the commit was lost */
  runOnce<T>(work: (send: Send) => Promise<T>): Promise<T> {
    return this.#transact(this.#sessions.ownIsolation, async (tx) => work(await this.sendIn(tx)))
  }

  /**
   * Like `run`, for deleting old rows: at READ COMMITTED, where InnoDB locks no gaps and PostgreSQL reports no
   * conflicts.
   */
  runCleanUp<T>(work: (send: Send) => Promise<T>): Promise<T> {
    const isolation = this.#sessions.facts?.logsStatements ? undefined : 'read committed'
    return this.#transact(isolation, async (tx) => work(await this.sendIn(tx)))
  }

  /**
   * Whether a database session has ended. The database ends the sessions of a killed process immediately. Unlike a
   * session lock, this check ties up no connection of a small pool, and leaves no state in a pooler. It is only a hint:
   * no guarantee depends on it.
   */
  hasEnded(session: number): Promise<boolean> {
    return outside(() => answeredInTime(this.plainly(findSession(this.#resource.kind), session))).then(
      ({ count }) => count === 0,
      // The user may lack the privilege to list sessions.
      () => false,
    )
  }

  #transact<T>(isolation: IsolationLevel | undefined, work: (tx: Transaction) => Promise<T>): Promise<T> {
    return outside(() =>
      this.#concordat.transaction({ attempts: ATTEMPTS, isolation: isolation ?? {} }, (tx) => {
        if (!this.#sessions.isLocated) this.#own.add(tx)
        return work(tx)
      }),
    )
  }
}

/** Repeats a transaction whose outcome is unknown. */
async function untilKnown<T>(transaction: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await transaction()
    } catch (thrown) {
      if (!isOutcomeUnknown(thrown) || attempt >= ATTEMPTS) throw thrown
    }
  }
}

/** @throws InvalidOptionsError */
export function checkConcordat(concordat: Concordat): void {
  if (typeof concordat?.transaction === 'function') return
  const expected = 'the first argument, from new Concordat(…) or await Concordat.embedded(…)'
  throw new InvalidOptionsError('concordat', expected, concordat)
}

const LISTED_MAX = 1_000

/** The option `limit` of a `list`, as a whole number from 1 to 1,000. @throws InvalidOptionsError */
export function listLimit(limit: number): number {
  const bounded = Math.max(1, Math.min(LISTED_MAX, Math.floor(limit)))
  if (Number.isNaN(bounded)) throw new InvalidOptionsError('limit', `a number from 1 to ${LISTED_MAX}`, limit)
  return bounded
}

function answeredInTime<T>(answer: Promise<T>): Promise<T> {
  return withinTime(systemClock, ANSWER_MS_MAX, answer, noAnswer)
}

function noAnswer(): Error {
  return new Error('the database did not answer')
}

/** Whether an error leaves it unknown if a commit took effect. */
export function isOutcomeUnknown(thrown: unknown): boolean {
  const { code } = toError(thrown) as { readonly code?: unknown }
  return typeof code === 'string' && code.endsWith('OUTCOME_UNKNOWN')
}
