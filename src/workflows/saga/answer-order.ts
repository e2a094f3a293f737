import type { Clock, Timer } from '../../base/index.ts'
import { type Note, orderNote, orderOf } from './journal/notes.ts'
import type { EventRow } from './journal/saga-rows.ts'
import { answerName, nameInCode } from './replay.ts'
import type { CodeChanges } from './saga.ts'
import { Signal } from './signal.ts'

/**
 * If the function does not request the next recorded result within this time, its code has changed, and the recorded
 * order is adapted.
 */
const STALL_MS = 10_000
/** A recorded entry is dropped once this many other results have overtaken it. */
const PASSES_MAX = 3

/**
 * Makes the replay of parallel steps and events deterministic: delivers their results to the function in the same order
 * as in earlier runs. That order decides which branch wins a race, which refusal `Promise.all` throws, and which branch
 * gets the second use of a step's name.
 *
 * 1. While requests overlap, a result is delivered only after the function has reacted to the previous one.
 * 2. A result that overlapped another request is recorded before the function's next effect. A sequential saga records
 *    nothing.
 * 3. Recorded results come first, in their order. Among the others, steps precede events, as in releases that recorded
 *    no order.
 */
export class AnswerOrder {
  readonly #clock: Clock
  /** The recorded order, followed by the results of this run. */
  readonly #log: string[]
  readonly #logged: Set<string>
  /** Lengths of prefixes of that order: stored in the journal, required to be stored, and delivered in this run. */
  #stored: number
  #needed: number
  #given = 0
  #notes: number
  readonly #answered = new Set<string>()
  /** Results that are waiting for their turn, oldest first. */
  readonly #ready = new Map<string, Signal>()
  /** The names of the outstanding requests. */
  readonly #open = new Set<string>()
  #isGiving = false
  #stall: Timer | undefined
  #passes = 0

  constructor(clock: Clock, rows: Iterable<EventRow>, { removed = [] }: CodeChanges) {
    const recorded = orderOf(rows)
    this.#clock = clock
    this.#log = recorded.names.filter((name) => !removed.includes(nameInCode(name.replace(answerName(''), ''))))
    this.#logged = new Set(this.#log)
    this.#notes = recorded.notes
    this.#stored = this.#log.length === recorded.names.length ? this.#log.length : 0
    this.#needed = this.#log.length
  }

  /** Resolves or rejects like `result`, but not before the turn of this step or event. */
  async inTurn<T>(name: string, answer: Promise<T>): Promise<T> {
    this.#open.add(name)
    try {
      return await answer
    } finally {
      const turn = this.#enter(name)
      if (turn !== undefined) await turn
      this.#open.delete(name)
    }
  }

  /** Whether a result is waiting for its turn. */
  get isHolding(): boolean {
    return this.#ready.size > 0
  }

  /** The part of the order that must be stored before the next effect, if any. */
  takeUnstored(): Note | undefined {
    if (this.#needed === this.#stored) return undefined
    const note = orderNote(this.#notes++, this.#stored, this.#log.slice(this.#stored, this.#needed))
    this.#stored = this.#needed
    return note
  }

  #enter(name: string): Promise<void> | undefined {
    if (this.#answered.has(name)) return undefined
    if (this.#open.size === 1 && this.#given === this.#log.length && !this.#isGiving) return void this.#give(name)
    const turn = this.#ready.get(name) ?? new Signal()
    this.#ready.set(name, turn)
    this.#continue()
    return turn.fired
  }

  #give(name: string): void {
    if (!this.#logged.has(name)) {
      this.#logged.add(name)
      this.#log.push(name)
      if (this.#open.size > 1) this.#needed = this.#log.length
    }
    this.#given += 1
    this.#answered.add(name)
    this.#ready.get(name)?.fire()
    this.#ready.delete(name)
  }

  /**
   * A `nextTick` callback scheduled from a microtask runs after all pending microtasks, so the function has reacted by
   * then.
   */
  #continue(): void {
    if (this.#isGiving) return
    this.#isGiving = true
    queueMicrotask(() => process.nextTick(() => this.#giveNext()))
  }

  #giveNext(): void {
    this.#isGiving = false
    if (this.#ready.size === 0) return
    const next = this.#log[this.#given] ?? this.#unrecorded()!
    if (!this.#ready.has(next)) {
      this.#stall ??= this.#clock.after(STALL_MS, () => this.#adapt())
      return
    }
    if (this.#stall !== undefined) {
      this.#clock.cancel(this.#stall)
      this.#passes = 0
    }
    this.#stall = undefined
    this.#give(next)
    this.#continue()
  }

  /** The next ready result that is not in the recorded order. */
  #unrecorded(): string | undefined {
    let event: string | undefined
    for (const name of this.#ready.keys()) {
      if (this.#logged.has(name)) continue
      if (!name.startsWith(answerName(''))) return name
      event ??= name
    }
    return event
  }

  /**
   * Lets a ready result overtake recorded ones that the function does not request. The new order is stored, so that
   * later runs don't stall.
   */
  #adapt(): void {
    this.#stall = undefined
    const name = this.#unrecorded() ?? this.#log.find((each) => this.#ready.has(each))
    if (name === undefined) return
    const rest = this.#log.splice(this.#given).filter((each) => each !== name)
    if (++this.#passes >= PASSES_MAX) {
      this.#logged.delete(rest.shift()!)
      this.#passes = 0
    }
    this.#log.push(name, ...rest)
    this.#logged.add(name)
    this.#stored = Math.min(this.#stored, this.#given)
    this.#needed = this.#log.length
    this.#continue()
  }
}
