import { type Clock, sleep, toError } from '../../../base/index.ts'
import { supervised } from '../../../databases/sql/index.ts'
import { Refused } from '../errors.ts'
import { refusalMessageOf } from '../execution/refusal.ts'
import { FUNCTION, stepNoteIn } from '../journal/notes.ts'
import type { EventRow, SagaHistory, SagaRow } from '../journal/saga-rows.ts'
import { fromStoredJson, type Stored, wellFormed } from '../json-values.ts'
import { confirmationOf, isDueAfterReturn, mustBeUndone, Receipts } from '../replay/receipts.ts'
import { ResultOrder } from '../replay/result-order.ts'
import { asEvent, eventDataOf, eventOrderName, stepResultOf, storedEvent } from '../replay/stored-results.ts'
import type { Saga, SagaCode, StepCallOptions, StepOptions } from '../saga.ts'
import { never, Signal } from '../signal.ts'
import { asksForNew, EarlierWaits } from './earlier-waits.ts'

const ignored = (): (() => void) => () => {}

/** How long the function may be idle between two steps, for example to read something. */
const IDLE_MS = 1_000
/** The maximum number of made-up results in one dry run. The function may be in an infinite loop. */
const GUESSES_MAX = 1_000

/**
 * A placeholder for the result of a step that has not run. Every property access and call returns the placeholder
 * itself, and iterating over it yields nothing.
 */
const ANYTHING: unknown = new Proxy(() => {}, {
  get(_, key) {
    if (key === 'then') return undefined
    if (key === Symbol.toPrimitive) return () => ''
    return key === Symbol.iterator ? () => [].values() : ANYTHING
  },
  apply: () => ANYTHING,
})

/**
 * Checks whether code matches a saga's history, by running its function without executing any step. Finished steps
 * return the results in their receipts. An unfinished step ends the run, unless finished steps or earlier waits remain
 * to be reached: it may have been inserted before them, so it returns a placeholder. An unfinished event or sleep
 * returns one only if it is declared as added.
 *
 * @param waits the events and sleeps that a new one must not replace
 * @returns why the saga would become stuck with this code; undefined if it can continue
 */
export async function dryRun(
  clock: Clock,
  history: SagaHistory,
  code: SagaCode,
  waits = history.events,
): Promise<string | undefined> {
  const first = new DryRun(clock, history, code, waits, ANYTHING)
  const problem = await first.run()
  // The path to the finished steps may require a falsy result, so try again with `undefined`.
  if (problem === undefined || !first.mayHaveGuessedWrong) return problem
  return (await new DryRun(clock, history, code, waits, undefined).run()) === undefined ? undefined : problem
}

class DryRun implements Saga {
  readonly id: string
  readonly begunAt: Date
  readonly #clock: Clock
  readonly #row: SagaRow
  readonly #code: SagaCode
  readonly #placeholder: unknown
  readonly #receipts: Receipts
  readonly #order: ResultOrder
  readonly #events: ReadonlyMap<string, EventRow>
  readonly #answers = new Map<string, Promise<EventRow>>()
  /** The stored names of the events and sleeps that the function has requested. */
  readonly #asked = new Set<string>()
  readonly #waits: EarlierWaits
  /** Why no new step may begin, if the saga is compensating or its function has returned. */
  readonly #refusal: string | undefined
  /** The compensations and confirmations that the function has yet to declare. */
  readonly #undeclared: Set<string>
  readonly #steps: number
  #requests = 0
  #guesses = 0
  /** The first step or event that is not finished. */
  #unfinished: string | undefined
  #doubt: Error | undefined
  readonly #succeeded = new Signal()

  constructor(
    clock: Clock,
    { row, steps, events }: SagaHistory,
    code: SagaCode,
    waits: readonly EventRow[],
    placeholder: unknown,
  ) {
    this.id = row.id
    this.begunAt = new Date(row.begunMs)
    this.#clock = clock
    this.#row = row
    this.#steps = steps.length
    this.#code = code
    this.#placeholder = placeholder
    this.#receipts = new Receipts(steps, code.options)
    this.#events = new Map(events.map((event) => [event.event, event]))
    this.#order = new ResultOrder(clock, events, code.options)
    const ended = row.hasReturned || row.state === 'turning' ? 'it has ended' : undefined
    this.#refusal = row.hasDiverged ? undefined : (row.problem ?? ended)
    this.#waits = new EarlierWaits(this.#refusal === undefined ? waits : [], code.options, this.#asked)
    const open = this.#receipts.current.filter(
      (step) => isDueAfterReturn(step) || (!row.hasReturned && mustBeUndone(step)),
    )
    this.#undeclared = new Set(open.map(({ step }) => step))
  }

  get mayHaveGuessedWrong(): boolean {
    return this.#guesses > 0 && this.#missing.length > 0
  }

  async run(): Promise<string | undefined> {
    const ended = Promise.resolve()
      // A missing `await` must not crash the process. The real run reports it.
      .then(() => supervised(ignored, () => this.#code.run(this, fromStoredJson(this.#row.input))))
      .then(
        () => 'ends',
        (error: unknown) =>
          refusalMessageOf(error) === undefined ? `throws ${String(toError(error))}` : 'compensates',
      )
    const end = await Promise.race([ended, this.#succeeded.fired.then(() => undefined), this.#idle()])
    this.#order.requested(FUNCTION)
    // Steps that the function did not await may follow.
    if (!this.#hasReachedAll) await sleep(this.#clock, 0)
    if (this.#doubt !== undefined) return this.#doubt.message
    const missing = this.#missing
    // A compensating saga only needs its function to declare the compensations; how the function ends is irrelevant.
    const canCompensate = missing.length === 0 && !this.#row.hasReturned && this.#refusal !== undefined
    if (end?.startsWith('throws') === true && !canCompensate && this.#unfinished === undefined) return `its code ${end}`
    if (missing.length === 0) return this.#replacedWait()
    const where =
      this.#unfinished === undefined ? `it ${end ?? 'stalls'}` : `it reaches ${this.#unfinished}, which is not finished`
    return `its code does not reach ${missing.join(', ')} before ${where}`
  }

  step<T>(name: string, _work: unknown, { compensate }: StepOptions<T> = {}): Promise<Stored<T>> {
    return this.#replayStep(name, compensate !== undefined)
  }

  call<T>(name: string, _work: unknown, { compensate }: StepCallOptions<T> = {}): Promise<Stored<T>> {
    return this.#replayStep(name, compensate !== undefined)
  }

  tcc<T>(name: string): Promise<Stored<T>> {
    return this.#replayStep(name, true, true)
  }

  async event<T>(name: string): Promise<Stored<T>> {
    const event = this.#resolvedEvent(wellFormed(name))
    return (
      event === undefined ? await this.#withoutResult(name, this.#receipts.isAdded(name)) : eventDataOf(await event)
    ) as Stored<T>
  }

  sleep(_ms: number, name = 'sleep'): Promise<void> {
    return asEvent(
      this.#receipts,
      name,
      (event) => this.#resolvedEvent(event) ?? this.#withoutResult(event, this.#receipts.isAdded(name)),
    )
  }

  /**
   * A saga that is running forward must reach every receipt. One whose function has ended needs only its compensations
   * or confirmations.
   */
  get #missing(): readonly string[] {
    return [...new Set([...this.#undeclared, ...(this.#refusal === undefined ? this.#receipts.unreached : [])])]
  }

  get #hasReachedAll(): boolean {
    return this.#missing.length === 0 && this.#waits.unasked.length === 0
  }

  /** Describes the first new event or sleep that replaces an earlier one, if there is any. */
  #replacedWait(): string | undefined {
    if (this.#hasReachedAll) return undefined
    const waits = this.#waits
    const event = [...this.#asked].find((each) => waits.isNew(each) && waits.replacedBy(each).length > 0)
    return event && `its code ${asksForNew(event)}, but no longer reaches ${waits.replacedBy(event).join(', ')}`
  }

  async #replayStep<T>(name: string, hasUndo: boolean, hasConfirmation = false): Promise<Stored<T>> {
    const step = this.#receipts.begin(name)
    try {
      this.#requests += 1
      this.#order.requested(step)
      if (hasUndo) this.#undeclared.delete(step)
      if (hasConfirmation) this.#undeclared.delete(confirmationOf(step))
      const row = this.#receipts.find(step)
      if (row === undefined || row.state === 'begun') return (await this.#withoutResult(step, true)) as Stored<T>
      if (this.#unfinished !== undefined && this.#hasReachedAll) return await this.#succeed()
      await this.#order.inTurn(step, Promise.resolve())
      return stepResultOf(row, stepNoteIn(this.#events, step), this.#code.options, (doubt) => {
        this.#doubt = doubt
      }) as Stored<T>
    } finally {
      // Release the name asynchronously, as a real step does, so that two concurrent steps with one name are detected.
      await undefined
      this.#receipts.ended(name)
    }
  }

  /** A repeated request gets the same promise, as in a real run, so that it takes as many microtasks. */
  #resolvedEvent(asked: string): Promise<EventRow> | undefined {
    const name = storedEvent(asked, this.#events, this.#code.options)
    this.#requests += 1
    this.#asked.add(name)
    this.#order.requested(eventOrderName(name))
    const event = this.#events.get(name)
    // A loop may request the same event forever.
    const isLooping = this.#requests > this.#events.size + this.#steps + 100 * GUESSES_MAX
    if (event === undefined || event.state === 'awaited' || isLooping) return undefined
    if (!this.#answers.has(name))
      this.#answers.set(name, this.#order.inTurn(eventOrderName(name), Promise.resolve(event)))
    return this.#answers.get(name)
  }

  /** Handles a request that has no stored result. */
  async #withoutResult(name: string, mayGuess: boolean): Promise<unknown> {
    if (this.#refusal === undefined) this.#unfinished ??= name
    // Parallel branches may still reach the missing steps and waits.
    if (!this.#hasReachedAll) await sleep(this.#clock, 0)
    if (this.#hasReachedAll) return this.#succeed()
    if (this.#guesses >= GUESSES_MAX || (this.#refusal === undefined && !mayGuess)) return never()
    this.#guesses += 1
    if (this.#refusal !== undefined) throw new Refused(this.#refusal)
    return this.#placeholder
  }

  #succeed(): Promise<never> {
    this.#succeeded.fire()
    return never()
  }

  /** Resolves when the function has stopped making requests. */
  async #idle(): Promise<undefined> {
    let requests: number
    do {
      requests = this.#requests
      await sleep(this.#clock, IDLE_MS)
    } while (requests !== this.#requests || this.#order.isHolding)
  }
}
