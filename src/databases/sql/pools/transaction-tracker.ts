import { isOrdinary, statementsOf } from '../text/classify.ts'
import { POSTGRES_SYNTAX, type Syntax } from '../text/lexer.ts'
import { intercept } from './proxies.ts'

const BEGINS = /^(?:begin(?!\s+not\b)|start\s+transaction|xa\s+(?:start|begin))\b/i
const ENDS = /^(?:xa\s+)?(?:commit|end|abort|prepare\s+transaction|rollback(?!\s+(?:(?:work|transaction)\s+)?to\b))\b/i
/** In MySQL, END closes a block. */
const BLOCK_END = /^(?:xa\s+)?end\b/i
const CHAIN = /\band\s+chain\b/i

/** Follows the transactions that the application runs on one connection, by the statements that it sends. */
export class TransactionTracker {
  /** Undefined until a statement has shown it. */
  isOpen: boolean | undefined
  /** How many transactions have ended. A transaction counts as soon as its COMMIT or ROLLBACK is sent. */
  ended = 0
  /** The open transactions of the connection's pool, if that is watched. */
  pool: Set<TransactionTracker> | undefined
  /** Whether the last COMMIT or ROLLBACK followed other statements in its string. If one of them failed, it was skipped. */
  mayBeInterrupted = false
  readonly #syntax: Syntax

  constructor(syntax: Syntax = POSTGRES_SYNTAX) {
    this.#syntax = syntax
  }

  note(text = ''): void {
    if (isOrdinary(text)) return
    for (const [index, { code }] of statementsOf(text, this.#syntax).entries()) {
      if (BEGINS.test(code)) this.begin()
      if (!this.#ends(code)) continue
      this.end()
      this.mayBeInterrupted = index > 0
      if (CHAIN.test(code)) this.begin()
    }
  }

  begin(): void {
    this.isOpen = true
    this.pool?.add(this)
  }

  end(): void {
    this.isOpen = this.mayBeInterrupted = false
    this.ended += 1
    this.pool?.delete(this)
  }

  #ends(statement: string): boolean {
    return ENDS.test(statement) && !(this.#syntax.kind === 'mysql' && BLOCK_END.test(statement))
  }
}

/** Two copies of this package share them, as they share a connection's watch. The number is the version of their interface. */
const KEY = Symbol.for('concordat.transactionTrackers.1')
const shared = globalThis as { [KEY]?: WeakMap<object, TransactionTracker> }
shared[KEY] ??= new WeakMap()
const trackers = shared[KEY]

/** The tracker of a connection or of a postgres.js function, if it has one. */
export function trackerOf(connection: object): TransactionTracker | undefined {
  return trackers.get(connection)
}

export function setTracker(connection: object, tracker: TransactionTracker): void {
  trackers.set(connection, tracker)
}

/** Tracks a connection from now on. @param method the one through which all its statements pass */
export function track(connection: object, syntax: Syntax, method = 'query'): TransactionTracker {
  const known = trackers.get(connection)
  if (known !== undefined) return known
  const tracker = new TransactionTracker(syntax)
  trackers.set(connection, tracker)
  intercept(connection, method, (args, send) => {
    tracker.note(textOf(args[0]))
    return send()
  })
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

export function textOf(statement: unknown): string | undefined {
  if (typeof statement === 'string') return statement
  const { text, sql } = (statement ?? {}) as { readonly text?: unknown; readonly sql?: unknown }
  const found = text ?? sql
  return typeof found === 'string' ? found : undefined
}
