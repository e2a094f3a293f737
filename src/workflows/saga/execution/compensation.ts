import { type Clock, toError } from '../../../base/index.ts'
import { escapeIn } from '../../../databases/sql/index.ts'
import { FINAL_GRACE_MS, holdsWithin } from '../code-changes/divergence-check.ts'
import { NotWritten, UnreportedCall } from '../errors.ts'
import type { StepRow } from '../journal/saga-rows.ts'
import { isDueAfterReturn, mustBeUndone } from '../replay/receipts.ts'
import { truncated } from '../replay/stored-error.ts'
import type { OwnedSaga } from './owned-saga.ts'
import { refusalMessageOf } from './refusal.ts'

/** Compensates or confirms one step, and records that in its receipt. */
export type FollowUp = (receipt: StepRow) => Promise<unknown>

const COMPENSATION = { noun: 'compensation', verb: 'compensated', end: 'undone' } as const
const CONFIRMATION = { noun: 'confirmation', verb: 'confirmed', end: 'done' } as const
/** After this many failures of one compensation or confirmation the saga is stuck. */
const FAILURES_MAX = 10

/**
 * Collects the compensations and TCC confirmations that a saga's function declares, and runs them after the function
 * has ended.
 */
export class Compensator {
  readonly #saga: OwnedSaga
  readonly #clock: Clock
  readonly #declared = new Map<string, FollowUp>()
  /** Whether an earlier run may have crashed during a compensation or a confirmation. */
  readonly #isResumed: boolean

  constructor(saga: OwnedSaga, clock: Clock) {
    this.#clock = clock
    this.#saga = saga
    this.#isResumed = saga.refusal !== undefined
  }

  declare(step: string, followUp: FollowUp): void {
    this.#declared.set(step, followUp)
  }

  /**
   * The receipts that still need a follow-up, in execution order: compensations in reverse step order, then
   * confirmations in step order.
   */
  pending(hasReturned = this.#saga.hasReturned): readonly StepRow[] {
    const rank = ({ state, place }: StepRow): number => (state === 'due' ? place : -place)
    return this.#saga.receipts.current
      .filter(hasReturned ? isDueAfterReturn : mustBeUndone)
      .sort((a, b) => rank(a) - rank(b))
  }

  /** The pending follow-ups that the function has not declared. */
  get undeclared(): readonly StepRow[] {
    return this.pending().filter(({ step }) => !this.#declared.has(step))
  }

  /** P7: runs each pending follow-up exactly once and ends the saga, or marks the saga as stuck. */
  async run(): Promise<void> {
    const saga = this.#saga
    await saga.refresh()
    // A parallel branch may not have reached its steps yet.
    await holdsWithin(this.#clock, FINAL_GRACE_MS, () => this.undeclared.length === 0)
    const [first, ...others] = this.undeclared
    if (first !== undefined) {
      const steps = [first, ...others].map(({ step }) => step).join(', ')
      return saga.stuck(
        `its code no longer reaches ${steps}, so nothing was ${kindOf(first).verb}; deploy code that does`,
      )
    }
    const rows = this.pending()
    for (const row of rows) {
      const problem = await this.#retry(row)
      if (problem === undefined) continue
      // Reset the count, so that an operator's retry gets the full number of attempts.
      if (saga.noteOf(row.step).followUps !== undefined) await saga.annotate(row.step, { followUps: 0 })
      return saga.stuck(`step ${row.step} can't be ${kindOf(row).verb}: ${truncated(problem)}`)
    }
    await saga.verifyDurable(rows.map((row) => ({ ...row, state: kindOf(row).end })))
    await (saga.hasReturned ? saga.end() : saga.change('compensated', '', saga.reason))
  }

  /**
   * Compensates a call that may have taken effect, before the function receives the refusal and tries an alternative.
   * If this one attempt fails, the compensation is deferred to the end of the saga, so that an unavailable service does
   * not delay its fallback.
   */
  async compensateEarly(row: StepRow): Promise<void> {
    const followUp = this.#declared.get(row.step)
    const saga = this.#saga
    if (followUp === undefined || !row.hasUndo || saga.noteOf(row.step).followUps !== undefined) return
    await saga.pacer.attempt(() => saga.annotate(row.step, { followUps: 1 }).then(() => followUp(row))).catch(() => {})
  }

  /**
   * Retries one follow-up until it succeeds or fails permanently. @returns why the saga is stuck; undefined on success
   */
  async #retry(row: StepRow): Promise<string | undefined> {
    const saga = this.#saga
    const { noun, end } = kindOf(row)
    const started = saga.noteOf(row.step).followUps ?? 0
    if (started >= FAILURES_MAX) return 'its process stopped during the last attempt'
    for (let followUps = started + 1; ;) {
      try {
        await saga.pacer.attempt(async () => {
          // The first attempt of the first run is not counted, which saves a write in the common case.
          if (followUps > 1 || this.#isResumed) await saga.annotate(row.step, { followUps })
          await this.#declared.get(row.step)!(row)
        })
        return undefined
      } catch (thrown) {
        if (thrown instanceof NotWritten) await saga.refresh()
        else await saga.resolveUnknown(thrown)
        if (saga.receipts.find(row.step)?.state === end) return undefined
        if (thrown instanceof UnreportedCall) return (escapeIn(thrown) ?? thrown).message
        const reason = escapeIn(thrown)?.message ?? refusalMessageOf(thrown)
        if (reason !== undefined) return reason
        const counts = !(await saga.isOutage(thrown))
        if (counts && followUps >= FAILURES_MAX) return toError(thrown).message
        await saga.pacer.pauseAfter(`the ${noun} of ${row.step}`, thrown, followUps - started)
        if (counts) followUps += 1
      }
    }
  }
}

function kindOf({ state }: StepRow): typeof COMPENSATION | typeof CONFIRMATION {
  return state === 'due' ? CONFIRMATION : COMPENSATION
}
