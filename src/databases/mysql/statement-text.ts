import { LEADING } from '../sql/index.ts'

const FIRST_WORD = new RegExp(`${LEADING}(\\w+)`)

/** A comment whose content MySQL or MariaDB executes from some version on. Dumps are full of them. */
const EXECUTABLE_COMMENT = /\/\*M?!\d*([\s\S]*?)(?:\*\/|$)/g

/**
 * The server sends no command tags, so they are read from the text. A second statement after the first is not detected.
 */
export function commandsOf(_result: unknown, text: string | undefined): readonly string[] {
  const word = text === undefined ? undefined : FIRST_WORD.exec(text)?.[1]
  return word === undefined ? [] : [word.toUpperCase()]
}

/**
 * The string by which a branch classifies a statement; it is never sent. Which executable comments run depends on the
 * server's version. So the SQL appears twice: with their content inlined, and with each as a separate statement.
 */
export function statementText(given: unknown): string | undefined {
  const sql = typeof given === 'string' ? given : (given as { sql?: unknown } | null)?.sql
  if (typeof sql !== 'string') return undefined
  const executed = sql.includes('/*') ? sql.replace(EXECUTABLE_COMMENT, ' $1 ') : sql
  return executed === sql ? sql : `${executed}\n;${sql.replace(EXECUTABLE_COMMENT, ';$1;')}`
}
