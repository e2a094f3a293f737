import { type Clock, type Gid, systemClock, type Timer } from '../base/index.ts'
import { BranchWork, type StatementRules } from './branch-work.ts'
import { BranchEndedError, BranchStatementRefusedError } from './errors.ts'
import { leadToCall } from './stacks.ts'
import { type Sender, Turns } from './turns.ts'

/**
 * How long an abort waits for a running statement. One that waits for a row lock may never end. Then its session is
 * closed, and the server rolls back as soon as it notices.
 */
export const ABORT_WAIT_MS = 500

/** Driver methods that return nothing. */
const SYNCHRONOUS = new Set(['release', 'destroy', 'close'])

/** A statement of the application. */
export interface Statement<T> {
  /** Its SQL, where that is known. */
  readonly text: string | undefined
  readonly send: () => T | PromiseLike<T>
  /** The command tags of its result; see `BranchWork.succeeded`. */
  readonly commandsOf: (result: T) => readonly string[]
}

interface QueueParts {
  readonly gid: Gid
  /** The name of the database, for error messages. */
  readonly resource: string
  readonly rules: StatementRules
  readonly clock?: Clock
}

/**
 * Everything that the application sends in a branch passes through here, whatever the driver: it counts the statements,
 * judges them, and sends one at a time. Streams and callbacks can't wait, so they are only counted and judged.
 *
 * After `end` no statement is accepted.
 */
export class StatementQueue {
  readonly gid: Gid
  readonly work: BranchWork
  readonly turns: Turns
  readonly #clock: Clock
  #pending = 0
  #statements = 0
  #savepoints = 0
  #ended = false
  #lost: Error | undefined
  #whenIdle: (() => void)[] = []

  constructor({ gid, resource, rules, clock = systemClock }: QueueParts) {
    this.gid = gid
    this.work = new BranchWork(rules)
    this.turns = new Turns(resource, clock)
    this.#clock = clock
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
   * @param nests see `Turns.take`
   * @throws what `send` throws, with a stack that leads to the call; BranchEndedError, BranchStatementRefusedError or
   * NestedTransactionOpenError with nothing sent
   */
  async run<T>({ text, send, commandsOf }: Statement<T>, sender?: Sender, nests = false): Promise<T> {
    const refusal = this.admit(text)
    if (refusal !== undefined) throw refusal
    this.started()
    const turn = this.turns.take(sender, nests)
    if (turn !== undefined) await this.#awaitTurn(turn)
    try {
      if (this.#lost !== undefined) throw this.#lost
      const result = await send()
      this.work.succeeded(commandsOf(result), text)
      return result
    } catch (error) {
      this.work.poison(error)
      leadToCall(error)
      throw error
    } finally {
      this.#finished()
      this.turns.next()
    }
  }

  /** An unused savepoint name in this branch. */
  nextSavepoint(): string {
    this.#savepoints += 1
    return `concordat_${this.#savepoints}`
  }

  /**
   * For statements that can't wait: call this before sending one, and do not send it if an error is returned. Then call
   * `started`, and in the end `succeeded` or `failed`.
   *
   * @param text the SQL, if it is known
   */
  admit(text: string | undefined): Error | undefined {
    if (this.#ended) return new BranchEndedError(this.gid)
    const what = this.work.forbids(text)
    return what === undefined ? undefined : this.refuse(what)
  }

  started(): void {
    this.#statements += 1
    this.#pending += 1
  }

  succeeded(commands: readonly string[] = [], text?: string): void {
    this.work.succeeded(commands, text)
    this.#finished()
  }

  failed(thrown: unknown): void {
    this.work.poison(thrown)
    this.#finished()
  }

  /** Refuses `what` and poisons the branch, because the application tried to end it by hand. */
  refuse(what: string): Error {
    if (this.#ended) return new BranchEndedError(this.gid)
    const error = new BranchStatementRefusedError(what)
    this.work.poison(error)
    return error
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
    this.turns.refuseAll(error)
  }

  /**
   * Accepts no more statements. The application may not have awaited those that it has sent.
   *
   * @returns resolves when they have ended; undefined when none is left
   */
  end(): Promise<void> | undefined {
    this.#ended = true
    this.turns.refuseBlocked(() => new BranchEndedError(this.gid))
    return this.#pending === 0 ? undefined : new Promise<void>((resolve) => this.#whenIdle.push(resolve))
  }

  /** Like `end`, but waits for `limitMs` at most. @returns whether every statement has ended */
  async endWithin(limitMs: number): Promise<boolean> {
    const idle = this.end()
    if (idle === undefined) return true
    let timer: Timer | undefined
    const patience = new Promise<void>((resolve) => {
      timer = this.#clock.after(limitMs, resolve)
    })
    await Promise.race([idle, patience])
    if (timer !== undefined) this.#clock.cancel(timer)
    return !this.isBusy
  }

  async #awaitTurn(turn: Promise<void>): Promise<void> {
    try {
      await turn
    } catch (refusal) {
      this.#finished()
      throw refusal
    }
  }

  #finished(): void {
    this.#pending -= 1
    if (this.#pending > 0) return
    for (const resolve of this.#whenIdle.splice(0)) resolve()
  }
}
