import type { Clock, Timer } from '../base/index.ts'
import { type Note, orderNote, orderOf } from './journal/notes.ts'
import type { EventRow } from './journal/saga-rows.ts'
import { Signal } from './signal.ts'

/** If the function does not ask for the next recorded answer within this time, its code has changed, and the record is given up. */
export const STALL_MS = 1_000

/**
 * Gives one run of a function its answers in the order in which earlier runs got them. With parallel branches that order decides who wins a
 * race, which refusal `Promise.all` throws, and which branch gets the second use of a step's name.
 *
 * 1. While requests overlap, each answer is given when the function has reacted to the one before.
 * 2. An answer that overlapped another request is recorded before the function's next effect. A sequential saga records nothing.
 * 3. Recorded answers come first, in their order.
 */
export class AnswerOrder {
  readonly #clock: Clock
  /** The recorded answers, and then those of this run. */
  readonly #log: string[]
  readonly #logged: Set<string>
  /** How many of them are in the journal, must be there, and have been given in this run. */
  #stored: number
  #needed: number
  #given = 0
  readonly #answered = new Set<string>()
  /** Answers that wait for their turn, the oldest first. */
  readonly #ready = new Map<string, Signal>()
  #openRequests = 0
  #isGiving = false
  #stall: Timer | undefined

  constructor(clock: Clock, rows: Iterable<EventRow>) {
    this.#clock = clock
    this.#log = orderOf(rows)
    this.#logged = new Set(this.#log)
    this.#stored = this.#log.length
    this.#needed = this.#log.length
  }

  /** Settles as `answer` does, when it is the turn of this step or event. */
  async inTurn<T>(name: string, answer: Promise<T>): Promise<T> {
    this.#openRequests += 1
    try {
      return await answer
    } finally {
      const turn = this.#enter(name)
      if (turn !== undefined) await turn
      this.#openRequests -= 1
    }
  }

  /** Whether an answer waits for its turn. */
  get isHolding(): boolean {
    return this.#ready.size > 0
  }

  /** The part of the order that must be stored before the next effect, if any. */
  takeUnstored(): Note | undefined {
    if (this.#needed === this.#stored) return undefined
    const note = orderNote(this.#stored, this.#log.slice(this.#stored, this.#needed))
    this.#stored = this.#needed
    return note
  }

  #enter(name: string): Promise<void> | undefined {
    if (this.#answered.has(name)) return undefined
    if (this.#openRequests === 1 && this.#given === this.#log.length && !this.#isGiving) return void this.#give(name)
    const turn = this.#ready.get(name) ?? new Signal()
    this.#ready.set(name, turn)
    this.#continue()
    return turn.fired
  }

  #give(name: string): void {
    if (!this.#logged.has(name)) {
      this.#logged.add(name)
      this.#log.push(name)
      if (this.#openRequests > 1) this.#needed = this.#log.length
    }
    if (this.#log[this.#given] === name) this.#given += 1
    this.#answered.add(name)
    this.#ready.get(name)?.fire()
    this.#ready.delete(name)
  }

  /** A tick that a promise reaction schedules runs after all other reactions. */
  #continue(): void {
    if (this.#isGiving) return
    this.#isGiving = true
    queueMicrotask(() => process.nextTick(() => this.#giveNext()))
  }

  #giveNext(): void {
    this.#isGiving = false
    const [oldest] = this.#ready.keys()
    const next = this.#log[this.#given] ?? oldest
    if (oldest === undefined || next === undefined) return
    if (!this.#ready.has(next)) {
      this.#stall ??= this.#clock.after(STALL_MS, () => this.#giveUp())
      return
    }
    if (this.#stall !== undefined) this.#clock.cancel(this.#stall)
    this.#stall = undefined
    this.#give(next)
    this.#continue()
  }

  #giveUp(): void {
    this.#stall = undefined
    this.#given = this.#log.length
    this.#continue()
  }
}
