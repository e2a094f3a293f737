import type { Send, SqlKind } from '../../databases/sql/index.ts'
import { mysqlSend } from './mysql-send.ts'
import { type PostgresQuirks, postgresSend } from './postgres-send.ts'

const NO_QUIRKS: PostgresQuirks = { mayRecode: () => false, transformsRows: false }

/** Sends through a connection of any supported driver. Does not qualify table names. */
export function sendIn(kind: SqlKind, client: unknown, quirks: PostgresQuirks = NO_QUIRKS): Send {
  return kind === 'mysql' ? mysqlSend(client) : postgresSend(client, quirks)
}
