import { waitAtMost } from '../../../base/index.ts'
import { supervised } from '../../../databases/sql/index.ts'
import type { SagaEnd, SagaHistory } from '../journal/saga-rows.ts'
import { toStoredJson } from '../json-values.ts'
import type { ResultOrder } from '../replay/result-order.ts'
import type { Slot } from '../runner/concurrency-slots.ts'
import type { SagaRunParts } from '../runner/runner-parts.ts'
import type { SagaCode } from '../saga.ts'
import { Compensator } from './compensation.ts'
import { Deadline } from './deadline.ts'
import { EventWaits } from './event-waits.ts'
import { FunctionRun, type FunctionRunParts } from './function-run.ts'
import { OwnedSaga } from './owned-saga.ts'
import { RetryPacer } from './retry-pacer.ts'
import { StepRunner } from './step-runner.ts'
import { UnhandledRejections } from './unhandled-rejections.ts'

/**
 * One runner's execution of one saga: runs its function, enforces its deadline, and then confirms or compensates its
 * steps.
 */
export class SagaRun {
  readonly waits: EventWaits
  readonly #parts: SagaRunParts
  readonly #history: SagaHistory
  readonly #code: SagaCode
  readonly #saga: OwnedSaga
  readonly #compensator: Compensator
  readonly #rejections: UnhandledRejections
  #function: FunctionRun | undefined

  /** @param history read after this runner took ownership */
  constructor(parts: SagaRunParts, history: SagaHistory, code: SagaCode, slot: Slot, idleMs: number) {
    const { row } = history
    const { clock, logger } = parts
    this.#parts = parts
    this.#history = history
    this.#code = code
    this.#saga = new OwnedSaga(parts, new RetryPacer(parts, row.id, slot), history, code.options)
    this.#compensator = new Compensator(this.#saga, clock)
    this.#rejections = new UnhandledRejections({ saga: row.name, id: row.id }, logger)
    this.waits = new EventWaits(
      clock,
      this.#saga,
      row,
      { idleMs, deadlineMs: code.options.deadlineMs },
      () => this.#function,
    )
  }

  /**
   * Resolves when the saga has ended, is stuck, is suspended, or was taken over. Never rejects.
   *
   * @returns false if the saga can continue immediately, in any runner
   */
  async finish(): Promise<boolean> {
    const { deadlineMs } = this.#code.options
    const onExpired = (): void => this.cancel(`it was not over within ${deadlineMs} ms`)
    const deadline =
      deadlineMs === undefined ? undefined : new Deadline(this.#parts.clock, this.#history.row, deadlineMs, onExpired)
    // `supervised` also detaches the function from any transaction that the saga's caller has open.
    await Promise.race([this.#saga.pacer.halted, supervised(this.#rejections.report, () => this.#finish())])
    this.halt()
    this.waits.stop()
    deadline?.stop()
    return (await this.waits.suspension) ?? true
  }

  get outcome(): SagaEnd | undefined {
    return this.#saga.outcome
  }

  /** The epoch at the end of this run. */
  get epoch(): number {
    return this.#saga.owned.epoch
  }

  /** The most recent error that caused a retry. */
  get failure(): Error | undefined {
    return this.#saga.pacer.failure
  }

  /** Starts no more attempts, and waits at most `limitMs` for the running ones. */
  async close(limitMs: number): Promise<void> {
    const { pacer } = this.#saga
    pacer.close()
    await waitAtMost(this.#parts.clock, limitMs, pacer.idle())
    pacer.halt()
  }

  /** Stops all work on the saga, as if the process had been killed. */
  halt(): void {
    this.#saga.pacer.halt()
  }

  /** Makes the saga compensate: its function's next step throws a refusal with this reason. */
  cancel(reason: string): void {
    this.#saga.beginCompensation(reason)
  }

  async #finish(): Promise<void> {
    const { clock } = this.#parts
    const saga = this.#saga
    const parts: FunctionRunParts = {
      ...{
        clock,
        saga,
        history: this.#history,
        code: this.#code,
        steps: new StepRunner(this.#parts, saga, this.#code.options),
      },
      ...{ compensator: this.#compensator, rejections: this.#rejections, waits: this.waits },
    }
    await saga.commits.pass(this.#history.events)
    for (let failures = 1; ; failures++) {
      try {
        if (failures > 1) await saga.refresh()
        saga.receipts.restart()
        this.waits.restart()
        this.#rejections.restart()
        this.#function = new FunctionRun(parts)
        return await this.#conclude(await this.#function.run(), this.#function.order)
      } catch (thrown) {
        await this.#function?.supersede()
        await saga.pacer.pauseAfter('the saga', thrown, failures)
      }
    }
  }

  /**
   * The function has ended. Records whether the saga completes or compensates, then does so. Confirmations and
   * compensations are closures of the function, so a replay must take the same path to them.
   */
  async #conclude(result: unknown, order: ResultOrder): Promise<void> {
    const saga = this.#saga
    this.#rejections.isOver = true
    const isOver = this.#compensator.pending(true).length === 0
    if (!isOver) await saga.append(order.takeUnstored())
    if (saga.refusal === undefined) {
      if ((await saga.return(toStoredJson(result, `the result of ${saga.name}`), isOver)) && isOver) return
    }
    await saga.append(order.takeUnstored())
    if (!saga.hasReturned && this.#history.row.state !== 'turning') await saga.change('turning', '', saga.reason)
    await this.#compensator.run()
  }
}
