import { type Clock, sleep } from '../../../base/index.ts'
import { awaitEager, type Transaction } from '../../../client/index.ts'
import { assertBetweenSteps, checkReservation, checkWork, eventTimeoutOf } from '../argument-checks.ts'
import { DivergenceCheck } from '../code-changes/divergence-check.ts'
import { Refused } from '../errors.ts'
import { FUNCTION } from '../journal/notes.ts'
import type { EventRow, SagaHistory } from '../journal/saga-rows.ts'
import { checkMs, checkName, fromStoredJson, type Stored, wellFormed } from '../json-values.ts'
import { confirmationOf } from '../replay/receipts.ts'
import { ResultOrder } from '../replay/result-order.ts'
import { storeRefusal } from '../replay/stored-error.ts'
import { asEvent, eventDataOf, eventOrderName, stepResultOf, storedEvent } from '../replay/stored-results.ts'
import type {
  CallContext,
  EventOptions,
  Reservation,
  Saga,
  SagaCode,
  StepCallOptions,
  StepLimits,
  StepOptions,
} from '../saga.ts'
import { never, Signal } from '../signal.ts'
import type { Compensator, FollowUp } from './compensation.ts'
import type { EventWaits } from './event-waits.ts'
import type { OwnedSaga } from './owned-saga.ts'
import { refusalMessageOf } from './refusal.ts'
import type { StepRunner } from './step-runner.ts'
import type { UnhandledRejections } from './unhandled-rejections.ts'

/**
 * A function is cut off after this many consecutive requests that make no progress. They complete immediately, so a
 * loop of them would block the event loop.
 */
const FUTILE_MAX = 10_000
/** The lower limit for a saga that starts no more steps, once its function has declared all compensations. */
const REFUSED_MAX = 10

export interface FunctionRunParts {
  readonly clock: Clock
  readonly saga: OwnedSaga
  readonly history: SagaHistory
  readonly code: SagaCode
  readonly steps: StepRunner
  readonly compensator: Compensator
  readonly rejections: UnhandledRejections
  readonly waits: EventWaits
}

/** One execution of a saga's function from the start. Implements the `saga` argument that the function receives. */
export class FunctionRun implements Saga {
  readonly id: string
  readonly begunAt: Date
  readonly order: ResultOrder
  readonly #parts: FunctionRunParts
  readonly #saga: OwnedSaga
  readonly #divergence: DivergenceCheck
  readonly #running = new Set<Promise<unknown>>()
  /** The result of each event that the function has requested. Parallel branches may wait for the same event. */
  readonly #events = new Map<string, Promise<EventRow>>()
  readonly #cutOff = new Signal()
  #futile = 0
  /** Whether the function has returned or thrown. Events that it still awaits are then ignored. */
  #hasEnded = false
  /** Set if the class of a stored error is unknown. The function may take a wrong path then, so it is cut off, and fails. */
  #doubt: Error | undefined

  constructor(parts: FunctionRunParts) {
    const { clock, saga, history, code } = parts
    this.id = saga.id
    this.begunAt = new Date(history.row.begunMs)
    this.order = new ResultOrder(clock, saga.events.values(), code.options)
    this.#parts = parts
    this.#saga = saga
    this.#divergence = new DivergenceCheck(clock, saga, history, code, this.order)
  }

  /** Whether the function is still running, but no work of this runner is outstanding for it. */
  get isIdle(): boolean {
    return !this.#hasEnded && this.#running.size === 0 && !this.order.isHolding
  }

  /**
   * @returns the function's result; undefined if the saga compensates
   * @throws any error other than a refusal; the function is then run again
   */
  async run(): Promise<unknown> {
    const { code, history, rejections } = this.#parts
    const saga = this.#saga
    try {
      const running = (async () =>
        await awaitEager(`saga ${saga.name}`, code.run(this, fromStoredJson(history.row.input))))()
      const result = await Promise.race([running, this.#cutOff.fired]).finally(() => this.#end())
      await this.#untilStepsEnd()
      if (this.#cutOff.isFired && saga.refusal === undefined)
        await saga.diverge(
          `its function loops without progress: ${FUTILE_MAX} requests in a row were invalid, or asked again for an event that is over`,
        )
      rejections.check()
      if (saga.receipts.unreached.size > 0)
        await this.#divergence.beforeEnd('returns').then(() => this.#untilStepsEnd())
      return result
    } catch (thrown) {
      const reason = saga.reason ?? functionRefusalMessageOf(thrown)
      // Before waiting for the other steps, which might otherwise be retried forever.
      if (reason !== undefined) await this.#beginCompensation(reason, thrown)
      await this.#untilStepsEnd()
      if (reason === undefined && saga.reason === undefined) throw thrown
      return undefined
    }
  }

  /**
   * Called before the function is run again. Surviving branches of this run receive no more results, or they would
   * repeat the new run's steps.
   */
  async supersede(): Promise<void> {
    this.#cutOff.fire()
    await this.#saga.append(undefined)
  }

  step<T>(name: string, work: (tx: Transaction) => Promise<T> | T, options: StepOptions<T> = {}): Promise<Stored<T>> {
    return this.#request(() => {
      checkWork(work, options)
      const { compensate } = options
      const undo: FollowUp | undefined =
        compensate &&
        ((row) => this.#parts.steps.undo(row, (tx) => compensate(fromStoredJson(row.result) as Stored<T>, tx)))
      return this.#stepResult(name, { undo }, (step) =>
        this.#parts.steps.transact(step, { hasUndo: undo !== undefined }, work, options),
      )
    })
  }

  call<T>(
    name: string,
    work: (context: CallContext) => Promise<T> | T,
    options: StepCallOptions<T> = {},
  ): Promise<Stored<T>> {
    return this.#request(() => {
      checkWork(work, options)
      const { compensate } = options
      const undo: FollowUp | undefined =
        compensate &&
        ((row) => {
          const result = row.state === 'done' ? (fromStoredJson(row.result) as Stored<T>) : undefined
          return this.#parts.steps.undoCall(row, options, (context) => compensate(result, context))
        })
      return this.#stepResult(name, { undo }, (step) => this.#parts.steps.call(step, undo !== undefined, work, options))
    })
  }

  async tcc<T>(name: string, reservation: Reservation<T>, limits: StepLimits = {}): Promise<Stored<T>> {
    return this.#request(() => {
      assertBetweenSteps('tcc()')
      checkReservation(name, reservation, limits)
      const reserved = (step: string): Stored<T> =>
        fromStoredJson(this.#saga.receipts.find(step)?.result ?? '') as Stored<T>
      const undo: FollowUp = (row) => this.#parts.steps.undo(row, (tx) => reservation.cancel(reserved(row.step), tx))
      const confirmed = (step: string): FollowUp => {
        return (row) => this.#parts.steps.confirm(row, (tx) => reservation.confirm(reserved(step), tx))
      }
      return this.#stepResult(name, { undo, confirmed }, (step) =>
        this.#parts.steps.transact(step, { hasUndo: true, hasConfirmation: true }, (tx) => reservation.try(tx), limits),
      )
    })
  }

  async event<T>(name: string, options: EventOptions = {}): Promise<Stored<T>> {
    const event = await this.#request<EventRow>(() => {
      assertBetweenSteps('event()')
      checkName('event', name)
      return this.#eventResult(wellFormed(name), eventTimeoutOf(options))
    })
    try {
      return eventDataOf(event) as Stored<T>
    } catch (late) {
      throw this.#parts.rejections.failed(`event ${name}`, late)
    }
  }

  async sleep(ms: number, name = 'sleep'): Promise<void> {
    await this.#request(() => {
      assertBetweenSteps('sleep()')
      checkName('pause', name)
      checkMs('ms', ms)
      return asEvent(this.#saga.receipts, name, (event) => this.#eventResult(event, ms))
    })
  }

  async #end(): Promise<void> {
    if (this.#parts.waits.isTooLate()) await never()
    this.#hasEnded = true
    this.order.requested(FUNCTION)
    if (this.#doubt !== undefined) throw this.#doubt
  }

  /** Waits for steps that the function did not await. */
  async #untilStepsEnd(): Promise<void> {
    const { clock, rejections } = this.#parts
    // Yield, so that Node reports unhandled rejections and unawaited code begins its next step.
    if (rejections.anyFailed) await sleep(clock, 0)
    while (this.#running.size > 0) {
      await Promise.allSettled(this.#running)
      await sleep(clock, 0)
    }
  }

  async #beginCompensation(reason: string, thrown: unknown): Promise<void> {
    const saga = this.#saga
    await this.#divergence.beforeEnd('throws a refusal')
    if (saga.refusal !== undefined) return
    saga.beginCompensation(reason)
    await saga.annotate(FUNCTION, { refusal: storeRefusal(reason, thrown, this.#parts.code.options) })
  }

  /**
   * Every request of the function passes through here. It never completes if the saga was suspended or the function was
   * cut off.
   */
  #request<T>(answer: () => Promise<unknown>): Promise<T> {
    const { compensator, waits } = this.#parts
    const isDispensable = (): boolean => this.#saga.refusal !== undefined && compensator.undeclared.length === 0
    if (this.#futile >= FUTILE_MAX || (this.#futile >= REFUSED_MAX && isDispensable())) this.#cutOff.fire()
    if (this.#cutOff.isFired || waits.isTooLate()) return never()
    try {
      return answer() as Promise<T>
    } catch (invalid) {
      this.#futile += 1
      throw invalid
    }
  }

  /** Returns the result in the step's receipt. Runs the step first if it has no final receipt. */
  async #stepResult(
    name: string,
    { undo, confirmed }: { readonly undo: FollowUp | undefined; readonly confirmed?: (step: string) => FollowUp },
    run: (step: string) => Promise<void>,
  ): Promise<unknown> {
    const { compensator, code, rejections } = this.#parts
    const saga = this.#saga
    let step: string | undefined
    this.#futile += 1
    try {
      checkName('step', name)
      assertBetweenSteps(`step ${name}`)
      step = saga.receipts.begin(name)
      if (undo !== undefined) compensator.declare(step, undo)
      if (confirmed !== undefined) compensator.declare(confirmationOf(step), confirmed(step))
      // Many steps may start at once, and only one that fails without a receipt is futile.
      this.#futile -= 1
      await this.#keepActive(this.order.inTurn(step, this.#complete(step, run))).catch((refused) =>
        this.#failFutile(refused),
      )
      this.#futile = 0
      return stepResultOf(saga.receipts.find(step)!, saga.noteOf(step), code.options, (doubt) => {
        this.#doubt = doubt
        this.#cutOff.fire()
      })
    } catch (thrown) {
      throw rejections.failed(`step ${name}`, thrown)
    } finally {
      if (step !== undefined) saga.receipts.ended(name)
    }
  }

  /** Resolves when the step has a final receipt. @throws Refused if it has none and the saga starts no more steps */
  async #complete(step: string, run: (step: string) => Promise<void>): Promise<void> {
    const saga = this.#saga
    const known = saga.receipts.find(step)
    if (known === undefined && saga.receipts.unreached.size > 0) await this.#divergence.beforeNew('step', step)
    if (known === undefined || known.state === 'begun') {
      const refusal = saga.refusal ?? (this.#parts.rejections.isOver ? 'the saga has ended already' : undefined)
      if (refusal !== undefined) throw new Refused(refusal)
      await saga.pacer.unlessClosing()
      await saga.append(this.order.takeUnstored())
      await run(step)
    }
    const row = saga.receipts.find(step)!
    if (row.state === 'gaveUp' && saga.refusal === undefined) await this.#parts.compensator.compensateEarly(row)
  }

  #eventResult(name: string, withinMs: number | undefined): Promise<EventRow> {
    const { code, waits } = this.#parts
    const event = storedEvent(name, this.#saga.events, code.options)
    const known = this.#events.get(event)
    if (known !== undefined) {
      this.#futile += 1
      return known
    }
    const answer = this.order
      .inTurn(eventOrderName(event), this.#awaitEvent(event, withinMs))
      .catch((refused) => this.#failFutile(refused))
      .finally(() => waits.touch())
    this.#events.set(event, answer)
    return answer
  }

  /**
   * Resolves only if the event arrives or times out while the saga is still active in this runner. Otherwise the saga
   * is suspended, and a later run of the function receives the event.
   */
  async #awaitEvent(event: string, withinMs: number | undefined): Promise<EventRow> {
    const { waits } = this.#parts
    const saga = this.#saga
    const listen = async (): Promise<EventRow> => {
      await saga.append(this.order.takeUnstored())
      return saga.listen(event, withinMs)
    }
    const first = (): Promise<EventRow> => this.#divergence.beforeWait(event, this.#events).then(listen)
    let row = saga.events.get(event) ?? (await this.#keepActive(first()))
    for (let round = 0; row.state === 'awaited'; round++) {
      waits.add(row)
      await waits.whileBusy(row, round)
      if (this.#hasEnded) return never()
      waits.delete(event)
      row = await this.#keepActive(listen())
    }
    return row
  }

  #failFutile(thrown: unknown): never {
    this.#futile += 1
    throw thrown
  }

  /** Prevents the saga from being suspended while `work` is pending. */
  async #keepActive<T>(work: Promise<T>): Promise<T> {
    this.#running.add(work)
    try {
      return await work
    } finally {
      this.#running.delete(work)
      this.#parts.waits.touch()
    }
  }
}

/** Like `refusalMessageOf`, but also accepts the `AggregateError` of `Promise.any` if all of its errors are refusals. */
function functionRefusalMessageOf(thrown: unknown): string | undefined {
  const reasons = thrown instanceof AggregateError ? thrown.errors.map(refusalMessageOf) : []
  return reasons.length > 0 && !reasons.includes(undefined) ? reasons.join('; ') : refusalMessageOf(thrown)
}
