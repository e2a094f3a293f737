import { type Clock, sleep, toError } from '../base/index.ts'
import { supervised } from '../resources/index.ts'
import { mustBeUndone } from './afterwards.ts'
import { Refused } from './errors.ts'
import type { EventRow } from './journal/event-table.ts'
import type { SagaRow, StepRow } from './journal/saga-rows.ts'
import { Receipts } from './receipts.ts'
import { refusalOf } from './refusal.ts'
import type { CallContext, CallOptions, EventOptions, Reservation, Saga, SagaFunction, StepOptions } from './saga.ts'
import { never, Signal } from './signal.ts'
import { confirmationOf } from './step-runner.ts'
import { fromText, isValue, type Stored } from './stored.ts'

const ignored = (): (() => void) => () => {}

/** A saga with everything that is stored of it. */
export interface WholeSaga {
  readonly row: SagaRow
  readonly steps: readonly StepRow[]
  readonly events: readonly EventRow[]
}

/** A function that reads something between two steps may take this long for it. */
const IDLE_MS = 1_000

/**
 * Runs a saga's function without any effect: what is finished answers from its receipt, and the first thing that is not ends the run. Tells
 * whether the function reaches all steps that must still be compensated or confirmed.
 */
export class Rehearsal implements Saga {
  readonly id: string
  readonly begunAt: Date
  readonly #clock: Clock
  readonly #row: SagaRow
  readonly #receipts: Receipts
  readonly #events: ReadonlyMap<string, EventRow>
  /** What must be reached, and was not yet. */
  readonly #missing: Set<string>
  /** How many steps were asked for. */
  #asked = 0
  #stoppedAt: string | undefined
  /** Everything was reached, and then something that is not finished. */
  readonly #passed = new Signal()

  constructor(clock: Clock, { row, steps, events }: WholeSaga) {
    this.id = row.id
    this.begunAt = new Date(row.begunMs)
    this.#clock = clock
    this.#row = row
    this.#receipts = new Receipts(steps)
    this.#events = new Map(events.map((event) => [event.event, event]))
    const open = steps.filter((step) => step.state === 'due' || (!row.hasReturned && mustBeUndone(step)))
    this.#missing = new Set(open.map(({ step }) => step))
  }

  /** @returns why the saga would stop with this code; undefined: it can go on */
  async run(code: SagaFunction<unknown, unknown>): Promise<string | undefined> {
    const ended = Promise.resolve()
      // A forgotten await must not end the process. The run itself will tell of it.
      .then(() => supervised(ignored, () => code(this, fromText(this.#row.input))))
      .then(
        () => 'ends',
        (error: unknown) => (refusalOf(error) === undefined ? `throws ${String(toError(error))}` : 'turns back'),
      )
    const end = await Promise.race([ended, this.#passed.fired.then(() => undefined), this.#idle()])
    // A saga that turns back needs only the compensations that its function has named, however that ends.
    const canTurn = this.#missing.size === 0 && !this.#row.hasReturned && this.#row.problem !== undefined
    if (end?.startsWith('throws') === true && !canTurn) return `its code ${end}`
    if (this.#missing.size === 0) return undefined
    const where =
      this.#stoppedAt === undefined
        ? `it ${end ?? 'stands still'}`
        : `it reaches ${this.#stoppedAt}, which is not finished`
    return `its code does not reach ${[...this.#missing].join(', ')} before ${where}`
  }

  step<T>(name: string, _work: unknown, { compensate }: StepOptions<T> = {}): Promise<Stored<T>> {
    return this.#answer(name, compensate !== undefined)
  }

  call<T>(
    name: string,
    _work: (context: CallContext) => unknown,
    { compensate }: CallOptions<T> = {},
  ): Promise<Stored<T>> {
    return this.#answer(name, compensate !== undefined)
  }

  tcc<T>(name: string, _reservation: Reservation<T>): Promise<Stored<T>> {
    return this.#answer(name, true, true)
  }

  async event<T>(name: string, _options?: EventOptions): Promise<Stored<T>> {
    const event = await this.#hear(name)
    if (event.state === 'late') throw new Refused(event.data)
    return fromText(event.data) as Stored<T>
  }

  async sleep(_ms: number, name = 'sleep'): Promise<void> {
    const pause = this.#receipts.begin(`#${name}`)
    try {
      await this.#hear(pause)
    } finally {
      this.#receipts.ended(`#${name}`)
    }
  }

  async #answer<T>(name: string, hasUndo: boolean, hasConfirmation = false): Promise<Stored<T>> {
    const step = this.#receipts.begin(name)
    try {
      this.#asked += 1
      if (hasUndo) this.#missing.delete(step)
      if (hasConfirmation) this.#missing.delete(confirmationOf(step))
      this.#pass()
      const row = this.#receipts.find(step)
      if (row === undefined || row.state === 'begun') return await this.#stop(step)
      const hasResult = (row.state === 'done' || row.state === 'undone') && isValue(row.result)
      if (!hasResult) throw new Refused(row.result)
      return fromText(row.result) as Stored<T>
    } finally {
      // Later, as after a real step: two of them at the same time can't have one name.
      await undefined
      this.#receipts.ended(name)
    }
  }

  async #hear(name: string): Promise<EventRow> {
    this.#asked += 1
    const event = this.#events.get(name)
    return event === undefined || event.state === 'awaited' ? this.#stop(name) : event
  }

  /** Something that is not finished. A saga that turns back hears a no there, any other one goes no further. */
  async #stop(name: string): Promise<never> {
    const { problem, hasReturned, state } = this.#row
    const refusal = problem ?? (hasReturned || state === 'turning' ? 'it has ended' : undefined)
    if (refusal !== undefined) throw new Refused(refusal)
    this.#stoppedAt ??= name
    this.#pass()
    return never()
  }

  #pass(): void {
    if (this.#missing.size === 0 && this.#stoppedAt !== undefined) this.#passed.fire()
  }

  /** Resolves when the function asks for nothing more. */
  async #idle(): Promise<undefined> {
    let asked: number
    do {
      asked = this.#asked
      await sleep(this.#clock, IDLE_MS)
    } while (asked !== this.#asked)
  }
}
