import { classify, isOrdinary, keywordIn, type SqlFacts } from './classify.ts'
import { POSTGRES_SYNTAX, type Syntax } from './lexer.ts'

/** What a kind of transaction adds to the facts of its statements. */
export interface StatementRules {
  /** Default: PostgreSQL's. */
  readonly syntax?: Syntax
  /** Matches the `code` of further statements that count as an `ending`, and captures their keyword. */
  readonly refused?: RegExp
  /** Whether the command tags show that a statement has ended the transaction, although its SQL was not refused. */
  readonly showsEnd?: (commands: readonly string[], text: string | undefined) => boolean
  /** Whether rolling back to a savepoint undoes all effects of this error. Default: true. */
  readonly isRecoverable?: ((error: Error) => boolean) | undefined
}

/** Advice for error messages. */
export const LEVEL_OPTION = "ask for the level in transaction({ isolation: 'serializable' }, …)"

export function factsOf(text: string, rules: StatementRules, syntax = rules.syntax ?? POSTGRES_SYNTAX): SqlFacts {
  const facts = classify(text, syntax)
  const ending = facts.ending ?? (rules.refused && keywordIn(facts.readings, rules.refused))
  return ending === facts.ending ? facts : { ...facts, ending }
}

/** Whether admitted SQL ends the transaction if `standard_conforming_strings` has changed the meaning of backslashes. */
export function mayHideEnd(text: string): boolean {
  if (isOrdinary(text) || !text.includes('\\')) return false
  return [true, false].some((hasBackslashEscapes) => classify(text, { kind: 'postgres', hasBackslashEscapes }).ending)
}
