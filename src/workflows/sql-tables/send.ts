import type { SqlKind } from '../../databases/sql/dialect.ts'
import { mysqlSend } from './mysql-send.ts'
import { type PostgresQuirks, postgresSend } from './postgres-send.ts'
import type { Send } from './statement.ts'

const NO_QUIRKS: PostgresQuirks = { mayRecode: () => false, transformsRows: false }

/** Sends through a connection of any supported driver. Leaves the names of tables as they are. */
export function sendIn(kind: SqlKind, client: unknown, quirks: PostgresQuirks = NO_QUIRKS): Send {
  return kind === 'mysql' ? mysqlSend(client) : postgresSend(client, quirks)
}
