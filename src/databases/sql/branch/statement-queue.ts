import { assert, type Clock, type Gid, systemClock, type Timer } from '../../../base/index.ts'
import { attachCallSite } from '../call-sites.ts'
import { ambientTransaction } from '../context/context.ts'
import { refuse } from '../context/refuse.ts'
import {
  BranchEndedError,
  BranchEscapedError,
  BranchStatementRefusedError,
  NestedTransactionOpenError,
  UnsafeCallError,
} from '../errors.ts'
import type { Syntax } from '../text/lexer.ts'
import type { StatementRules } from '../text/statement-rules.ts'
import { warnOnce } from '../warn-once.ts'
import { BranchWork } from './branch-work.ts'
import { forgetResponse, noteResponse } from './savepoints.ts'
import { type SessionUser, SharedSession } from './shared-session.ts'
import { WaitingList } from './waiting-list.ts'

/** How long a statement waits for another sender's nested transaction while that is idle, in ms. */
export const NESTED_WAIT_MS = 5_000

/** Driver methods that return nothing. */
const SYNCHRONOUS = new Set(['release', 'destroy', 'close'])

const ROLLBACK = /^(?:\w+\.)?(?:rollback|abort)\b/i

/** A statement of the application. */
export interface Statement<T> extends SessionUser {
  /** Its SQL, where that is known. */
  readonly text: string | undefined
  readonly send: () => T | PromiseLike<T>
  /** The command tags of its result; see `BranchWork.succeeded`. */
  readonly commandsOf: (result: T) => readonly string[]
  readonly nesting?: Nesting
  /** Whether it sets or ends the savepoint of a nested transaction over all databases, which tracks its own work and hooks. */
  readonly isOfScope?: boolean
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

/** What a statement does to its sender's nested transaction. The sender owns the branch in between. */
export type Nesting = 'begins' | 'ends'

/**
 * Identifies the sender of a statement: a plain call, a borrowed connection, or the branch's own session. A `guest` may be running inside
 * of another sender's nested transaction, so it can't wait for its end.
 */
export type Sender = object | 'guest'

/** An open nested transaction. */
interface Nested {
  readonly owner: Sender
  /** The savepoints that were set after the last work of a guest. Undefined if there is no such work. */
  afterGuest?: Set<string>
}

interface Waiting {
  readonly sender: Sender
  readonly go: () => void
  readonly refuse: (error: Error) => void
}

type Observer = (text: string | undefined, isOfScope?: boolean) => void

interface QueueParts {
  readonly gid: Gid
  /** The name of the database, for error messages. */
  readonly resource: string
  readonly rules: StatementRules
  /** Replaces that of `rules`. The driver may update it when the session's mode changes. */
  readonly syntax?: Syntax | undefined
  readonly clock?: Clock
  readonly isStrict?: boolean | undefined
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
 *    a rollback of that transaction would silently undo their statements, too. If it undoes those of a guest, the branch
 *    can only abort.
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
  #waiting: WaitingList<Sender, Waiting> | undefined
  #nested: Nested | undefined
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
    const waitingSenders = () => this.#waiting?.list(this.#admitted()).map(({ sender }) => sender) ?? []
    this.work = new BranchWork(rules, waitingSenders, parts.syntax)
    this.resource = resource
    this.#clock = clock
    this.#parts = parts
  }

  get isStrict(): boolean {
    return this.#parts.isStrict === true
  }

  get hasFailedToOpen(): boolean {
    return this.#parts.opening?.failure !== undefined
  }

  /** Whether a sender has an open nested transaction. */
  get isOwned(): boolean {
    return this.#nested !== undefined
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
  async run<T>(statement: Statement<T>, sender: Sender = this): Promise<T> {
    const { text, send, commandsOf, nesting, isExtended, isOfScope } = statement
    if (this.#ended) throw new BranchEndedError(this.gid)
    const effects = this.work.classify(text)
    if (effects?.ending !== undefined) throw this.refuse(effects.ending)
    if (effects?.remoteCall !== undefined) this.checkRemoteCall(effects.remoteCall)
    this.#started()
    const nests = nesting === 'begins'
    let leaves = nesting === 'ends'
    // The caller of `release()` continues before the rollback.
    if (leaves && this.work.savepoint !== undefined) forgetResponse(this.work.savepoint)
    const mustWait = this.#isSending || !this.#mayPass(sender)
    if (mustWait) await this.#wait(sender, nests)
    else this.#take(sender, nests)
    const { opening, checks } = this.#parts
    let isSent = false
    try {
      const before = this.#lost === undefined ? checks?.before(this, text) : undefined
      if (before !== undefined) await before
      const obstacle = this.checkServer() ?? this.#lost ?? opening?.failure
      if (obstacle !== undefined) throw obstacle
      // Also if it fails, because the owner's rollback would clear its error.
      if (this.#nested !== undefined && sender !== this.#nested.owner && !isOfScope && !effects?.isPlainRead)
        this.#nested.afterGuest = new Set()
      if (this.#observers !== undefined) for (const observer of this.#observers) observer(text, isOfScope)
      const refusal = isOfScope ? undefined : this.work.owners?.noteStatement(effects?.isPlainRead === true, sender)
      if (refusal !== undefined) throw refusal
      const isOwn = isOfScope || nesting !== undefined
      const conflict = isOwn ? undefined : this.#session.admit(statement, sender === 'guest' ? this : sender, effects)
      if (conflict !== undefined) throw refuse(`in "${this.resource}", ${conflict}`)
      isSent = true
      const result = await (opening?.isSent === false ? opening.send(send, isExtended) : send())
      const commands = commandsOf(result)
      this.#succeeded(commands, text, sender, isOfScope)
      const after = checks?.after(this, commands, text)
      if (after !== undefined) await after
      // The code whose statement it waited for goes on in parallel, and may register a hook.
      if (nests && mustWait && this.work.savepoint !== undefined) this.work.savepoint.isUnclear = true
      // An interrupted SLEEP() or GET_LOCK() of MySQL returns as usual.
      if (this.#lost !== undefined) throw this.#lost
      return result
    } catch (thrown) {
      const error = opening?.failure ?? thrown
      this.checkServer()
      // A failed string has no command tags, and a failed transaction does not show its marker. Only an opening sees each reply.
      if (isSent && opening === undefined && this.work.mayHideEnd(text)) this.escape()
      this.work.poison(error)
      attachCallSite(error)
      leaves ||= nests
      throw error
    } finally {
      if (this.work.savepoint !== undefined && (this.#nested?.owner ?? sender) === sender)
        noteResponse(this.work.savepoint)
      if (leaves && this.#nested?.owner === sender) this.#nested = undefined
      this.#finished()
      if (sender !== 'guest') this.#answered += 1
      this.#isSending = false
      this.#callNext()
    }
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

  /**
   * P10: calls `onLostWork` if the rollback to a savepoint undoes a statement of parallel code, until the returned function is called.
   *
   * @param name its name, or a function that recognizes it
   * @param isInside whether the calling code runs in that savepoint
   */
  watchSavepoint(
    name: string | ((name: string) => boolean),
    isInside: () => boolean,
    onLostWork: () => void,
  ): () => void {
    const isWatched = typeof name === 'string' ? (each: string) => each === name : name
    let hasOtherWork = false
    return this.observe((text = '', isOfScope) => {
      if (isOfScope) return
      const [, rollback, found] = /^(ROLLBACK TO )?SAVEPOINT (\w+)/.exec(text) ?? []
      if (found === undefined || !isWatched(found)) hasOtherWork ||= !isInside() && !this.work.factsOf(text).isPlainRead
      else if (rollback === undefined) hasOtherWork = false
      else if (hasOtherWork) onLostWork()
    })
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
    const error = new BranchStatementRefusedError(what)
    this.work.poison(error)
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
    for (const { refuse } of this.#waiting?.list() ?? []) refuse(error)
  }

  /**
   * Accepts no more statements. The application may not have awaited those that it has sent.
   *
   * @returns resolves when they have ended; undefined when none is left
   */
  end(): Promise<void> | undefined {
    this.#ended = true
    // The nested transaction for which these wait will not end any more.
    for (const { sender, refuse } of this.#waiting?.list() ?? [])
      if (!this.#mayPass(sender)) refuse(new BranchEndedError(this.gid))
    return this.#pending === 0 ? undefined : new Promise<void>((resolve) => this.#whenIdle.push(resolve))
  }

  /** Warns of a statement that writes in another session. @throws UnsafeCallError under `strict` */
  checkRemoteCall(what: string): void {
    const message =
      `a transaction ${what} in "${this.resource}", and whatever that writes would commit by itself. ` +
      'Make the other database a participant, or send the statement in outside(() => …).'
    if (!this.isStrict) return warnOnce(message)
    const error = new UnsafeCallError(message)
    this.work.poison(error)
    throw error
  }

  #succeeded(commands: readonly string[], text: string | undefined, sender: Sender, isOfScope = false): void {
    this.work.succeeded(commands, text, isOfScope, sender)
    const escaped = this.checkServer(commands, text)
    if (escaped !== undefined) throw escaped
    const nested = this.#nested
    if (nested === undefined) return
    if (sender !== nested.owner || nested.afterGuest === undefined) return
    const { kind, name } = this.work.factsOf(text ?? '').savepoints[0] ?? { name: '' }
    if (commands.includes('ROLLBACK') && !nested.afterGuest.has(name)) this.work.poison(undoneGuestWork(this.resource))
    else if (commands.includes('SAVEPOINT') && kind === 'savepoint') nested.afterGuest.add(name)
    else if (commands.includes('RELEASE')) nested.afterGuest.delete(name)
  }

  /** The only senders that may send now. Undefined if all may. */
  #admitted(): readonly Sender[] | undefined {
    return this.#nested && [this.#nested.owner, 'guest']
  }

  #mayPass(sender: Sender): boolean {
    return this.#admitted()?.includes(sender) ?? true
  }

  #take(sender: Sender, nests: boolean): void {
    assert(!this.#isSending, 'one statement is sent at a time')
    assert(this.#mayPass(sender), 'only its owner and guests send in a nested transaction')
    this.#isSending = true
    if (nests) this.#nested = { owner: sender }
  }

  #callNext(): void {
    this.#waiting?.first(this.#admitted())?.go()
  }

  #wait(sender: Sender, nests: boolean): Promise<void> {
    const tx = ambientTransaction()
    return new Promise((resolve, reject) => {
      let timer: Timer | undefined
      const dequeue = (): void => {
        if (timer !== undefined) this.#clock.cancel(timer)
        remove()
      }
      const go = (): void => {
        dequeue()
        this.#take(sender, nests)
        resolve()
      }
      const refuse = (error: Error): void => {
        dequeue()
        this.#finished()
        reject(error)
      }
      const giveUp = (): void => {
        const error = new NestedTransactionOpenError(this.resource, NESTED_WAIT_MS)
        refuse(error)
        // P10: the transaction must not commit without this statement. Released programs may catch the error and try again.
        if (tx?.isStrict === true && this.gid.includes(tx.txid)) tx.abortWith(error)
      }
      // A nested transaction that sends nothing may be waiting for this very statement.
      const watch = (): void => {
        const answered = this.#answered
        timer = this.#clock.after(NESTED_WAIT_MS, () =>
          this.#isSending || this.#answered > answered ? watch() : giveUp(),
        )
      }
      this.#waiting ??= new WaitingList()
      const remove = this.#waiting.add({ sender, go, refuse })
      watch()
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

function undoneGuestWork(resource: string): Error {
  return new UnsafeCallError(
    `the rollback of a nested transaction in "${resource}" also undid a statement or a message that did not use its handle. ` +
      'Inside a nested transaction, use its handle. Beside one, await its end first, or set strict: true so that such calls wait',
  )
}
