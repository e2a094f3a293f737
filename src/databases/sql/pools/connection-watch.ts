import { LENDABLE, type Lendable } from '../branch/statement-gate.ts'
import { atPlace, callSite } from '../call-sites.ts'
import { callbackOf } from '../context/callbacks.ts'
import { ambience, ambientTransaction, detached, framesOf, inFrame } from '../context/context.ts'
import { refuse } from '../context/refuse.ts'
import type { Syntax } from '../text/lexer.ts'
import {
  type Address,
  addParticipant,
  inCallersTransaction,
  participantAt,
  refuseWrite,
  writesNothing,
} from './other-connections.ts'
import { PoolWatch } from './pool-watch.ts'
import { intercept, interceptClass } from './proxies.ts'
import { addTracker, type TransactionTracker } from './transaction-tracker.ts'

/** Two copies of this package share a connection's watch. The number is the version of its interface. */
const WATCH = Symbol.for('concordat.connectionWatch.2')

/**
 * The state of one connection of a wrapped pool. The application gets the driver's own connection from the pool's events and outside of
 * transactions, and may keep it, so the watch of the driver's class asks here about each call. P10:
 *
 * 1. While a branch has the connection, only its queue calls it.
 * 2. Code of a transaction can't use it after the branch has returned it.
 * 3. `tracker` follows the other calls, so that Concordat can roll back what an earlier user has left open.
 */
export class ConnectionWatch {
  readonly tracker: TransactionTracker
  readonly pool: PoolWatch | undefined
  /** The branch that has the connection. */
  branch: Lendable | undefined
  /** True from the end of a branch until the pool hands the connection out again. */
  isReturned = false

  /** Watches the connection from now on. */
  constructor(connection: object, pool: object, address: Address, syntax: Syntax) {
    Object.defineProperty(connection, WATCH, { value: this })
    this.pool = PoolWatch.of(pool)
    this.tracker = addTracker(connection, syntax, this.pool)
    // A hook or a subclass may have chosen another address than the pool's.
    if (this.pool !== undefined) addParticipant(address, this.pool.resource)
  }

  static of(connection: object): ConnectionWatch | undefined {
    return (connection as { [WATCH]?: ConnectionWatch })[WATCH]
  }

  /** Runs `send`, which calls the connection for Concordat. The frame follows the call through wrappers, which may delay it. */
  pass<T>(send: () => T): T {
    return inFrame(this, send)
  }

  get isPassing(): boolean {
    return framesOf(ConnectionWatch).includes(this)
  }

  /** Call it when a statement that no queue has sent reaches the driver. @returns see `RunningStatements.begin` */
  sent(text: string | undefined): (() => void) | undefined {
    this.tracker.note(text)
    return this.pool?.statements.begin()
  }

  /** Call it before the connection returns to its pool. */
  release(): void {
    this.isReturned = this.branch !== undefined
    this.branch = undefined
  }
}

/** Whether the calls of a connection, of whichever pool, need `admitCall`. */
export function needsAdmission(connection: object, address: Address): boolean {
  const watch = ConnectionWatch.of(connection)
  return watch === undefined ? participantAt(address) !== undefined : !watch.isPassing
}

/** @returns why a statement that no queue has sent must not reach the server */
export function admitCall(
  connection: object,
  address: Address,
  text: string | undefined,
  syntax: Syntax,
): Error | undefined {
  const watch = ConnectionWatch.of(connection)
  // A facade is `this` in a `super` call.
  const isFacade = Reflect.get(connection, LENDABLE) !== undefined
  if (isFacade || watch?.branch !== undefined || (watch?.isReturned === true && ambientTransaction() !== undefined)) {
    // A listener of the pool may still be setting up the connection.
    if (!isFacade && ambience() === undefined && writesNothing(text, syntax, false)) return undefined
    return refuse(
      `a statement${atPlace(callSite())} was sent directly on the driver's connection of a transaction, as by a bound or arrow method, a ` +
        'super call, or code that has released the connection. Call query() on the connection that the wrapped pool or tx.enlist() returned.',
    )
  }
  const participant = ambientTransaction() && participantAt(address)
  return participant === undefined ? undefined : refuseWrite(participant, text, syntax)
}

/**
 * Keeps the transactions of a pool's users apart, in all pools of its class. New connections and listeners serve all users, so they
 * belong to no transaction.
 *
 * @param method the one through which all others take a connection
 */
export function watchPoolClass(pool: object, method: string): void {
  const base = interceptClass(pool, method, (args, take) => {
    const callback = callbackOf(args)
    if (callback === undefined) return detached(take)
    const answer = inCallersTransaction((error, connection, ...rest) => {
      // mysql2 has no event if it passes a connection directly to a waiting caller.
      const watch = connection && ConnectionWatch.of(connection)
      if (watch) watch.isReturned = false
      callback(error, connection, ...rest)
    })
    return detached(() => take(args.with(-1, answer)))
  })
  if (base !== undefined && 'emit' in base) intercept(base, 'emit', (_args, emit) => detached(emit))
}
