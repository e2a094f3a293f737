import { type Clock, type ConcordatError, systemClock, toError, withinTime } from '../base/index.ts'
import {
  type Concordat,
  commitLast,
  InvalidOptionsError,
  isJoined,
  outside,
  type Transaction,
} from '../client/index.ts'
import { ambientTransaction, openNested, type Resource } from '../resources/index.ts'
import { findSession, insertNew } from './dialect.ts'
import { handleOf, type JoinedCall } from './join.ts'
import { type Send, sendIn } from './send.ts'

export interface TablesPlan {
  /** What the tables are for, such as `sagas`. */
  readonly what: string
  /** Statements that create them. They can be repeated. */
  readonly schema: readonly string[]
  /** The table with the row that names the version. */
  readonly meta: string
  /** A release refuses any other one. */
  readonly version: number
  /** Tables that later releases added without a new version. They must be there too. */
  readonly added?: readonly string[]
  readonly error: (message: string, options?: ErrorOptions) => ConcordatError
}

/** How often a process notes that it lives, and in which session. */
export const BEAT_MS = 250
/** A process counts as dead when it has been silent for so long and that session has ended. Pools close sessions of living ones too. */
export const MISSED_MS = 600

const ATTEMPTS = 10
/** A plain statement without an answer is sent again in a transaction, which has limits of its own. */
const ANSWER_MS_MAX = 30_000

/** Tables of ours in a database of the application. */
export class ApplicationTables {
  readonly #concordat: Pick<Concordat, 'transaction'>
  readonly #resource: Resource<unknown>
  readonly #plan: TablesPlan
  #opened: Promise<void> | undefined
  #mayCreate = false

  constructor(concordat: Pick<Concordat, 'transaction'>, resource: Resource<unknown>, plan: TablesPlan) {
    this.#concordat = concordat
    this.#resource = resource
    this.#plan = plan
  }

  /** Statements that create the tables, for a migration. */
  get schema(): string {
    return this.#statements.map((statement) => `${statement};\n`).join('')
  }

  /** Lets the first use create missing tables. Call it right after the constructor, with the option `create`. */
  allowCreate(create: boolean): void {
    this.#mayCreate = create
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
  async join<T>(call: JoinedCall<T>): Promise<T> {
    const handle = handleOf(call.options)
    const ambient = ambientTransaction()
    const tx = ambient?.transaction as Transaction | undefined
    const done = ambient?.started(this.#resource.name)
    // A service that joined may answer within the application's code, which would count as not awaited.
    if (call.runsApplicationCode && tx !== undefined && isJoined(tx)) done?.()
    const nested = ambient && openNested(ambient, this.#resource.name)
    try {
      await this.open(this.#mayCreate)
      if (handle !== undefined) return await call.joined(sendIn(this.#resource.kind, handle), nested && tx)
      if (tx === undefined) return await call.alone()
      return await call.joined(nested || !('pool' in this.#resource) ? await this.sendIn(tx) : this.plainly, tx)
    } finally {
      done?.()
    }
  }

  /** Checks the tables once, and creates those that are missing if that is wanted. @throws what `plan.error` makes */
  open(create: boolean): Promise<void> {
    this.#opened ??= this.#open(create).catch((error: unknown) => {
      // The tables may be made meanwhile.
      this.#opened = undefined
      throw error
    })
    return this.#opened
  }

  async #open(create: boolean): Promise<void> {
    try {
      await this.#check()
    } catch (error) {
      if (!create) throw error
      await this.#create()
      await this.#check()
    }
  }

  /** Sends in the database's branch of `tx`. */
  async sendIn(tx: Transaction): Promise<Send> {
    return sendIn(this.#resource.kind, await tx.enlist(this.#resource))
  }

  /** The same, for work that others pick up: the branch commits after those in other databases, and then `onCommitted` is called. */
  async sendLastIn(tx: Transaction, onCommitted: () => void): Promise<Send> {
    const send = await this.sendIn(tx)
    commitLast(tx, this.#resource, onCommitted)
    return send
  }

  /** Sends like a plain call of the application: in the transaction around it, or else at once. */
  get plainly(): Send {
    return sendIn(this.#resource.kind, (this.#resource as unknown as { readonly pool: unknown }).pool)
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
  async run<T>(work: (send: Send) => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.runOnce(work)
      } catch (thrown) {
        if (!isOutcomeUnknown(thrown) || attempt >= ATTEMPTS) throw thrown
      }
    }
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
    return outside(() => this.#concordat.transaction({ attempts: ATTEMPTS }, async (tx) => work(await this.sendIn(tx))))
  }

  /** Like `run`, for deleting old rows: at READ COMMITTED, where InnoDB locks no gaps and PostgreSQL reports no conflicts. */
  runCleanUp<T>(work: (send: Send) => Promise<T>): Promise<T> {
    const options = { attempts: ATTEMPTS, isolation: 'read committed' } as const
    return outside(() => this.#concordat.transaction(options, async (tx) => work(await this.sendIn(tx))))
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

  get #statements(): readonly string[] {
    const { schema, meta, version } = this.#plan
    return [...schema, insertNew(this.#resource.kind, `${meta} (one, version)`, `VALUES (1, ${version})`)]
  }

  async #create(): Promise<void> {
    if (this.#resource.kind === 'postgres') {
      await this.run(async (send) => {
        // IF NOT EXISTS alone fails if two processes run it at the same time.
        await send(`SELECT pg_advisory_xact_lock(hashtext('concordat ${this.#plan.what}'))`)
        for (const statement of this.#statements) await send(statement)
      })
      return
    }
    // MySQL has no such statements in transactions.
    for (const statement of this.#statements) await outside(() => this.plainly(statement))
  }

  async #check(): Promise<void> {
    const { what, meta, version, added = [], error } = this.#plan
    const found = await this.run(async (send) => {
      for (const table of added) await send(`SELECT 1 FROM ${table} WHERE 1 = 0`)
      const { rows } = await send(`SELECT version FROM ${meta} WHERE one = 1`)
      return Number(rows[0]?.[0])
    }).catch((cause: unknown) => {
      const why = (cause as Error).message
      const message = `the tables of the ${what} can't be used: ${why}. Create them with these statements, or set the option create to true:\n${this.schema}`
      throw error(message, { cause })
    })
    if (found === version) return
    throw error(`the tables of the ${what} have version ${found}, and this release needs ${version}`)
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
