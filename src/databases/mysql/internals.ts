// This file has all use of the private members of mysql2.
import { EventEmitter } from 'node:events'
import { type Method, mayUseInternals, type Own, UnsafeCallError, versionOf, writeBatch } from '../sql/index.ts'

const TESTED_VERSIONS = [3, 11, 27] as const

/** Lets the next write of a connection join a batch. */
export type HoldWrites = (connection: object) => void

/** `WriteBatch` checks the shape of the socket. Without internals, each write is sent at once. */
export function writeBatching(pool: object): HoldWrites | undefined {
  if (!mayUseInternals(versionOf('mysql2', pool), TESTED_VERSIONS)) return undefined
  return (connection) => writeBatch.hold((connection as { readonly stream?: unknown }).stream)
}

/** Members for a view of a connection. A method of the driver's prototype that is called on the view would bypass the branch through them. */
export function closedInternals(refuse: (what: string) => Error): Own {
  return {
    addCommand(): never {
      throw refuse('connection.addCommand()')
    },
  }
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
