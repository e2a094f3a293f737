// This file has all use of the private members of mysql2.
import { EventEmitter } from 'node:events'
import { PassThrough } from 'node:stream'
import {
  DriverMissingError,
  detached,
  intercept,
  interceptClass,
  keepContext,
  type Method,
  refuse,
} from '../sql/index.ts'
import type { CoreConnectionShape } from './shapes.ts'

/** Anything that a connection sends. It ends with the event `end`, also after an error. */
export interface Command extends EventEmitter {
  readonly sql?: string
  readonly statement?: { readonly query: string }
  onResult?: Method
}

/** Calls `added` with each command of the class of `connection`. Unlike `query` and `execute`, that includes prepared statements. */
export function watchCommands(
  connection: object,
  added: (connection: CoreConnectionShape, command: Command, add: () => unknown) => unknown,
): void {
  if (!('addCommand' in connection))
    throw new DriverMissingError(
      'with this version of mysql2, a write could bypass its transaction; use a tested version',
    )
  interceptClass<CoreConnectionShape>(connection, 'addCommand', ([command], add, self) =>
    added(self, command as Command, add),
  )
}

/** Only a connection reveals its class. So this lets a stand-in for the pool create one, over a stream that leads nowhere. */
export function sampleConnection(pool: {
  readonly config?: { readonly connectionConfig?: object }
}): object | undefined {
  const made: object[] = []
  const connectionConfig = { ...pool.config?.connectionConfig, stream: new PassThrough(), connectTimeout: 0 }
  const standIn = { config: { connectionLimit: 0, connectionConfig }, _freeConnections: [], _allConnections: made }
  const prototype = Object.getPrototypeOf(pool)
  try {
    Object.setPrototypeOf(standIn, prototype).getConnection(() => {})
  } catch {
    // The first real connection shows the class.
  }
  return made[0]
}

/** Opens a connection outside of any pool, with the settings of `connection`. Undefined if that is not possible. */
export function connectLike(connection: CoreConnectionShape): CoreConnectionShape | undefined {
  const config = connection.config as { readonly stream?: unknown } | undefined
  // An open stream can't be used twice.
  if (config === undefined || typeof config.stream === 'object') return undefined
  let type = Object.getPrototypeOf(connection) as object
  // The class of a pool's connections extends the plain one.
  while ('release' in type) type = Object.getPrototypeOf(type) as object
  try {
    const copy: object = Object.create(Object.getPrototypeOf(config), Object.getOwnPropertyDescriptors(config))
    const made: CoreConnectionShape = Reflect.construct(type.constructor, [{ config: copy }])
    // Its statements are Concordat's own, whichever transaction causes them.
    intercept(made, 'query', (_args, send) => detached(send))
    return made
  } catch {
    return undefined
  }
}

/** The driver's `destroy` waits for the server, which may be gone, and leaves running commands without an answer. */
export function destroySocket(connection: CoreConnectionShape): void {
  const { stream } = connection as { readonly stream?: { destroy?(error: Error): void } }
  stream?.destroy?.(Object.assign(new Error('the session was closed'), { retryable: true }))
}

/** False once the pool has removed the connection, and for an unknown shape. */
export function isInPool(connection: object): boolean {
  return Boolean((connection as { readonly _pool?: unknown })._pool)
}

/** Makes a command call `typeCast` in the present async context. `execute` handles each packet of its answer. */
export function parseInCallerContext(command: unknown): void {
  if (!isQueryObject(command)) return
  if (!('execute' in command))
    throw refuse(
      'with this version of mysql2, the queries of a type parser would bypass the transaction; use a tested version',
    )
  keepContext(command, ['execute'])
}

/** Whether the application passes the result of `createQuery` instead of SQL. */
export function isQueryObject(given: unknown): given is EventEmitter {
  return given instanceof EventEmitter
}

/**
 * Replaces the callback of a query object, if it has one. The driver reports a failure only there, and has no public way to reach it. So
 * this depends on the object's shape alone. Concordat creates no such objects itself.
 *
 * @returns the previous callback
 * @throws UnsafeCallError for an unknown shape
 */
export function swapCallback(query: EventEmitter, callback: Method): Method | undefined {
  if (!('onResult' in query))
    throw refuse('a transaction cannot follow a query object of this version of mysql2; pass its SQL instead')
  const previous = query.onResult
  if (typeof previous !== 'function') return undefined
  query.onResult = callback
  return previous as Method
}
