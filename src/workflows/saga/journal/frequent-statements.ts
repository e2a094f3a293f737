import { DURABLE } from '../../../databases/postgres/index.ts'
import type { SqlKind } from '../../../databases/sql/index.ts'
import { frequent } from '../../../databases/sql/index.ts'
import { DIVERGED, sagaColumns } from './saga-rows.ts'
import { OPEN, type SagaTables } from './tables.ts'

/** The statements that every saga sends. The methods of `SagaJournal` document them. */
export function frequentStatements(kind: SqlKind, { saga, step, now, lock, insertNew }: SagaTables) {
  const owned = 'name = ? AND id = ? AND epoch = ?'
  const begin = insertNew(
    `${saga} (name, id, state, input, epoch, runner, begun_ms, changed_ms)`,
    `VALUES (?, ?, 'running', ?, 1, ?, ${now}, ${now})`,
  )
  // The fence: the statement that writes a receipt also locks the saga's row and checks its epoch.
  const addStep = (condition: string): string =>
    insertNew(
      `${step} (name, id, step, place, state, has_undo, result)`,
      `SELECT name, id, ?, ?, ?, ?, ? FROM ${saga} WHERE ${condition} ${lock}`,
    )
  // These end a saga, and commit by themselves.
  const durably = kind === 'postgres' ? ` RETURNING ${DURABLE}` : ''
  const returns = `UPDATE ${saga} SET state = ?, result = ?, changed_ms = ${now} WHERE ${owned} AND problem IS NULL`
  const countEnded = `SELECT count(*) FROM ${step} WHERE name = ? AND id = ? AND state <> 'begun'`
  return {
    begin: frequent(kind === 'postgres' ? `${begin} RETURNING begun_ms` : begin),
    find: frequent(`SELECT ${sagaColumns(now)} FROM ${saga} s WHERE name = ? AND id = ?`),
    steps: frequent(
      `SELECT step, place, state, has_undo, result FROM ${step} WHERE name = ? AND id = ? ORDER BY place`,
    ),
    take: frequent(`UPDATE ${saga} SET epoch = epoch + 1, runner = ?, changed_ms = ${now},
      problem = CASE state WHEN '${DIVERGED}' THEN NULL ELSE problem END, state = CASE state WHEN 'turning' THEN state ELSE 'running' END
      WHERE ${owned} AND state IN (${OPEN}, 'waiting', '${DIVERGED}')`),
    addStep: frequent(addStep(`${owned} AND problem IS NULL`)),
    addRefusal: frequent(addStep(owned)),
    changeStep: frequent(`UPDATE ${step} SET state = ?, result = ? WHERE name = ? AND id = ? AND step = ? AND state <> ?
      AND EXISTS (SELECT 1 FROM ${saga} WHERE ${owned} ${lock})`),
    return: frequent(returns),
    countEnded: frequent(countEnded),
    // Counts and updates in one statement. Not for InnoDB, which would lock the counted rows and wait for those of the
    // adjacent saga.
    returnCounting: kind === 'postgres' ? frequent(`${returns} AND (${countEnded}) >= ?${durably}`) : undefined,
    change: frequent(
      `UPDATE ${saga} SET state = ?, result = ?, problem = ?, changed_ms = ${now} WHERE ${owned}${durably}`,
    ),
  }
}
