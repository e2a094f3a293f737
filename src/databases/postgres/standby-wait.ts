import { type Clock, systemClock, toError } from '../../base/index.ts'
import type { DriverSession, Row } from './driver.ts'
import { sqlStateOf } from './errors.ts'

// PostgreSQL commits or prepares locally, and then waits for a synchronous standby. If that wait is cancelled (by pg_cancel_backend, or in
// COMMIT PREPARED by statement_timeout), it reports success with a warning. If the session is terminated, others see the result at once.
// P3: neither is durable. A standby receives the WAL in order, so a later write on the same server that really waits makes both durable.

/** The function that sends the warning. Unlike the message, its name is not translated. */
export const WAIT_ROUTINE = 'SyncRepWaitForLSN'

type Session = Pick<DriverSession<unknown>, 'run' | 'cancelledWaits'>

const SERVER = 'extract(epoch FROM pg_postmaster_start_time())::text'

function probe(condition: string): string {
  return `CASE WHEN current_setting('synchronous_standby_names') <> '' AND ${condition}
    THEN concat(current_setting('client_min_messages'), ' ', ${SERVER}) END AS sync,
    current_setting('synchronous_standby_names') = '' AND current_setting('client_min_messages') <> 'error' AS plain`
}

const WAITS = `current_setting('synchronous_commit') NOT IN ('off', 'local')`

/**
 * Each continues a SELECT list with a **probe**, the column `sync`. It is null if nothing waits for a standby. Otherwise it names the
 * server, and the level of the messages that the session receives. The column `plain` is for `ProbeSchedule`.
 */
export const PROBE = {
  always: probe('NOT pg_is_in_recovery()'),
  beforePrepare: probe(WAITS),
  beforeCommit: probe(`${WAITS} AND pg_current_xact_id_if_assigned() IS NOT NULL`),
} as const

const PLAIN_MS = 500

/**
 * A probe costs the server a fifth of a small transaction. So branches omit it for a moment after one has shown that there is no
 * synchronous standby and that warnings arrive. If a wait is cancelled meanwhile, its warning makes the outcome unknown.
 */
export class ProbeSchedule {
  readonly #clock: Clock
  #plainUntilMs = Number.NEGATIVE_INFINITY
  #isAlwaysDue = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  isDue({ cancelledWaits }: Session): boolean {
    return this.#isAlwaysDue || cancelledWaits === undefined || this.#clock.monotonicMs() >= this.#plainUntilMs
  }

  /** @param row the first of the reply, with or without a probe. @returns its probe */
  note(row: Row | undefined): unknown {
    if (row?.plain === true) this.#plainUntilMs = this.#clock.monotonicMs() + PLAIN_MS
    return row?.sync ?? null
  }

  /** After a COMMIT that got no answer. It may wait for a lock, and only a probe makes the server watch the connection. */
  insist(): void {
    this.#isAlwaysDue = true
  }
}

/** An xid alone would not wait. This writes WAL, needs no table or privilege, and is invisible to logical replication. */
const WRITE = `SELECT ${SERVER} AS server, lo_unlink(lo_create(0)) AS written, set_config('client_min_messages', 'warning', true) AS level,
  CASE WHEN NOT ${WAITS} THEN set_config('synchronous_commit', 'on', true) END AS waits`

/** If the driver hides warnings, only a write that took less than this counts as not cancelled. */
const PROMPT_MS = 1_000

/**
 * Call it when COMMIT, PREPARE TRANSACTION or phase two has succeeded.
 *
 * @param before the session's `cancelledWaits` before the command
 * @param sync the probe before the command
 * @returns undefined if the command is durable already. Rejects with an error that is no refusal
 */
export function confirmWait(
  session: Session,
  before: number | undefined,
  sync: unknown,
): Promise<undefined> | undefined {
  const wasCancelled = before !== undefined && before !== session.cancelledWaits
  if (typeof sync !== 'string') return wasCancelled ? Promise.reject(unconfirmed('the wait was cancelled')) : undefined
  return wasCancelled || before === undefined || sync.startsWith('error') ? awaitStandby(session, sync) : undefined
}

export async function readProbe({ run }: Session): Promise<unknown> {
  return (await run(`SELECT ${PROBE.always}`)).rows[0]?.sync
}

/** Returns what `read` has found when a synchronous standby has it too. Its writer may still wait, or may have been cancelled. */
export async function readDurably<T>(session: Session, read: () => Promise<T | undefined>): Promise<T | undefined> {
  const sync = await readProbe(session)
  const found = await read()
  if (found !== undefined && typeof sync === 'string') await awaitStandby(session, sync)
  return found
}

/** Runs a string without results that ends with the COMMIT of one of Concordat's own transactions. */
export async function commitDurably(session: Session, sql: string): Promise<void> {
  const before = session.cancelledWaits
  // Statements before the COMMIT may be the transaction's first write.
  const sync = sql.startsWith('COMMIT') ? PROBE.beforeCommit : PROBE.always
  const { rows } = await session.run(`SELECT ${sync}; ${sql}`).catch((error: unknown) =>
    // A failed transaction accepts only its end, and commits nothing.
    sqlStateOf(error) === '25P02' ? session.run(sql) : Promise.reject(error),
  )
  await confirmWait(session, before, rows[0]?.sync)
}

/** Repeats until the caller's time limit closes the session. */
async function awaitStandby(session: Session, sync: string): Promise<undefined> {
  for (;;) {
    const [before, sentMs] = [session.cancelledWaits, systemClock.monotonicMs()]
    const { rows } = await session
      .run(WRITE)
      .catch((cause) => Promise.reject(unconfirmed(toError(cause).message, cause)))
    if (!sync.endsWith(` ${String(rows[0]?.server)}`)) throw unconfirmed('a pooler now leads to another server')
    if (before === undefined ? systemClock.monotonicMs() - sentMs < PROMPT_MS : before === session.cancelledWaits)
      return
  }
}

function unconfirmed(why: string, cause?: unknown): Error {
  const what = `no synchronous standby has confirmed the work, so a failover may lose it: ${why}`
  return Object.assign(new Error(what, { cause }), { retryable: true })
}
