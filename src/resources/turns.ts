import type { Clock, Timer } from '../base/index.ts'
import { NestedTransactionOpenError } from './errors.ts'

/** How long a statement waits for another sender's nested transaction to end, in ms. */
export const NESTED_WAIT_MS = 5_000

/** How many statements may wait for the end of one nested transaction. */
const WAITING_MAX = 1_000

/**
 * Who sends a statement. A borrowed connection is a sender of its own. All statements of the branch's own session have
 * the sender `undefined`, and never wait for a nested transaction.
 */
export type Sender = object | undefined

interface Waiting {
  readonly sender: Sender
  readonly nests: boolean
  readonly go: () => void
  readonly refuse: (error: Error) => void
}

/**
 * Decides which statement of a branch is sent next.
 *
 * 1. One is sent at a time, in the order of the calls.
 * 2. While a sender has an open nested transaction (a savepoint), it owns the branch, and other senders wait. Otherwise
 *    a rollback of that transaction would silently undo their statements, too.
 */
export class Turns {
  readonly #resource: string
  readonly #clock: Clock
  readonly #waiting: Waiting[] = []
  #owner: Sender
  #isTaken = false

  /** @param resource the name of the database, for error messages */
  constructor(resource: string, clock: Clock) {
    this.#resource = resource
    this.#clock = clock
  }

  /**
   * @param nests whether the statement begins a nested transaction: its sender then owns the branch until `leave`
   * @returns resolves when the statement may be sent; undefined when it may be sent at once
   * @throws NestedTransactionOpenError when another nested transaction does not end in time
   */
  take(sender: Sender, nests: boolean): Promise<void> | undefined {
    if (this.#isTaken || !this.#mayPass(sender)) return this.#wait(sender, nests)
    this.#isTaken = true
    if (nests) this.#owner = sender
    return undefined
  }

  /** The statement that was sent has ended. */
  next(): void {
    this.#isTaken = false
    this.#callNext()
  }

  /** The nested transaction of `sender` has ended. */
  leave(sender: Sender): void {
    if (this.#owner !== sender) return
    this.#owner = undefined
    if (!this.#isTaken) this.#callNext()
  }

  /** Whether another sender's nested transaction is open, or about to begin. */
  isNestedBeside(sender: Sender): boolean {
    return !this.#mayPass(sender) || this.#waiting.some((each) => each.nests && each.sender !== sender)
  }

  /** Refuses the statements that wait for the end of a nested transaction, because that will not come any more. */
  refuseBlocked(errorOf: () => Error): void {
    for (const waiting of this.#waiting.filter(({ sender }) => !this.#mayPass(sender))) waiting.refuse(errorOf())
  }

  /** Refuses all waiting statements. The running one may be a cursor whose loop waits for one of them. */
  refuseAll(error: Error): void {
    for (const waiting of [...this.#waiting]) waiting.refuse(error)
  }

  #mayPass(sender: Sender): boolean {
    return this.#owner === undefined || sender === undefined || this.#owner === sender
  }

  #callNext(): void {
    this.#waiting.find(({ sender }) => this.#mayPass(sender))?.go()
  }

  #wait(sender: Sender, nests: boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      let timer: Timer | undefined
      const leave = (): void => {
        if (timer !== undefined) this.#clock.cancel(timer)
        this.#waiting.splice(this.#waiting.indexOf(waiting), 1)
      }
      const waiting: Waiting = {
        sender,
        nests,
        go: () => {
          leave()
          this.#isTaken = true
          if (nests) this.#owner = sender
          resolve()
        },
        refuse: (error) => {
          leave()
          reject(error)
        },
      }
      const isFull = this.#waiting.push(waiting) > WAITING_MAX
      const refuseBlocked = (waitedMs: number): void => {
        // A long statement, or many of them, are no reason to refuse the next one.
        if (this.#mayPass(sender)) timer = this.#clock.after(NESTED_WAIT_MS, () => refuseBlocked(NESTED_WAIT_MS))
        else waiting.refuse(new NestedTransactionOpenError(this.#resource, waitedMs))
      }
      if (isFull) refuseBlocked(0)
      else timer = this.#clock.after(NESTED_WAIT_MS, () => refuseBlocked(NESTED_WAIT_MS))
    })
  }
}
