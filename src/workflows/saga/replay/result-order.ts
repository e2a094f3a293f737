import type { Clock, Timer } from '../../../base/index.ts'
import { type Note, orderNote, orderOf } from '../journal/notes.ts'
import type { EventRow } from '../journal/saga-rows.ts'
import type { CodeChanges } from '../saga.ts'
import { Signal } from '../signal.ts'
import { eventOrderName, nameInCode } from './stored-results.ts'

/**
 * If the function does not request the next recorded result within this time, its code has changed, and the recorded
 * order is adapted.
 */
const STALL_MS = 10_000
/** A recorded entry is dropped once this many other results have overtaken it. */
const OVERTAKES_MAX = 3

/**
 * Makes the replay of parallel steps and events deterministic: delivers their results to the function in the same order
 * as in earlier runs. That order decides which branch wins a race, which refusal `Promise.all` throws, and which branch
 * gets the second use of a step's name.
 *
 * 1. A result is delivered only when the function has no microtask left to run, even if it is ready at once. The
 *    function's path then depends only on the order of the results, and not on how soon each one was ready.
 * 2. A result that overlapped another request at that moment is recorded before the function's next effect. A sequential
 *    saga records nothing.
 * 3. Recorded results come first, in their order. The others follow the rules of the releases that did not record them:
 *    first a result that was ready before any other was requested, then steps, then events.
 */
export class ResultOrder {
  readonly #clock: Clock
  /** The recorded order, followed by the results of this run. */
  readonly #order: string[]
  readonly #ordered: Set<string>
  /** Lengths of prefixes of that order: stored in the journal, required to be stored, and delivered in this run. */
  #stored: number
  #needed: number
  #delivered = 0
  #notes: number
  /** Results that are waiting for their turn, oldest first. */
  readonly #ready = new Map<string, Signal>()
  /** The requests that have no result yet. */
  readonly #open = new Set<string>()
  #isDelivering = false
  #stall: Timer | undefined
  #overtakes = 0

  constructor(clock: Clock, rows: Iterable<EventRow>, { removed = [] }: CodeChanges) {
    const recorded = orderOf(rows)
    this.#clock = clock
    this.#order = recorded.names.filter((name) => !removed.includes(nameInCode(name.replace(eventOrderName(''), ''))))
    this.#ordered = new Set(this.#order)
    this.#notes = recorded.notes
    this.#stored = this.#order.length === recorded.names.length ? this.#order.length : 0
    this.#needed = this.#order.length
  }

  /** Resolves or rejects like `result`, but not before the turn of this step or event. Call it once for each name. */
  async inTurn<T>(name: string, result: Promise<T>): Promise<T> {
    this.#open.add(name)
    try {
      return await result
    } finally {
      this.#open.delete(name)
      await this.#enter(name)
    }
  }

  /** Whether a result is waiting for its turn. */
  get isHolding(): boolean {
    return this.#ready.size > 0
  }

  /** The part of the order that must be stored before the next effect, if any. */
  takeUnstored(): Note | undefined {
    if (this.#needed === this.#stored) return undefined
    const note = orderNote(this.#notes++, this.#stored, this.#order.slice(this.#stored, this.#needed))
    this.#stored = this.#needed
    return note
  }

  #enter(name: string): Promise<void> {
    if (this.#open.size === 0 && this.#delivered + this.#ready.size === this.#order.length) this.#append(name)
    const turn = new Signal()
    this.#ready.set(name, turn)
    this.#continue()
    return turn.fired
  }

  #append(name: string): void {
    if (this.#ordered.has(name)) return
    this.#ordered.add(name)
    this.#order.push(name)
  }

  #deliver(name: string): void {
    this.#append(name)
    this.#delivered += 1
    if (this.#open.size + this.#ready.size > 1) this.#needed = Math.max(this.#needed, this.#delivered)
    this.#ready.get(name)!.fire()
    this.#ready.delete(name)
  }

  /**
   * A `nextTick` callback scheduled from a microtask runs after all pending microtasks, so the function has reacted by
   * then.
   */
  #continue(): void {
    if (this.#isDelivering) return
    this.#isDelivering = true
    queueMicrotask(() => process.nextTick(() => this.#deliverNext()))
  }

  #deliverNext(): void {
    this.#isDelivering = false
    if (this.#ready.size === 0) return
    const next = this.#order[this.#delivered] ?? this.#unrecorded()!
    if (!this.#ready.has(next)) {
      this.#stall ??= this.#clock.after(STALL_MS, () => this.#adapt())
      return
    }
    if (this.#stall !== undefined) {
      this.#clock.cancel(this.#stall)
      this.#overtakes = 0
    }
    this.#stall = undefined
    this.#deliver(next)
    this.#continue()
  }

  /** The next ready result that is not in the recorded order. */
  #unrecorded(): string | undefined {
    let event: string | undefined
    for (const name of this.#ready.keys()) {
      if (this.#ordered.has(name)) continue
      if (!name.startsWith(eventOrderName(''))) return name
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
    const name = this.#unrecorded() ?? this.#order.find((each) => this.#ready.has(each))
    if (name === undefined) return
    const rest = this.#order.splice(this.#delivered).filter((each) => each !== name)
    if (++this.#overtakes >= OVERTAKES_MAX) {
      this.#ordered.delete(rest.shift()!)
      this.#overtakes = 0
    }
    this.#order.push(name, ...rest)
    this.#ordered.add(name)
    this.#stored = Math.min(this.#stored, this.#delivered)
    this.#needed = this.#order.length
    this.#continue()
  }
}
