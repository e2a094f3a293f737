import { randomUUID } from 'node:crypto'
import type { Run } from './shapes.ts'

const OTHER_ENGINE =
  "SELECT 1 FROM information_schema.engines WHERE transactions = 'YES' AND engine <> 'InnoDB' LIMIT 1"

/** The whole entry of a transaction, up to its statement. Any other format proves nothing. */
const ENTRY =
  /\n---TRANSACTION \d+, ACTIVE \d+ sec\n\d+ lock struct\(s\), heap size \d+, \d+ row lock\(s\)(, undo log entries \d+)?\nMySQL thread id .*\n$/

/**
 * Whether the session's transaction in MySQL has changed a row, also through a trigger or a function. Needs PROCESS.
 * `information_schema.innodb_trx` has the same number, but may be out of date.
 *
 * @returns undefined if the server does not show it, as for a transaction that has only taken share locks
 */
export async function hasUndoLog(run: Run): Promise<boolean | undefined> {
  // The output quotes the statements of all sessions, so their data must not be able to imitate this one.
  const statement = `SHOW /* ${randomUUID()} */ ENGINE INNODB STATUS`
  const [before, after] = String((await run(statement))[0]?.Status).split(statement)
  const entry = after === undefined ? null : ENTRY.exec(before!)
  if (entry === null) return undefined
  if (entry[1] !== undefined) return true
  // InnoDB knows nothing of a write to MyRocks, for example.
  return (await run(OTHER_ENGINE)).length === 0 ? false : undefined
}
