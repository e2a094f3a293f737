import { type Clock, type Gid, systemClock, type Timer } from '../../base/index.ts'
import { BranchWork, type StatementRules } from './branch-work.ts'
import { attachCallSite } from './call-sites.ts'
import { BranchEndedError, BranchStatementRefusedError, NestedTransactionOpenError } from './errors.ts'

/** How long a statement waits for another sender's nested transaction to end, in ms. */
export const NESTED_WAIT_MS = 5_000

/** How many statements may wait for the end of one nested transaction. */
const WAITING_MAX = 1_000

/** Driver methods that return nothing. */
const SYNCHRONOUS = new Set(['release', 'destroy', 'close'])

const ROLLBACK = /^(?:\w+\.)?(?:rollback|abort)\b/i

/** A statement of the application. */
export interface Statement<T> {
  /** Its SQL, where that is known. */
  readonly text: string | undefined
  readonly send: () => T | PromiseLike<T>
  /** The command tags of its result; see `BranchWork.succeeded`. */
  readonly commandsOf: (result: T) => readonly string[]
  readonly nesting?: Nesting
  /** Whether its changes to the session are meant to persist for later users. */
  readonly isSetUp?: boolean
  /** Whether the driver sends it in PostgreSQL's extended protocol, so that other statements can share its Sync. */
  readonly isExtended?: boolean | undefined
}

/** The statements that begin a branch, if they wait for the first statement that needs them. */
export interface DeferredOpening {
  /** Why they failed. Then the session may be outside of a transaction, and must get no statement. */
  readonly failure: Error | undefined
  /** Whether a statement with this SQL must go through `send`. */
  precedes(text: string | undefined): boolean
  /** Sends them, and `next` so that it runs only if they succeed. */
  send<T>(next: () => T | PromiseLike<T>, text?: string, isExtended?: boolean): T | PromiseLike<T>
}

/** What a statement does to its sender's nested transaction. The sender owns the branch in between. */
export type Nesting = 'begins' | 'ends'

/**
 * Identifies the sender of a statement. Each borrowed connection is a separate sender. All statements of the branch's
 * own session have the sender `undefined`, and never wait for a nested transaction.
 */
type Sender = object | undefined

interface Waiting {
  readonly sender: Sender
  readonly go: () => void
  readonly refuse: (error: Error) => void
}

interface QueueParts {
  readonly gid: Gid
  /** The name of the database, for error messages. */
  readonly resource: string
  readonly rules: StatementRules
  readonly clock?: Clock
  readonly opening?: DeferredOpening | undefined
}

/**
 * Everything that the application sends in a branch passes through here, whatever the driver.
 *
 * 1. One statement is sent at a time, in the order of the calls. A stream's turn ends when its driver has it: the
 *    driver keeps later statements behind it.
 * 2. While a sender has an open nested transaction (a savepoint), it owns the branch, and other senders wait. Otherwise
 *    a rollback of that transaction would silently undo their statements, too.
 * 3. After `end` no statement is accepted.
 */
export class StatementQueue {
  readonly gid: Gid
  readonly work: BranchWork
  /** The name of the database. */
  readonly resource: string
  readonly #clock: Clock
  readonly #opening: DeferredOpening | undefined
  readonly #waiting: Waiting[] = []
  #owner: Sender
  #isSending = false
  /** Statements that run or wait. */
  #pending = 0
  #statements = 0
  #savepoints = 0
  /** How many nested transactions have begun. */
  #nestings = 0
  #ended = false
  #lost: Error | undefined
  #whenIdle: (() => void)[] = []

  constructor({ gid, resource, rules, clock = systemClock, opening }: QueueParts) {
    this.gid = gid
    this.work = new BranchWork(rules)
    this.resource = resource
    this.#clock = clock
    this.#opening = opening
  }

  get hasFailedToOpen(): boolean {
    return this.#opening?.failure !== undefined
  }

  /** Whether a statement of the application is running, or waits for its turn. */
  get isBusy(): boolean {
    return this.#pending > 0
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
   * @throws what `send` throws, with the caller's stack; BranchEndedError, BranchStatementRefusedError or
   * NestedTransactionOpenError with nothing sent
   */
  async run<T>({ text, send, commandsOf, nesting, isSetUp, isExtended }: Statement<T>, sender?: Sender): Promise<T> {
    if (this.#ended) throw new BranchEndedError(this.gid)
    const forbidden = this.work.forbids(text, isSetUp)
    if (forbidden !== undefined) throw this.refuse(forbidden)
    this.#started()
    const nests = nesting === 'begins'
    let leaves = nesting === 'ends'
    if (this.#isSending || !this.#mayPass(sender)) await this.#wait(sender, nests)
    else this.#take(sender, nests)
    const opening = this.#opening
    try {
      const lost = this.#lost ?? opening?.failure
      if (lost !== undefined) throw lost
      const result = await (opening?.precedes(text) ? opening.send(send, text, isExtended) : send())
      this.work.succeeded(commandsOf(result), text)
      return result
    } catch (thrown) {
      const error = opening?.failure ?? thrown
      this.work.poison(error)
      attachCallSite(error)
      leaves ||= nests
      throw error
    } finally {
      if (leaves && this.#owner === sender) this.#owner = undefined
      this.#finished()
      this.#isSending = false
      this.#callNext()
    }
  }

  /** An unused savepoint name in this branch. */
  nextSavepoint(): string {
    this.#savepoints += 1
    return `concordat_${this.#savepoints}`
  }

  /** Counts a stream as running after its turn, until the returned function is called. */
  streaming(): () => void {
    this.#started()
    return () => this.#finished()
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
    this.#lost ??= error
    this.work.poison(error)
    // The running statement may be a cursor whose loop waits for one of these.
    for (const { refuse } of [...this.#waiting]) refuse(error)
  }

  /**
   * Accepts no more statements. The application may not have awaited those that it has sent.
   *
   * @returns resolves when they have ended; undefined when none is left
   */
  end(): Promise<void> | undefined {
    this.#ended = true
    // The nested transaction for which these wait will not end any more.
    for (const { refuse } of this.#waiting.filter(({ sender }) => !this.#mayPass(sender)))
      refuse(new BranchEndedError(this.gid))
    return this.#pending === 0 ? undefined : new Promise<void>((resolve) => this.#whenIdle.push(resolve))
  }

  #mayPass(sender: Sender): boolean {
    return this.#owner === undefined || sender === undefined || this.#owner === sender
  }

  #take(sender: Sender, nests: boolean): void {
    this.#isSending = true
    if (!nests) return
    this.#owner = sender
    this.#nestings += 1
  }

  #callNext(): void {
    this.#waiting.find(({ sender }) => this.#mayPass(sender))?.go()
  }

  #wait(sender: Sender, nests: boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      let timer: Timer | undefined
      const dequeue = (): void => {
        if (timer !== undefined) this.#clock.cancel(timer)
        this.#waiting.splice(this.#waiting.indexOf(waiting), 1)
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
      const checkTimeout = (mayRefuse: boolean, waitedMs: number): void => {
        const nestings = this.#nestings
        // A long statement, many statements or many short nested transactions are no reason to refuse the next one.
        if (mayRefuse && !this.#mayPass(sender)) refuse(new NestedTransactionOpenError(this.resource, waitedMs))
        else timer = this.#clock.after(NESTED_WAIT_MS, () => checkTimeout(this.#nestings === nestings, NESTED_WAIT_MS))
      }
      const waiting: Waiting = { sender, go, refuse }
      const isLong = this.#waiting.push(waiting) > WAITING_MAX && !this.#mayPass(sender)
      checkTimeout(isLong && this.#waiting.filter((each) => !this.#mayPass(each.sender)).length > WAITING_MAX, 0)
    })
  }

  #started(): void {
    this.#statements += 1
    this.#pending += 1
  }

  #finished(): void {
    this.#pending -= 1
    if (this.#pending > 0) return
    for (const resolve of this.#whenIdle.splice(0)) resolve()
  }
}
