import { type Clock, sleep } from '../base/index.ts'
import type { SagaRow } from './journal/saga-rows.ts'
import type { OwnedSaga } from './owned-saga.ts'
import { rehearse } from './rehearsal.ts'
import type { SagaCode } from './saga.ts'

/** Steps in parallel branches may be reached this much later, because the function awaits something else before them. */
const PARALLEL_MS = 1_000
/** The same, before a saga is stopped. */
const LAST_CHANCE_MS = 2_000
const POLL_MS = 20
const NAMED_MAX = 5

/**
 * S13: stops a saga whose function does not reach the steps that an earlier run has finished. Its code was changed or is not
 * deterministic, and a step that looks new may repeat one of them under another name.
 */
export class DivergenceCheck {
  readonly #clock: Clock
  readonly #saga: OwnedSaga
  readonly #row: SagaRow
  readonly #code: SagaCode
  #rehearsed: Promise<boolean> | undefined

  constructor(clock: Clock, saga: OwnedSaga, row: SagaRow, code: SagaCode) {
    this.#clock = clock
    this.#saga = saga
    this.#row = row
    this.#code = code
  }

  /** Resolves if a step without a receipt may run: all finished steps are reached, or will be reached after it. */
  async beforeStep(step: string): Promise<void> {
    if (this.#saga.receipts.isAdded(step) || (await this.#isSettledWithin(PARALLEL_MS))) return
    this.#rehearsed ??= this.#rehearse()
    if (await this.#rehearsed) return
    await this.#stopUnlessSettled(`asks for the new step ${step}`)
  }

  /** Resolves if the saga may end as done. */
  beforeReturn(): Promise<void> {
    return this.#stopUnlessSettled('returns')
  }

  async #rehearse(): Promise<boolean> {
    const { receipts, events } = this.#saga
    // Only the names count here. A compensation that the code no longer declares matters when the saga compensates.
    const steps = receipts.all.filter(({ state }) => state !== 'due').map((row) => ({ ...row, hasUndo: false }))
    return (
      (await rehearse(this.#clock, { row: this.#row, steps, events: [...events.values()] }, this.#code)) === undefined
    )
  }

  async #stopUnlessSettled(what: string): Promise<void> {
    if (await this.#isSettledWithin(LAST_CHANCE_MS)) return
    const unreached = [...this.#saga.receipts.unreached]
    const names = unreached.slice(0, NAMED_MAX).join(', ') + (unreached.length > NAMED_MAX ? ' and more' : '')
    await this.#saga.diverge(
      `its code ${what}, but no longer reaches ${names}. Make the function deterministic, or declare the change in define() with renamed, removed or added`,
    )
  }

  /** Whether every finished step is reached in time, or the saga starts no more steps anyway. */
  async #isSettledWithin(limitMs: number): Promise<boolean> {
    const saga = this.#saga
    const untilMs = this.#clock.monotonicMs() + limitMs
    for (let pollMs = 0; saga.receipts.unreached.size > 0 && saga.refusal === undefined; pollMs = POLL_MS) {
      if (this.#clock.monotonicMs() >= untilMs) return false
      await sleep(this.#clock, pollMs)
    }
    return true
  }
}
