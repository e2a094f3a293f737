// This file has all use of the private members of mysql2.
import { EventEmitter } from 'node:events'
import {
  keepContext,
  type Method,
  mayUseInternals,
  type Own,
  UnsafeCallError,
  versionOf,
  warnOfMissingMember,
  writeBatch,
} from '../sql/index.ts'
import type { CoreConnectionShape } from './shapes.ts'

const TESTED_VERSIONS = [3, 11, 27] as const

/** Lets the next write of a connection join a batch. */
export type HoldWrites = (connection: object) => void

/** `WriteBatch` checks the shape of the socket. Without internals, each write is sent at once. */
export function writeBatching(pool: object): HoldWrites | undefined {
  if (!mayUseInternals(versionOf('mysql2', pool), TESTED_VERSIONS)) return undefined
  return (connection) => writeBatch.hold((connection as { readonly stream?: unknown }).stream)
}

interface Command {
  readonly sql?: unknown
  /** Writes the statement. @returns the handler of its answer */
  start(packet: undefined, connection: object): unknown
}

interface CommandQueue {
  readonly config?: { readonly compress?: unknown }
  /** The command in flight, and those that wait for it. */
  readonly _command?: Command | null
  readonly _commands?: { toArray?(): readonly Command[] }
  /** The number of the next packet. Each command begins with 0. */
  sequenceId?: unknown
}

/**
 * Writes the waiting statements behind the one in flight, which mysql2 would do only after each answer. The server reads and answers them
 * in order. Does nothing unless the connection has exactly `statements`, and has received no part of an answer.
 */
export function sendQueued(core: object, pool: object, statements: readonly string[]): void {
  const connection = core as CommandQueue
  if (!mayUseInternals(versionOf('mysql2', pool), TESTED_VERSIONS) || connection.config?.compress) return
  const commands = [connection._command, ...(connection._commands?.toArray?.() ?? [])]
  const isExpected = commands.length === statements.length && commands.every((each, at) => each?.sql === statements[at])
  if (!isExpected || connection.sequenceId !== 1) return
  for (const command of commands.slice(1) as Command[]) {
    connection.sequenceId = 0
    const handler = command.start(undefined, connection)
    command.start = () => {
      connection.sequenceId = 1
      return handler
    }
  }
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
    return Reflect.construct(type.constructor, [{ config: copy }])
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

/** Members for a view of a connection. A method of the driver's prototype that is called on the view would bypass the branch through them. */
export function closedInternals(refuse: (what: string) => Error): Own {
  return {
    addCommand(): never {
      throw refuse('connection.addCommand()')
    },
  }
}

/** Makes a command call `typeCast` in the present async context. `execute` handles each packet of its answer. */
export function parseInCallerContext(command: unknown): void {
  if (!isQueryObject(command)) return
  if ('execute' in command) keepContext(command, ['execute'])
  else warnOfMissingMember('mysql2', 'the queries of a type parser')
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
    throw new UnsafeCallError(
      'a transaction cannot follow a query object of this version of mysql2; pass its SQL instead',
    )
  const previous = query.onResult
  if (typeof previous !== 'function') return undefined
  query.onResult = callback
  return previous as Method
}
