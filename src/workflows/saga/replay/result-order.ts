import type { Clock, Timer } from '../../../base/index.ts'
import { type Note, orderNote, orderOf, type Reaction } from '../journal/notes.ts'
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
 * 4. A branch may yield to the event loop before it reacts to its result. So the requests that follow an overlapping
 *    result are recorded too, and a replay delivers no later result until the function has made them again.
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
  /** The recorded requests that this run has not made yet, each with the result that it follows. */
  readonly #expected: Map<string, string | null>
  readonly #unstoredReactions: Reaction[] = []
  #last: { readonly name: string; readonly hasOverlapped: boolean } | undefined
  #isDelivering = false
  #stall: Timer | undefined
  #overtakes = 0

  constructor(clock: Clock, rows: Iterable<EventRow>, { removed = [] }: CodeChanges) {
    const recorded = orderOf(rows)
    this.#clock = clock
    const isKept = (name: string): boolean => !removed.includes(nameInCode(name.replace(eventOrderName(''), '')))
    this.#order = recorded.names.filter(isKept)
    this.#expected = new Map(recorded.reactions.filter(([request]) => isKept(request)))
    this.#ordered = new Set(this.#order)
    this.#notes = recorded.notes
    this.#stored = this.#order.length === recorded.names.length ? this.#order.length : 0
    this.#needed = this.#order.length
  }

  /** Resolves or rejects like `result`, but not before the turn of this step or event. Call it once for each name. */
  async inTurn<T>(name: string, result: Promise<T>): Promise<T> {
    this.requested(name)
    this.#open.add(name)
    try {
      return await result
    } finally {
      this.#open.delete(name)
      await this.#enter(name)
    }
  }

  /** Call it when the function requests a step or an event, and with `FUNCTION` when it ends. */
  requested(name: string): void {
    if (this.#expected.delete(name)) this.#continue()
    else if (this.#last?.hasOverlapped) this.#unstoredReactions.push([name, this.#last.name])
  }

  /** Whether a result is waiting for its turn. */
  get isHolding(): boolean {
    return this.#ready.size > 0
  }

  /** The part of the order that must be stored before the next effect, if any. */
  takeUnstored(): Note | undefined {
    const reactions = this.#unstoredReactions.splice(0)
    if (this.#needed === this.#stored && reactions.length === 0) return undefined
    const names = this.#order.slice(this.#stored, this.#needed)
    const note = orderNote(this.#notes++, { from: this.#stored, names, reactions })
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
    this.#last = { name, hasOverlapped: this.#open.size + this.#ready.size > 1 }
    if (this.#last.hasOverlapped) this.#needed = Math.max(this.#needed, this.#delivered)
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
    if (!this.#ready.has(next) || this.#missingReactions().length > 0) {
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

  #missingReactions(): readonly string[] {
    const missing: string[] = []
    for (const [request, result] of this.#expected) if (result === this.#last?.name) missing.push(request)
    return missing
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
   * Gives up on a reaction that the function no longer has, or lets a ready result overtake recorded ones that it does
   * not request. The change is stored, so that later runs don't stall.
   */
  #adapt(): void {
    this.#stall = undefined
    const missing = this.#missingReactions()
    for (const request of missing) {
      this.#expected.delete(request)
      this.#unstoredReactions.push([request, null])
    }
    if (missing.length > 0) return this.#continue()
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
