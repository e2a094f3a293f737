import { toError, withCauses } from '../../base/index.ts'
import { CoordinatorUnavailableError, RequestRefusedError, TransactionAbortedError } from '../../client/index.ts'
import type { Send } from '../../databases/sql/index.ts'
import { isOutcomeUnknown } from '../sql-tables/index.ts'
import { CommitBarrier } from './commit-barrier.ts'
import { NotWritten, Refused } from './errors.ts'
import { type Note, rowOf, type StepNote, stepNote, stepNoteIn } from './journal/notes.ts'
import type { EventRow } from './journal/saga-rows.ts'
import {
  type Owned,
  type SagaEnd,
  type SagaHistory,
  type SagaState,
  type StepRow,
  type StepState,
  UNCONFIRMED,
} from './journal/saga-rows.ts'
import type { Pacer } from './pacer.ts'
import { Receipts } from './receipts.ts'
import type { CodeChanges } from './saga.ts'
import type { SagaRunParts } from './saga-run-parts.ts'
import { never } from './signal.ts'
import { shortened } from './stored-error.ts'
import { reasonOf, withObstacle } from './stuck-reason.ts'

/**
 * A saga in the hands of one runner: its epoch, receipts and notes, and why it compensates.
 *
 * 1. Each write names the epoch. When another runner has taken the saga, the write changes nothing, and the caller's promise never settles.
 * 2. No method throws an error of the journal: each waits until the outage is over.
 */
export class OwnedSaga {
  readonly name: string
  readonly id: string
  readonly receipts: Receipts
  readonly pacer: Pacer
  readonly commits: CommitBarrier
  /** The events that are over, and the notes, by their names. */
  readonly events = new Map<string, EventRow>()
  /** How the saga ended, once this runner has committed that. */
  outcome: SagaEnd | undefined
  readonly #parts: SagaRunParts
  #appended: Promise<unknown> | undefined
  #epoch: number
  #reason: string | undefined
  /** What the function returned, as JSON. */
  #returned: string | undefined

  /** @param history as it is since this runner took the saga */
  constructor(parts: SagaRunParts, pacer: Pacer, { row, steps, events }: SagaHistory, changes: CodeChanges) {
    this.#parts = parts
    this.pacer = pacer
    this.name = row.name
    this.id = row.id
    this.#epoch = row.epoch
    // A running saga has a problem only if it was cancelled.
    this.#reason = reasonOf(row.problem) ?? (row.state === 'turning' ? 'it is compensating' : undefined)
    this.#returned = row.hasReturned ? row.result : undefined
    this.receipts = new Receipts(steps, changes)
    this.commits = new CommitBarrier(parts, pacer)
    this.#remember(events)
  }

  /** What writes name, so that a runner that was replaced changes nothing. */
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

  /** Makes the saga compensate: its function gets the reason as a refusal of its next step. */
  turn(reason: string): void {
    if (this.hasReturned || this.#reason !== undefined) return
    this.#reason = shortened(reason)
    this.pacer.endRetries()
  }

  noteOf(step: string): StepNote {
    return stepNoteIn(this.events, step)
  }

  /** Adds a note. Resolves when it is stored, and all that were added this way before it. */
  append(note: Note | undefined): Promise<unknown> | undefined {
    if (note !== undefined)
      this.#appended = Promise.resolve(this.#appended).then(() => this.#write(async () => {}, { note }))
    return this.#appended
  }

  /** Changes the note of a step. */
  async annotate(step: string, change: Partial<StepNote>): Promise<void> {
    await this.#write(async () => {}, { note: stepNote({ ...this.noteOf(step), ...change }) })
  }

  /** Adds the receipt of a step that has none, atomically with a change of its note. @throws NotWritten when the saga was cancelled */
  async add(row: StepRow, change?: Partial<StepNote>): Promise<void> {
    const isThere = (): boolean => this.receipts.find(row.step) !== undefined
    const isCancelled = (): boolean => row.state === 'begun' && this.#reason !== undefined
    const write = (send: Send): Promise<void> => this.#parts.journal.addStep(send, this.owned, row)
    const note = change && stepNote({ ...this.noteOf(row.step), ...change })
    const isWritten = await this.#write(write, { note, isOver: () => isThere() || isCancelled() })
    if (isThere()) return
    if (!isWritten) throw new NotWritten()
    this.receipts.note(row)
  }

  /** Changes the receipt of a step, atomically with its note. */
  async note(row: StepRow, state: StepState, result: string, change?: Partial<StepNote>): Promise<void> {
    const write = (send: Send): Promise<void> =>
      this.#parts.journal.changeStep(send, this.owned, row.step, state, result)
    const isOver = (): boolean => this.receipts.find(row.step)?.state === state
    const note = change && stepNote({ ...this.noteOf(row.step), ...change })
    if (await this.#write(write, { note, isOver })) this.receipts.note({ ...row, state, result })
  }

  async change(state: SagaState | typeof UNCONFIRMED, result: string, problem?: string): Promise<void> {
    await this.#write((send) => this.#parts.journal.change(send, this.owned, state, result, problem))
    if (state === 'done' || state === 'compensated') this.outcome = { state, result, problem }
  }

  /**
   * Records what the function returned.
   *
   * @param isOver whether nothing is left to confirm
   * @returns false when the saga was cancelled in the last moment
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

  /** Stops a saga whose compensation or confirmation can't go on. */
  async stuck(problem: string): Promise<void> {
    this.#logStuck(problem)
    if (this.#returned !== undefined) return this.change(UNCONFIRMED, this.#returned, problem)
    await this.change('stuck', '', this.#reason === undefined ? problem : withObstacle(this.#reason, problem))
  }

  /** Stops a saga whose code does not match its history, after its running attempts. If it was cancelled, the next run compensates it. */
  async diverge(problem: string): Promise<never> {
    const { journal } = this.#parts
    this.pacer.close()
    await this.pacer.idle()
    if (await this.#access(() => journal.run((send) => journal.diverge(send, this.owned, problem))))
      this.#logStuck(problem)
    return this.#abandon()
  }

  /**
   * Asks for an event, and records that the saga waits for it.
   *
   * @param withinMs after this time it is late
   * @throws Refused when the saga compensates
   */
  async listen(event: string, withinMs: number | undefined): Promise<EventRow> {
    const { journal } = this.#parts
    const lateWords = `no answer to ${JSON.stringify(event)} came within ${withinMs} ms`
    for (;;) {
      const heard = await this.#access(() =>
        journal.run((send) => journal.events.listen(send, this.owned, event, withinMs, lateWords)),
      )
      if (heard !== undefined && heard.state !== 'awaited') {
        // The transaction that told it may have other branches.
        if (heard.state === 'told') await this.refresh()
        this.events.set(event, heard)
        return heard
      }
      if (this.refusal !== undefined) throw new Refused(this.refusal)
      await this.pacer.unlessClosing()
      if (heard !== undefined) return heard
      await this.refresh()
    }
  }

  /**
   * Leaves the saga as a row that waits for one of these events.
   *
   * @param untilMs a time at which it runs again in any case
   * @returns false when it can go on at once
   */
  async rest(events: readonly string[], untilMs: number | undefined, order: Note | undefined): Promise<boolean> {
    const { journal, logger } = this.#parts
    this.pacer.halt()
    try {
      return await journal.run(async (send) => {
        const isResting = await journal.rest(send, this.owned, events, untilMs)
        if (isResting && order !== undefined) await journal.events.putNote(send, this.name, this.id, order)
        // So the next run needs no coordinator.
        if (isResting)
          for (const note of this.commits.passed) await journal.events.forget(send, this.name, this.id, note)
        return isResting
      })
    } catch (error) {
      // The runner still has it, and picks it up again.
      logger.warn({ saga: this.name, id: this.id, err: toError(error) }, 'a saga could not be left waiting')
      return false
    }
  }

  /** Reads the saga again: a step beside this one may have raised the epoch, and the answer to a commit may have been lost. */
  async refresh(): Promise<void> {
    const { journal, runner, onReplaced } = this.#parts
    const known = this.receipts.all
    const history = await this.#access(() => journal.runPlain((send) => journal.history(send, this.name, this.id)))
    if (history?.row.runner !== runner) onReplaced()
    const stored = new Receipts(history?.steps ?? [])
    if (history?.row.runner !== runner || known.some((receipt) => stored.lacks(receipt))) return this.#abandon()
    const { row, steps, events } = history
    this.#epoch = row.epoch
    if (row.state === 'running' && row.problem !== undefined) this.turn(row.problem)
    await this.commits.pass(events)
    this.#remember(events)
    // A step beside the caller may have moved on while this one waited.
    for (const step of steps)
      if (this.receipts.find(step.step) === known.find((each) => each.step === step.step)) this.receipts.note(step)
  }

  /**
   * S14: a standby that took over may lack commits that this runner remembers. Then the saga must not end, but run again from its tables.
   */
  async unlessLost(receipts: readonly StepRow[]): Promise<void> {
    if (receipts.length === 0) return
    const { journal } = this.#parts
    const stored = new Receipts(await this.#access(() => journal.runPlain((send) => journal.steps(send, this.owned))))
    if (receipts.some(({ step, state }) => stored.find(step)?.state !== state)) await this.#abandon()
  }

  /**
   * If an error leaves open whether a commit took effect, brings the receipts up to date. Raising the epoch waits for that commit, or
   * prevents it.
   */
  async resolveUnknown(thrown: unknown): Promise<void> {
    if (!isOutcomeUnknown(thrown)) return
    const { journal, runner } = this.#parts
    await this.#access(() => journal.run((send) => journal.take(send, this.owned, runner)))
    await this.refresh()
  }

  /** Whether a step has failed because the journal or the coordinators are down or refuse this process, and so through no fault of its own. */
  async isOutage(thrown: unknown): Promise<boolean> {
    const isOfCoordinators = (error: object): boolean =>
      error instanceof CoordinatorUnavailableError ||
      (error instanceof RequestRefusedError && error.refusal === 'ACCESS_DENIED') ||
      (error instanceof TransactionAbortedError && error.reason === 'unavailable')
    if (isOutcomeUnknown(thrown) || [...withCauses(thrown)].some(isOfCoordinators)) return true
    return !(await this.#parts.journal.isReachable(this.owned))
  }

  #remember(events: readonly EventRow[]): void {
    for (const row of events) if (row.state !== 'awaited') this.events.set(row.event, row)
  }

  #logStuck(problem: string): void {
    this.#parts.logger.error({ saga: this.name, id: this.id, problem }, 'a saga is stuck and needs a person')
  }

  #abandon(): Promise<never> {
    this.pacer.halt()
    return never()
  }

  #access<T>(work: () => Promise<T>): Promise<T> {
    return this.pacer.throughOutages('a statement in the journal', work)
  }

  /** Writes while the saga is this runner's. @returns false when `isOver` says that the write is not needed any more */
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
