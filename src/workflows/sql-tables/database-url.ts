import { systemClock, withinTime } from '../../base/index.ts'
import { DriverMissingError, pgClientIn, ResourceMisconfiguredError, type Send } from '../../databases/sql/index.ts'
import { mysqlPoolSend } from './mysql-send.ts'
import { sendIn } from './table-sessions.ts'

/** A single connection from the driver's pool. */
interface Session {
  /** The driver's connection object. */
  readonly client: unknown
  run(text: string): Promise<unknown>
  release(): void
}

/** A database that an operator specified by its URL. */
export interface UrlDatabase {
  readonly kind: 'postgres' | 'mysql'
  /** The driver's pool. */
  readonly pool: unknown
  /** Sends through the pool, in autocommit mode. */
  readonly send: Send
  session(): Promise<Session>
  close(): Promise<unknown>
}

const KINDS = [
  ['postgres', /^postgres(?:ql)?:\/\//],
  ['mysql', /^(?:mysql|mariadb):\/\//],
] as const

/** A server that does not respond within this time counts as unreachable. */
const CONNECT_MS_MAX = 5_000

/**
 * Connects lazily, at the first statement.
 *
 * @param database replaces the one in the URL
 * @throws DriverMissingError, ResourceMisconfiguredError
 */
export async function openDatabaseUrl(url: string, connectionsMax = 1, database?: string): Promise<UrlDatabase> {
  const kind = KINDS.find(([, form]) => form.test(url))?.[0]
  // The URL may contain a password, so the message does not repeat it.
  if (kind === undefined) throw new ResourceMisconfiguredError('sagas', 'write its URL as postgres://… or mysql://…')
  return (kind === 'postgres' ? openPostgres : openMysql)(url, connectionsMax, database)
}

/** The same database, whose `send` has a time limit. The server also stops waiting for locks then. */
export function withTimeLimit(database: UrlDatabase, limitMs: number): UrlDatabase {
  const { kind } = database
  const limited: Send = async (...statement) => {
    const session = await database.session()
    try {
      await session.run(
        kind === 'postgres'
          ? `BEGIN; SET LOCAL statement_timeout = ${limitMs}`
          : `SET SESSION lock_wait_timeout = ${Math.ceil(limitMs / 1_000)}`,
      )
      return await sendIn(kind, session.client)(...statement)
    } finally {
      await session.run('ROLLBACK').finally(session.release)
    }
  }
  const late = (): Error => new Error(`no answer within ${limitMs} ms`)
  return { ...database, send: (...statement) => withinTime(systemClock, limitMs, limited(...statement), late) }
}

async function openPostgres(url: string, max: number, database?: string): Promise<UrlDatabase> {
  const pg = await import(/* webpackIgnore: true */ 'pg').catch(() => undefined)
  if (pg === undefined) return openPostgresJs(url, max, database)
  const pool = new pg.default.Pool({
    connectionString: url,
    Client: pgClientIn(pg.default.Client, database),
    max,
    connectionTimeoutMillis: CONNECT_MS_MAX,
    keepAlive: true,
    keepAliveInitialDelayMillis: 10_000,
  })
  pool.on('error', () => {})
  // The pool does not listen to a connection while it is lent, and an unhandled error would end the process.
  pool.on('connect', (client) => client.on('error', () => {}))
  const session = async (): Promise<Session> => {
    const client = await pool.connect()
    return { client, run: (text) => client.query(text), release: () => client.release() }
  }
  return { kind: 'postgres', pool, send: sendIn('postgres', pool), session, close: () => pool.end() }
}

async function openPostgresJs(url: string, max: number, database?: string): Promise<UrlDatabase> {
  const js = await import(/* webpackIgnore: true */ 'postgres').catch(() => undefined)
  if (js === undefined) {
    throw new DriverMissingError('no PostgreSQL driver is installed; run "npm install pg" (or "npm install postgres")')
  }
  const sql = js.default(url, {
    ...(database !== undefined && { database }),
    max,
    connect_timeout: CONNECT_MS_MAX / 1000,
    onnotice: () => {},
  })
  const session = async (): Promise<Session> => {
    const client = await sql.reserve()
    return { client, run: (text) => client.unsafe(text), release: () => client.release() }
  }
  return { kind: 'postgres', pool: sql, send: sendIn('postgres', sql), session, close: () => sql.end({ timeout: 1 }) }
}

async function openMysql(url: string, connectionLimit: number, database?: string): Promise<UrlDatabase> {
  const mysql = await import(/* webpackIgnore: true */ 'mysql2/promise').catch((cause: unknown) => {
    throw new DriverMissingError('no MySQL driver is installed; run "npm install mysql2"', { cause })
  })
  const uri = url.replace(/^mariadb:/, 'mysql:')
  const pool = mysql.default.createPool({
    uri,
    ...(database !== undefined && { database }),
    connectionLimit,
    connectTimeout: CONNECT_MS_MAX,
  })
  const session = async (): Promise<Session> => {
    const client = await pool.getConnection()
    return { client, run: (text) => client.query(text), release: () => client.release() }
  }
  return { kind: 'mysql', pool, send: mysqlPoolSend(pool), session, close: () => pool.end() }
}
