import type { AmbientTransaction, Method, Own, Resource } from '../../sql/index.ts'
import {
  ambience,
  ambientTransaction,
  type BorrowedConnection,
  BranchStatementRefusedError,
  borrow,
  detached,
  inTrackedScope,
  LEADING,
  LEVEL_OPTION,
  type Lender,
  levelStatement,
  runBorrowed,
} from '../../sql/index.ts'
import { sqlStateOf } from '../errors.ts'
import { isInCursor, onlyReads } from './cursor.ts'
import { commandsOf, queryText, relay } from './query.ts'
import type { JsHandler, JsQueryShape, JsReservedShape } from './shapes.ts'
import { type HandlerOf, type QueryRouter, tagged } from './tag-function.ts'

type Lease = BorrowedConnection<JsReservedShape>

/** The application's function, and the members with which its wrapper works in the surrounding transaction. */
interface Wrapped {
  readonly sql: object
  readonly resource: string
  readonly own: Own
}

/**
 * A postgres.js `sql` function whose queries, `begin`, `reserve` and `largeObject` work in the transaction around the
 * call. Outside of one it is the function itself.
 *
 * @param resource the resource of the same function
 */
export function ambientSql<Sql extends object>(sql: Sql, resource: Resource<unknown>): Sql {
  const lender: Lender<JsReservedShape> = {
    resource,
    send: sendText,
    commandsOf,
    answer: (command) =>
      Object.defineProperties([], { command: { value: command }, count: { value: null }, columns: { value: [] } }),
  }
  const sendIn =
    (tx: AmbientTransaction, handlerOf: HandlerOf): JsHandler =>
    (query) => {
      if (isInCursor(tx, resource.name)) return sendBesideCursor(query, handlerOf(sql as JsReservedShape))
      relay(query, handlerOf, (call) => runBorrowed(tx, lender, call))
    }
  const plain = sql as unknown as Record<'begin' | 'reserve' | 'notify' | 'largeObject', Method>
  const lend = async (tx: AmbientTransaction, what: string): Promise<Lease> => {
    if (isInCursor(tx, resource.name)) throw refusedInCursor(what)
    return borrow(tx, lender)
  }
  const reserve = async (tx: AmbientTransaction): Promise<object> => {
    const lease = await lend(tx, 'sql.reserve()')
    const release = (): void => lease.release()
    const begin = (...args: unknown[]): unknown => nested(wrapped, lease, args)
    const ends = { release, [Symbol.dispose]: release, [Symbol.asyncDispose]: release }
    return tagged(sql, resource.name, routerOver(wrapped, lease), { ...own, ...ends, begin, notify })
  }
  /**
   * The driver opens a large object in `sql.begin`, which it calls at once and keeps open until `close`. A savepoint
   * would hold up all other statements for that long, so the branch itself is that transaction.
   */
  const largeObject = (tx: AmbientTransaction, args: readonly unknown[]): unknown => {
    const { begin } = plain
    plain.begin = (work: Method) => work(tagged(sql, resource.name, (handlerOf) => sendIn(tx, handlerOf), own))
    try {
      return plain.largeObject(...args)
    } finally {
      plain.begin = begin
    }
  }
  const ambient =
    (method: keyof typeof plain, inside: (tx: AmbientTransaction, args: readonly unknown[]) => unknown) =>
    (...args: unknown[]): unknown => {
      const tx = ambientTransaction()
      return tx === undefined ? plain[method](...args) : inside(tx, args)
    }
  const own: Own = {
    begin: ambient('begin', (tx, args) =>
      uncancellable(lend(tx, 'sql.begin()').then((lease) => nested(wrapped, lease, args))),
    ),
    reserve: ambient('reserve', (tx) => uncancellable(reserve(tx))),
    largeObject: ambient('largeObject', largeObject),
    notify: ambient('notify', notify),
  }
  const wrapped: Wrapped = { sql, resource: resource.name, own }
  return tagged(
    sql,
    resource.name,
    (handlerOf, query) => {
      // A query belongs to the context in which it was created. Only if it was created before the transaction does the
      // context of its `await` count.
      const made = ambience()
      if (made === 'outside') return undefined
      return made === undefined ? undefined : noted(made, resource.name, query, sendIn(made, handlerOf))
    },
    own,
    (handlerOf, query) => {
      const tx = ambientTransaction()
      if (tx === undefined) return false
      sendIn(tx, handlerOf)(query)
      return true
    },
  )
}

async function sendText(client: JsReservedShape, text: string): Promise<unknown> {
  return client.unsafe(text, [], { onexecute: () => true })
}

/**
 * The cursor has the branch's session. A read can use another one of the pool, but a write there would commit by
 * itself.
 */
function sendBesideCursor(query: JsQueryShape, pool: JsHandler): void {
  if (onlyReads(queryText(query))) return detached(() => pool(query))
  query.reject(refusedInCursor('a write'))
}

function refusedInCursor(what: string): Error {
  return new BranchStatementRefusedError(
    `${what} in the callback of a cursor of the same database (do it after the cursor's end)`,
  )
}

/**
 * Refused in a branch: the driver would send it over another connection, and PostgreSQL could not prepare it in this
 * one.
 */
function notify(): Promise<never> {
  return Promise.reject(new BranchStatementRefusedError('sql.notify()'))
}

/**
 * In version 4 a caller may stop waiting for a connection. A branch waits for its own until the transaction's deadline.
 */
function uncancellable<T>(work: Promise<T>): Promise<T> {
  return Object.assign(work, { cancel: async () => {}, signal: () => work })
}

/** Sends everything through one lease. @param failed gets the error of each query that fails */
function routerOver({ resource }: Wrapped, lease: Lease, failed?: (error: unknown) => void): QueryRouter {
  return (handlerOf, made) =>
    noted(lease.tx, resource, made, (query) =>
      relay(query, handlerOf, (call) => {
        const result = lease.run(call)
        if (failed !== undefined) result.catch(failed)
        return result
      }),
    )
}

/** Fragments for other queries begin differently, and may remain unused. */
const WRITES = new RegExp(`${LEADING}(?:insert\\s+into|update|delete\\s+from|merge\\s+into|truncate|call)\\s`, 'i')

/** A query is sent when it is awaited. A forgotten query that writes would be missing from the commit. */
function noted(tx: AmbientTransaction, resource: string, made: JsQueryShape, handler: JsHandler): JsHandler {
  if (!WRITES.test(made.strings[0] ?? '')) return handler
  const sent = tx.unsent?.(resource, () => made.fragment === true)
  return (query) => {
    sent?.()
    handler(query)
  }
}

/** `sql.begin` inside a transaction: a savepoint. */
async function nested(wrapped: Wrapped, lease: Lease, args: readonly unknown[]): Promise<unknown> {
  const [options] = args
  const level = typeof options === 'string' ? levelStatement(`BEGIN ${options}`)?.level : undefined
  if (
    args.length > 1 &&
    options !== '' &&
    (level === undefined || level !== lease.tx.isolationOf?.(wrapped.resource))
  ) {
    throw new BranchStatementRefusedError(`sql.begin() with options (${LEVEL_OPTION})`)
  }
  await lease.begin()
  const result = await inScope(wrapped, lease, args.at(-1) as Method, () => lease.rollback())
  await lease.commit()
  return result
}

async function savepoint(wrapped: Wrapped, lease: Lease, args: readonly unknown[]): Promise<unknown> {
  const run = (text: string): Promise<unknown> => lease.run({ text, send: (client) => sendText(client, text) })
  const isTagged = Array.isArray((args[0] as { readonly raw?: unknown }).raw)
  const work = isTagged ? (sql: Method) => sql(...args) : (args.at(-1) as Method)
  const name = lease.lendable.queue.nextSavepoint()
  await run(`SAVEPOINT ${name}`)
  return inScope(wrapped, lease, work, () => run(`ROLLBACK TO SAVEPOINT ${name}`))
}

/**
 * Runs the callback of `begin` or `savepoint`. As in the driver, a query that fails undoes the scope even if its error
 * is caught.
 */
async function inScope(wrapped: Wrapped, lease: Lease, work: Method, undo: () => Promise<unknown>): Promise<unknown> {
  const errors: unknown[] = []
  const router = routerOver(wrapped, lease, (error) => errors.push(error))
  const scope = tagged(wrapped.sql, wrapped.resource, router, {
    ...wrapped.own,
    savepoint: (...args: unknown[]) => savepoint(wrapped, lease, args),
    begin: () => Promise.reject(new BranchStatementRefusedError('sql.begin() inside sql.begin()')),
    notify,
    // Poisons the branch, so that the work can't commit if this error is caught.
    rollback: () => {
      throw lease.lendable.queue.refuse('sql.rollback() (throw an error instead)')
    },
  })
  try {
    const result = await inTrackedScope(scope, () => work(scope))
    if (errors.length > 0) throw errors[0]
    return result
  } catch (error) {
    // If this fails, the branch can only abort, and the caller needs the first error.
    await undo().catch((refusal: unknown) => lease.lendable.queue.work.poison(refusal))
    throw sqlStateOf(error) === '25P02' ? (errors[0] ?? error) : error
  }
}
