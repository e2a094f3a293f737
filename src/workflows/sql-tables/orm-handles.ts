import { InvalidOptionsError } from '../../base/index.ts'
import type { Send, SqlKind } from '../../databases/sql/index.ts'
import {
  LENDABLE,
  type Lendable,
  MYSQL_SYNTAX,
  POSTGRES_SYNTAX,
  refuse,
  type TransactionTracker,
  track,
  trackerOf,
} from '../../databases/sql/index.ts'
import { type MysqlConnection, mysqlSend } from './mysql-send.ts'
import { rawSqlSend } from './postgres-send.ts'
import { connectionThroughPrisma } from './prisma-mysql.ts'

/** The connection behind the handle of an ORM's or a driver's transaction. */
export interface HandleConnection {
  /** Does not qualify table names. */
  readonly send: Send
  /** The same object for all handles of one transaction. */
  readonly identity: object
  /** Undefined if the connection is hidden, or is a branch's session. */
  readonly tracker?: TransactionTracker | undefined
  /** The name of the database, if the connection is the session of a branch. */
  readonly branchOf?: string | undefined
  /** Whether the handle represents a single transaction that began with BEGIN. A driver's connection serves many. */
  readonly isSingleUse: boolean
}

interface KyselyConnection {
  executeQuery(query: object): Promise<{ readonly rows: object[]; readonly numAffectedRows?: bigint }>
}

/** The members by which handles are recognized. No ORM is imported. */
interface Handle {
  // MikroORM
  getTransactionContext?(): unknown
  // TypeORM
  readonly queryRunner?: unknown
  readonly isTransactionActive?: boolean
  connect?(): Promise<unknown>
  // Knex and Kysely
  readonly isTransaction?: boolean
  isCompleted?(): boolean
  readonly client?: { acquireConnection(): Promise<unknown> }
  getExecutor?(): { provideConnection<T>(use: (connection: KyselyConnection) => Promise<T>): Promise<T> }
  // Drizzle
  readonly session?: { readonly client?: unknown }
  readonly rollback?: unknown
  // Prisma
  readonly $connect?: unknown
  $queryRawUnsafe?(text: string, ...values: unknown[]): Promise<object[]>
  $executeRawUnsafe?(text: string, ...values: unknown[]): Promise<number>
  // Sequelize
  readonly afterCommit?: unknown
  readonly finished?: string
  // The drivers
  readonly unsafe?: unknown
  readonly savepoint?: unknown
  readonly release?: unknown
  readonly escapeLiteral?: unknown
  readonly beginTransaction?: unknown
  readonly connection?: object
  readonly [LENDABLE]?: Lendable
}

const SYNTAX = { postgres: POSTGRES_SYNTAX, mysql: MYSQL_SYNTAX }

const EXPECTED =
  "the handle of an open transaction in this database, such as the argument of an ORM's transaction callback"

/** @param what completes the error message after "but it is" */
export function refusedHandle(what: string): InvalidOptionsError {
  return new InvalidOptionsError('transaction', EXPECTED, undefined, what)
}

export const ENDED = 'one whose transaction has ended or has not begun'
export const OTHER_DATABASE = 'one of another database'
const ROOT = 'a pool or an ORM itself, which is in no transaction'

/**
 * Finds the connection of a handle. Statements go to the driver where the ORM reveals it, so that no plugin of the ORM
 * changes them.
 *
 * @param over makes the `Send` for a driver's connection
 * @throws InvalidOptionsError
 */
export async function connectionOf(
  given: unknown,
  kind: SqlKind,
  over: (client: unknown) => Send,
): Promise<HandleConnection> {
  if (given === null || (typeof given !== 'object' && typeof given !== 'function')) throw refusedHandle(String(given))
  const handle = given as Handle
  const inner = async (found: unknown): Promise<HandleConnection> => {
    if (found === undefined) throw refusedHandle(`${ROOT}, or ${ENDED}`)
    return { ...(await connectionOf(found, kind, over)), isSingleUse: true }
  }
  if (handle.$queryRawUnsafe !== undefined) return ofPrisma(handle as Required<Handle>, kind)
  if (handle.getTransactionContext !== undefined) return inner(handle.getTransactionContext())
  if ('queryRunner' in handle) return inner(handle.queryRunner)
  if (handle.isTransactionActive !== undefined) {
    if (!handle.isTransactionActive) throw refusedHandle(ENDED)
    // A query runner can run one transaction after another.
    return connectionOf(await handle.connect?.(), kind, over)
  }
  if (handle.getExecutor !== undefined) return ofKysely(handle as Required<Handle>, kind)
  if (handle.isTransaction === true && handle.isCompleted !== undefined) {
    if (handle.isCompleted()) throw refusedHandle(ENDED)
    return inner(await handle.client?.acquireConnection())
  }
  if (handle.afterCommit !== undefined) {
    if (handle.finished !== undefined) throw refusedHandle(ENDED)
    return inner(handle.connection)
  }
  if (handle.session?.client !== undefined && handle.rollback !== undefined) return inner(handle.session.client)
  return ofDriver(handle, kind, over)
}

function ofDriver(handle: Handle, kind: SqlKind, over: (client: unknown) => Send): HandleConnection {
  const isJs = typeof handle.unsafe === 'function'
  const isPostgres = isJs ? (handle.savepoint ?? handle.release) !== undefined : handle.escapeLiteral !== undefined
  if (!isPostgres && handle.beginTransaction === undefined) {
    const isRoot = ['query', 'transaction', 'begin', 'em'].some((member) => member in handle)
    throw refusedHandle(isRoot ? ROOT : 'not a handle of a supported ORM or driver')
  }
  if (isPostgres !== (kind === 'postgres')) throw refusedHandle(OTHER_DATABASE)
  const core = isPostgres ? handle : (handle.connection ?? handle)
  const lent = handle[LENDABLE]
  const tracker = lent !== undefined || isJs ? trackerOf(core) : track(core, SYNTAX[kind])
  return { send: over(handle), identity: core, tracker, branchOf: lent?.queue.resource, isSingleUse: false }
}

async function ofKysely(handle: Required<Handle>, kind: SqlKind): Promise<HandleConnection> {
  if (!handle.isTransaction) throw refusedHandle(ROOT)
  let connection: KyselyConnection
  try {
    connection = await handle.getExecutor().provideConnection(async (found) => found)
  } catch {
    throw refusedHandle(ENDED)
  }
  const execute = (sql: unknown, parameters: readonly unknown[]): ReturnType<KyselyConnection['executeQuery']> =>
    connection.executeQuery({ sql, parameters, query: { kind: 'RawNode' }, queryId: { queryId: 'concordat' } })
  // Kysely hands `sql` to mysql2 as it is, so it can carry the options of the query.
  const mysql: MysqlConnection = {
    query: async (options) => {
      const { rows, numAffectedRows } = await execute(options, [])
      return [numAffectedRows === undefined ? (rows as unknown[][]) : { affectedRows: Number(numAffectedRows) }]
    },
  }
  const send =
    kind === 'mysql'
      ? mysqlSend(mysql)
      : rawSqlSend({
          query: async (text, values) => (await execute(text, values)).rows,
          execute: async (text, values) => Number((await execute(text, values)).numAffectedRows ?? 0),
        })
  return { send, identity: connection, tracker: track(connection, SYNTAX[kind], 'executeQuery'), isSingleUse: true }
}

/** Without `protectPrisma()`, a query that is batched behind a failed one is not sent, and resolves with undefined. */
function unlessSkipped<T>(result: T): T {
  if (result !== undefined) return result
  throw refuse(
    'Prisma skipped a statement of Concordat, because a parallel query failed. Pass the client to protectPrisma().',
  )
}

/** Prisma itself refuses statements after the end of the transaction. */
function ofPrisma(handle: Required<Handle>, kind: SqlKind): HandleConnection {
  if (handle.$connect !== undefined) throw refusedHandle(ROOT)
  const query = (text: string, values: readonly unknown[] = []): Promise<object[]> =>
    handle.$queryRawUnsafe(text, ...values).then(unlessSkipped)
  const send =
    kind === 'mysql'
      ? mysqlSend(connectionThroughPrisma(query))
      : rawSqlSend({ query, execute: (text, values) => handle.$executeRawUnsafe(text, ...values).then(unlessSkipped) })
  return { send, identity: handle, isSingleUse: true }
}
