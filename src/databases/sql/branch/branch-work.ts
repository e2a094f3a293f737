import { toError } from '../../../base/index.ts'
import { ambientTransaction } from '../context/context.ts'
import { type BranchEscapedError, BranchStatementRefusedError, UnsafeCallError } from '../errors.ts'
import { sayRetryable } from '../retryable.ts'
import type { SqlFacts } from '../text/classify.ts'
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

const SAVEPOINT_COMMANDS = new Set(['SAVEPOINT', 'RELEASE', 'ROLLBACK'])

/** Tracks what the application's statements did in a branch, as far as their SQL and results show. */
export class BranchWork {
  readonly #rules: StatementRules
  readonly #syntax: Syntax | undefined
  readonly #waitingSenders: () => readonly unknown[]
  #state: WorkState = SOUND
  #mayHaveWritten = false
  #affectsOthers = false
  #changesSession = false
  #changesSyntax = false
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

  /** @param waitingSenders see `SavepointOwners` */
  constructor(rules: StatementRules, waitingSenders: () => readonly unknown[] = () => [], syntax = rules.syntax) {
    this.#syntax = syntax
    this.#waitingSenders = waitingSenders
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
   * @param text the SQL, if it is known
   * @param isOfScope see `Statement`
   */
  succeeded(commands: readonly string[], text: string | undefined, isOfScope = false, sender?: unknown): void {
    if (commands.length === 0 || !commands.every((tag) => READING_COMMANDS.has(tag))) this.#mayHaveWritten = true
    if (commands.includes('ROLLBACK')) this.rollbacks += 1
    if (text === undefined || !commands.some((tag) => SAVEPOINT_COMMANDS.has(tag))) return
    const { savepoints } = this.factsOf(text)
    for (const event of savepoints) this.#apply(event)
    if (isOfScope) return
    const hasParallelWork = ambientTransaction()?.hasParallelWork() === true
    for (const event of savepoints) {
      this.savepoint = nextSavepoint(this.savepoint, event, hasParallelWork)
      this.owners ??= new SavepointOwners()
      const lostWork = this.owners.noteEvent(event, sender, this.#waitingSenders())
      if (lostWork !== undefined) this.poison(lostWork)
    }
  }

  poison(thrown: unknown): void {
    this.errors += 1
    sayRetryable(thrown, this.poisonedBy)
    const cause = toError(thrown)
    // A refusal shows a mistake in the program, which no savepoint can correct.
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
