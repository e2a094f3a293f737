import { type MysqlOptions, mysql } from '../../databases/mysql/index.ts'
import { type PostgresOptions, postgres } from '../../databases/postgres/index.ts'
import {
  type AmbientTransaction,
  ambientTransaction,
  awaitsOutcome,
  DriverMissingError,
  type Method,
  type Resource,
  refuse,
  type SqlKind,
} from '../../databases/sql/index.ts'
import { assertShape, type Manager, unsupportedVersion } from './internals.ts'

export interface Driver {
  readonly config: { get(key: string): unknown }
  getConnection(type?: string): Connection
}

type Connection = Record<
  'close' | 'begin' | 'commit' | 'rollback' | 'getClient' | 'getNativeClient' | 'createKyselyDialect',
  Method
>

interface Broadcaster {
  readonly em?: Manager
  dispatchEvent(event: string, transaction: unknown): Promise<void>
}

type Pool = Record<'connect' | 'getConnection' | 'end', Method>
type Wrapped = Resource<unknown> & { readonly pool: Pool }

const DATABASES: Readonly<Record<string, SqlKind>> = { PostgreSqlConnection: 'postgres', MySqlConnection: 'mysql' }

/** The open transactions of MikroORM, each with the transaction in which it began. */
const open = new WeakMap<object, AmbientTransaction | undefined>()

/** Whether `context` is an open transaction of MikroORM that does not commit with `tx`. */
export function isSeparate(context: object | undefined, tx: AmbientTransaction): boolean {
  return context !== undefined && open.has(context) && open.get(context) !== tx
}

const parents = new WeakMap<object, object>()
const rolledBack = new WeakSet<object>()

/** Whether this transaction of MikroORM, or one around it, has rolled back. */
export function isRolledBack(context: object | undefined): boolean {
  return context !== undefined && (rolledBack.has(context) || isRolledBack(parents.get(context)))
}

/** @throws DriverMissingError unless `wrapConnection` can serve the driver */
export function assertConnection(driver: Driver): void {
  const connection = driver.getConnection('write')
  const database = databaseOf(connection)
  assertShape(connection, { getClient: 'function', getNativeClient: 'function', createKyselyDialect: 'function' })
  if (database === 'mysql' && typeof driver.config.get('password') === 'function')
    throw new DriverMissingError('mikroOrm() does not support a function as the password of MySQL. Pass a string.')
}

/** Makes the driver take its connections from a wrapped pool. They keep MikroORM's type parsers and the application's settings. */
export async function wrapConnection(driver: Driver, options: PostgresOptions | MysqlOptions): Promise<Wrapped> {
  const connection = driver.getConnection('write')
  const resource = await replacePool(driver, connection, options)

  const getClient = connection.getClient.bind(connection)
  const client: unknown = getClient()
  connection.getClient = () => {
    const tx = ambientTransaction()
    if (tx === undefined || getClient() === client) return getClient()
    throw refuse(`MikroORM has reconnected to "${resource.name}"; create a new instance instead`, tx)
  }
  // A replica has neither the transaction's writes nor its locks.
  const getConnection = driver.getConnection.bind(driver)
  driver.getConnection = (type) => getConnection(ambientTransaction() === undefined ? type : 'write')
  deferEvents(connection)
  return resource
}

function databaseOf(connection: object): SqlKind {
  for (let each = Object.getPrototypeOf(connection); each !== null; each = Object.getPrototypeOf(each)) {
    const { name } = each.constructor
    if (Object.hasOwn(DATABASES, name)) return DATABASES[name]!
  }
  throw new DriverMissingError(
    `mikroOrm() needs the driver @mikro-orm/postgresql or @mikro-orm/mysql, which also serves MariaDB, but got a ${connection.constructor.name}.`,
  )
}

/** Kysely's pool can't be replaced. So MikroORM creates a second one, and the first only forwards to it. */
async function replacePool(
  driver: Driver,
  connection: Connection,
  options: PostgresOptions | MysqlOptions,
): Promise<Wrapped> {
  const database = databaseOf(connection)
  const first: Pool = await connection.getNativeClient()
  const given = driver.config.get('driverOptions')
  await connection.createKyselyDialect(typeof given === 'function' ? given() : given)
  const second: Pool = await connection.getNativeClient()
  if (second === first) throw unsupportedVersion()
  const resource = (database === 'postgres' ? postgres : mysql)(second as never, options) as Wrapped
  const end = (pool: Pool): Promise<unknown> => new Promise((resolve) => pool.end(resolve))
  const take = database === 'postgres' ? 'connect' : 'getConnection'
  first[take] = (...args) => resource.pool[take](...args)
  await end(first)
  first.end = async (callback?: () => void) => callback?.()
  const close = connection.close.bind(connection)
  connection.close = async (...args) => {
    await close(...args)
    await end(second)
  }
  return resource
}

/**
 * Holds back the event at the end of an outermost MikroORM transaction that is a savepoint in a branch. Those of inner transactions are
 * about savepoints without Concordat too, and are not delayed.
 */
function deferEvents(connection: Connection): void {
  const owners = new WeakMap<object, ReturnType<typeof ambientTransaction>>()
  const begin = connection.begin.bind(connection)
  connection.begin = async (options?: { readonly ctx?: object }) => {
    const context: object = await begin(options)
    open.set(context, ambientTransaction())
    if (!options?.ctx) owners.set(context, ambientTransaction())
    else if (options.ctx !== context) parents.set(context, options.ctx)
    return context
  }
  for (const method of ['commit', 'rollback'] as const) {
    const end = connection[method].bind(connection)
    connection[method] = (context: object, broadcaster: Broadcaster | undefined, ...rest: unknown[]) => {
      open.delete(context)
      if (method === 'rollback') rolledBack.add(context)
      const tx = owners.get(context)
      if (tx === undefined || broadcaster === undefined || !isHeard(broadcaster))
        return end(context, broadcaster, ...rest)
      const later = (event: string) => () => broadcaster.dispatchEvent(event, context)
      const dispatchEvent = async (event: string): Promise<void> => {
        if (!event.startsWith('after')) return broadcaster.dispatchEvent(event, context)
        // The transaction has ended with this work unfinished, so it has aborted.
        if (tx.hooks === undefined) return later('afterTransactionRollback')()
        tx.hooks.afterCommit(later(event))
        tx.hooks.afterRollback(later('afterTransactionRollback'))
      }
      return end(context, Object.assign(Object.create(broadcaster), { dispatchEvent }), ...rest)
    }
  }
}

/** An event that is held back keeps its `EntityManager` and all of its entities alive. */
function isHeard({ em }: Broadcaster): boolean {
  return em === undefined || awaitsOutcome(em.getEventManager().getSubscribers())
}
