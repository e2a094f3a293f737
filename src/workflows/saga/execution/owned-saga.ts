import { withCauses } from '../../../base/index.ts'
import { CoordinatorUnavailableError, RequestRefusedError, TransactionAbortedError } from '../../../client/index.ts'
import type { Send } from '../../../databases/sql/index.ts'
import { isOutcomeUnknown } from '../../sql-tables/index.ts'
import { NotWritten, Refused, SagaTablesError, UnreportedCall } from '../errors.ts'
import { FUNCTION, type Note, rowOf, type StepNote, stepNote, stepNoteIn } from '../journal/notes.ts'
import type { EventRow } from '../journal/saga-rows.ts'
import {
  type Owned,
  type SagaEnd,
  type SagaHistory,
  type SagaState,
  type StepRow,
  type StepState,
  UNCONFIRMED,
} from '../journal/saga-rows.ts'
import { Receipts } from '../replay/receipts.ts'
import { truncated } from '../replay/stored-error.ts'
import type { SagaRunParts } from '../runner/runner-parts.ts'
import type { CodeChanges } from '../saga.ts'
import { never } from '../signal.ts'
import { CommitBarrier } from './commit-barrier.ts'
import type { RetryPacer } from './retry-pacer.ts'

/**
 * The state of a saga while one runner owns it: its epoch, receipts and notes, and why it compensates.
 *
 * 1. Each write is conditional on the epoch. After a takeover the write changes nothing, and the caller's promise stays
 *    pending forever.
 * 2. No method throws an error of the journal: each retries until the outage is over.
 */
export class OwnedSaga {
  readonly name: string
  readonly id: string
  readonly receipts: Receipts
  readonly pacer: RetryPacer
  readonly commits: CommitBarrier
  /** The resolved events and the notes, by name. */
  readonly events = new Map<string, EventRow>()
  /** How the saga ended, once this runner has committed that. */
  outcome: SagaEnd | undefined
  readonly #parts: SagaRunParts
  #appended: Promise<unknown> | undefined
  #epoch: number
  #reason: string | undefined
  /** What the function returned, as JSON. */
  #returned: string | undefined

  /** @param history read after this runner took ownership */
  constructor(parts: SagaRunParts, pacer: RetryPacer, { row, steps, events }: SagaHistory, changes: CodeChanges) {
    this.#parts = parts
    this.pacer = pacer
    this.name = row.name
    this.id = row.id
    this.#epoch = row.epoch
    this.#remember(events)
    // A running saga has a problem only if it was cancelled.
    this.#reason = row.state === 'turning' ? (this.noteOf(FUNCTION).reason ?? olderReason(row.problem)) : row.problem
    this.#returned = row.hasReturned ? row.result : undefined
    this.receipts = new Receipts(steps, changes)
    this.commits = new CommitBarrier(parts, pacer)
  }

  /** The fencing token for writes. */
  get owned(): Owned {
    return { name: this.name, id: this.id, epoch: this.#epoch }
  }

  /** Why the saga compensates, once it does. */
  get reason(): string | undefined {
    return this.#reason
  }

  /** Whether its function has returned. From then on it can't compensate, and reservations are confirmed. */
  get hasReturned(): boolean {
    return this.#returned !== undefined
  }

  /** Why no new step may begin. */
  get refusal(): string | undefined {
    return this.#reason ?? (this.hasReturned ? 'the saga has returned already' : undefined)
  }

  /** Makes the saga compensate: its function's next step throws a refusal with this reason. */
  beginCompensation(reason: string): void {
    if (this.hasReturned || this.#reason !== undefined) return
    this.#reason = truncated(reason)
    this.pacer.endRetries()
  }

  noteOf(step: string): StepNote {
    return stepNoteIn(this.events, step)
  }

  /** Stores a note. Resolves when it and all previously appended notes are stored. */
  append(note: Note | undefined): Promise<unknown> | undefined {
    if (note !== undefined)
      this.#appended = Promise.resolve(this.#appended).then(() => this.#write(async () => {}, { note }))
    return this.#appended
  }

  /** Changes the note of a step. */
  async annotate(step: string, change: Partial<StepNote>): Promise<void> {
    await this.#write(async () => {}, { note: stepNote({ ...this.noteOf(step), ...change }) })
  }

  /**
   * Adds the receipt of a step that has none, atomically with a change of its note.
   *
   * @throws NotWritten when the saga was cancelled
   */
  async addReceipt(row: StepRow, change: Partial<StepNote>): Promise<void> {
    const isThere = (): boolean => this.receipts.find(row.step) !== undefined
    const isCancelled = (): boolean => row.state === 'begun' && this.#reason !== undefined
    const write = (send: Send): Promise<void> => this.#parts.journal.addStep(send, this.owned, row)
    const note = stepNote({ ...this.noteOf(row.step), ...change })
    const isWritten = await this.#write(write, { note, isOver: () => isThere() || isCancelled() })
    if (isThere()) return
    if (!isWritten) throw new NotWritten()
    this.receipts.record(row)
  }

  /** Changes the receipt of a step, atomically with its note. */
  async changeReceipt(row: StepRow, state: StepState, result: string, change?: Partial<StepNote>): Promise<void> {
    const write = (send: Send): Promise<void> =>
      this.#parts.journal.changeStep(send, this.owned, row.step, state, result)
    const isOver = (): boolean => this.receipts.find(row.step)?.state === state
    const note = change && stepNote({ ...this.noteOf(row.step), ...change })
    if (await this.#write(write, { note, isOver })) this.receipts.record({ ...row, state, result })
  }

  async change(state: SagaState | typeof UNCONFIRMED, result: string, problem?: string): Promise<void> {
    // While the saga is stuck, `problem` also says what it is stuck on.
    const reason = state === 'turning' || state === 'stuck' ? this.#reason : undefined
    const note = reason === undefined ? undefined : stepNote({ ...this.noteOf(FUNCTION), reason })
    await this.#write((send) => this.#parts.journal.change(send, this.owned, state, result, problem), { note })
    if (state === 'done' || state === 'compensated') this.outcome = { state, result, problem }
  }

  /**
   * Records what the function returned.
   *
   * @param isOver whether nothing is left to confirm
   * @returns false if the saga was cancelled before the write
   */
  async return(result: string, isOver: boolean): Promise<boolean> {
    const ended = this.receipts.all.filter((row) => row.state !== 'begun').length
    const state = isOver ? 'done' : 'running'
    const write = (send: Send): Promise<void> => this.#parts.journal.return(send, this.owned, state, result, ended)
    const isWritten = await this.#write(write, { isOver: () => this.#reason !== undefined })
    if (isWritten) this.#returned = result
    if (isWritten && isOver) this.outcome = { state, result, problem: undefined }
    return isWritten
  }

  /** Ends a saga that has returned, when everything is confirmed. */
  async end(): Promise<void> {
    await this.change('done', this.#returned ?? '')
  }

  /** Marks the saga as stuck because a compensation or a confirmation can't proceed. */
  async stuck(problem: string): Promise<void> {
    this.#logStuck(problem)
    if (this.#returned !== undefined) return this.change(UNCONFIRMED, this.#returned, problem)
    await this.change('stuck', '', this.#reason === undefined ? problem : `${this.#reason}; but ${problem}`)
  }

  /**
   * Waits for the running attempts, then stops the saga as `DIVERGED`. If it was cancelled, the next run compensates it.
   *
   * @param rechecks false if only an operator may resume it
   */
  async diverge(problem: string, rechecks = true): Promise<never> {
    const { journal } = this.#parts
    this.pacer.close()
    await this.pacer.idle()
    if (await this.#access(() => journal.run((send) => journal.diverge(send, this.owned, problem, rechecks))))
      this.#logStuck(problem)
    return this.#abandon()
  }

  /**
   * Reads an event. If it is unresolved, records that the saga is waiting for it.
   *
   * @param withinMs the event's timeout
   * @throws Refused if the saga is compensating
   */
  async listen(event: string, withinMs: number | undefined): Promise<EventRow> {
    const { journal } = this.#parts
    const timeoutMessage = `no answer to ${JSON.stringify(event)} came within ${withinMs} ms`
    for (;;) {
      const row = await this.#access(() =>
        journal.run((send) => journal.events.listen(send, this.owned, event, withinMs, timeoutMessage)),
      )
      if (row !== undefined && row.state !== 'awaited') {
        // The transaction that sent the event may have other branches, which `refresh` waits for.
        if (row.state === 'told') await this.refresh()
        this.events.set(event, row)
        return row
      }
      if (this.refusal !== undefined) throw new Refused(this.refusal)
      await this.pacer.unlessClosing()
      if (row !== undefined) return row
      await this.refresh()
    }
  }

  /**
   * Suspends the saga until one of `events` is resolved, and gives up ownership.
   *
   * @param untilMs the time at which it wakes regardless of the events
   * @returns false if it can continue immediately
   */
  async suspend(events: readonly string[], untilMs: number | undefined, order: Note | undefined): Promise<boolean> {
    const { journal, failures } = this.#parts
    this.pacer.halt()
    try {
      return await journal.run(async (send) => {
        const isSuspended = await journal.suspend(send, this.owned, events, untilMs)
        if (isSuspended && order !== undefined) await journal.events.putNote(send, this.name, this.id, order)
        // Delete the commit notes that were already verified, so that the next run needs no coordinator.
        if (isSuspended)
          for (const note of this.commits.passed) await journal.events.forget(send, this.name, this.id, note)
        return isSuspended
      })
    } catch (error) {
      // This runner still owns the saga, and picks it up again at its next poll.
      failures.warn('a saga could not be suspended', error, { saga: this.name, id: this.id })
      return false
    }
  }

  /**
   * Rereads the saga: a parallel step may have incremented the epoch, or the response to a commit may have been lost.
   */
  async refresh(): Promise<void> {
    const { journal, runner, onReplaced } = this.#parts
    const known = this.receipts.all
    const history = await this.#access(() => journal.read((send) => journal.history(send, this.name, this.id)))
    if (history?.row.runner !== runner) onReplaced()
    const stored = new Receipts(history?.steps ?? [])
    if (history?.row.runner !== runner || known.some((receipt) => stored.lacks(receipt))) return this.#abandon()
    const { row, steps, events } = history
    this.#epoch = row.epoch
    if (row.state === 'running' && row.problem !== undefined) this.beginCompensation(row.problem)
    await this.commits.pass(events)
    this.#remember(events)
    // Keep the receipts that a parallel step updated while this method was waiting: they are newer.
    for (const step of steps)
      if (this.receipts.find(step.step) === known.find((each) => each.step === step.step)) this.receipts.record(step)
  }

  /**
   * S14: a promoted standby may lack commits that this runner remembers. In that case this never resolves: the saga
   * must not end, but run again from its stored state.
   */
  async verifyDurable(receipts: readonly StepRow[]): Promise<void> {
    if (receipts.length === 0) return
    const { journal } = this.#parts
    const stored = new Receipts(await this.#access(() => journal.runPlain((send) => journal.steps(send, this.owned))))
    if (receipts.some(({ step, state }) => stored.find(step)?.state !== state)) await this.#abandon()
  }

  /**
   * If `thrown` leaves the outcome of a commit unknown, determines it and updates the receipts. Incrementing the epoch
   * either waits for that commit or prevents it.
   */
  async resolveUnknown(thrown: unknown): Promise<void> {
    if (!isOutcomeUnknown(thrown instanceof UnreportedCall ? thrown.cause : thrown)) return
    const { journal, runner } = this.#parts
    await this.#access(() => journal.run((send) => journal.take(send, this.owned, runner)))
    await this.refresh()
  }

  /**
   * Whether a failure is not the step's fault: the journal or the coordinators are down, or deny this process access.
   */
  async isOutage(thrown: unknown): Promise<boolean> {
    const isNotOfStep = (error: object): boolean =>
      error instanceof SagaTablesError ||
      error instanceof CoordinatorUnavailableError ||
      (error instanceof RequestRefusedError && error.refusal === 'ACCESS_DENIED') ||
      (error instanceof TransactionAbortedError && error.reason === 'unavailable')
    if (isOutcomeUnknown(thrown) || [...withCauses(thrown)].some(isNotOfStep)) return true
    return !(await this.#parts.journal.isReachable(this.owned))
  }

  #remember(events: readonly EventRow[]): void {
    for (const row of events) if (row.state !== 'awaited') this.events.set(row.event, row)
  }

  #logStuck(problem: string): void {
    this.#parts.logger.error({ saga: this.name, id: this.id, problem }, 'a saga is stuck and needs an operator')
  }

  #abandon(): Promise<never> {
    this.pacer.halt()
    return never()
  }

  #access<T>(work: () => Promise<T>): Promise<T> {
    return this.pacer.throughOutages('a statement in the journal', work)
  }

  /**
   * Retries a write for as long as this runner owns the saga. @returns false if `isOver` reports that the write is no
   * longer needed
   */
  async #write(write: (send: Send) => Promise<void>, { note, isOver }: WriteOptions = {}): Promise<boolean> {
    const { journal } = this.#parts
    const withNote = async (send: Send): Promise<void> => {
      await write(send)
      await journal.events.putOwnedNote(send, this.owned, note!)
    }
    const attempt = (): Promise<void> => (note === undefined ? journal.runPlain(write) : journal.run(withNote))
    while (!(await this.#access(() => isWritten(attempt())))) {
      await this.refresh()
      if (isOver?.() === true) return false
    }
    if (note !== undefined) this.events.set(note.note, rowOf(note))
    return true
  }
}

interface WriteOptions {
  readonly note?: Note | undefined
  readonly isOver?: () => boolean
}

function isWritten(write: Promise<void>): Promise<boolean> {
  return write.then(
    () => true,
    (thrown: unknown) => {
      if (thrown instanceof NotWritten) return false
      throw thrown
    },
  )
}

/** Up to 0.5.0, the reason for compensating was stored only in `problem`, where it precedes what the saga was stuck on. */
function olderReason(problem = 'it is compensating'): string {
  return problem.replace(/; but (?:step .+? can't be compensated: |its code no longer reaches )[\s\S]*$/, '')
}
