import {
  awake,
  type Clock,
  ConcordatError,
  InvalidOptionsError,
  scrubError,
  sleep,
  waitAtMost,
} from '../../base/index.ts'
import type { Transaction } from '../../client/index.ts'
import type { Send } from '../../databases/sql/index.ts'
import { assertOutsideTransaction, type JoinOptions } from '../sql-tables/index.ts'
import { assertNotInCheckMode } from './code-changes/check-mode.ts'
import {
  Refused,
  SagaCompensatedError,
  SagaOtherInputError,
  SagaPendingError,
  SagaStuckError,
  SagaTablesError,
} from './errors.ts'
import { FUNCTION, KEYS_NOTE, type Note, rowOf, stepNoteIn, VERSION_NOTE } from './journal/notes.ts'
import { assertSameId, type SagaJournal } from './journal/saga-journal.ts'
import type { SagaEnd, SagaHistory } from './journal/saga-rows.ts'
import { MISSING_TABLE_CODES } from './journal/tables.ts'
import { checkId, checkName, fromStoredJson, isSameJson, type Stored, toStoredJson, wellFormed } from './json-values.ts'
import type { OverrideAuthor, StepOverride } from './operator-tools/step-override.ts'
import { applyOverride } from './operator-tools/step-override.ts'
import { restoreRefusal } from './replay/stored-error.ts'
import type { SagaRunner } from './runner/saga-runner.ts'
import type { SagaOptions } from './saga.ts'

const WAIT_MS = 30_000
const POLL_MS_MIN = 10
const POLL_MS_MAX = 200

export interface DefinitionParts {
  /** The `Sagas` that created the definition, for `everyCrash`. */
  readonly sagas: object
  readonly journal: SagaJournal
  readonly runner: SagaRunner
  readonly clock: Clock
  readonly randomId: () => string
  /** The options of the current code, which `define` may replace. */
  readonly options: () => SagaOptions
}

/** A saga with its code, as `define` returns it. */
export class SagaDefinition<Input, Result> {
  readonly name: string
  readonly #parts: DefinitionParts

  /** @internal */
  constructor(name: string, parts: DefinitionParts) {
    this.name = name
    this.#parts = parts
  }

  /** @internal */
  get sagas(): object {
    return this.#parts.sagas
  }

  /**
   * Begins the saga, unless one with this id exists, and waits for its result.
   *
   * @param id your own idempotency key, such as an order number: calling again with the same id never repeats the work
   * @throws SagaCompensatedError if the saga failed permanently and was compensated
   * @throws SagaPendingError after `waitMs` (30,000); the saga continues
   * @throws SagaStuckError, SagaOtherInputError, SagaValueError
   */
  run(id: string, input: Input, { waitMs = WAIT_MS }: { readonly waitMs?: number } = {}): Promise<Stored<Result>> {
    return awake(this.#parts.clock, async () => {
      const { journal, runner } = this.#parts
      const [stored, text] = [this.#checkId(id), this.#checkInput(input)]
      if (Number.isNaN(Number(waitMs))) throw new InvalidOptionsError('waitMs', 'a number of milliseconds', waitMs)
      await this.#assertMayWriteAlone('run', 'begin')
      await runner.begin(this.name, stored, (owner) => journal.run((send) => this.#insert(send, stored, text, owner)))
      return this.#wait(stored, waitMs)
    })
  }

  /**
   * Begins the saga without waiting for it. In a transaction the saga begins if and only if that commits, and its first
   * step runs when every participant has committed.
   *
   * @returns false if a saga with this id exists
   * @throws SagaOtherInputError, SagaValueError, TransactionEndedError
   */
  async begin(id: string, input: Input, options?: JoinOptions): Promise<boolean> {
    const [stored, text] = [this.#checkId(id), this.#checkInput(input)]
    const insert = async (send: Send): Promise<boolean> =>
      (await this.#insert(send, stored, text, undefined)) !== undefined
    return this.#join('begin', stored, options, insert, () => this.#parts.journal.runOnce(insert))
  }

  /**
   * Cancels a running saga. It commits no new step from now on; its function receives `reason` as a refusal, and what
   * was done is compensated.
   *
   * @returns false when it has ended or is already compensating
   */
  async cancel(id: string, reason: string): Promise<boolean> {
    const stored = this.#checkId(id)
    if (typeof reason !== 'string' || reason === '') throw new InvalidOptionsError('reason', 'a string', reason)
    await this.#assertMayWriteAlone('cancel')
    const { journal, runner } = this.#parts
    const isCancelled = await journal.runOnce(
      journal.visibly((send) =>
        journal.operations.cancel(send, this.name, stored, wellFormed(reason).replaceAll('\0', '\uFFFD')),
      ),
    )
    runner.look()
    return isCancelled
  }

  /**
   * Sends the event that `saga.event(event)` waits for, even before the saga requests it or has begun. Only the first
   * data counts. In a transaction, the saga receives the event if and only if that transaction commits.
   *
   * @returns false if the saga has ended or was cancelled, or the event has different data or has timed out
   * @throws SagaValueError, TransactionEndedError
   */
  async tell(id: string, event: string, data?: unknown, options?: JoinOptions): Promise<boolean> {
    const stored = this.#checkId(id)
    checkName('event', event)
    const { journal } = this.#parts
    const text = toStoredJson(data, `the data of ${event}`)
    const tell = (send: Send): Promise<boolean> => journal.tell(send, this.name, stored, wellFormed(event), text)
    return this.#join('tell', stored, options, tell, () => journal.run(tell))
  }

  /** Resumes a stuck saga, for example after its code was fixed. @returns false if it is not stuck */
  async retry(id: string): Promise<boolean> {
    this.#checkId(id)
    await this.#assertMayWriteAlone('retry')
    const { journal, runner } = this.#parts
    const isStuck = await journal.runOnce(journal.visibly((send) => journal.operations.retry(send, this.name, id)))
    runner.look()
    return isStuck
  }

  /**
   * Skips the compensation or the confirmation of a stuck saga's step, because an operator has handled it manually. The
   * saga continues with the other steps.
   *
   * @throws SagaOverrideError if the saga is not stuck, or is not stuck on this step
   */
  skip(id: string, step: string, author: OverrideAuthor): Promise<void> {
    return this.#override(id, { action: 'skip', step }, author)
  }

  /**
   * Manually sets the result of a stuck saga's step, for example of a call whose result was lost or can't be stored. The saga resumes,
   * and the step's compensation or confirmation receives the result.
   *
   * @throws SagaOverrideError, SagaValueError
   */
  async answer(id: string, step: string, result: unknown, author: OverrideAuthor): Promise<void> {
    await this.#override(id, { action: 'answer', step, result: toStoredJson(result, `the result of ${step}`) }, author)
  }

  async #override(id: string, decision: StepOverride, author: OverrideAuthor): Promise<void> {
    this.#checkId(id)
    await this.#assertMayWriteAlone(decision.action)
    await applyOverride(this.#parts.journal, this.name, id, decision, author)
    this.#parts.runner.look()
  }

  async #assertMayWriteAlone(...call: Parameters<typeof assertOutsideTransaction>): Promise<void> {
    await assertOutsideTransaction(...call)
    await this.#parts.journal.assertOwner().catch(explainMissing)
  }

  /**
   * Runs `write` in the caller's transaction, or `alone` if there is none. Both return whether the saga has new work.
   */
  #join(
    name: string,
    id: string,
    options: JoinOptions | undefined,
    write: (send: Send) => Promise<boolean>,
    alone: () => Promise<boolean>,
  ): Promise<boolean> {
    const { journal, runner } = this.#parts
    const joined = async (send: Send, tx: Transaction | undefined): Promise<boolean> => {
      await journal.assertOwner(send)
      const isWritten = await write(send)
      if (tx === undefined || !isWritten) return isWritten
      journal.commitLast(tx, () => runner.look())
      await journal.noteCommit(tx, await journal.sendForHook(tx, send), { name: this.name, id })
      return true
    }
    const owned = (): Promise<boolean> => journal.assertOwner().then(alone)
    return journal.join({ name, options, joined, alone: () => owned().finally(() => runner.look()) })
  }

  /**
   * Called first by every method that may write, so it also enforces check mode. @returns the id as the database stores
   * it
   */
  #checkId(id: unknown): string {
    assertNotInCheckMode()
    checkId(id)
    return wellFormed(id)
  }

  #checkInput(input: Input): string {
    return toStoredJson(input, `the input of ${this.name}`)
  }

  /** The notes with which a new saga begins. */
  #firstNotes(): readonly Note[] {
    const { version } = this.#parts.options()
    return [
      ...(version === undefined ? [] : [{ note: VERSION_NOTE, number: version }]),
      { note: KEYS_NOTE, data: this.#parts.randomId() },
    ]
  }

  /** @returns undefined when the saga exists. @throws SagaOtherInputError, SagaValueError */
  async #insert(send: Send, id: string, text: string, runner: string | undefined): Promise<SagaHistory | undefined> {
    const { journal } = this.#parts
    const begun = await journal.begin(send, this.name, id, text, runner).catch(explainMissing)
    if (begun !== undefined) {
      const notes = this.#firstNotes()
      for (const note of notes) await journal.events.putNote(send, this.name, id, note)
      return { row: begun, steps: [], events: notes.map(rowOf) }
    }
    const row = await journal.find(send, this.name, id)
    if (row === undefined) await journal.assertVisible(send)
    else assertSameId(row, id)
    if (row === undefined || row.input === text) return undefined
    // Compare by value: an input that was read from a jsonb column, for example, may have its fields in a different
    // order.
    if (isSameJson(row.input, text)) return undefined
    const message = `${this.name} ${JSON.stringify(row.id)} was begun with another input. Use a different id for different work`
    throw new SagaOtherInputError(message)
  }

  async #wait(id: string, waitMs: number): Promise<Stored<Result>> {
    const { clock } = this.#parts
    const untilMs = clock.monotonicMs() + waitMs
    for (let pollMs = POLL_MS_MIN; ; pollMs = Math.min(POLL_MS_MAX, pollMs * 2)) {
      const { row, cause } = await this.#poll(id, Math.max(0, untilMs - clock.monotonicMs()))
      const what = `${this.name} ${JSON.stringify(id)}`
      if (row?.state === 'done') return fromStoredJson(row.result) as Stored<Result>
      if (row?.state === 'compensated') {
        const refusal = await this.#refusal(id, row.problem ?? '')
        throw new SagaCompensatedError(`${what} failed, and is compensated: ${refusal.message}`, {
          cause: refusal,
        })
      }
      if (row?.state === 'stuck') throw new SagaStuckError(`${what} needs an operator: ${row.problem}`)
      if (clock.monotonicMs() >= untilMs) throw await this.#pending(what, id, waitMs, row, cause)
      await sleep(clock, pollMs)
    }
  }

  /**
   * Restores the refusal that made the saga compensate, with the class and the causes of the error that its function
   * threw.
   */
  async #refusal(id: string, message: string): Promise<Refused> {
    const { journal, options } = this.#parts
    const rows = await journal.runPlain((send) => journal.events.all(send, this.name, id))
    const { refusal } = stepNoteIn(new Map(rows.map((row) => [row.event, row])), FUNCTION)
    // A cancellation may have come first.
    if (refusal?.message !== message) return new Refused(message)
    const restored = restoreRefusal(refusal, options(), () => {})
    return restored.cause instanceof Refused && restored.cause.message === message ? restored.cause : restored
  }

  /** Waits while the saga is running in this process. Then reads its row, unless it ended here. */
  async #poll(id: string, waitMs: number): Promise<{ readonly row: SagaEnd | undefined; readonly cause?: unknown }> {
    const { journal, runner, clock } = this.#parts
    const row = await waitAtMost(clock, Math.min(waitMs, WAIT_MS), runner.ended(this.name, id))
    if (row !== undefined) return { row }
    return journal.runPlain((send) => journal.find(send, this.name, id)).then((row) => ({ row }), ignoreTransient)
  }

  async #pending(what: string, id: string, waitMs: number, row: SagaEnd | undefined, lost: unknown): Promise<Error> {
    const { journal, runner } = this.#parts
    const thrown = row && runner.failureOf(this.name, id)
    const failure = thrown && scrubError(thrown)
    const version =
      row && (await journal.runPlain((send) => journal.codes.awaitedVersion(send, this.name, id)).catch(() => 0))
    const active = version ? `It waits for a process with version ${version} or higher` : 'It is still running'
    const now = failure === undefined ? active : `It is being retried after an error: ${failure.message}`
    const stored = row?.state === 'waiting' ? 'It is waiting for an event or a timer' : now
    const state = row === undefined ? "It can't be found in the journal" : stored
    const hint = runner.isStarted ? '' : '. This process runs no sagas: call start() here, or in another process'
    return new SagaPendingError(
      `${what} has not finished after ${waitMs} ms. ${state}. Run it again with this id to wait for it${hint}`,
      { cause: failure ?? lost },
    )
  }
}

function explainMissing(cause: Error & { readonly code?: unknown }): never {
  if (!MISSING_TABLE_CODES.has(cause.code)) throw cause
  throw new SagaTablesError(`the tables of the sagas are missing: ${cause.message}. Call start() first`, { cause })
}

/**
 * Swallows a transient error: the saga resumes when its database is back, so the caller can keep waiting. @throws any
 * other error
 */
function ignoreTransient(cause: unknown): { readonly row: undefined; readonly cause: unknown } {
  if (cause instanceof ConcordatError && cause.retryable) return { row: undefined, cause }
  throw cause
}
