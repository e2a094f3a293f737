import { toError } from '../../../base/index.ts'
import { ambientTransaction } from '../context/context.ts'
import { refuse } from '../context/refuse.ts'
import { type BranchEscapedError, BranchStatementRefusedError, UnsafeCallError } from '../errors.ts'
import { sayRetryable } from '../retryable.ts'
import type { SavepointEvent, SqlFacts } from '../text/classify.ts'
import type { Effect } from '../text/effects.ts'
import type { Syntax } from '../text/lexer.ts'
import { factsOf, mayHideEnd, type StatementRules } from '../text/statement-rules.ts'
import { SavepointOwners } from './savepoint-owners.ts'
import { nextSavepoint, type Savepoint } from './savepoints.ts'
import { nextWorkState, SOUND, type WorkEvent, type WorkState } from './work-state.ts'

/**
 * Command tags of statements that write only through functions, or not at all. The database is asked whether they
 * wrote.
 */
const READING_COMMANDS = new Set(['SELECT', 'SHOW', 'SET', 'SAVEPOINT', 'RELEASE', 'ROLLBACK', 'LOCK', 'LOCK TABLE'])

/** Tracks what the application's statements did in a branch, as far as their SQL and results show. */
export class BranchWork {
  readonly #rules: StatementRules
  readonly #syntax: Syntax | undefined
  #state: WorkState = SOUND
  #mayHaveWritten = false
  #affectsOthers = false
  #changesSession = false
  #changesSyntax = false
  /** What the text of its statements shows. Followed only if it is set before the first one. */
  effect: Effect | undefined
  /** The number of errors so far, including cleared ones. */
  errors = 0
  /** The number of partial and full rollbacks. */
  rollbacks = 0
  /** Whether the driver was given a cursor, a stream or a query object that the queue does not wait for. */
  hasStreamed = false
  /** The innermost open savepoint. */
  savepoint: Savepoint | undefined
  /** Undefined until the first savepoint. */
  owners: SavepointOwners | undefined

  constructor(rules: StatementRules, syntax = rules.syntax) {
    this.#syntax = syntax
    this.#rules = rules
  }

  /** The first error, unless a savepoint cleared it or the work has escaped. */
  get poisonedBy(): Error | undefined {
    return this.#state.kind === 'sound' ? undefined : this.#state.cause
  }

  get escapedBy(): Error | undefined {
    return this.#state.kind === 'escaped' ? this.#state.cause : undefined
  }

  /** False only when every statement was a SELECT or the like. */
  get mayHaveWritten(): boolean {
    return this.#mayHaveWritten
  }

  /**
   * Whether a statement may have taken a lock or sent a notification. Other sessions rely on these, so the branch must
   * not end before the decision, although it wrote nothing.
   */
  get affectsOthers(): boolean {
    return this.#affectsOthers
  }

  /** Whether a statement may have changed the session for its next user. */
  get changesSession(): boolean {
    return this.#changesSession
  }

  /**
   * Classifies a statement before it is sent.
   *
   * @param text the SQL; undefined when it is unknown, so it may be anything
   */
  classify(text: string | undefined): SqlFacts | undefined {
    if (text === undefined) {
      this.#affectsOthers = true
      return undefined
    }
    const effects = this.factsOf(text)
    this.#affectsOthers ||= effects.affectsOthers
    this.#changesSession ||= effects.changesSession
    this.#changesSyntax ||= effects.changesSyntax
    return effects
  }

  /** Whether SQL that was not refused may have ended the transaction. */
  mayHideEnd(text: string | undefined): boolean {
    return this.#changesSyntax && mayHideEnd(text ?? '')
  }

  factsOf(text: string): SqlFacts {
    return factsOf(text, this.#rules, this.#syntax)
  }

  /**
   * @param commands command tags, if the driver reports them; without them the statement may have written
   * @returns what the statement did to savepoints
   */
  succeeded(commands: readonly string[], facts: SqlFacts | undefined): readonly SavepointEvent[] {
    if (commands.length === 0 || !commands.every((tag) => READING_COMMANDS.has(tag))) this.#mayHaveWritten = true
    if (commands.includes('ROLLBACK')) this.rollbacks += 1
    // A stream has no command tags, and may yet fail.
    const events = commands.length === 0 ? [] : (facts?.savepoints ?? [])
    for (const event of events) this.#apply(event)
    return events
  }

  /** Follows the application's savepoints. Call it in the async context of their sender. @param waiting see `SavepointOwners` */
  noteSavepoints(events: readonly SavepointEvent[], sender: object, waiting: readonly object[]): void {
    const hasParallelWork = ambientTransaction()?.hasParallelWork() === true
    this.owners ??= new SavepointOwners()
    for (const event of events) {
      this.savepoint = nextSavepoint(this.savepoint, event, hasParallelWork)
      const lostWork = this.owners.noteEvent(event, sender, waiting)
      if (lostWork !== undefined) refuse(lostWork, this)
    }
  }

  /** See `refuse`. No rollback to a savepoint clears this error, because it shows a mistake in the program. */
  abortWith(cause: Error): void {
    this.errors += 1
    this.#apply({ kind: 'error', cause, isFatal: true })
  }

  poison(thrown: unknown): void {
    this.errors += 1
    sayRetryable(thrown, this.poisonedBy)
    const cause = toError(thrown)
    // Its sender may have refused it, without aborting the branch.
    const isRefusal = cause instanceof BranchStatementRefusedError || cause instanceof UnsafeCallError
    this.#apply({ kind: 'error', cause, isFatal: isRefusal || this.#rules.isRecoverable?.(cause) === false })
  }

  /** Some of the work may be committed, whatever the outcome. */
  escape(cause: BranchEscapedError): void {
    this.#apply({ kind: 'escape', cause })
  }

  #apply(event: WorkEvent): void {
    this.#state = nextWorkState(this.#state, event)
  }
}
