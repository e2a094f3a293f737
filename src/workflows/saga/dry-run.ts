import { type Clock, sleep, toError } from '../../base/index.ts'
import { supervised } from '../../databases/sql/index.ts'
import { AnswerOrder } from './answer-order.ts'
import { Refused } from './errors.ts'
import { stepNoteIn } from './journal/notes.ts'
import type { EventRow, SagaHistory, SagaRow } from './journal/saga-rows.ts'
import { fromText, type Stored, wellFormed } from './json-values.ts'
import { confirmationOf, isDueAfterReturn, mustBeUndone, Receipts } from './receipts.ts'
import { refusalOf } from './refusal.ts'
import { answerName, asEvent, dataOf, resultOf, storedEvent } from './replay.ts'
import type { CallOptions, Saga, SagaCode, StepOptions } from './saga.ts'
import { never, Signal } from './signal.ts'

const ignored = (): (() => void) => () => {}

/** A function that reads something between two steps may take this long for it. */
const IDLE_MS = 1_000
/** How many requests without a stored answer a function gets answered. It may be in an endless loop. */
const GUESSES_MAX = 1_000

/** Stands for the result of a step that has not run. Each property and each call of it is itself, and it iterates over nothing. */
const ANYTHING: unknown = new Proxy(() => {}, {
  get(_, key) {
    if (key === 'then') return undefined
    if (key === Symbol.toPrimitive) return () => ''
    return key === Symbol.iterator ? () => [].values() : ANYTHING
  },
  apply: () => ANYTHING,
})

/**
 * Tells whether code matches a saga's history, by running its function without any step's work. Finished steps answer from their receipts.
 * An unfinished step ends the run, unless finished ones are still to be reached: it may have been added before them, so it gets a
 * placeholder as its result. An unfinished event or sleep always ends the run.
 *
 * @returns why the saga would stop with this code; undefined: it can go on
 */
export async function rehearse(clock: Clock, history: SagaHistory, code: SagaCode): Promise<string | undefined> {
  const first = new Rehearsal(clock, history, code, ANYTHING)
  const problem = await first.run()
  // The code may go on only if the result is falsy.
  if (problem === undefined || !first.hasGuessed) return problem
  return (await new Rehearsal(clock, history, code, undefined).run()) === undefined ? undefined : problem
}

class Rehearsal implements Saga {
  readonly id: string
  readonly begunAt: Date
  readonly #clock: Clock
  readonly #row: SagaRow
  readonly #code: SagaCode
  readonly #placeholder: unknown
  readonly #receipts: Receipts
  readonly #order: AnswerOrder
  readonly #events: ReadonlyMap<string, EventRow>
  /** Why no new step may begin, if the saga compensates or has returned. */
  readonly #refusal: string | undefined
  /** The compensations and confirmations that must be declared, and were not yet. */
  readonly #undeclared: Set<string>
  readonly #steps: number
  #requests = 0
  #guesses = 0
  /** The first step or event that is not finished. */
  #unfinished: string | undefined
  readonly #passed = new Signal()

  constructor(clock: Clock, { row, steps, events }: SagaHistory, code: SagaCode, placeholder: unknown) {
    this.id = row.id
    this.begunAt = new Date(row.begunMs)
    this.#clock = clock
    this.#row = row
    this.#steps = steps.length
    this.#code = code
    this.#placeholder = placeholder
    this.#receipts = new Receipts(steps, code.options)
    this.#events = new Map(events.map((event) => [event.event, event]))
    this.#order = new AnswerOrder(clock, events, code.options)
    const ended = row.hasReturned || row.state === 'turning' ? 'it has ended' : undefined
    this.#refusal = row.hasDiverged ? undefined : (row.problem ?? ended)
    const open = this.#receipts.current.filter(
      (step) => isDueAfterReturn(step) || (!row.hasReturned && mustBeUndone(step)),
    )
    this.#undeclared = new Set(open.map(({ step }) => step))
  }

  get hasGuessed(): boolean {
    return this.#guesses > 0
  }

  async run(): Promise<string | undefined> {
    const ended = Promise.resolve()
      // A forgotten await must not end the process. The real run reports it.
      .then(() => supervised(ignored, () => this.#code.run(this, fromText(this.#row.input))))
      .then(
        () => 'ends',
        (error: unknown) => (refusalOf(error) === undefined ? `throws ${String(toError(error))}` : 'compensates'),
      )
    const end = await Promise.race([ended, this.#passed.fired.then(() => undefined), this.#idle()])
    // Steps that the function did not await may follow.
    if (this.#missing.length > 0) await sleep(this.#clock, 0)
    const missing = this.#missing
    // A saga that compensates needs only the compensations that its function has declared, however that ends.
    const canCompensate = missing.length === 0 && !this.#row.hasReturned && this.#refusal !== undefined
    if (end?.startsWith('throws') === true && !canCompensate && this.#unfinished === undefined) return `its code ${end}`
    if (missing.length === 0) return undefined
    const where =
      this.#unfinished === undefined ? `it ${end ?? 'stalls'}` : `it reaches ${this.#unfinished}, which is not finished`
    return `its code does not reach ${missing.join(', ')} before ${where}`
  }

  step<T>(name: string, _work: unknown, { compensate }: StepOptions<T> = {}): Promise<Stored<T>> {
    return this.#answer(name, compensate !== undefined)
  }

  call<T>(name: string, _work: unknown, { compensate }: CallOptions<T> = {}): Promise<Stored<T>> {
    return this.#answer(name, compensate !== undefined)
  }

  tcc<T>(name: string): Promise<Stored<T>> {
    return this.#answer(name, true, true)
  }

  async event<T>(name: string): Promise<Stored<T>> {
    const event = await this.#over(wellFormed(name))
    return (event === undefined ? await this.#stop(name, this.#receipts.isAdded(name)) : dataOf(event)) as Stored<T>
  }

  sleep(_ms: number, name = 'sleep'): Promise<void> {
    return asEvent(
      this.#receipts,
      name,
      async (event) => (await this.#over(event)) ?? this.#stop(event, this.#receipts.isAdded(name)),
    )
  }

  /** A saga that goes forward must reach every receipt. One that has ended needs only its compensations or confirmations. */
  get #missing(): readonly string[] {
    return [...new Set([...this.#undeclared, ...(this.#refusal === undefined ? this.#receipts.unreached : [])])]
  }

  async #answer<T>(name: string, hasUndo: boolean, hasConfirmation = false): Promise<Stored<T>> {
    const step = this.#receipts.begin(name)
    try {
      this.#requests += 1
      if (hasUndo) this.#undeclared.delete(step)
      if (hasConfirmation) this.#undeclared.delete(confirmationOf(step))
      const row = this.#receipts.find(step)
      if (row === undefined || row.state === 'begun') return (await this.#stop(step, true)) as Stored<T>
      if (this.#unfinished !== undefined && this.#missing.length === 0) return await this.#pass()
      await this.#order.inTurn(step, Promise.resolve())
      return resultOf(row, stepNoteIn(this.#events, step), this.#code.options) as Stored<T>
    } finally {
      // Later, as after a real step: two of them at the same time can't have one name.
      await undefined
      this.#receipts.ended(name)
    }
  }

  async #over(asked: string): Promise<EventRow | undefined> {
    const name = storedEvent(asked, this.#events, this.#code.options)
    this.#requests += 1
    const event = this.#events.get(name)
    // A loop may ask for one event for ever.
    const isLooping = this.#requests > this.#events.size + this.#steps + 100 * GUESSES_MAX
    if (event === undefined || event.state === 'awaited' || isLooping) return undefined
    return this.#order.inTurn(answerName(name), Promise.resolve(event))
  }

  /** Answers a request that has no stored answer. */
  async #stop(name: string, mayGuess: boolean): Promise<unknown> {
    if (this.#refusal === undefined) this.#unfinished ??= name
    // Steps beside this one may reach the rest.
    if (this.#missing.length > 0) await sleep(this.#clock, 0)
    if (this.#missing.length === 0) return this.#pass()
    if (this.#guesses >= GUESSES_MAX || (this.#refusal === undefined && !mayGuess)) return never()
    this.#guesses += 1
    if (this.#refusal !== undefined) throw new Refused(this.#refusal)
    return this.#placeholder
  }

  #pass(): Promise<never> {
    this.#passed.fire()
    return never()
  }

  /** Resolves when the function asks for nothing more. */
  async #idle(): Promise<undefined> {
    let requests: number
    do {
      requests = this.#requests
      await sleep(this.#clock, IDLE_MS)
    } while (requests !== this.#requests || this.#order.isHolding)
  }
}
