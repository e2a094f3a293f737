import { sleep, waitAtMost } from '../base/index.ts'
import type { Transaction } from '../client/index.ts'
import { supervised } from '../resources/index.ts'
import { compensate, confirm, type FollowUp } from './afterwards.ts'
import { assertBetweenSteps, checkKeys, checkReservation, checkWork, warnIfNested } from './call-checks.ts'
import { Deadline } from './deadline.ts'
import { NotWritten, Refused } from './errors.ts'
import { IdleTimer } from './idle-timer.ts'
import type { EventRow } from './journal/event-table.ts'
import type { SagaEnd, SagaRow, StepRow } from './journal/saga-rows.ts'
import { OwnedSaga } from './owned-saga.ts'
import { refusalOf } from './refusal.ts'
import type {
  CallContext,
  CallOptions,
  EventOptions,
  Reservation,
  Saga,
  SagaFunction,
  SagaOptions,
  StepLimits,
  StepOptions,
} from './saga.ts'
import type { SagaRunParts } from './saga-run-parts.ts'
import { never } from './signal.ts'
import { confirmationOf, StepRunner } from './step-runner.ts'
import { checkMs, checkName, fromText, isValue, type Stored, toText } from './stored.ts'
import { Unawaited } from './unawaited.ts'

/** One runner's work on one saga: runs its function, and then confirms or compensates what the steps did. */
export class SagaRun implements Saga {
  readonly id: string
  readonly begunAt: Date
  readonly #parts: SagaRunParts
  readonly #saga: OwnedSaga
  readonly #steps: StepRunner
  readonly #followUps = new Map<string, FollowUp>()
  readonly #running = new Set<Promise<unknown>>()
  readonly #awaited = new Set<string>()
  readonly #unawaited: Unawaited
  readonly #idle: IdleTimer
  readonly #row: SagaRow
  #deadline: Deadline | undefined
  #resting: Promise<boolean> | undefined
  /** The function has returned or thrown. What it still awaits does not matter any more. */
  #hasEnded = false
  #isTurnNoted: boolean

  /** @param row as it is since this runner took the saga */
  constructor(parts: SagaRunParts, row: SagaRow, steps: readonly StepRow[]) {
    this.#parts = parts
    this.id = row.id
    this.begunAt = new Date(row.begunMs)
    this.#row = row
    this.#saga = new OwnedSaga(parts, row, steps)
    this.#steps = new StepRunner(parts, this.#saga)
    this.#unawaited = new Unawaited({ saga: row.name, id: row.id }, parts.logger)
    this.#idle = new IdleTimer(parts.clock, () => this.#rest())
    this.#isTurnNoted = row.state === 'turning'
  }

  /**
   * Resolves when the saga has ended, is stuck, waits, or belongs to another runner. Never rejects.
   *
   * @returns false when the saga can go on at once, in any runner
   */
  async finish(code: SagaFunction<unknown, unknown>, { deadlineMs }: SagaOptions): Promise<boolean> {
    if (deadlineMs !== undefined) {
      const words = `it was not over within ${deadlineMs} ms`
      this.#deadline = new Deadline(this.#parts.clock, this.#row, deadlineMs, () => this.cancel(words))
    }
    // The function may have been called within a transaction of its caller, which has nothing to do with it.
    await Promise.race([this.#saga.halted, supervised(this.#unawaited.hear, () => this.#finish(code))])
    this.#idle.stop()
    this.#deadline?.stop()
    return (await this.#resting) ?? true
  }

  get outcome(): SagaEnd | undefined {
    return this.#saga.outcome
  }

  /** The last error after which something is tried again. */
  get failure(): Error | undefined {
    return this.#saga.failure
  }

  /** Lets the attempts under way end, for at most `limitMs`, and begins nothing more. */
  async close(limitMs: number): Promise<void> {
    this.#saga.close()
    await waitAtMost(this.#parts.clock, limitMs, this.#steps.ended())
    this.#saga.halt()
  }

  /** Does nothing more for the saga, as if its process had been killed. */
  halt(): void {
    this.#saga.halt()
  }

  /** Turns the saga back: its function hears the reason as a refusal of its next step. */
  cancel(reason: string): void {
    this.#saga.turn(reason)
  }

  step<T>(name: string, work: (tx: Transaction) => Promise<T> | T, options: StepOptions<T> = {}): Promise<Stored<T>> {
    checkWork(work, options)
    const { compensate } = options
    const undo: FollowUp | undefined =
      compensate && ((row) => this.#steps.undo(row, (tx) => compensate(fromText(row.result) as Stored<T>, tx)))
    return this.#once(name, { undo }, (step) =>
      this.#steps.transact(step, { hasUndo: undo !== undefined }, work, options),
    ) as Promise<Stored<T>>
  }

  call<T>(
    name: string,
    work: (context: CallContext) => Promise<T> | T,
    options: CallOptions<T> = {},
  ): Promise<Stored<T>> {
    checkWork(work, options)
    const { compensate } = options
    const undo: FollowUp | undefined =
      compensate &&
      ((row) => {
        const result = row.state === 'done' ? (fromText(row.result) as Stored<T>) : undefined
        return this.#steps.undoCall(row, options, (context) => compensate(result, context))
      })
    return this.#once(name, { undo }, (step) => this.#steps.call(step, undo !== undefined, work, options)) as Promise<
      Stored<T>
    >
  }

  async tcc<T>(name: string, reservation: Reservation<T>, limits: StepLimits = {}): Promise<Stored<T>> {
    assertBetweenSteps('tcc()')
    checkReservation(name, reservation, limits)
    const resultOf = (step: string): Stored<T> => fromText(this.#saga.receipts.find(step)?.result ?? '') as Stored<T>
    const undo: FollowUp = (row) => this.#steps.undo(row, (tx) => reservation.cancel(resultOf(row.step), tx))
    const confirmed = (step: string): FollowUp => {
      return (row) => this.#steps.confirm(row, (tx) => reservation.confirm(resultOf(step), tx))
    }
    return this.#once(name, { undo, confirmed }, (step) =>
      this.#steps.transact(step, { hasUndo: true, hasConfirmation: true }, (tx) => reservation.try(tx), limits),
    ) as Promise<Stored<T>>
  }

  async event<T>(name: string, options: EventOptions = {}): Promise<Stored<T>> {
    assertBetweenSteps('event()')
    checkName('event', name)
    checkKeys(options, ['withinMs'])
    const { withinMs } = options
    if (withinMs !== undefined) checkMs('withinMs', withinMs)
    const { state, data } = await this.#hear(name, withinMs)
    if (state === 'late') throw this.#unawaited.failed(`event ${name}`, new Refused(data))
    return fromText(data) as Stored<T>
  }

  async sleep(ms: number, name = 'sleep'): Promise<void> {
    assertBetweenSteps('sleep()')
    checkName('pause', name)
    checkMs('ms', ms)
    const { receipts } = this.#saga
    // No caller can tell this event, because # is not allowed in names. So it ends by being late.
    const pause = receipts.begin(`#${name}`)
    try {
      await this.#hear(pause, ms)
    } finally {
      receipts.ended(`#${name}`)
    }
  }

  async #finish(code: SagaFunction<unknown, unknown>): Promise<void> {
    for (let failures = 1; ; failures++) {
      try {
        if (failures > 1) await this.#saga.refresh()
        this.#saga.receipts.restart()
        this.#awaited.clear()
        this.#unawaited.restart()
        this.#hasEnded = false
        return await this.#conclude(await this.#runFunction(code))
      } catch (thrown) {
        if (thrown instanceof NotWritten) return
        await this.#saga.pauseAfter('the saga', thrown, failures)
      }
    }
  }

  /** Undefined when it turned back. @throws what is no refusal: then the function runs again */
  async #runFunction(code: SagaFunction<unknown, unknown>): Promise<unknown> {
    try {
      const result = await this.#untilStepsEnd(async () => code(this, fromText(this.#row.input)))
      this.#unawaited.check()
      return result
    } catch (thrown) {
      const reason = this.#saga.reason ?? refusalOf(thrown)
      if (reason === undefined) throw thrown
      this.#saga.turn(reason)
      return undefined
    }
  }

  /** Runs the function, and waits for steps that it did not await. */
  async #untilStepsEnd<T>(run: () => Promise<T>): Promise<T> {
    try {
      return await run()
    } finally {
      this.#hasEnded = true
      const { clock } = this.#parts
      // Afterwards Node has told of rejections, and code that was not awaited has begun its next step.
      if (this.#unawaited.anyFailed) await sleep(clock, 0)
      while (this.#running.size > 0) {
        await Promise.allSettled(this.#running)
        await sleep(clock, 0)
      }
    }
  }

  /** The function has ended. Notes which way the saga goes, once, and goes it. */
  async #conclude(result: unknown): Promise<void> {
    const saga = this.#saga
    this.#unawaited.isOver = true
    if (!saga.hasReturned && saga.reason === undefined) {
      const isOver = saga.receipts.all.every(({ state }) => state !== 'due')
      if ((await saga.return(toText(result, `the result of ${saga.name}`), isOver)) && isOver) return
    }
    if (saga.hasReturned) return confirm(saga, this.#followUps)
    if (!this.#isTurnNoted) await saga.change('turning', '', saga.reason)
    this.#isTurnNoted = true
    await compensate(saga, this.#followUps)
  }

  /** Answers from the step's receipt, or runs it. */
  async #once(
    name: string,
    { undo, confirmed }: { readonly undo: FollowUp | undefined; readonly confirmed?: (step: string) => FollowUp },
    run: (step: string) => Promise<string>,
  ): Promise<unknown> {
    const { receipts } = this.#saga
    let step: string | undefined
    try {
      checkName('step', name)
      step = receipts.begin(name)
      warnIfNested(this.#parts.logger, this.#saga, step)
      if (undo !== undefined) this.#followUps.set(step, undo)
      if (confirmed !== undefined) this.#followUps.set(confirmationOf(step), confirmed(step))
      return fromText(await this.#during(this.#answer(step, run)))
    } catch (thrown) {
      throw this.#unawaited.failed(`step ${name}`, thrown)
    } finally {
      if (step !== undefined) receipts.ended(name)
    }
  }

  async #answer(step: string, run: (step: string) => Promise<string>): Promise<string> {
    const row = this.#saga.receipts.find(step)
    // A call that gave up is undone, too, and then keeps the reason.
    if (row?.state === 'done' || (row?.state === 'undone' && isValue(row.result))) return row.result
    if (row !== undefined && row.state !== 'begun') throw new Refused(row.result)
    const refusal = this.#saga.refusal ?? (this.#unawaited.isOver ? 'the saga has ended already' : undefined)
    if (refusal !== undefined) throw new Refused(refusal)
    await this.#saga.unlessClosing()
    return run(step)
  }

  async #hear(event: string, withinMs: number | undefined): Promise<EventRow> {
    const heard = await this.#during(this.#listen(event, withinMs))
    if (heard !== undefined) return heard
    this.#awaited.add(event)
    this.#idle.start()
    // The function runs again when the event is over.
    return never()
  }

  /** While the saga turns back, an error of the journal would end its function before that has named all compensations. */
  async #listen(event: string, withinMs: number | undefined): Promise<EventRow | undefined> {
    for (let failures = 1; ; failures++) {
      try {
        return await this.#saga.hear(event, withinMs)
      } catch (thrown) {
        if (thrown instanceof Refused || thrown instanceof NotWritten || this.#saga.reason === undefined) throw thrown
        await this.#saga.pauseAfter(`event ${event}`, thrown, failures)
      }
    }
  }

  /** The saga does not rest during this. */
  async #during<T>(work: Promise<T>): Promise<T> {
    this.#running.add(work)
    try {
      return await work
    } finally {
      this.#running.delete(work)
      if (this.#awaited.size > 0) this.#idle.start()
    }
  }

  /** The function waits for nothing but events: leaves the saga as a row. */
  #rest(): void {
    if (this.#hasEnded || this.#running.size > 0) return
    this.#resting = this.#saga.rest([...this.#awaited], this.#deadline?.atMs)
  }
}
