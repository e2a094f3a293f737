import { MYSQL_SYNTAX, splitStatements, splitWithoutLiterals } from '../../sql/index.ts'

const FIRST_WORD = /^\w*/

/** In MariaDB, these run the statement that follows them. */
const PREFIX = /^(?:set\s+statement\b[\s\S]*?\bfor\b\s*|analyze\s+(?:format\s*=\s*\w+\s+)?)+/i

const PLAIN = /^(?:\(|(?:select|insert|update|delete|replace|with|show|do|xa recover)\b)/i

/** A statement of Concordat in the same session would change what these return. */
export const READS_LAST_RESULT = /\b(?:row_count|found_rows)\s*\(|@@(?:session\.)?(?:warning|error)_count/i
/** A comment whose content MySQL or MariaDB executes from some version on. Dumps are full of them. */
const EXECUTABLE_COMMENT = /\/\*M?!\d*([\s\S]*?)(?:\*\/|$)/g

/** The server sends no command tags, so they are read from the text. */
export function commandsOf(_result: unknown, text: string | undefined): readonly string[] {
  if (text === undefined) return []
  return splitStatements(text, MYSQL_SYNTAX).map((each) => FIRST_WORD.exec(withoutPrefix(each))![0].toUpperCase())
}

export function withoutLiterals(statement: string): string {
  return splitWithoutLiterals(statement, MYSQL_SYNTAX).join(';')
}

export function withoutPrefix(statement: string): string {
  return statement.replace(PREFIX, '')
}

/** Whether a statement can neither commit nor change `autocommit`. The server forbids both in functions and triggers. */
export function isPlain(statement: string): boolean {
  return PLAIN.test(statement)
}

/** The SQL in the first argument of `query`, `execute` or `prepare`. */
export function sqlOf(given: unknown): string | undefined {
  const sql = typeof given === 'string' ? given : (given as { sql?: unknown } | null)?.sql
  return typeof sql === 'string' ? sql : undefined
}

/**
 * The string by which a branch classifies a statement; it is never sent. Which executable comments run depends on the
 * server's version. So the SQL appears twice: with their content inlined, and with each as a separate statement.
 */
export function statementText(given: unknown): string | undefined {
  const sql = sqlOf(given)
  if (sql === undefined) return undefined
  const executed = sql.includes('/*') ? sql.replace(EXECUTABLE_COMMENT, ' $1 ') : sql
  return executed === sql ? sql : `${executed}\n;${sql.replace(EXECUTABLE_COMMENT, ';$1;')}`
}
