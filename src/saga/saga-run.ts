import { sleep, waitAtMost } from '../base/index.ts'
import type { Transaction } from '../client/index.ts'
import { supervised } from '../resources/index.ts'
import { AnswerOrder } from './answer-order.ts'
import { assertBetweenSteps, checkKeys, checkReservation, checkWork, warnIfNested } from './call-checks.ts'
import { Deadline } from './deadline.ts'
import { DivergenceCheck } from './divergence.ts'
import { Refused } from './errors.ts'
import { type FollowUp, FollowUps } from './follow-ups.ts'
import { FUNCTION } from './journal/notes.ts'
import type { EventRow, SagaEnd, SagaHistory } from './journal/saga-rows.ts'
import { OwnedSaga } from './owned-saga.ts'
import { Pacer } from './pacer.ts'
import { confirmationOf } from './receipts.ts'
import { refusalOf } from './refusal.ts'
import { asEvent, dataOf, resultOf } from './replay.ts'
import type {
  CallContext,
  CallOptions,
  EventOptions,
  Reservation,
  Saga,
  SagaCode,
  StepLimits,
  StepOptions,
} from './saga.ts'
import type { SagaRunParts } from './saga-run-parts.ts'
import { SagaWaits } from './saga-waits.ts'
import { never, Signal } from './signal.ts'
import type { Slot } from './slots.ts'
import { StepRunner } from './step-runner.ts'
import { checkMs, checkName, fromText, type Stored, toText, wellFormed } from './stored.ts'
import { storeRefusal } from './stored-error.ts'
import { Unawaited } from './unawaited.ts'

/** A function is cut off after this many futile requests, which are answered at once and would otherwise block the event loop. */
const FUTILE_MAX = 10_000
/** The same for a saga that starts no more steps, once its function has declared all compensations. */
const REFUSED_MAX = 10

/** One runner's work on one saga: runs its function, and then confirms or compensates what the steps did. */
export class SagaRun implements Saga {
  readonly id: string
  readonly begunAt: Date
  readonly waits: SagaWaits
  readonly #parts: SagaRunParts
  readonly #history: SagaHistory
  readonly #code: SagaCode
  readonly #saga: OwnedSaga
  readonly #steps: StepRunner
  readonly #followUps: FollowUps
  readonly #divergence: DivergenceCheck
  readonly #unawaited: Unawaited
  readonly #running = new Set<Promise<unknown>>()
  /** The events that this run of the function has got. */
  readonly #heard = new Set<string>()
  #order: AnswerOrder
  #futile = 0
  #cutOff = new Signal()
  /** The function has returned or thrown. What it still awaits does not matter any more. */
  #hasEnded = false

  /** @param history as it is since this runner took the saga */
  constructor(parts: SagaRunParts, history: SagaHistory, code: SagaCode, slot: Slot, idleMs: number) {
    const { row } = history
    const { clock, logger } = parts
    this.id = row.id
    this.begunAt = new Date(row.begunMs)
    this.#parts = parts
    this.#history = history
    this.#code = code
    this.#saga = new OwnedSaga(parts, new Pacer(parts, row.id, slot), history, code.options)
    this.#order = new AnswerOrder(clock, [])
    this.#steps = new StepRunner(parts, this.#saga)
    this.#followUps = new FollowUps(this.#saga)
    this.#divergence = new DivergenceCheck(clock, this.#saga, row, code)
    this.#unawaited = new Unawaited({ saga: row.name, id: row.id }, logger)
    const isIdle = (): boolean => !this.#hasEnded && this.#running.size === 0 && !this.#order.isHolding
    this.waits = new SagaWaits(clock, this.#saga, row, { idleMs, deadlineMs: code.options.deadlineMs }, isIdle)
  }

  /**
   * Resolves when the saga has ended, is stuck, waits, or belongs to another runner. Never rejects.
   *
   * @returns false when the saga can go on at once, in any runner
   */
  async finish(): Promise<boolean> {
    const { deadlineMs } = this.#code.options
    const pass = (): void => this.cancel(`it was not over within ${deadlineMs} ms`)
    const deadline =
      deadlineMs === undefined ? undefined : new Deadline(this.#parts.clock, this.#history.row, deadlineMs, pass)
    // The function may have been called within a transaction of its caller, which has nothing to do with it.
    await Promise.race([this.#saga.pacer.halted, supervised(this.#unawaited.hear, () => this.#finish())])
    this.halt()
    this.waits.stop()
    deadline?.stop()
    return (await this.waits.resting) ?? true
  }

  get outcome(): SagaEnd | undefined {
    return this.#saga.outcome
  }

  /** The epoch with which this run has ended. */
  get epoch(): number {
    return this.#saga.owned.epoch
  }

  /** The last error after which something is retried. */
  get failure(): Error | undefined {
    return this.#saga.pacer.failure
  }

  /** Lets the running attempts end, for at most `limitMs`, and starts nothing more. */
  async close(limitMs: number): Promise<void> {
    const { pacer } = this.#saga
    pacer.close()
    await waitAtMost(this.#parts.clock, limitMs, pacer.idle())
    pacer.halt()
  }

  /** Does nothing more for the saga, as if its process had been killed. */
  halt(): void {
    this.#saga.pacer.halt()
  }

  /** Makes the saga compensate: its function gets the reason as a refusal of its next step. */
  cancel(reason: string): void {
    this.#saga.turn(reason)
  }

  step<T>(name: string, work: (tx: Transaction) => Promise<T> | T, options: StepOptions<T> = {}): Promise<Stored<T>> {
    return this.#request(() => {
      checkWork(work, options)
      const { compensate } = options
      const undo: FollowUp | undefined =
        compensate && ((row) => this.#steps.undo(row, (tx) => compensate(fromText(row.result) as Stored<T>, tx)))
      return this.#once(name, { undo }, (step) =>
        this.#steps.transact(step, { hasUndo: undo !== undefined }, work, options),
      )
    })
  }

  call<T>(
    name: string,
    work: (context: CallContext) => Promise<T> | T,
    options: CallOptions<T> = {},
  ): Promise<Stored<T>> {
    return this.#request(() => {
      checkWork(work, options)
      const { compensate } = options
      const undo: FollowUp | undefined =
        compensate &&
        ((row) => {
          const result = row.state === 'done' ? (fromText(row.result) as Stored<T>) : undefined
          return this.#steps.undoCall(row, options, (context) => compensate(result, context))
        })
      return this.#once(name, { undo }, (step) => this.#steps.call(step, undo !== undefined, work, options))
    })
  }

  async tcc<T>(name: string, reservation: Reservation<T>, limits: StepLimits = {}): Promise<Stored<T>> {
    return this.#request(() => {
      assertBetweenSteps('tcc()')
      checkReservation(name, reservation, limits)
      const reserved = (step: string): Stored<T> => fromText(this.#saga.receipts.find(step)?.result ?? '') as Stored<T>
      const undo: FollowUp = (row) => this.#steps.undo(row, (tx) => reservation.cancel(reserved(row.step), tx))
      const confirmed = (step: string): FollowUp => {
        return (row) => this.#steps.confirm(row, (tx) => reservation.confirm(reserved(step), tx))
      }
      return this.#once(name, { undo, confirmed }, (step) =>
        this.#steps.transact(step, { hasUndo: true, hasConfirmation: true }, (tx) => reservation.try(tx), limits),
      )
    })
  }

  async event<T>(name: string, options: EventOptions = {}): Promise<Stored<T>> {
    const event = await this.#request<EventRow>(() => {
      assertBetweenSteps('event()')
      checkName('event', name)
      checkKeys(options, ['withinMs'])
      const { withinMs } = options
      if (withinMs !== undefined) checkMs('withinMs', withinMs)
      return this.#hear(wellFormed(name), withinMs)
    })
    try {
      return dataOf(event) as Stored<T>
    } catch (late) {
      throw this.#unawaited.failed(`event ${name}`, late)
    }
  }

  async sleep(ms: number, name = 'sleep'): Promise<void> {
    await this.#request(() => {
      assertBetweenSteps('sleep()')
      checkName('pause', name)
      checkMs('ms', ms)
      return asEvent(this.#saga.receipts, name, (event) => this.#hear(event, ms))
    })
  }

  async #finish(): Promise<void> {
    const saga = this.#saga
    await saga.commits.pass(this.#history.events)
    for (let failures = 1; ; failures++) {
      try {
        if (failures > 1) await saga.refresh()
        saga.receipts.restart()
        this.waits.restart()
        this.#unawaited.restart()
        this.#heard.clear()
        await saga.append(undefined)
        this.#order = new AnswerOrder(this.#parts.clock, saga.events.values())
        this.#futile = 0
        this.#cutOff = new Signal()
        this.#hasEnded = false
        return await this.#conclude(await this.#runFunction())
      } catch (thrown) {
        await saga.pacer.pauseAfter('the saga', thrown, failures)
      }
    }
  }

  /** Undefined when the saga compensates. @throws what is no refusal: then the function runs again */
  async #runFunction(): Promise<unknown> {
    const saga = this.#saga
    try {
      const run = async (): Promise<unknown> => this.#code.run(this, fromText(this.#history.row.input))
      const result = await this.#untilStepsEnd(Promise.race([run(), this.#cutOff.fired]))
      if (this.#cutOff.isFired && saga.refusal === undefined)
        await saga.diverge(
          `its function loops without progress: ${FUTILE_MAX} requests were invalid, or asked again for an event that is over`,
        )
      this.#unawaited.check()
      if (saga.receipts.unreached.size > 0) await this.#untilStepsEnd(this.#divergence.beforeReturn())
      return result
    } catch (thrown) {
      const reason = saga.reason ?? refusalOf(thrown)
      if (reason === undefined) throw thrown
      if (saga.refusal === undefined) await saga.annotate(FUNCTION, { refusal: storeRefusal(reason, thrown) })
      saga.turn(reason)
      return undefined
    }
  }

  /** Waits for the function, and for steps that it did not await. */
  async #untilStepsEnd<T>(result: Promise<T>): Promise<T> {
    try {
      return await result
    } finally {
      if (this.waits.isTooLate()) await never()
      this.#hasEnded = true
      const { clock } = this.#parts
      // Afterwards Node has reported rejections, and code that was not awaited has begun its next step.
      if (this.#unawaited.anyFailed) await sleep(clock, 0)
      while (this.#running.size > 0) {
        await Promise.allSettled(this.#running)
        await sleep(clock, 0)
      }
    }
  }

  /** The function has ended. Records whether the saga completes or compensates, then does so. */
  async #conclude(result: unknown): Promise<void> {
    const saga = this.#saga
    this.#unawaited.isOver = true
    if (saga.refusal === undefined) {
      const isOver = this.#followUps.pending(true).length === 0
      if ((await saga.return(toText(result, `the result of ${saga.name}`), isOver)) && isOver) return
    }
    if (!saga.hasReturned && this.#history.row.state !== 'turning') await saga.change('turning', '', saga.reason)
    await this.#followUps.run()
  }

  /** Every request of the function passes through here. It gets no answer if this run has left the saga, or has cut the function off. */
  #request<T>(answer: () => Promise<unknown>): Promise<T> {
    const isDispensable = (): boolean => this.#saga.refusal !== undefined && this.#followUps.undeclared.length === 0
    if (this.#futile >= FUTILE_MAX || (this.#futile >= REFUSED_MAX && isDispensable())) this.#cutOff.fire()
    if (this.waits.isTooLate() || this.#cutOff.isFired) return never()
    try {
      return answer() as Promise<T>
    } catch (invalid) {
      this.#futile += 1
      throw invalid
    }
  }

  /** Answers from the step's receipt, after running the step if it has no final one. */
  async #once(
    name: string,
    { undo, confirmed }: { readonly undo: FollowUp | undefined; readonly confirmed?: (step: string) => FollowUp },
    run: (step: string) => Promise<void>,
  ): Promise<unknown> {
    const saga = this.#saga
    let step: string | undefined
    let hasReceipt = false
    try {
      checkName('step', name)
      step = saga.receipts.begin(name)
      warnIfNested(this.#parts.logger, saga, step)
      if (undo !== undefined) this.#followUps.declare(step, undo)
      if (confirmed !== undefined) this.#followUps.declare(confirmationOf(step), confirmed(step))
      await this.#during(this.#order.inTurn(step, this.#complete(step, run)))
      hasReceipt = true
      return resultOf(saga.receipts.find(step)!, saga.noteOf(step), this.#code.options)
    } catch (thrown) {
      if (!hasReceipt) this.#futile += 1
      throw this.#unawaited.failed(`step ${name}`, thrown)
    } finally {
      if (step !== undefined) saga.receipts.ended(name)
    }
  }

  /** Resolves when the step has a final receipt. @throws Refused when it has none, and the saga starts no more steps */
  async #complete(step: string, run: (step: string) => Promise<void>): Promise<void> {
    const saga = this.#saga
    const known = saga.receipts.find(step)
    if (known === undefined && saga.receipts.unreached.size > 0) await this.#divergence.beforeStep(step)
    if (known === undefined || known.state === 'begun') {
      const refusal = saga.refusal ?? (this.#unawaited.isOver ? 'the saga has ended already' : undefined)
      if (refusal !== undefined) throw new Refused(refusal)
      await saga.pacer.unlessClosing()
      await saga.append(this.#order.takeUnstored())
      await run(step)
    }
    const row = saga.receipts.find(step)!
    const isFresh = row !== known || saga.receipts.isLast(row)
    if (row.state === 'gaveUp' && row.hasUndo && isFresh && saga.refusal === undefined)
      await this.#followUps.tryEarly(row)
  }

  async #hear(event: string, withinMs: number | undefined): Promise<EventRow> {
    if (this.#heard.has(event)) this.#futile += 1
    try {
      // Names of events and of steps may be equal.
      const row = await this.#order.inTurn(`?${event}`, this.#awaitEvent(event, withinMs))
      this.#heard.add(event)
      return row
    } catch (refused) {
      this.#futile += 1
      throw refused
    } finally {
      this.waits.touch()
    }
  }

  /** Unless the event is over while the saga is busy here, this never resolves: the function runs again when it is. */
  async #awaitEvent(event: string, withinMs: number | undefined): Promise<EventRow> {
    const [saga, order] = [this.#saga, this.#order]
    const listen = async (): Promise<EventRow> => {
      await saga.append(order.takeUnstored())
      return saga.listen(event, withinMs)
    }
    let row = saga.events.get(event) ?? (await this.#during(listen()))
    for (let round = 0; row.state === 'awaited'; round++) {
      this.waits.add(row)
      await this.waits.whileBusy(row, round)
      if (this.#hasEnded || order !== this.#order) return never()
      this.waits.delete(event)
      row = await this.#during(listen())
    }
    return row
  }

  /** The saga is not left during this. */
  async #during<T>(work: Promise<T>): Promise<T> {
    this.#running.add(work)
    try {
      return await work
    } finally {
      this.#running.delete(work)
      this.waits.touch()
    }
  }
}
