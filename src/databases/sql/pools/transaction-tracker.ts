import { isOrdinary, statementsOf } from '../text/classify.ts'
import { POSTGRES_SYNTAX, type Syntax } from '../text/lexer.ts'
import { intercept } from './proxies.ts'

const BEGINS = /^(?:begin(?! not\b)|start transaction|xa (?:start|begin))\b/i
const ENDS = {
  postgres: /^(?:commit|end|abort|prepare transaction|rollback(?! (?:work |transaction )?to\b))\b/i,
  // Here END closes a block.
  mysql: /^(?:xa )?(?:commit|rollback(?! (?:work )?to\b))\b/i,
}

/** Follows the transactions that the application runs on one connection, by the statements that it sends. */
export class TransactionTracker {
  /** Undefined until a statement has shown it. */
  isOpen: boolean | undefined
  /** How many transactions have ended. A transaction counts as soon as its COMMIT or ROLLBACK is sent. */
  ended = 0
  /** The watch of the connection's pool, if that is wrapped. */
  readonly pool: object | undefined
  /** Whether the last COMMIT or ROLLBACK followed other statements in its string. If one of them failed, it was skipped. */
  mayBeInterrupted = false
  readonly #syntax: Syntax

  constructor(syntax: Syntax = POSTGRES_SYNTAX, pool?: object) {
    this.pool = pool
    this.#syntax = syntax
  }

  note(text = ''): void {
    if (isOrdinary(text)) return
    for (const [index, { code }] of statementsOf(text, this.#syntax).entries()) {
      if (BEGINS.test(code)) this.isOpen = true
      if (!ENDS[this.#syntax.kind].test(code)) continue
      this.end()
      this.mayBeInterrupted = index > 0
      if (/\band chain\b/i.test(code)) this.isOpen = true
    }
  }

  end(): void {
    this.isOpen = this.mayBeInterrupted = false
    this.ended += 1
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

/** Gives the connection a new tracker. The caller must report its statements. */
export function addTracker(connection: object, syntax?: Syntax, pool?: object): TransactionTracker {
  const tracker = new TransactionTracker(syntax, pool)
  trackers.set(connection, tracker)
  return tracker
}

/** Tracks a connection from now on. @param method the one through which all its statements pass */
export function track(connection: object, syntax: Syntax, method = 'query'): TransactionTracker {
  const known = trackers.get(connection)
  if (known !== undefined) return known
  const tracker = addTracker(connection, syntax)
  intercept(connection, method, (args, send) => {
    tracker.note(textOf(args[0]))
    return send()
  })
  return tracker
}

/** Runs the callback of postgres.js's `sql.begin` or `sql.savepoint`, and tracks the function that it gets. */
export async function inTrackedScope(scope: object, work: () => unknown, pool?: object): Promise<unknown> {
  const tracker = addTracker(scope, POSTGRES_SYNTAX, pool)
  tracker.isOpen = true
  try {
    const result = work()
    return await (Array.isArray(result) ? Promise.all(result) : result)
  } finally {
    tracker.end()
  }
}

/** The SQL in the first argument of a driver's `query`. */
export function textOf(statement: unknown): string | undefined {
  if (typeof statement === 'string') return statement
  const { text, sql } = (statement ?? {}) as { readonly text?: unknown; readonly sql?: unknown }
  const found = text ?? sql
  return typeof found === 'string' ? found : undefined
}
