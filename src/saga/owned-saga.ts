import { sleep, toError } from '../base/index.ts'
import { isOutcomeUnknown, type Send } from '../tables/index.ts'
import { NotWritten, Refused } from './errors.ts'
import type { EventRow } from './journal/event-table.ts'
import {
  type Owned,
  type SagaEnd,
  type SagaRow,
  type SagaState,
  type StepRow,
  type StepState,
  UNCONFIRMED,
} from './journal/saga-rows.ts'
import { reasonOf, withObstacle } from './problem.ts'
import { Receipts } from './receipts.ts'
import type { SagaRunParts } from './saga-run-parts.ts'
import { never, Signal } from './signal.ts'

const PAUSE_MS_MIN = 100
const PAUSE_MS_MAX = 5 * 60_000

/**
 * A saga in the hands of one runner: its epoch and receipts, and why it turns back. Each write names the epoch. When another runner has
 * taken the saga, the write changes nothing, and the caller's promise never settles: this runner does nothing more for it.
 */
export class OwnedSaga {
  readonly name: string
  readonly id: string
  readonly receipts: Receipts
  /** The last error after which something is tried again. */
  failure: Error | undefined
  /** How the saga ended, once this runner has committed that. */
  outcome: SagaEnd | undefined
  readonly #parts: SagaRunParts
  #epoch: number
  #reason: string | undefined
  /** What the function returned, as JSON. */
  #returned: string | undefined
  /** Ends the pauses between attempts. */
  readonly #turning = new Signal()
  readonly #closing = new Signal()
  readonly #halted = new Signal()

  /** @param row as it is since this runner took the saga */
  constructor(parts: SagaRunParts, row: SagaRow, steps: readonly StepRow[]) {
    this.#parts = parts
    this.name = row.name
    this.id = row.id
    this.#epoch = row.epoch
    // A running saga has a problem only if it was cancelled.
    this.#reason = reasonOf(row.problem) ?? (row.state === 'turning' ? 'it turned back' : undefined)
    this.#returned = row.hasReturned ? row.result : undefined
    this.receipts = new Receipts(steps)
  }

  /** What writes name, so that a runner that was replaced changes nothing. */
  get owned(): Owned {
    return { name: this.name, id: this.id, epoch: this.#epoch }
  }

  /** Why the saga turns back, once it does. */
  get reason(): string | undefined {
    return this.#reason
  }

  /** Whether its function has returned. From then on it can't turn back, and reservations are confirmed. */
  get hasReturned(): boolean {
    return this.#returned !== undefined
  }

  /** Why no new step may begin. */
  get refusal(): string | undefined {
    return this.#reason ?? (this.hasReturned ? 'the saga has returned already' : undefined)
  }

  /** Turns the saga back: its function hears the reason as a refusal of its next step. */
  turn(reason: string): void {
    if (this.hasReturned) return
    this.#reason ??= reason
    this.#turning.fire()
  }

  /** Resolves when this runner does nothing more for the saga. */
  get halted(): Promise<void> {
    return this.#halted.fired
  }

  /** Begins no more steps and attempts. Those under way may still be noted. */
  close(): void {
    this.#closing.fire()
  }

  /** This runner writes nothing more for the saga. */
  halt(): void {
    this.#closing.fire()
    this.#halted.fire()
  }

  /** Never resolves after `close()`: another runner begins what would come next. */
  async unlessClosing(): Promise<void> {
    if (this.#closing.isFired) await never()
  }

  /** Adds the receipt of a step that has none. @throws Refused when the saga was cancelled */
  async add(row: StepRow): Promise<void> {
    const isThere = (): boolean => this.receipts.find(row.step) !== undefined
    const isCancelled = (): boolean => row.state === 'begun' && this.#reason !== undefined
    const write = (send: Send): Promise<void> => this.#parts.journal.addStep(send, this.owned, row)
    const isWritten = await this.#write(write, () => isThere() || isCancelled())
    if (isThere()) return
    if (!isWritten) throw new Refused(this.#reason ?? '')
    this.receipts.note(row)
  }

  /** Changes the receipt of a step. */
  async note(row: StepRow, state: StepState, result: string): Promise<void> {
    const write = (send: Send): Promise<void> =>
      this.#parts.journal.changeStep(send, this.owned, row.step, state, result)
    const isThere = (): boolean => this.receipts.find(row.step)?.state === state
    if (await this.#write(write, isThere)) this.receipts.note({ ...row, state, result })
  }

  async change(state: SagaState | typeof UNCONFIRMED, result: string, problem?: string): Promise<void> {
    await this.#write((send) => this.#parts.journal.change(send, this.owned, state, result, problem))
    if (state === 'done' || state === 'compensated') this.outcome = { state, result, problem }
  }

  /**
   * Notes what the function returned.
   *
   * @param isOver whether nothing is left to confirm
   * @returns false when the saga was cancelled in the last moment
   */
  async return(result: string, isOver: boolean): Promise<boolean> {
    const ended = this.receipts.all.filter((row) => row.state !== 'begun').length
    const state = isOver ? 'done' : 'running'
    const write = (send: Send): Promise<void> => this.#parts.journal.return(send, this.owned, state, result, ended)
    const isWritten = await this.#write(write, () => this.#reason !== undefined)
    if (isWritten) this.#returned = result
    if (isWritten && isOver) this.outcome = { state, result, problem: undefined }
    return isWritten
  }

  /** Ends a saga that has returned, when everything is confirmed. */
  async end(): Promise<void> {
    await this.change('done', this.#returned ?? '')
  }

  async stuck(problem: string): Promise<void> {
    this.#parts.logger.error({ saga: this.name, id: this.id, problem }, 'a saga is stuck and needs a person')
    if (this.#returned !== undefined) return this.change(UNCONFIRMED, this.#returned, problem)
    await this.change('stuck', '', this.#reason === undefined ? problem : withObstacle(this.#reason, problem))
  }

  /**
   * Asks for an event, and notes that the saga waits for it.
   *
   * @param withinMs after this time it is late
   * @returns undefined while it is awaited
   * @throws Refused when the saga turns back
   */
  async hear(event: string, withinMs: number | undefined): Promise<EventRow | undefined> {
    const { journal } = this.#parts
    const lateWords = `no answer to ${JSON.stringify(event)} came within ${withinMs} ms`
    for (;;) {
      const heard = await journal.run((send) => journal.events.listen(send, this.owned, event, withinMs, lateWords))
      if (heard !== undefined && heard.state !== 'awaited') return heard
      if (this.refusal !== undefined) throw new Refused(this.refusal)
      await this.unlessClosing()
      if (heard !== undefined) return undefined
      await this.refresh()
    }
  }

  /**
   * Leaves the saga as a row that waits for one of these events.
   *
   * @param untilMs a time at which it runs again in any case
   * @returns false when it can go on at once
   */
  async rest(events: readonly string[], untilMs: number | undefined): Promise<boolean> {
    const { journal, logger } = this.#parts
    // From now on this runner writes nothing more for it.
    this.halt()
    try {
      return await journal.run((send) => journal.rest(send, this.owned, events, untilMs))
    } catch (error) {
      // The runner still has it, and looks after it again.
      logger.warn({ saga: this.name, id: this.id, err: toError(error) }, 'a saga could not be left waiting')
      return false
    }
  }

  /**
   * Reads the epoch and the receipts again: a step beside this one may have raised the epoch, and the answer to a commit may have been lost.
   */
  async refresh(): Promise<void> {
    const { journal, runner } = this.#parts
    const known = this.receipts.all
    const { row, steps } = await journal.runPlain(async (send) => ({
      row: await journal.look(send, this.name, this.id),
      steps: await journal.steps(send, this.owned),
    }))
    const stored = new Receipts(steps)
    if (row?.runner !== runner || known.some((receipt) => stored.lacks(receipt))) await this.#abandon()
    this.#epoch = row!.epoch
    if (row!.state === 'running' && row!.problem !== undefined) this.turn(row!.problem)
    for (const step of steps) this.receipts.note(step)
  }

  /**
   * S14: a standby that took over may lack commits that this runner remembers. Then the saga must not end, but run again from its tables.
   */
  async unlessLost(receipts: readonly StepRow[]): Promise<void> {
    if (receipts.length === 0) return
    const { journal } = this.#parts
    const stored = new Receipts(await journal.runPlain((send) => journal.steps(send, this.owned)))
    if (receipts.some(({ step, state }) => stored.find(step)?.state !== state)) await this.#abandon()
  }

  #abandon(): Promise<never> {
    this.halt()
    return never()
  }

  /**
   * Whether an error leaves open if a commit took effect. Raising the epoch waits for that commit, or prevents it. So afterwards the
   * receipts tell.
   */
  async isUnknown(thrown: unknown): Promise<boolean> {
    if (!isOutcomeUnknown(thrown)) return false
    const { journal, runner } = this.#parts
    await journal.run((send) => journal.take(send, this.owned, runner))
    await this.refresh()
    return true
  }

  /** Logs a failure, and waits until it is time for the next attempt. */
  async pauseAfter(what: string, thrown: unknown, failures: number): Promise<void> {
    if (this.#halted.isFired) await never()
    const { clock, random, logger } = this.#parts
    this.failure = toError(thrown)
    const details = { saga: this.name, id: this.id, failures, err: this.failure }
    const hint = failures === 1 ? '. If this is a no, throw Refused' : ''
    logger.warn(details, `${what} failed and is tried again${hint}`)
    const pauseMs = Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** Math.min(failures - 1, 20)) * (0.5 + random() / 2)
    // Compensations are no shorter for it, because the saga turned back before.
    const turning = this.#reason === undefined ? [this.#turning.fired] : []
    await Promise.race([sleep(clock, pauseMs), this.#closing.fired, ...turning])
    await this.unlessClosing()
  }

  /** Sends one statement that writes while the saga is this runner's. @param isOver whether that is needed no more. @returns false when it was not */
  async #write(write: (send: Send) => Promise<void>, isOver = (): boolean => false): Promise<boolean> {
    for (;;) {
      if (this.#halted.isFired) await never()
      try {
        await this.#parts.journal.runPlain(write)
        return true
      } catch (thrown) {
        if (!(thrown instanceof NotWritten)) throw thrown
        await this.refresh()
        if (isOver()) return false
      }
    }
  }
}
