import type { Clock, Timer } from '../../base/index.ts'
import { type Note, orderNote, orderOf } from './journal/notes.ts'
import type { EventRow } from './journal/saga-rows.ts'
import { answerName, nameInCode } from './replay.ts'
import type { CodeChanges } from './saga.ts'
import { Signal } from './signal.ts'

/** If the function does not ask for the next recorded answer within this time, its code has changed, and the record is adapted. */
const STALL_MS = 10_000
/** A recorded answer is dropped when this many others have had to pass it. */
const PASSES_MAX = 3

/**
 * Gives one run of a function its answers in the order in which earlier runs got them. With parallel branches that order decides who wins a
 * race, which refusal `Promise.all` throws, and which branch gets the second use of a step's name.
 *
 * 1. While requests overlap, each answer is given when the function has reacted to the one before.
 * 2. An answer that overlapped another request is recorded before the function's next effect. A sequential saga records nothing.
 * 3. Recorded answers come first, in their order. Of the others, steps come before events, as in releases without the record.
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
  #notes: number
  readonly #answered = new Set<string>()
  /** Answers that wait for their turn, the oldest first. */
  readonly #ready = new Map<string, Signal>()
  /** The names of the requests that have not got their answer. */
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

  /** Settles as `answer` does, when it is the turn of this step or event. */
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

  /** Whether an answer waits for its turn. */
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

  /** A tick that a promise reaction schedules runs after all other reactions. */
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

  /** The next of the waiting answers that are not in the record. */
  #unrecorded(): string | undefined {
    let event: string | undefined
    for (const name of this.#ready.keys()) {
      if (this.#logged.has(name)) continue
      if (!name.startsWith(answerName(''))) return name
      event ??= name
    }
    return event
  }

  /** Lets a waiting answer pass the recorded ones that the function does not ask for. The new order is stored, so later runs don't stall. */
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
