import { type BorrowedConnection, borrow, type Lender, runBorrowed } from '../ambient/borrowed-connection.ts'
import { ambience, ambientTransaction, detached } from '../ambient/context.ts'
import type { Method, Own } from '../ambient/facade.ts'
import { LEVEL_OPTION, levelStatement } from '../ambient/levels.ts'
import type { AmbientTransaction } from '../ambient/transaction.ts'
import { inTrackedScope } from '../ambient/transaction-tracker.ts'
import { BranchStatementRefusedError } from '../errors.ts'
import type { Resource } from '../resource.ts'
import { LEADING } from '../statement-head.ts'
import { isInCursor, onlyReads } from './js-cursor.ts'
import { commandsOf, isQuery, leadRejectionToCall, redirect, relay, textOf } from './js-query.ts'
import { leaveOut } from './js-raw.ts'
import type { JsHandler, JsQueryShape, JsReservedShape } from './js-shapes.ts'

/** How a session sends a query: its handler, which for `file` knows the path. */
type HandlerOf = (session: JsReservedShape) => JsHandler

/** Sends the queries of a tag function. `undefined` leaves a query to the function that created it. */
type Sender = (handlerOf: HandlerOf, query: JsQueryShape) => JsHandler | undefined

type Lease = BorrowedConnection<JsReservedShape>

type Made = (...args: unknown[]) => unknown

/**
 * A postgres.js `sql` function whose queries, `begin` and `reserve` work in the transaction around the call. Outside of one
 * it is the function itself.
 *
 * @param resource the same function's
 */
export function ambientSql<Sql extends object>(sql: Sql, resource: Resource<unknown>): Sql {
  const lender: Lender<JsReservedShape> = {
    resource,
    send: async (client, text) => client.unsafe(text, [], { onexecute: () => true }),
    commandsOf,
    nothing: [],
  }
  const sendIn =
    (tx: AmbientTransaction, handlerOf: HandlerOf): JsHandler =>
    (query) => {
      if (isInCursor(tx, resource.name)) return sendBesideCursor(query, handlerOf(sql as JsReservedShape))
      relay(query, (send) => runBorrowed(tx, lender, textOf(query), (client) => send(handlerOf(client))))
    }
  const plain = sql as unknown as Record<'begin' | 'reserve' | 'notify', Method>
  const lend = async (tx: AmbientTransaction, what: string): Promise<Lease> => {
    if (isInCursor(tx, resource.name)) throw refusedInCursor(what)
    return borrow(tx, lender)
  }
  const begin = async (tx: AmbientTransaction, args: readonly unknown[]): Promise<unknown> => {
    const [options] = args
    const level = typeof options === 'string' ? levelStatement(`BEGIN ${options}`)?.level : undefined
    if (args.length > 1 && (level === undefined || level !== tx.isolationOf?.(resource.name))) {
      throw new BranchStatementRefusedError(`sql.begin() with options (${LEVEL_OPTION})`)
    }
    return nested(sql, tx, resource.name, await lend(tx, 'sql.begin()'), args.at(-1) as Made)
  }
  const reserve = async (tx: AmbientTransaction): Promise<Sql> => {
    const lease = await lend(tx, 'sql.reserve()')
    const release = (): void => lease.release()
    const ends = { release, [Symbol.dispose]: release, [Symbol.asyncDispose]: release }
    return tagged(sql, resource.name, senderOver(tx, resource.name, lease), { ...ends, notify })
  }
  const own: Own = {
    begin: (...args: unknown[]) => {
      const tx = ambientTransaction()
      return tx === undefined ? plain.begin(...args) : uncancellable(begin(tx, args))
    },
    reserve: () => {
      const tx = ambientTransaction()
      return tx === undefined ? plain.reserve() : uncancellable(reserve(tx))
    },
    notify: (...args: unknown[]) => (ambientTransaction() === undefined ? plain.notify(...args) : notify()),
  }
  return tagged(
    sql,
    resource.name,
    (handlerOf, query) => {
      // The place where a query was created counts, not where it is awaited. If it was created before the transaction,
      // the place where it is awaited counts.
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

/** The cursor has the branch's session. A read can use another one of the pool, but a write there would commit by itself. */
function sendBesideCursor(query: JsQueryShape, pool: JsHandler): void {
  if (onlyReads(textOf(query))) return detached(() => pool(query))
  query.reject(refusedInCursor('a write'))
}

function refusedInCursor(what: string): Error {
  return new BranchStatementRefusedError(
    `${what} in the callback of a cursor of the same database (do it after the cursor's end)`,
  )
}

/** In a branch. The driver would send it over another connection, and PostgreSQL could not prepare it in this one. */
function notify(): Promise<never> {
  return Promise.reject(new BranchStatementRefusedError('sql.notify()'))
}

/** In version 4 a caller may stop waiting for a connection. A branch waits for its own until the transaction's deadline. */
function uncancellable<T>(work: Promise<T>): Promise<T> {
  return Object.assign(work, { cancel: async () => {}, signal: () => work })
}

/**
 * The tag function `sql` with another sender.
 *
 * @param later asked in the moment of sending when `sender` left the query alone and it was not made in `outside()`
 */
function tagged<Sql extends object>(
  sql: Sql,
  resource: string,
  sender: Sender,
  own: Own,
  later?: (handlerOf: HandlerOf, query: JsQueryShape) => boolean,
): Sql {
  const adopt = (made: unknown, handlerOf: HandlerOf): unknown => {
    if (!isQuery(made)) return made
    const original = made.handler
    const chosen = sender(handlerOf, made)
    if (chosen === undefined && (later === undefined || ambience() === 'outside')) {
      leaveOut(made)
      return made
    }
    if (chosen !== undefined) leadRejectionToCall(made)
    redirect(made, resource, chosen ?? ((query) => later!(handlerOf, query) || original(query)))
    return made
  }
  const usual: HandlerOf = (session) =>
    (session.unsafe('', [], { onexecute: () => true }) as unknown as JsQueryShape).handler
  return new Proxy(sql, {
    apply: (target, self, args) => adopt(Reflect.apply(target as unknown as Made, self, args), usual),
    get(target, key) {
      if (Object.hasOwn(own, key)) return Reflect.get(own, key)
      const value = Reflect.get(target, key, target) as unknown
      if (typeof value !== 'function') return value
      if (key === 'unsafe' || key === 'batch') return (...args: unknown[]) => adopt((value as Made)(...args), usual)
      if (key === 'file') {
        const handlerOf: (args: unknown[]) => HandlerOf = (args) => (session) =>
          ((session as unknown as Record<'file', Made>).file(...args) as JsQueryShape).handler
        return (...args: unknown[]) => adopt((value as Made)(...args), handlerOf(args))
      }
      // Unbound: the driver's functions need no `this`, and `typed` has the application's types as properties.
      return value
    },
  })
}

/** Sends everything through one lease. */
function senderOver(tx: AmbientTransaction, resource: string, lease: Lease): Sender {
  return (handlerOf, made) =>
    noted(tx, resource, made, (query) =>
      relay(query, async (send) => {
        const done = tx.started(resource)
        try {
          return await lease.runCounted(textOf(query), (client) => send(handlerOf(client)))
        } finally {
          done()
        }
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
async function nested(
  sql: object,
  tx: AmbientTransaction,
  resource: string,
  lease: Lease,
  work: Made,
): Promise<unknown> {
  const scope: object = tagged(sql, resource, senderOver(tx, resource, lease), {
    savepoint: (...args: unknown[]) => savepoint(lease, scope, args.at(-1) as Made),
    begin: () => Promise.reject(new BranchStatementRefusedError('sql.begin() inside sql.begin()')),
    notify,
    // Poisons the branch, so that the work can't commit if this error is caught.
    rollback: () => {
      throw lease.refuse('sql.rollback() (throw an error instead)')
    },
  })
  await lease.begin()
  let result: unknown
  try {
    result = await inTrackedScope(scope, () => work(scope))
  } catch (error) {
    await lease.rollback()
    throw error
  }
  await lease.commit()
  return result
}

async function savepoint(lease: Lease, scope: object, work: Made): Promise<unknown> {
  const run = (text: string): Promise<unknown> =>
    lease.run(text, async (client) => client.unsafe(text, [], { onexecute: () => true }))
  const name = lease.nextName()
  await run(`SAVEPOINT ${name}`)
  try {
    return await resultOf(work(scope))
  } catch (error) {
    await run(`ROLLBACK TO SAVEPOINT ${name}`)
    throw error
  }
}

function resultOf(given: unknown): Promise<unknown> {
  return Promise.resolve(Array.isArray(given) ? Promise.all(given) : given)
}
