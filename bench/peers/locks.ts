import { setTimeout as pause } from 'node:timers/promises'
import type postgresJs from 'postgres'
import type { Coordinators } from '../../src/demo/local-fleet/index.ts'
import type { Contender, Name } from './contenders.ts'

const CALLERS = 32
/** Load before a kill. */
const LOAD_MS = 500
/** The kill of the application ends its load long before. */
const LOAD_SECONDS_MAX = 60
/** An application that outlives the leader works for so long. */
const LEADER_LOAD_SECONDS = 2
/** The kill comes when at least so many branches are prepared in each database, so that some wait for their decision. */
const PREPARED_MIN = 4
const PREPARED_WAIT_MS = 10_000
/** Statements that were on their way at the kill still reach the database. */
const ON_THEIR_WAY_MS = 50
const POLL_MS = 5
/** Later polls are rarer, by this share of the time that has passed: it is also the error of the figure. */
const POLL_SHARE = 0.005

type Sql = postgresJs.Sql

/** How long a kill left locks behind. */
export interface Held {
  /** Until the last one was free, or until the wait ended. */
  readonly heldMs: number
  readonly isFree: boolean
}

/** A kill, and the wait for its locks, which goes on while other things are done. */
export interface Kill {
  readonly held: Promise<Held>
}

/**
 * Kills an application amid its transfers, and starts it again at once, as a supervisor does.
 *
 * @param databases a connection to each server
 * @param waitMs the wait for the locks ends then
 * @returns when the application is ready again
 */
export async function killApplication(
  { name, application }: Contender,
  databases: readonly Sql[],
  waitMs: number,
): Promise<Kill> {
  const load = application.run(CALLERS, LOAD_SECONDS_MAX).catch(() => undefined)
  await untilPrepared(databases, name)
  const killedMs = Date.now()
  await application.kill()
  await load
  const held = untilFree(databases, name, killedMs, waitMs)
  // Its caller may fail at something else, and end these connections, before it comes to this.
  held.catch(() => {})
  await application.start()
  return { held }
}

/** Kills the leading coordinator amid transfers of an application, which goes on. Starts the coordinator again afterwards. */
export async function killLeader(
  { name, application }: Contender,
  coordinators: Coordinators,
  databases: readonly Sql[],
  waitMs: number,
): Promise<Held> {
  await coordinators.whole()
  const leader = coordinators.processOf((await coordinators.led()).node)
  const load = application.run(CALLERS, LEADER_LOAD_SECONDS)
  // It is awaited below; until then a failure must not end the benchmark without its message.
  load.catch(() => {})
  await untilPrepared(databases, name)
  const killedMs = Date.now()
  const gone = leader.kill()
  const held = await untilFree(databases, name, killedMs, waitMs)
  await Promise.all([gone, load])
  leader.start()
  return held
}

async function untilPrepared(databases: readonly Sql[], name: Name): Promise<void> {
  await pause(LOAD_MS)
  // A deciding database does not prepare.
  const preparing = name === 'deciding' ? databases.slice(1) : databases
  const untilMs = Date.now() + PREPARED_WAIT_MS
  for (;;) {
    const counts = await Promise.all(preparing.map((sql) => countPrepared(sql, name, Number.POSITIVE_INFINITY)))
    if (counts.every((count) => count >= PREPARED_MIN)) return
    if (Date.now() > untilMs) throw new Error(`${name} never had ${PREPARED_MIN} branches prepared in each database`)
  }
}

/** Waits until no branch is left that was prepared before the kill. */
async function untilFree(databases: readonly Sql[], name: Name, killedMs: number, waitMs: number): Promise<Held> {
  const preparedMs = killedMs + ON_THEIR_WAY_MS
  await pause(preparedMs - Date.now())
  for (;;) {
    const counts = await Promise.all(databases.map((sql) => countPrepared(sql, name, preparedMs)))
    const heldMs = Date.now() - killedMs
    const isFree = counts.every((count) => count === 0)
    if (isFree || heldMs >= waitMs) return { heldMs, isFree }
    await pause(Math.max(POLL_MS, heldMs * POLL_SHARE))
  }
}

async function countPrepared(sql: Sql, database: Name, untilMs: number): Promise<number> {
  const until = untilMs === Number.POSITIVE_INFINITY ? 'infinity' : new Date(untilMs).toISOString()
  const [row] = await sql<{ count: number }[]>`
    select count(*)::int from pg_prepared_xacts where database = ${database} and prepared <= ${until}::text::timestamptz`
  return row?.count ?? 0
}
