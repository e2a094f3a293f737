import { classify, MYSQL_SYNTAX } from '../../sql/index.ts'

const PLAIN = /^(?:\(|(?:select|insert|update|delete|replace|with|show|do|xa recover)\b)/i

/** A statement of Concordat in the same session would change what these return. */
export const READS_LAST_RESULT = /\b(?:row_count|found_rows)\s*\(|@@(?:session\.)?(?:warning|error)_count/i

/** The server sends no command tags, so they are read from the text. */
export function commandsOf(_result: unknown, text: string | undefined): readonly string[] {
  if (text === undefined) return []
  return classify(text, MYSQL_SYNTAX).statements.map(({ verb }) => verb.toUpperCase())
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
