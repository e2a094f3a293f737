import { toError } from '../../../base/index.ts'
import { awaitEager, hasUnreportedCall, type Transaction } from '../../../client/index.ts'
import { detached, escapeIn, outside } from '../../../databases/sql/index.ts'
import { defaultTimeoutMs } from '../default-timeout.ts'
import { NotWritten, Refused, UnreportedCall, UnstoredResult } from '../errors.ts'
import { KEYS_NOTE, type StepNote } from '../journal/notes.ts'
import type { StepRow, StepState } from '../journal/saga-rows.ts'
import { toReason, toStoredJson } from '../json-values.ts'
import { confirmationOf } from '../replay/receipts.ts'
import { storeRefusal, truncated } from '../replay/stored-error.ts'
import type { SagaRunParts } from '../runner/runner-parts.ts'
import type { CallContext, CompensationContext, SagaOptions, StepLimits } from '../saga.ts'
import { compensationKeyOf, isHeaderValue, plainKey, uniqueKey } from './idempotency-keys.ts'
import type { OwnedSaga } from './owned-saga.ts'
import { refusalMessageOf } from './refusal.ts'

const ATTEMPT_MS = 30_000

/** Which follow-ups a step declares. */
export interface StepFollowUps {
  readonly hasUndo: boolean
  readonly hasConfirmation?: boolean
}

/** How `#retry` runs a step or a call. */
interface Attempts {
  /** The number of attempts that earlier runs started. */
  readonly started: number
  /** Runs attempt number `attempt`, and writes the receipt. */
  run(attempt: number): Promise<void>
  /** Whether a failure was caused by an outage, and so does not count as an attempt. */
  isOutage?(thrown: unknown): Promise<boolean>
  /**
   * Writes the receipt of a refusal.
   *
   * @param isCertain whether no attempt can have had an effect outside of transactions
   */
  refuse(reason: string, note: Partial<StepNote>, isCertain: boolean): Promise<void>
}

/** Runs the work of steps and calls, and of their compensations, and writes the receipts. */
export class StepRunner {
  readonly #parts: SagaRunParts
  readonly #saga: OwnedSaga
  readonly #options: SagaOptions
  /** The last attempt of each unfinished step or follow-up, because a response may still arrive after it has failed. */
  readonly #attempts = new Map<string, Transaction>()

  constructor(parts: SagaRunParts, saga: OwnedSaga, options: SagaOptions) {
    this.#parts = parts
    this.#saga = saga
    this.#options = options
  }

  /**
   * Runs `work` and writes its receipt in one transaction, or the receipt of its refusal.
   *
   * @throws Refused when the saga compensates
   */
  async transact<T>(
    step: string,
    { hasUndo, hasConfirmation = false }: StepFollowUps,
    work: (tx: Transaction) => Promise<T> | T,
    limits: StepLimits,
  ): Promise<void> {
    const { journal, onPoint } = this.#parts
    const saga = this.#saga
    const place = saga.receipts.nextPlace()
    const row = (state: StepState, result: string): StepRow => ({ step, place, state, hasUndo, result })
    const confirmation: StepRow = { step: confirmationOf(step), place, state: 'due', hasUndo: false, result: '' }
    await this.#retry(step, limits, {
      started: saga.noteOf(step).attempts ?? 0,
      run: async (attempts) => {
        if (limits.attempts !== undefined) await saga.annotate(step, { attempts })
        await this.#transaction(step, limits, async (tx) => {
          const result = await awaitEager(`step ${step}`, work(tx))
          const receipts = [row('done', toStoredJson(result, `the result of step ${step}`))]
          if (hasConfirmation) receipts.push(confirmation)
          await onPoint?.({ step, when: 'beforeReceipt' })
          const send = await journal.sendIn(tx)
          for (const receipt of receipts) await journal.addStep(send, saga.owned, receipt)
          return receipts
        })
      },
      isOutage: (thrown) => saga.isOutage(thrown),
      refuse: (reason, note) => saga.addReceipt(row('refused', reason), note),
    })
  }

  /** Runs `work` at least once, between two receipts. @throws Refused when the saga compensates */
  async call<T>(
    step: string,
    hasUndo: boolean,
    work: (context: CallContext) => Promise<T> | T,
    limits: StepLimits,
  ): Promise<void> {
    const saga = this.#saga
    const known = saga.receipts.find(step)
    const row: StepRow = known ?? { step, place: saga.receipts.nextPlace(), state: 'begun', hasUndo, result: '' }
    await this.#retry(step, limits, {
      started: known === undefined ? 0 : (saga.noteOf(step).attempts ?? 1),
      run: async (attempts) => {
        // The receipt is durable before the call starts, so that no crash can hide that it may have taken effect.
        if (attempts === 1) await saga.addReceipt(row, this.#keyNote(step))
        // An external call can't be fenced, so a retry first verifies that this runner still owns the saga.
        else if (limits.attempts !== undefined) await saga.annotate(step, { attempts })
        else await saga.refresh()
        const result = await this.#callOnce(step, limits, (signal) =>
          awaitEager(`call ${step}`, work({ key: this.#keyOf(step), signal })),
        )
        await this.#recordCall(step, row, 'done', storedResultOf(step, result))
      },
      refuse: (reason, note, isCertain) => saga.changeReceipt(row, isCertain ? 'refused' : 'gaveUp', reason, note),
    })
  }

  /** Runs the compensation of a step, and records it in the same transaction. */
  async undo(row: StepRow, compensate: (tx: Transaction) => unknown): Promise<void> {
    const confirmation = this.#saga.receipts.find(confirmationOf(row.step))
    const ends = [row, ...(confirmation === undefined ? [] : [confirmation])]
    await this.#runFollowUp(`undo ${row.step}`, compensate, 'undone', ends)
  }

  /** Confirms a reservation, and records it in the same transaction. @param row the receipt of the confirmation */
  async confirm(row: StepRow, confirm: (tx: Transaction) => unknown): Promise<void> {
    await this.#runFollowUp(`confirm ${row.step}`, confirm, 'done', [row])
  }

  /** Runs the compensation of a call, and records it afterwards. */
  async undoCall(
    row: StepRow,
    limits: StepLimits,
    compensate: (context: CompensationContext) => unknown,
  ): Promise<void> {
    const key = this.#keyOf(row.step)
    await this.#callOnce(row.step, limits, (signal) =>
      awaitEager(`undo ${row.step}`, compensate({ key, compensationKey: compensationKeyOf(key), signal })),
    )
    // The function saw a call without a result as refused in this run, and must see the same in later runs.
    const result = row.state === 'begun' ? toReason(this.#saga.reason ?? '') : row.result
    await this.#recordCall(`undo ${row.step}`, row, 'undone', result)
  }

  async #runFollowUp(
    point: string,
    work: (tx: Transaction) => unknown,
    state: StepState,
    rows: readonly StepRow[],
  ): Promise<void> {
    const { journal, onPoint } = this.#parts
    await this.#transaction(point, {}, async (tx) => {
      await awaitEager(point, work(tx))
      await onPoint?.({ step: point, when: 'beforeReceipt' })
      const send = await journal.sendIn(tx)
      for (const { step, result } of rows) await journal.changeStep(send, this.#saga.owned, step, state, result)
      return rows.map((row) => ({ ...row, state }))
    })
  }

  async #recordCall(point: string, row: StepRow, state: StepState, result: string): Promise<void> {
    const { onPoint } = this.#parts
    await onPoint?.({ step: point, when: 'beforeReceipt' })
    await onPoint?.({ step: point, when: 'beforeCommit' })
    await this.#saga.changeReceipt(row, state, result)
    await onPoint?.({ step: point, when: 'afterCommit' })
  }

  /** Repeats attempts until the step has a final receipt. @throws Refused when the saga compensates before that */
  async #retry(
    step: string,
    { attempts: limit = Number.POSITIVE_INFINITY }: StepLimits,
    attempts: Attempts,
  ): Promise<void> {
    const saga = this.#saga
    const refuse = (message: string, isCertain: boolean, thrown?: unknown): Promise<void> =>
      attempts.refuse(
        toReason(truncated(message)),
        { refusal: storeRefusal(message, thrown, this.#options) },
        isCertain,
      )
    if (attempts.started >= limit)
      return refuse(`${step} failed ${attempts.started} times: its process stopped during the last attempt`, false)
    for (let attempt = attempts.started + 1; ;) {
      try {
        return await saga.pacer.attempt(async () => {
          // The saga may have begun to compensate during the pause, or the wait for a slot.
          if (saga.reason !== undefined) throw new NotWritten()
          await attempts.run(attempt)
        })
      } catch (thrown) {
        if (thrown instanceof NotWritten) await saga.refresh()
        else await saga.resolveUnknown(thrown)
        if (saga.receipts.find(step)?.state === 'done') return
        if (thrown instanceof NotWritten) {
          if (saga.reason !== undefined) throw new Refused(saga.reason)
          continue
        }
        const escaped = escapeIn(thrown)
        if (escaped !== undefined) return this.#stopAfterEscape(step, escaped, `BRANCH_ESCAPED: ${escaped.message}`)
        if (thrown instanceof UnreportedCall)
          return this.#stopAfterEscape(step, thrown, `TXN_ABORTED: ${thrown.message}`)
        // A retry would repeat the call's effect, and fail in the same way.
        if (thrown instanceof UnstoredResult && saga.reason === undefined)
          return saga.diverge(truncated(thrown.message), false)
        const reason = refusalMessageOf(thrown)
        // A call may violate a constraint after it has taken effect. Only its own `Refused` says that it had none.
        if (reason !== undefined) return refuse(reason, attempt === 1 && thrown instanceof Refused, thrown)
        const counts = !(Number.isFinite(limit) && (await attempts.isOutage?.(thrown)))
        if (counts && attempt >= limit)
          return refuse(`${step} failed ${attempt} times: ${toError(thrown).message}`, false, thrown)
        if (saga.reason === undefined) await saga.pacer.pauseAfter(`step ${step}`, thrown, attempt - attempts.started)
        if (counts) attempt += 1
      }
    }
  }

  /** P10: part of the step may be committed without a receipt. A retry would repeat that part, and no compensation would cover it. */
  #stopAfterEscape(step: string, err: Error, problem: string): Promise<never> {
    const { name, id } = this.#saga
    this.#parts.logger.error({ saga: name, id, err }, `step ${step} escaped its transaction and is not retried`)
    return this.#saga.diverge(truncated(`step ${step} failed with ${problem}`), false)
  }

  /** Runs `work`, which returns the receipts that it has written. Resolves when every participant has committed. */
  async #transaction(
    point: string,
    { timeoutMs = defaultTimeoutMs(this.#parts.concordat, ATTEMPT_MS) }: StepLimits,
    work: (tx: Transaction) => Promise<readonly StepRow[]>,
  ): Promise<void> {
    const { concordat, journal, onPoint } = this.#parts
    const saga = this.#saga
    const mayHaveCommitted = (): boolean => hasUnreportedCall(this.#attempts.get(point))
    if (mayHaveCommitted()) throw new UnreportedCall(undefined)
    let distributed: Transaction | undefined
    const callback = async (tx: Transaction): Promise<readonly StepRow[]> => {
      this.#attempts.set(point, tx)
      const receipts = await work(tx)
      await journal.noteCommit(tx, await journal.sendIn(tx), saga.owned, () => {
        distributed = tx
      })
      await onPoint?.({ step: point, when: 'beforeCommit' })
      return receipts
    }
    // Detach from any transaction that the saga's caller has open.
    const receipts = await outside(() => concordat.transaction({ timeoutMs }, callback)).catch((thrown: unknown) => {
      throw mayHaveCommitted() ? new UnreportedCall(thrown) : thrown
    })
    this.#attempts.delete(point)
    if (distributed !== undefined) await saga.commits.passOwn(distributed)
    await onPoint?.({ step: point, when: 'afterCommit' })
    for (const receipt of receipts) saga.receipts.record(receipt)
  }

  /** A call that has begun keeps its key, whichever release chose it. */
  #keyOf(step: string): string {
    const saga = this.#saga
    return saga.noteOf(step).key ?? plainKey(saga.name, saga.id, step)
  }

  /** The note with the key of a new call. A saga without `KEYS_NOTE` keeps plain keys, even if its id needs encoding. */
  #keyNote(step: string): Partial<StepNote> {
    const { name, id, events } = this.#saga
    const plain = plainKey(name, id, step)
    const key = uniqueKey(name, id, step, events.get(KEYS_NOTE)?.data)
    const isOlder = !isHeaderValue(plainKey(name, id, '')) && !events.has(KEYS_NOTE)
    return key === plain || isOlder ? {} : { key }
  }

  async #callOnce<T>(
    step: string,
    { timeoutMs = ATTEMPT_MS }: StepLimits,
    work: (signal: AbortSignal) => Promise<T> | T,
  ): Promise<T> {
    await this.#saga.pacer.unlessHalted()
    const { clock } = this.#parts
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
      // Only the application's own `outside()` permits anything.
      return await Promise.race([detached(async () => work(signal)), late])
    } finally {
      clock.cancel(timer)
    }
  }
}

/** @throws UnstoredResult */
function storedResultOf(call: string, result: unknown): string {
  try {
    return toStoredJson(result, `the result of call ${call}`)
  } catch (error) {
    const advice =
      'The call has taken effect: supply its result with saga answer, or fix the code and repeat it with saga retry'
    throw new UnstoredResult(`${toError(error).message}. ${advice}`)
  }
}
