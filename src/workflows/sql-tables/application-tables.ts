import { type Clock, InvalidOptionsError, systemClock, toError, withinTime } from '../../base/index.ts'
import { type Concordat, commitLast, type Transaction } from '../../client/index.ts'
import type { IsolationLevel, Resource, Send } from '../../databases/sql/index.ts'
import { findSession, outside } from '../../databases/sql/index.ts'
import type { JoinedCall } from './join.ts'
import { Joiner } from './joiner.ts'
import { TableSessions } from './table-sessions.ts'
import { TableSetup, type TablesPlan } from './table-setup.ts'

/** How often a process notes that it lives, and in which session. */
export const BEAT_MS = 250
/** A process counts as dead when it has been silent for this time and that session has ended. Pools close sessions of living ones too. */
export const MISSED_MS = 600

const ATTEMPTS = 10
/** A plain statement without an answer is sent again in a transaction, which has limits of its own. */
const ANSWER_MS_MAX = 30_000

/** Tables of ours in a database of the application. */
export class ApplicationTables {
  readonly #concordat: Pick<Concordat, 'transaction'>
  readonly #resource: Resource<unknown>
  readonly #sessions: TableSessions
  readonly #setup: TableSetup
  readonly #joiner: Joiner
  /** Transactions in which no code of the application runs. Needed only until the tables are located. */
  readonly #own = new WeakSet<Transaction>()

  constructor(concordat: Pick<Concordat, 'transaction'>, resource: Resource<unknown>, plan: TablesPlan) {
    const sessions = new TableSessions(resource, plan.meta)
    this.#concordat = concordat
    this.#resource = resource
    this.#sessions = sessions
    this.#setup = new TableSetup({
      kind: resource.kind,
      plan,
      sessions,
      run: (work) =>
        untilKnown(() => this.#transact(undefined, async (tx) => work(sessions.over(await tx.enlist(resource))))),
    })
    this.#joiner = new Joiner({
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
   * Runs a call of the application in its caller's transaction, after checking the tables. That transaction is the first of:
   *
   * 1. the ORM's or driver's own transaction whose handle is in the option `transaction`;
   * 2. the running Concordat transaction, or the ORM's transaction that is nested in it. It aborts if the call is not awaited;
   * 3. none: `call.alone` runs.
   *
   * Call it before the first `await`, so that the transaction counts the call from its start.
   *
   * @throws TransactionEndedError in code that outlives its transaction; InvalidOptionsError for a handle that is not that of an open
   * transaction; what `open` throws
   */
  join<T>(call: JoinedCall<T>): Promise<T> {
    return this.#joiner.join(call)
  }

  /**
   * Checks the tables once, and creates those that are missing if that is wanted.
   *
   * @param caller a transaction in whose session the check runs, so that it needs no second one
   * @throws what `plan.error` makes
   */
  open(create: boolean, caller?: Send): Promise<void> {
    return caller === undefined || this.#setup.isOpen ? this.#setup.open(create) : this.#setup.openIn(caller, create)
  }

  /** Sends in the database's branch of `tx`. */
  async sendIn(tx: Transaction): Promise<Send> {
    const send = this.#sessions.over(await tx.enlist(this.#resource))
    return this.#sessions.qualified(send, () => this.#own.has(tx))
  }

  /** The same, for work that others pick up: the branch commits after those in other databases, and then `onCommitted` is called. */
  async sendLastIn(tx: Transaction, onCommitted: () => void): Promise<Send> {
    const send = await this.sendIn(tx)
    commitLast(tx, this.#resource, onCommitted)
    return send
  }

  /** Sends like a plain call of the application: in the transaction around it, or else at once. */
  get plainly(): Send {
    return this.#sessions.plainly
  }

  /**
   * For work in the background: each statement commits by itself, and fails when it has no answer in time. Such a statement keeps its
   * session. Until it ends, the next ones run in transactions, which close theirs: so a locked table does not empty the pool.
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

  /** Runs `work` in a transaction of its own, and again after a passing error or a lost answer: so it may take effect twice. */
  run<T>(work: (send: Send) => Promise<T>): Promise<T> {
    return untilKnown(() => this.runOnce(work))
  }

  /**
   * Like `run`, for statements that need no transaction around them: each commits by itself, in one round trip. After an error it goes on
   * like `run`.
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
      // What `work` made of the answer is no failure.
      if (!hasFailed) throw thrown
      return this.run(work)
    }
  }

  /** The same for work that must not take effect twice. @throws OutcomeUnknownError when the answer to its commit was lost */
  runOnce<T>(work: (send: Send) => Promise<T>): Promise<T> {
    return this.#transact(this.#sessions.ownIsolation, async (tx) => work(await this.sendIn(tx)))
  }

  /** Like `run`, for deleting old rows: at READ COMMITTED, where InnoDB locks no gaps and PostgreSQL reports no conflicts. */
  runCleanUp<T>(work: (send: Send) => Promise<T>): Promise<T> {
    const isolation = this.#sessions.facts?.logsStatements ? undefined : 'read committed'
    return this.#transact(isolation, async (tx) => work(await this.sendIn(tx)))
  }

  /**
   * Whether the database no longer has a session. It ends those of a killed process at once. Unlike a session lock, this takes no
   * connection out of a small pool, and leaves nothing behind in a pooler. It is only a hint: no promise rests on it.
   */
  hasEnded(session: number): Promise<boolean> {
    return outside(() => answeredInTime(this.plainly(findSession(this.#resource.kind), session))).then(
      ({ count }) => count === 0,
      // The user may lack the right to ask.
      () => false,
    )
  }

  #transact<T>(isolation: IsolationLevel | undefined, work: (tx: Transaction) => Promise<T>): Promise<T> {
    return outside(() =>
      this.#concordat.transaction({ attempts: ATTEMPTS, isolation }, (tx) => {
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

function answeredInTime<T>(answer: Promise<T>): Promise<T> {
  return withinTime(systemClock, ANSWER_MS_MAX, answer, noAnswer)
}

function noAnswer(): Error {
  return new Error('the database did not answer')
}

/** Whether an error leaves open if a commit took effect. */
export function isOutcomeUnknown(thrown: unknown): boolean {
  const { code } = toError(thrown) as { readonly code?: unknown }
  return typeof code === 'string' && code.endsWith('OUTCOME_UNKNOWN')
}
