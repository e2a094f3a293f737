import { type Txid, toError } from '../../base/index.ts'
import type { Inquirer } from './deciders.ts'
import type { Verdict } from './decisions.ts'

/** An inquiry takes about nine round trips, and a dead replica leaves a transaction for each of its callers. */
const [CONCURRENCY_MIN, CONCURRENCY_MAX] = [4, 16]

/** `wasAsked` is false if it was given up because another inquiry failed. */
export type Answer = { readonly verdict: Verdict } | { readonly error: Error; readonly wasAsked: boolean }

interface Inquiry extends PromiseWithResolvers<Answer> {
  readonly txid: Txid
  readonly attempts: number
}

/**
 * The inquiries of all resolvers in one deciding database. Repeated ones come last and run one at a time, because an inquiry about a stalled transaction
 * holds a session until its lock timeout.
 */
export class InquiryQueue {
  readonly inquirer: Inquirer
  readonly #isClosed: () => boolean
  readonly #concurrency: number
  /** Waiting or running. */
  readonly #inquiries = new Map<Txid, Inquiry>()
  /** In the order of their attempts. */
  readonly #waiting: Inquiry[] = []

  constructor(inquirer: Inquirer, isClosed: () => boolean) {
    const { sessionsMax = 0 } = inquirer
    // Half of a large pool remains for the application.
    this.#concurrency = Math.max(CONCURRENCY_MIN, Math.min(CONCURRENCY_MAX, Math.floor(sessionsMax / 2)))
    this.inquirer = inquirer
    this.#isClosed = isClosed
  }

  /** Never rejects. @param attempts how often the caller has asked about this transaction before */
  ask(txid: Txid, attempts: number): Promise<Answer> {
    const known = this.#inquiries.get(txid)
    if (known !== undefined) return known.promise
    const inquiry = { ...Promise.withResolvers<Answer>(), txid, attempts }
    this.#inquiries.set(txid, inquiry)
    this.#waiting.splice(this.#waiting.findLastIndex((other) => other.attempts <= attempts) + 1, 0, inquiry)
    // After the caller has added the rest of its listing.
    void Promise.resolve().then(() => this.#startNext())
    return inquiry.promise
  }

  #startNext(): void {
    if (this.#isClosed()) return this.#giveUp(new Error('the client has been closed'))
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const running = this.#inquiries.size - this.#waiting.length
      if (running >= (next.attempts === 0 ? this.#concurrency : 1)) return
      void this.#run(this.#waiting.shift()!)
    }
  }

  async #run(inquiry: Inquiry): Promise<void> {
    try {
      this.#answer(inquiry, { verdict: await this.inquirer.inquire(inquiry.txid) })
    } catch (thrown) {
      const error = toError(thrown)
      this.#answer(inquiry, { error, wasAsked: true })
      // If the deciding database is silent, each of them would wait for its own timeout.
      this.#giveUp(error)
    }
    this.#startNext()
  }

  #giveUp(error: Error): void {
    for (const inquiry of this.#waiting.splice(0)) this.#answer(inquiry, { error, wasAsked: false })
  }

  #answer({ txid, resolve }: Inquiry, answer: Answer): void {
    this.#inquiries.delete(txid)
    resolve(answer)
  }
}
