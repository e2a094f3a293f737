import { assert, type Clock, type Gid, systemClock, type Timer } from '../../../base/index.ts'
import { attachCallSite } from '../call-sites.ts'
import { ambientTransaction, framesOf, inFrame } from '../context/context.ts'
import { refuse } from '../context/refuse.ts'
import {
  BranchEndedError,
  BranchEscapedError,
  BranchStatementRefusedError,
  NestedTransactionOpenError,
} from '../errors.ts'
import type { SqlFacts } from '../text/classify.ts'
import { effectAfter } from '../text/effects.ts'
import type { Syntax } from '../text/lexer.ts'
import type { StatementRules } from '../text/statement-rules.ts'
import { BranchWork } from './branch-work.ts'
import { forgetResponse, noteResponse } from './savepoints.ts'
import { type SessionUser, SharedSession } from './shared-session.ts'
import { WaitingList } from './waiting-list.ts'

/** How long a statement waits for another sender's nested transaction while that is idle, in ms. */
export const NESTED_WAIT_MS = 5_000

/** Driver methods that return nothing. */
const SYNCHRONOUS = new Set(['release', 'destroy', 'close'])

const ROLLBACK = /^(?:\w+\.)?(?:rollback|abort)\b/i

const OUTLIVED =
  'code has outlived its nested transaction, and the rest of its work would not be rolled back. Await all work inside the callback'

/** A statement of the application. */
export interface Statement<T> extends SessionUser {
  /** Its SQL, where that is known. */
  readonly text: string | undefined
  readonly send: () => T | PromiseLike<T>
  /** The command tags of its result; see `BranchWork.succeeded`. */
  commandsOf(result: T): readonly string[]
  /** What it does to its sender's nested transaction. The sender owns the branch in between. */
  readonly nesting?: 'begins' | 'ends'
  /** Whether Concordat sends it for its own bookkeeping, so that it is no work of any savepoint. */
  readonly isInternal?: boolean
  /** Whether it is a guest; see `StatementQueue`. By default, plain reads and the statements of `asGuest` are. */
  readonly isGuest?: boolean | undefined
  /** Whose session state it uses. Default: its sender's. */
  readonly connection?: object | undefined
  /** Whether the driver sends it in PostgreSQL's extended protocol, so that other statements can share its Sync. */
  readonly isExtended?: boolean | undefined
}

/** The statements that begin a branch, if they wait for the first statement that needs them. */
export interface DeferredOpening {
  /** Why they failed. Then the session may be outside of a transaction, and must get no statement. */
  readonly failure: Error | undefined
  readonly isSent: boolean
  /** Sends them, and `next` so that it runs only if they succeed. */
  send<T>(next: () => T | PromiseLike<T>, isExtended?: boolean): T | PromiseLike<T>
}

/** Queries that surround a statement, in its turn. A rejection fails the statement. */
export interface StatementChecks {
  before(queue: StatementQueue, text?: string): Promise<void> | undefined
  after(queue: StatementQueue, commands: readonly string[], text: string | undefined): Promise<void> | undefined
}

/** The characteristics of a branch's transaction. */
export interface Modes {
  /** Spelled as in `IsolationLevel`. */
  readonly level: string
  readonly access: 'read only' | 'read write'
}

interface Waiting {
  /** Its sender, or `GUESTS`. */
  readonly line: object
  readonly sender: object
  readonly go: () => void
  readonly fail: (error: Error) => void
}

const GUESTS = {}

class GuestFrame {}

/** Makes guests of the statements that `send` sends, because their caller may be inside of a nested transaction without its handle. */
export function asGuest<T>(send: () => T): T {
  return inFrame(new GuestFrame(), send)
}

/** @param facts undefined if the SQL is unknown */
type Observer = (facts: SqlFacts | undefined, isInternal: boolean) => void

interface QueueParts {
  readonly gid: Gid
  /** The name of the database, for error messages. */
  readonly resource: string
  readonly rules: StatementRules
  /** Replaces that of `rules`. The driver may update it when the session's mode changes. */
  readonly syntax?: Syntax | undefined
  readonly clock?: Clock
  /** Asks the server, during a turn. It must not count as the transaction's first query. */
  readonly readModes?: () => Promise<Modes>
  readonly opening?: DeferredOpening | undefined
  /** Whether the server has reported the end of the branch's transaction. */
  readonly hasServerEnded?: () => boolean
  readonly checks?: StatementChecks | undefined
}

/**
 * Everything that the application sends in a branch passes through here, whatever the driver.
 *
 * 1. One statement is sent at a time, in the order of the calls. A stream's turn ends when its driver has it: the
 *    driver keeps later statements behind it.
 * 2. While a sender has an open nested transaction (a savepoint), it owns the branch, and other senders wait. Otherwise
 *    a rollback of that transaction would silently undo their statements, too. Guests, such as plain reads, wait only until the owner
 *    is idle, because it may be waiting for them. `SavepointOwners` then decides whether a rollback aborts the branch.
 * 3. After `end` no statement is accepted, and after an escape none is sent.
 */
export class StatementQueue {
  readonly gid: Gid
  readonly work: BranchWork
  /** The name of the database. */
  readonly resource: string
  readonly #clock: Clock
  readonly #parts: QueueParts
  readonly #session = new SharedSession()
  #waiting: WaitingList<Waiting> | undefined
  /** The sender with an open nested transaction. */
  #owner: object | undefined
  #observers: Set<Observer> | undefined
  #isSending = false
  /** Statements that run or wait. */
  #pending = 0
  /** Those of them that are streams after their turn. */
  #streams = 0
  #statements = 0
  #answered = 0
  #savepoints = 0
  #ended = false
  #lost: Error | undefined
  #whenIdle: (() => void)[] = []

  constructor(parts: QueueParts) {
    const { gid, resource, rules, clock = systemClock } = parts
    this.gid = gid
    this.work = new BranchWork(rules, parts.syntax)
    this.resource = resource
    this.#clock = clock
    this.#parts = parts
  }

  get hasFailedToOpen(): boolean {
    return this.#parts.opening?.failure !== undefined
  }

  /** Whether a sender has an open nested transaction. */
  get isOwned(): boolean {
    return this.#owner !== undefined
  }

  get isStopped(): boolean {
    return this.#lost !== undefined
  }

  /** Whether a statement of the application is running, or waits for its turn. */
  get isBusy(): boolean {
    return this.#pending > 0
  }

  /** Whether streams are running, and nothing else. */
  get isOnlyStreaming(): boolean {
    return this.#streams > 0 && this.#streams === this.#pending
  }

  /** The number of the running statement, from 1. Undefined while none runs. */
  get underWay(): number | undefined {
    return this.#pending > 0 ? this.#statements - this.#pending + 1 : undefined
  }

  /** The number of statements that the application has sent. */
  get statements(): number {
    return this.#statements
  }

  /**
   * Sends a statement when its turn comes, so that its driver only has to send it.
   *
   * @throws what `send` throws, with the caller's stack; BranchEndedError, BranchStatementRefusedError, UnsafeCallError or
   * NestedTransactionOpenError with nothing sent; BranchEscapedError
   */
  async run<T>(statement: Statement<T>, sender: object = this): Promise<T> {
    const { text, send, nesting } = statement
    const facts = this.#accept(text)
    // The caller of `release()` continues before the rollback.
    if (nesting === 'ends' && this.work.savepoint !== undefined) forgetResponse(this.work.savepoint)
    const mustWait = this.#isSending || (this.#owner ?? sender) !== sender
    if (mustWait) await this.#wait(statement, sender, facts)
    else this.#take(statement, sender)
    const { opening, checks } = this.#parts
    let stage: 'admitting' | 'dropped' | 'sent' | 'succeeded' = 'admitting'
    try {
      if (this.#isOutlived(statement, facts)) {
        stage = 'dropped'
        throw refuse(OUTLIVED, 'nothing')
      }
      const before = this.#lost === undefined ? checks?.before(this, text) : undefined
      if (before !== undefined) await before
      this.#admit(statement, sender, facts)
      stage = 'sent'
      const result = await (opening?.isSent === false ? opening.send(send, statement.isExtended) : send())
      const after = this.#record(statement, sender, facts, statement.commandsOf(result))
      if (after !== undefined) await after
      // The code whose statement it waited for goes on in parallel, and may register a hook.
      if (nesting === 'begins' && mustWait && this.work.savepoint !== undefined) this.work.savepoint.isUnclear = true
      // An interrupted SLEEP() or GET_LOCK() of MySQL returns as usual.
      if (this.#lost !== undefined) throw this.#lost
      stage = 'succeeded'
      return result
    } catch (thrown) {
      throw stage === 'dropped' ? thrown : this.#failed(thrown, stage === 'sent' ? text : undefined)
    } finally {
      this.#endTurn(sender, nesting === 'ends' || (nesting === 'begins' && stage !== 'succeeded'))
    }
  }

  /** Ends the nested transaction of `owner` without a statement, because it has nothing to undo. @returns false if `owner` is busy */
  leave(owner: object): boolean {
    if (this.#owner !== owner || this.#isSending || this.#waiting?.first(owner) !== undefined) return false
    this.#owner = undefined
    this.#callNext()
    return true
  }

  /** Call it during a turn. Undefined if the database can't tell. */
  readModes(): Promise<Modes> | undefined {
    return this.#parts.readModes?.()
  }

  /**
   * Looks for an escape in the server's status, and in the command tags of a statement. Do not call it after Concordat has ended the
   * transaction.
   *
   * @returns the error of a branch that has escaped
   */
  checkServer(commands?: readonly string[], text?: string): Error | undefined {
    const { rules, hasServerEnded } = this.#parts
    if (hasServerEnded?.() === true || (commands !== undefined && rules.showsEnd?.(commands, text) === true))
      this.escape()
    return this.work.escapedBy
  }

  /** Records that the transaction has ended without Concordat's command. */
  escape(): Error {
    this.work.escape(new BranchEscapedError(this.gid, { resource: this.resource }))
    return this.work.escapedBy!
  }

  /** Reports each statement as it is sent, in the async context of its caller, until the returned function is called. */
  observe(observer: Observer): () => void {
    this.#observers = (this.#observers ?? new Set()).add(observer)
    return () => void this.#observers?.delete(observer)
  }

  /** An unused savepoint name in this branch. */
  nextSavepoint(): string {
    this.#savepoints += 1
    return `concordat_${this.#savepoints}`
  }

  /** Counts a stream as running after its turn, until the returned function is called. */
  streaming(): () => void {
    this.#started()
    this.#streams += 1
    return () => {
      this.#streams -= 1
      this.#finished()
    }
  }

  /**
   * Refuses `what` and poisons the branch, because the application tried to end it explicitly. A rollback after an
   * error is usually in a catch block, where a new error would hide the original, so it fails with the original error.
   */
  refuse(what: string): Error {
    const first = ROLLBACK.test(what) ? this.work.poisonedBy : undefined
    if (this.#ended) return first ?? new BranchEndedError(this.gid)
    const error = refuse(new BranchStatementRefusedError(what), this.work)
    return first ?? error
  }

  /**
   * Refuses a call of the session's `method` as the driver would report an error: promises reject, synchronous methods
   * throw.
   */
  refuseCall(owner: string, method: string): Promise<never> {
    const error = this.refuse(`${owner}.${method}()`)
    // release() is not awaited, so a rejection would end the process.
    if (SYNCHRONOUS.has(method)) throw error
    return Promise.reject(error)
  }

  /** The connection is gone, and its driver would send further statements over another one. */
  lose(error: Error): void {
    this.work.poison(error)
    this.stop(error)
  }

  /** Sends nothing more, not even the statements that wait for their turn. */
  stop(error: Error): void {
    this.#lost ??= error
    // The running statement may be a cursor whose loop waits for one of these.
    for (const { fail } of this.#waiting?.list() ?? []) fail(error)
  }

  /**
   * Accepts no more statements. The application may not have awaited those that it has sent.
   *
   * @returns resolves when they have ended; undefined when none is left
   */
  end(): Promise<void> | undefined {
    this.#ended = true
    // The nested transaction for which these wait will not end any more.
    for (const { line, fail } of this.#waiting?.list() ?? [])
      if (line !== GUESTS && (this.#owner ?? line) !== line) fail(new BranchEndedError(this.gid))
    return this.#pending === 0 ? undefined : new Promise<void>((resolve) => this.#whenIdle.push(resolve))
  }

  /** Counts a statement as pending, unless its SQL rules it out. */
  #accept(text: string | undefined): SqlFacts | undefined {
    if (this.#ended) throw new BranchEndedError(this.gid)
    const facts = this.work.classify(text)
    if (facts?.ending !== undefined) throw this.refuse(facts.ending)
    if (facts?.remoteCall !== undefined) {
      const what = `a transaction ${facts.remoteCall} in "${this.resource}", and whatever that writes would commit by itself`
      const advice = 'Make the other database a participant, or send the statement in outside(() => …).'
      throw refuse(`${what}. ${advice}`, this.work)
    }
    this.#started()
    return facts
  }

  /** Whether it continues the work of a savepoint that was rolled back. */
  #isOutlived({ isInternal }: Statement<unknown>, facts: SqlFacts | undefined): boolean {
    return !isInternal && facts?.isPlainRead !== true && this.work.owners?.isCallerRolledBack === true
  }

  /** The last step before a statement is sent. @throws why it must not be */
  #admit(statement: Statement<unknown>, sender: object, facts: SqlFacts | undefined): void {
    const { isInternal = false, nesting, connection = sender } = statement
    const obstacle = this.checkServer() ?? this.#lost ?? this.#parts.opening?.failure
    if (obstacle !== undefined) throw obstacle
    if (this.#observers !== undefined) for (const observer of this.#observers) observer(facts, isInternal)
    if (isInternal) return
    this.work.effect &&= effectAfter(this.work.effect, facts)
    const read = (this.#owner ?? sender) === sender ? 'read' : 'guestRead'
    this.work.owners?.noteStatement(sender, facts?.isPlainRead === true ? read : 'write')
    const conflict = nesting === undefined ? this.#session.admit(statement, connection, facts) : undefined
    if (conflict !== undefined) throw refuse(`in "${this.resource}", ${conflict}`, this.work)
  }

  /** @returns the checks that follow a statement that has succeeded. @throws BranchEscapedError */
  #record(
    { text, isInternal, nesting }: Statement<unknown>,
    sender: object,
    facts: SqlFacts | undefined,
    commands: readonly string[],
  ): Promise<void> | undefined {
    const savepoints = this.work.succeeded(commands, facts)
    if (savepoints.length > 0 && !isInternal) {
      const waiting = nesting === undefined ? this.#waiting?.list(this.#owner) : undefined
      this.work.noteSavepoints(savepoints, sender, waiting?.map((each) => each.sender) ?? [])
    }
    const escaped = this.checkServer(commands, text)
    if (escaped !== undefined) throw escaped
    return this.#parts.checks?.after(this, commands, text)
  }

  /** @param sent the statement's SQL, if it was sent */
  #failed(thrown: unknown, sent: string | undefined): unknown {
    const { opening } = this.#parts
    const error = opening?.failure ?? thrown
    this.checkServer()
    // A failed string has no command tags, and a failed transaction does not show its marker. Only an opening sees each reply.
    if (opening === undefined && this.work.mayHideEnd(sent)) this.escape()
    this.work.poison(error)
    attachCallSite(error)
    return error
  }

  #take({ nesting }: Statement<unknown>, sender: object): void {
    assert(!this.#isSending, 'one statement is sent at a time')
    this.#isSending = true
    if (nesting !== 'begins') return
    assert(this.#owner === undefined, 'a branch has one nested transaction at a time')
    this.#owner = sender
  }

  #endTurn(sender: object, leaves: boolean): void {
    if ((this.#owner ?? sender) === sender) {
      if (this.work.savepoint !== undefined) noteResponse(this.work.savepoint)
      if (leaves) this.#owner = undefined
      this.#answered += 1
    }
    this.#finished()
    this.#isSending = false
    this.#callNext()
  }

  #callNext(): void {
    const next = this.#waiting?.first(this.#owner)
    if (next !== undefined) next.go()
    else if (this.#waiting?.first(GUESTS) !== undefined) this.#callGuest()
  }

  /** An owner that goes on without the guest sends its next statement in this turn of the event loop. */
  #callGuest(): void {
    systemClock.afterTurn!(() => {
      if (!this.#isSending) this.#waiting!.first(GUESTS)?.go()
    })
  }

  #wait(statement: Statement<unknown>, sender: object, facts: SqlFacts | undefined): Promise<void> {
    this.#waiting ??= new WaitingList()
    const waiting = this.#waiting
    const tx = ambientTransaction()
    // It must not overtake the earlier statements of its sender.
    const isGuest =
      sender !== this.#owner &&
      waiting.first(sender) === undefined &&
      (statement.isGuest ?? (facts?.isPlainRead === true || framesOf(GuestFrame).length > 0))
    return new Promise((resolve, reject) => {
      let timer: Timer
      const dequeue = (): void => {
        this.#clock.cancel(timer)
        remove()
      }
      const go = (): void => {
        dequeue()
        this.#take(statement, sender)
        resolve()
      }
      const fail = (error: Error): void => {
        dequeue()
        this.#finished()
        reject(error)
      }
      // A nested transaction that sends nothing may be waiting for this very statement.
      const watch = (): void => {
        const answered = this.#answered
        timer = this.#clock.after(NESTED_WAIT_MS, () => {
          if (this.#isSending || this.#answered > answered) return watch()
          const victim = tx !== undefined && this.gid.includes(tx.txid) ? tx : this.work
          fail(refuse(new NestedTransactionOpenError(this.resource, NESTED_WAIT_MS), victim))
        })
      }
      const remove = waiting.add({ line: isGuest ? GUESTS : sender, sender, go, fail })
      watch()
      if (isGuest && !this.#isSending) this.#callGuest()
    })
  }

  #started(): void {
    this.#statements += 1
    this.#pending += 1
  }

  #finished(): void {
    assert(this.#pending > 0, 'a statement ends once')
    this.#pending -= 1
    if (this.#pending > 0) return
    for (const resolve of this.#whenIdle.splice(0)) resolve()
  }
}
