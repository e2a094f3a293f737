import { type Syntax, splitStatements } from './split-statements.ts'
import { BLANK, markStarts, START } from './sql-text.ts'

/** How to classify the statements of one kind of database. */
export interface StatementRules {
  /** Without it, only the first statement of a string is checked. */
  readonly syntax?: Syntax
  /** Matches the beginning of statements that would end the transaction. */
  readonly refused: RegExp
  /** Matches statements that may affect other sessions without writing anything; see `affectsOthers`. */
  readonly binding?: RegExp | undefined
  /** Matches statements that change the session only in this database; see `changesSession`. */
  readonly changing?: RegExp | undefined
  /** Whether the command tags show that a statement has ended the transaction, although its SQL was not refused. */
  readonly showsEnd?: (commands: readonly string[], text: string | undefined) => boolean
  /** Matches statements after which the server may read SQL in another way than `syntax` says. */
  readonly changesSyntax?: RegExp
  /** Whether the SQL ends the transaction in any of those ways. */
  readonly mayHideEnd?: (text: string) => boolean
  /** What the SQL does in another session, which commits by itself. For example, `calls dblink()`. */
  readonly remoteCallIn?: (text: string) => string | undefined
  /** Whether the driver's result of an insert proves that it has generated no id. */
  readonly isWithoutId?: (result: unknown) => boolean
  /** Whether rolling back to a savepoint undoes all effects of this error. Default: true. */
  readonly isRecoverable?: ((error: Error) => boolean) | undefined
}

/** What SQL may do besides reading and writing; see `BranchWork`. */
export interface StatementEffects {
  readonly affectsOthers: boolean
  readonly changesSession: boolean
  readonly changesSyntax: boolean
  /** The keyword of the first statement that would end the transaction. */
  readonly ending: string | undefined
  readonly remoteCall: string | undefined
}

/**
 * Statements whose effect outlives the transaction: settings and variables of the session, its temporary tables, locks
 * and subscriptions, the database and the user that it works as. PostgreSQL's `SET LOCAL` and `set_config(…, true)` end
 * with the transaction.
 *
 * In PostgreSQL the settings of a prepared transaction persist even if it is rolled back; in MySQL, those of every
 * transaction do.
 */
const CHANGES = new RegExp(
  [
    String.raw`(?:${START}|\b(?:begin|then|else|loop)\s+)set\b(?!${BLANK}(?:local|transaction|constraints|global|persist|statement)\b)`,
    String.raw`${START}(?:reset|listen|use|prepare|load|update\s+(?:pg_catalog\.)?pg_settings)\b`,
    String.raw`\bset_config\s*\((?![^()]*,\s*true\s*\))`,
    String.raw`\b(?:pg_(?:try_)?advisory_lock(?:_shared)?|get_lock)\s*\(`,
    String.raw`\b(?:create(?:\s+or\s+replace)?|into)\s+(?:(?:local|global)\s+)?temp(?:orary)?\s(?!(?:(?!\btemp(?:orary)?\s)[\s\S])*\bon\s+commit\s+drop\b)`,
    String.raw`\bwith\s+hold\b`,
    String.raw`@\S{1,80}\s*:=|\binto\s*@`,
  ].join('|'),
  'i',
)

export function statementsIn(text: string, syntax: Syntax | undefined): readonly string[] {
  return syntax === undefined ? [text] : splitStatements(text, syntax)
}

/**
 * Whether SQL may change its session for the next user. A function that does so inside is not seen.
 *
 * @param changing see `StatementRules`
 */
export function changesSession(text: string, changing?: RegExp): boolean {
  const marked = markStarts(text)
  return CHANGES.test(marked) || changing?.test(marked) === true
}

export function effectsOf(text: string, rules: StatementRules, syntax: Syntax | undefined): StatementEffects {
  return {
    affectsOthers: rules.binding?.test(text) === true,
    changesSession: changesSession(text, rules.changing),
    changesSyntax: rules.changesSyntax?.test(text) === true,
    ending: endingIn(text, rules, syntax),
    remoteCall: rules.remoteCallIn?.(text),
  }
}

export function endingIn(text: string, rules: StatementRules, syntax: Syntax | undefined): string | undefined {
  for (const statement of statementsIn(text, syntax)) {
    const match = rules.refused.exec(statement)
    if (match !== null) return match[1]?.toUpperCase() ?? 'this statement'
  }
  return undefined
}
