import { type Clock, sleep } from '../../../base/index.ts'
import type { OwnedSaga } from '../execution/owned-saga.ts'
import type { SagaHistory } from '../journal/saga-rows.ts'
import type { ResultOrder } from '../replay/result-order.ts'
import type { SagaCode } from '../saga.ts'
import { dryRun } from './dry-run.ts'
import { asksForNew, EarlierWaits } from './earlier-waits.ts'

/** How long to wait for parallel branches to reach their steps: the function may await something else first. */
const PARALLEL_MS = 1_000
/** The same grace period, before the saga is marked as stuck. */
export const FINAL_GRACE_MS = 2_000
const POLL_MS = 20
const NAMED_MAX = 5

/** Polls `isMet`. @returns whether it became true within `limitMs` */
export async function holdsWithin(clock: Clock, limitMs: number, isMet: () => boolean): Promise<boolean> {
  const untilMs = clock.monotonicMs() + limitMs
  for (let pollMs = 0; !isMet(); pollMs = POLL_MS) {
    if (clock.monotonicMs() >= untilMs) return false
    await sleep(clock, pollMs)
  }
  return true
}

/**
 * S13: stops a saga whose function no longer reaches the steps that an earlier run finished. Its code has changed or is
 * not deterministic, so an apparently new step might repeat a finished one under another name.
 */
export class DivergenceCheck {
  readonly #clock: Clock
  readonly #saga: OwnedSaga
  readonly #history: SagaHistory
  readonly #code: SagaCode
  readonly #order: ResultOrder
  /**
   * Shared by steps that start together. A later step needs a new dry run, because the real result of this step may
   * change the code path.
   */
  #dryRun: Promise<boolean> | undefined

  constructor(clock: Clock, saga: OwnedSaga, history: SagaHistory, code: SagaCode, order: ResultOrder) {
    this.#clock = clock
    this.#saga = saga
    this.#history = history
    this.#code = code
    this.#order = order
  }

  /**
   * Resolves if a step or an event without a row may start: the function has reached all finished steps, or will reach
   * them afterwards.
   */
  async beforeNew(kind: 'step' | 'event', name: string): Promise<void> {
    if (this.#saga.receipts.isAdded(name) || (await this.#isReached(PARALLEL_MS, this.#steps))) return
    this.#dryRun ??= this.#passesDryRun().finally(() => {
      this.#dryRun = undefined
    })
    if (!(await this.#dryRun)) await this.#stopUnlessReached(`asks for the new ${kind} ${name}`, this.#steps)
  }

  /** Resolves if the saga may wait for this event or sleep. */
  async beforeWait(event: string, asked: ReadonlyMap<string, unknown>): Promise<void> {
    const waits = new EarlierWaits(this.#history.events, this.#code.options, asked)
    if (!waits.isNew(event)) return
    await this.#stopUnlessReached(asksForNew(event), () => waits.replacedBy(event))
    if (!event.startsWith('#')) await this.beforeNew('event', event)
  }

  /**
   * Resolves if the function has reached all finished steps, so that the saga may end. @param how for the error message
   */
  beforeEnd(how: string): Promise<void> {
    return this.#stopUnlessReached(how, this.#steps)
  }

  readonly #steps = (): readonly string[] => [...this.#saga.receipts.unreached]

  async #passesDryRun(): Promise<boolean> {
    const { receipts, events } = this.#saga
    // Only the step names matter here. A compensation that the code no longer declares is detected when the saga
    // compensates, and a replaced wait by `beforeWait`.
    const steps = receipts.all.filter(({ state }) => state !== 'due').map((row) => ({ ...row, hasUndo: false }))
    const history = { row: this.#history.row, steps, events: [...events.values()] }
    return (await dryRun(this.#clock, history, this.#code, [])) === undefined
  }

  async #stopUnlessReached(what: string, missing: () => readonly string[]): Promise<void> {
    while (!(await this.#isReached(FINAL_GRACE_MS, missing))) {
      // The function may make progress once it receives the result that is being held back.
      if (this.#order.isHolding) continue
      const unreached = missing()
      const names = unreached.slice(0, NAMED_MAX).join(', ') + (unreached.length > NAMED_MAX ? ' and more' : '')
      await this.#saga.diverge(
        `its code ${what}, but no longer reaches ${names}. Make the function deterministic, or declare the change in define() with renamed, removed or added`,
      )
    }
  }

  /** Whether the function reaches everything in `missing` within `limitMs`, or the saga starts no more steps anyway. */
  #isReached(limitMs: number, missing: () => readonly string[]): Promise<boolean> {
    return holdsWithin(this.#clock, limitMs, () => this.#saga.refusal !== undefined || missing().length === 0)
  }
}
