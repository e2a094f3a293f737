import { toError } from '../../../base/index.ts'
import { ambientTransaction } from '../context/context.ts'
import { type BranchEscapedError, BranchStatementRefusedError, UnsafeCallError } from '../errors.ts'
import { sayRetryable } from '../retryable.ts'
import type { Syntax } from '../text/split-statements.ts'
import { LEADING } from '../text/sql-text.ts'
import {
  effectsOf,
  endingIn,
  type StatementEffects,
  type StatementRules,
  statementsIn,
} from '../text/statement-effects.ts'
import { SavepointOwners } from './savepoint-owners.ts'
import { nextSavepoint, type Savepoint, type SavepointEvent } from './savepoints.ts'
import { nextWorkState, SOUND, type WorkEvent, type WorkState } from './work-state.ts'

/**
 * Command tags of statements that write only through functions, or not at all. The database is asked whether they
 * wrote.
 */
const READING_COMMANDS = new Set(['SELECT', 'SHOW', 'SET', 'SAVEPOINT', 'RELEASE', 'ROLLBACK', 'LOCK', 'LOCK TABLE'])

const SAVEPOINT_COMMANDS = new Set(['SAVEPOINT', 'RELEASE', 'ROLLBACK'])

const SAVEPOINT_STATEMENT = new RegExp(`${LEADING}(?<verb>savepoint|release|rollback)\\b`, 'i')

const NAME = '("[^"]*"|`[^`]*`|[\\w$]+)'
const SET = new RegExp(`\\bsavepoint(?<!\\b(?:to|release)\\s+savepoint)\\s+${NAME}`, 'i')
const RELEASE = new RegExp(`\\brelease\\s+(?:savepoint\\s+)?${NAME}`, 'i')
const ROLLBACK_TO = new RegExp(`\\brollback\\s+(?:(?:work|transaction)\\s+)?to\\s+(?:savepoint\\s+)?${NAME}`, 'i')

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
  classify(text: string | undefined): StatementEffects | undefined {
    if (text === undefined) {
      this.#affectsOthers ||= this.#rules.binding !== undefined
      return undefined
    }
    const effects = effectsOf(text, this.#rules, this.#syntax)
    this.#affectsOthers ||= effects.affectsOthers
    this.#changesSession ||= effects.changesSession
    this.#changesSyntax ||= effects.changesSyntax
    return effects
  }

  /** Whether SQL that was not refused may have ended the transaction. */
  mayHideEnd(text: string | undefined): boolean {
    return this.#changesSyntax && this.#rules.mayHideEnd?.(text ?? '') === true
  }

  /** The keyword of the first statement that would end the transaction. */
  endingIn(text: string): string | undefined {
    return endingIn(text, this.#rules, this.#syntax)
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
    this.#apply(savepointEvent(text))
    if (isOfScope) return
    const hasParallelWork = ambientTransaction()?.hasParallelWork() === true
    for (const statement of statementsIn(text, this.#syntax)) {
      const verb = SAVEPOINT_STATEMENT.exec(statement)?.groups?.verb?.toLowerCase()
      if (verb === undefined) continue
      const kind = verb === 'rollback' ? 'rollbackTo' : (verb as 'savepoint' | 'release')
      const event: SavepointEvent = { kind, name: savepointEvent(statement).name }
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

export function savepointEvent(text: string): SavepointEvent {
  const [to, set] = [nameIn(ROLLBACK_TO, text), nameIn(SET, text)]
  // A string that sets a savepoint and rolls back to it undoes no earlier error.
  if (to !== undefined && (to !== set || text.search(ROLLBACK_TO) < text.search(SET)))
    return { kind: 'rollbackTo', name: to }
  return set === undefined ? { kind: 'release', name: nameIn(RELEASE, text) ?? '' } : { kind: 'savepoint', name: set }
}

/** Quotes and case are ignored. If two names differ only in these, a branch may abort unnecessarily. */
function nameIn(form: RegExp, text: string): string | undefined {
  return form.exec(text)?.[1]?.replace(/["`]/g, '').toLowerCase()
}
