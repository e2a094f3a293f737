import { LEADING } from '../sql-text.ts'
import type { Method } from './proxies.ts'

const CONTROL = new RegExp(
  `${LEADING}(?:(begin(?!\\s+not\\b)|start\\s+transaction)|commit|end|abort|prepare\\s+transaction|rollback(?!\\s+(?:(?:work|transaction)\\s+)?to\\b))\\b`,
  'i',
)
/** Concordat's own transactions, and strings that also end the transaction that they begin. */
const UNTRACKED = /concordat\.branch|;\s*(?:commit|end|rollback)\b/i
const CHAIN = /\band\s+chain\b/i

/** Follows the transactions that the application runs on one connection, by the statements that it sends. */
export class TransactionTracker {
  /** Undefined until a statement has shown it. */
  isOpen: boolean | undefined
  /** How many transactions have ended. A transaction counts as soon as its COMMIT or ROLLBACK is sent. */
  ended = 0
  /** The open transactions of the connection's pool, if that is watched. */
  pool: Set<TransactionTracker> | undefined

  note(text: string | undefined): void {
    const match = text === undefined ? null : CONTROL.exec(text)
    if (text === undefined || match === null) return
    if (match[1] === undefined) this.end()
    if (match[1] === undefined ? CHAIN.test(text) : !UNTRACKED.test(text)) this.begin()
  }

  begin(): void {
    this.isOpen = true
    this.pool?.add(this)
  }

  end(): void {
    this.isOpen = false
    this.ended += 1
    this.pool?.delete(this)
  }
}

const trackers = new WeakMap<object, TransactionTracker>()

/** The tracker of a connection or of a postgres.js function, if it has one. */
export function trackerOf(connection: object): TransactionTracker | undefined {
  return trackers.get(connection)
}

export function setTracker(connection: object, tracker: TransactionTracker): void {
  trackers.set(connection, tracker)
}

/** Tracks a connection from now on. @param method the one through which all its statements pass */
export function track(connection: object, method = 'query'): TransactionTracker {
  const known = trackers.get(connection)
  if (known !== undefined) return known
  const tracker = new TransactionTracker()
  trackers.set(connection, tracker)
  // Tracing libraries replace the method in the prototype, perhaps later.
  const prototype = Object.getPrototypeOf(connection) as object
  const own = Object.getOwnPropertyDescriptor(connection, method)?.value as Method | undefined
  const tracking = function (this: unknown, ...args: unknown[]): unknown {
    tracker.note(textOf(args[0]))
    return (own ?? (Reflect.get(prototype, method) as Method)).apply(this, args)
  }
  Object.defineProperty(connection, method, { value: tracking, writable: true, configurable: true })
  return tracker
}

/** Runs the callback of postgres.js's `sql.begin` or `sql.savepoint`, and tracks the function that it gets. */
export async function inTrackedScope(
  scope: object,
  work: () => unknown,
  pool?: Set<TransactionTracker>,
): Promise<unknown> {
  const tracker = new TransactionTracker()
  trackers.set(scope, tracker)
  tracker.pool = pool
  tracker.begin()
  try {
    const result = work()
    return await (Array.isArray(result) ? Promise.all(result) : result)
  } finally {
    tracker.end()
  }
}

function textOf(statement: unknown): string | undefined {
  if (typeof statement === 'string') return statement
  const { text, sql } = (statement ?? {}) as { readonly text?: unknown; readonly sql?: unknown }
  const found = text ?? sql
  return typeof found === 'string' ? found : undefined
}
