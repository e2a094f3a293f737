import type { Gid } from '../../../base/index.ts'
import type { OrderedBranch, StatementQueue, StatementRules } from '../../sql/index.ts'
import { type DriverSession, literal, type OwnStatement, type Run } from '../driver.ts'
import { sqlStateOf } from '../errors.ts'
import { CLOSE_GATE, PASS_GATE } from './helper-sql.ts'
import type { Helpers } from './helpers.ts'

const HAS_WRITTEN = 'SELECT pg_current_xact_id_if_assigned() IS NOT NULL AS written'
const GATE: OwnStatement = { text: PASS_GATE }

/** The gate refuses writers also while a reader waits for it, which may be for a branch in doubt. */
const GATE_WAIT_MS = 1_000

/** The server discounts the conflicts of a transaction that was READ ONLY when it took its snapshot. */
const WEAKENS =
  /^(set(?: local| session)? transaction(?:_isolation|_read_only)?)\b(?! (?:isolation level serializable|read write)$)/i

/** Also refuses the statements that would change the transaction's mode. */
export function orderedRules(rules: StatementRules): StatementRules {
  return { ...rules, refused: WEAKENS }
}

/** Keeps writers out until the branch ends. Call it after BEGIN: none of its statements takes the snapshot before it has the lock. */
export async function closeGate(run: Run, forMs: number): Promise<void> {
  const own = (await run('SHOW lock_timeout')).rows[0]?.lock_timeout
  await run(`SET LOCAL lock_timeout = ${GATE_WAIT_MS}; ${CLOSE_GATE}; SET LOCAL lock_timeout = ${literal(own)};
    SET LOCAL idle_in_transaction_session_timeout = ${Math.ceil(forMs) + GATE_WAIT_MS}`)
}

/** What the level `globally serializable` adds to a branch: the statements before its PREPARE or COMMIT. */
export class PostgresOrderedBranch implements OrderedBranch {
  refusal: OrderedBranch['refusal']
  readonly #helpers: Helpers
  readonly #held: DriverSession<unknown>
  readonly #queue: StatementQueue
  #hasXid = false

  constructor(helpers: Helpers, held: DriverSession<unknown>, queue: StatementQueue) {
    this.#helpers = helpers
    this.#held = held
    this.#queue = queue
  }

  get hasWritten(): boolean {
    return this.#hasXid || this.#queue.work.mayHaveWritten
  }

  ready(): Promise<void> | undefined {
    if (this.hasWritten || this.#queue.statements === 0) return this.#helpers.admit()
    // A function in a SELECT may have written.
    return this.#held.run(HAS_WRITTEN).then(({ rows }) => {
      this.#hasXid = rows[0]?.written === true
      return this.#helpers.admit()
    })
  }

  /** @param marker see `IS_OURS` */
  statements(marker: Gid | ''): readonly OwnStatement[] {
    const conflict = this.#helpers.conflict(marker)
    return this.hasWritten ? [GATE, conflict] : [conflict]
  }

  /** Notes why a round trip with these statements has failed, and explains the errors that only they can cause. */
  readonly failed = (error: Error & { column?: unknown; column_name?: unknown }): never => {
    const state = sqlStateOf(error)
    if (state === '40001') this.refusal = 'conflict'
    if (state === '55P03' && error.message.includes('concordat_gate')) {
      this.refusal = 'excluded'
      error.message =
        'a transaction that only reads keeps writers out until it ends, because they had aborted it before'
    }
    if (state === '23502' && (error.column ?? error.column_name) === 'has_helper') {
      this.#helpers.missed()
      const message = 'the helper transaction that orders the commits is gone, after a restart or a pause'
      Object.assign(error, { message, retryable: true })
    }
    throw error
  }
}
