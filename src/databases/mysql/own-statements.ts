// Makes Concordat's own statements independent of the settings of the application's sessions and pools. Sagas and messages import this
// file by name, so that they do not load the adapter.
import type { FieldShape, QueryOptions } from './shapes.ts'

/** Returns the rows that `overridesFor` takes. */
export const SHOW_SETTINGS =
  "SHOW SESSION VARIABLES WHERE Variable_name IN ('autocommit', 'transaction_isolation', 'tx_isolation')"

/** Does nothing. Its answer has the session's status flags. */
export const READ_STATUS = 'DO 0'

/** A ROLLBACK that ignores the setting `completion_type`. */
export const PLAIN_ROLLBACK = 'ROLLBACK AND NO CHAIN NO RELEASE'

/** Statements for the start and the end of Concordat's use of a session. Both are empty for the usual settings. */
export interface SessionOverrides {
  readonly apply: readonly string[]
  readonly restore: readonly string[]
}

/**
 * Two defaults of a pool are unsafe for Concordat's own statements:
 *
 * - With `autocommit = 0` a statement outside of a transaction never commits, and XA START fails after any read.
 * - At READ UNCOMMITTED a message or a witness row is visible before its transaction has committed.
 *
 * @param settings names and values
 */
export function overridesFor(settings: readonly (readonly unknown[])[]): SessionOverrides {
  const has = (name: RegExp, value: string): boolean =>
    settings.some(([found, set]) => name.test(String(found)) && String(set).toUpperCase() === value)
  const [apply, restore]: [string[], string[]] = [[], []]
  if (has(/^autocommit$/, 'OFF')) {
    // The SET would commit what an earlier user has abandoned.
    apply.push(PLAIN_ROLLBACK, 'SET SESSION autocommit = 1')
    restore.push('SET SESSION autocommit = 0')
  }
  if (has(/_isolation$/, 'READ-UNCOMMITTED')) {
    apply.push('SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED')
    restore.push('SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED')
  }
  return { apply, restore }
}

/** Ends a SELECT that must return all its rows, whatever `sql_select_limit` is. */
export const NO_LIMIT = 'LIMIT 18446744073709551615'

/** A query whose rows do not depend on the pool's options. */
export function ownQuery(sql: string): QueryOptions {
  return { sql, rowsAsArray: false, nestTables: false, typeCast: ownValue }
}

const NUMBERS: ReadonlySet<string> = new Set('TINY SHORT INT24 LONG LONGLONG YEAR FLOAT DOUBLE'.split(' '))

/**
 * Parses a value that one of Concordat's own statements returned, into a number or a string. Works on the raw bytes,
 * because the application may have configured its pool to convert values (`typeCast`, `bigNumberStrings`,
 * `dateStrings`).
 */
export function ownValue(field: FieldShape): unknown {
  const bytes = field.buffer()
  if (bytes === null) return null
  const text = Buffer.from(bytes).toString()
  return NUMBERS.has(field.type) ? Number(text) : text
}
