import { toError } from '../base/index.ts'
import { outside, type Transaction } from '../client/index.ts'
import { NotWritten, Refused } from './errors.ts'
import type { StepRow, StepState } from './journal/saga-rows.ts'
import type { OwnedSaga } from './owned-saga.ts'
import { refusalOf } from './refusal.ts'
import type { CallContext, StepLimits } from './saga.ts'
import type { SagaRunParts } from './saga-run-parts.ts'
import { toText } from './stored.ts'

const ATTEMPT_MS = 30_000

/** The receipt of a reservation's confirmation. No step can have this name, because # is not allowed there. */
export function confirmationOf(step: string): string {
  return `${step}#confirm`
}

/** What follows a step when the saga has ended. */
export interface Sequel {
  readonly hasUndo: boolean
  readonly hasConfirmation?: boolean
}

/** Runs the work of steps and calls, and of their compensations, and writes the receipts. */
export class StepRunner {
  readonly #parts: SagaRunParts
  readonly #saga: OwnedSaga
  /** Attempts that run now. */
  readonly #underWay = new Set<Promise<unknown>>()

  constructor(parts: SagaRunParts, saga: OwnedSaga) {
    this.#parts = parts
    this.#saga = saga
  }

  /** Resolves when the attempts that run now have ended, and are noted. */
  async ended(): Promise<void> {
    await Promise.allSettled(this.#underWay)
  }

  /** Runs `work` and writes its receipt in one transaction. @returns the result as JSON. @throws Refused */
  async transact<T>(
    step: string,
    { hasUndo, hasConfirmation = false }: Sequel,
    work: (tx: Transaction) => Promise<T> | T,
    limits: StepLimits,
  ): Promise<string> {
    const { journal } = this.#parts
    const { receipts } = this.#saga
    const place = receipts.nextPlace()
    const row = (state: StepState, result: string): StepRow => ({ step, place, state, hasUndo, result })
    const confirmation: StepRow = { step: confirmationOf(step), place, state: 'due', hasUndo: false, result: '' }
    const attempt = async (): Promise<string> => {
      const result = await this.#transaction(limits, async (tx) => {
        const text = toText(await work(tx), `the result of step ${step}`)
        await this.#parts.onPoint?.({ step, when: 'beforeReceipt' })
        const send = await journal.sendIn(tx)
        await journal.addStep(send, this.#saga.owned, row('done', text))
        if (hasConfirmation) await journal.addStep(send, this.#saga.owned, confirmation)
        await this.#parts.onPoint?.({ step, when: 'beforeCommit' })
        return text
      })
      await this.#parts.onPoint?.({ step, when: 'afterCommit' })
      receipts.note(row('done', result))
      if (hasConfirmation) receipts.note(confirmation)
      return result
    }
    return this.#insist(step, limits, attempt, (reason) => this.#saga.add(row('refused', reason)))
  }

  /** Runs `work` at least once, between two receipts. @returns the result as JSON. @throws Refused */
  async call<T>(
    step: string,
    hasUndo: boolean,
    work: (context: CallContext) => Promise<T> | T,
    limits: StepLimits,
  ): Promise<string> {
    const { receipts } = this.#saga
    const known = receipts.find(step)
    const row: StepRow = known ?? { step, place: receipts.nextPlace(), state: 'begun', hasUndo, result: '' }
    // It is on disk before the call leaves, so that no crash hides that it may have happened.
    if (known === undefined) await this.#saga.add(row)
    let attempts = 0
    const attempt = async (): Promise<string> => {
      // No fence stops a call. So a repeat first asks whether the saga is still this runner's.
      if (attempts++ > 0) await this.#saga.refresh()
      const noted = receipts.find(step)
      if (noted?.state === 'done') return noted.result
      const result = toText(await this.#callOnce(step, limits, work), `the result of call ${step}`)
      await this.#noteCall(step, row, 'done', result)
      // If an earlier attempt was noted after all, its result counts, as in every later run.
      return receipts.find(step)!.result
    }
    return this.#insist(step, limits, attempt, (reason, isSure) =>
      this.#saga.note(row, isSure ? 'refused' : 'gaveUp', reason),
    )
  }

  /** Runs the compensation of a step, and notes it in the same transaction. */
  async undo(row: StepRow, compensate: (tx: Transaction) => unknown): Promise<void> {
    const confirmation = this.#saga.receipts.find(confirmationOf(row.step))
    const ends = [row, ...(confirmation === undefined ? [] : [confirmation])]
    await this.#during(this.#follow(`undo ${row.step}`, compensate, 'undone', ends))
  }

  /** Confirms a reservation, and notes it in the same transaction. @param row the receipt of the confirmation */
  async confirm(row: StepRow, confirm: (tx: Transaction) => unknown): Promise<void> {
    await this.#during(this.#follow(`confirm ${row.step}`, confirm, 'done', [row]))
  }

  async #follow(
    point: string,
    work: (tx: Transaction) => unknown,
    state: StepState,
    rows: readonly StepRow[],
  ): Promise<void> {
    const { journal, onPoint } = this.#parts
    await this.#transaction({}, async (tx) => {
      await work(tx)
      await onPoint?.({ step: point, when: 'beforeReceipt' })
      const send = await journal.sendIn(tx)
      for (const { step, result } of rows) await journal.changeStep(send, this.#saga.owned, step, state, result)
      await onPoint?.({ step: point, when: 'beforeCommit' })
    })
    await onPoint?.({ step: point, when: 'afterCommit' })
    for (const row of rows) this.#saga.receipts.note({ ...row, state })
  }

  /** Runs the compensation of a call, and notes it afterwards. */
  async undoCall(row: StepRow, limits: StepLimits, compensate: (context: CallContext) => unknown): Promise<void> {
    const call = async (): Promise<void> => {
      await this.#callOnce(row.step, limits, compensate)
      await this.#noteCall(`undo ${row.step}`, row, 'undone', row.result)
    }
    await this.#during(call())
  }

  async #during<T>(attempt: Promise<T>): Promise<T> {
    this.#underWay.add(attempt)
    try {
      return await attempt
    } finally {
      this.#underWay.delete(attempt)
    }
  }

  async #noteCall(point: string, row: StepRow, state: StepState, result: string): Promise<void> {
    const { onPoint } = this.#parts
    await onPoint?.({ step: point, when: 'beforeReceipt' })
    await onPoint?.({ step: point, when: 'beforeCommit' })
    await this.#saga.note(row, state, result)
    await onPoint?.({ step: point, when: 'afterCommit' })
  }

  /** Repeats `attempt` until it succeeds or the answer is no. @throws Refused */
  async #insist(
    step: string,
    { attempts = Number.POSITIVE_INFINITY }: StepLimits,
    attempt: () => Promise<string>,
    refuse: (reason: string, isSure: boolean) => Promise<void>,
  ): Promise<string> {
    const saga = this.#saga
    for (let failures = 1; ; failures++) {
      await saga.unlessClosing()
      try {
        const result = await this.#during(attempt())
        saga.failure = undefined
        return result
      } catch (thrown) {
        if (thrown instanceof NotWritten) {
          await saga.refresh()
          const known = saga.receipts.find(step)
          if (known?.state === 'done') return known.result
          if (saga.reason !== undefined) throw new Refused(saga.reason)
          continue
        }
        const reason = refusalOf(thrown)
        const isLast = failures >= attempts
        if (reason !== undefined || isLast) {
          const words = reason ?? `${step} failed ${failures} times: ${toError(thrown).message}`
          await refuse(words, reason !== undefined)
          // The refusal waited for an attempt whose answer was lost, and that attempt has committed.
          const known = saga.receipts.find(step)
          if (known?.state === 'done') return known.result
          throw new Refused(words, { cause: thrown })
        }
        if (await saga.isUnknown(thrown)) {
          const known = saga.receipts.find(step)
          if (known?.state === 'done') return known.result
        }
        await saga.pauseAfter(`step ${step}`, thrown, failures)
        // The saga turned back meanwhile, because of a step beside this one.
        if (saga.reason !== undefined) throw new Refused(saga.reason)
      }
    }
  }

  #transaction<T>({ timeoutMs = ATTEMPT_MS }: StepLimits, work: (tx: Transaction) => Promise<T>): Promise<T> {
    // The function may have been called within a transaction of its caller, which has nothing to do with this one.
    return outside(() => this.#parts.concordat.transaction({ timeoutMs }, work))
  }

  async #callOnce<T>(
    step: string,
    { timeoutMs = ATTEMPT_MS }: StepLimits,
    work: (context: CallContext) => Promise<T> | T,
  ): Promise<T> {
    const { clock } = this.#parts
    const { name, id } = this.#saga
    const controller = new AbortController()
    const { signal } = controller
    const late = new Promise<never>((_, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason), { once: true })
    })
    late.catch(() => {})
    const timer = clock.after(timeoutMs, () =>
      controller.abort(new DOMException(`${step} took longer than ${timeoutMs} ms`, 'TimeoutError')),
    )
    try {
      return await Promise.race([outside(async () => work({ key: `${name}/${id}/${step}`, signal })), late])
    } finally {
      clock.cancel(timer)
    }
  }
}
