import { hasServerSessionId } from '../sql/index.ts'
import type { DriverSession, Run } from './driver.ts'
import { firstRowIfAllowed } from './privileges.ts'

// An xid is evidence only on the server that assigned it. After a failover to a standby that lacked the last
// transactions, or in a restored backup, the same xid is assigned again, and pg_xact_status answers for another
// transaction. So a branch records its xid together with the server's position in the write-ahead log (WAL), read after
// the assignment. If the current server's WAL contains that position, the xid was assigned only once.

/** The position of one server's WAL at some moment. */
export interface WalPosition {
  /** The server's system identifier. All copies of a database cluster have the one that initdb gave it. */
  readonly system: string
  /** Eight hexadecimal digits. Each promotion and each restore starts a new timeline. */
  readonly timeline: string
  readonly position: bigint
  /** When the server was started. */
  readonly run: string
}

/** What an ordinary user can find out about a server's history. */
export interface ServerHistory extends WalPosition {
  /** The position at which this run's crash recovery or time as a standby ended. Undefined if there was neither. */
  readonly recoveredTo: bigint | undefined
  /** Whether the server received its log from another one in this run, so that its timeline began in this run, too. */
  readonly wasStandby: boolean
  readonly checkpoint: { readonly timeline: string; readonly previousTimeline: string; readonly position: bigint }
}

const POSITION = `concat_ws(' ', system_identifier, left(pg_walfile_name(pg_current_wal_insert_lsn()), 8),
  pg_current_wal_insert_lsn(), (extract(epoch FROM pg_postmaster_start_time()) * 1000)::bigint)`

/** Continues a SELECT list with the server's WAL position, as column `place`. */
export const WITH_POSITION = `, ${POSITION} AS place FROM pg_control_system()`

/** A much cheaper form, for `cachedPosition`. The rest of a position is constant once a backend can write. */
export const WITH_LSN = ', pg_current_wal_insert_lsn()::text AS lsn'

/** By `DriverSession.backend`. */
const positions = new WeakMap<object, WalPosition>()

/** Undefined until `readPosition` has run in the session's backend. */
export function cachedPosition({ backend }: DriverSession<unknown>, lsn: unknown): string | undefined {
  const known = backend && positions.get(backend)
  return known && `${known.system} ${known.timeline} ${String(lsn)} ${known.run}`
}

/** It follows a PREPARE, so an error must not abort the branch. Behind a proxy, another server might answer. */
export async function readPosition(session: DriverSession<unknown>): Promise<string> {
  const reply = await session.run(`SELECT pg_backend_pid() AS id${WITH_POSITION}`).catch(() => undefined)
  const { id, place } = reply?.rows[0] ?? {}
  const position = parsePosition(String(place))
  if (position === undefined || !hasServerSessionId(session, id)) return UNKNOWN_POSITION
  if (session.backend !== undefined) positions.set(session.backend, position)
  return String(place)
}

const RUN = `concat('run ', (extract(epoch FROM pg_postmaster_start_time()) * 1000)::bigint)`
/** The fallback for a server that hides its WAL position. An xid is then evidence only until the server restarts. */
export const WITH_START_TIME = `, ${RUN} AS place`

/** A position that proves nothing. */
const UNKNOWN_POSITION = 'unknown'

/**
 * Whether `noted`, the position that an earlier branch recorded, is in the history of the connected server. False also
 * when that can't be determined.
 */
export async function isOfThisServer(run: Run, noted: string): Promise<boolean> {
  if (noted.startsWith('run ')) return (await run(`SELECT ${RUN} AS run`)).rows[0]?.run === noted
  const place = parsePosition(noted)
  return place !== undefined && containsPosition(run, place)
}

/**
 * Whether the server exposes its WAL position; some hosted ones don't. Call it outside of a transaction, which an error
 * would abort.
 */
export async function exposesPosition(run: Run): Promise<boolean> {
  return parsePosition(String((await firstRowIfAllowed(run, `SELECT 1${WITH_POSITION}`))?.place)) !== undefined
}

/** Parses the result of POSITION. */
export function parsePosition(text: string): WalPosition | undefined {
  const match = /^(\d+) ([0-9A-F]{8}) ([0-9A-F]+\/[0-9A-F]+) (\d+)$/.exec(text)
  if (match === null) return undefined
  const [, system, timeline, position, run] = match as unknown as [string, string, string, string, string]
  return { system, timeline, position: parseLsn(position), run }
}

function parseLsn(text: string): bigint {
  const [high, low] = text.split('/')
  return (BigInt(`0x${high}`) << 32n) + BigInt(`0x${low}`)
}

const HISTORY = `${POSITION} AS place, pg_last_wal_replay_lsn()::text AS recovered,
  pg_last_wal_receive_lsn() IS NOT NULL AS was_standby, lpad(upper(to_hex(timeline_id)), 8, '0') AS timeline,
  lpad(upper(to_hex(prev_timeline_id)), 8, '0') AS previous, redo_lsn::text AS redo
  FROM pg_control_system(), pg_control_checkpoint()`

/** Whether the server's log contains `noted`. Also false when that can't be found out. */
async function containsPosition(run: Run, noted: WalPosition): Promise<boolean> {
  const row = (await run(`SELECT ${HISTORY}`)).rows[0] ?? {}
  const place = parsePosition(String(row.place))
  if (place === undefined) return false
  const past: ServerHistory = {
    ...place,
    recoveredTo: typeof row.recovered === 'string' ? parseLsn(row.recovered) : undefined,
    wasStandby: row.was_standby === true,
    checkpoint: {
      timeline: String(row.timeline),
      previousTimeline: String(row.previous),
      position: parseLsn(String(row.redo)),
    },
  }
  if (place.system !== noted.system || place.timeline === noted.timeline) return isInHistory(noted, past, undefined)
  // The ancestors of a timeline. Only superusers and members of pg_read_server_files may read them.
  const timelines = await firstRowIfAllowed(run, `SELECT pg_read_file('pg_wal/${place.timeline}.history') AS text`)
  return isInHistory(noted, past, timelines && String(timelines.text))
}

/** @param timelines the history file of the server's timeline, if it can be read */
export function isInHistory(noted: WalPosition, server: ServerHistory, timelines: string | undefined): boolean {
  if (noted.system !== server.system) return false
  if (noted.run === server.run) return true
  const until = noted.timeline === server.timeline ? resumedAt(server) : endOf(noted.timeline, server, timelines)
  return until !== undefined && noted.position <= until
}

/**
 * Same timeline, but another run: the position at which this run resumed. A restored data directory resumes from an
 * earlier one.
 */
function resumedAt({ wasStandby, recoveredTo, checkpoint }: ServerHistory): bigint | undefined {
  // The timeline began in this run, so a position with the same timeline number is from another server.
  if (wasStandby) return undefined
  // After a clean shutdown the log continued after that checkpoint. A later checkpoint has a higher position, which is
  // less strict.
  return recoveredTo ?? checkpoint.position
}

/** Where the server's log left `timeline`. Undefined: never, or unknown. */
function endOf(timeline: string, server: ServerHistory, timelines: string | undefined): bigint | undefined {
  if (timelines !== undefined) {
    for (const line of timelines.split('\n')) {
      const match = /^\s*(\d+)\s+([0-9A-F]+\/[0-9A-F]+)/i.exec(line)
      if (match !== null && Number(match[1]) === Number.parseInt(timeline, 16)) return parseLsn(match[2]!)
    }
    return undefined
  }
  const { checkpoint, wasStandby, recoveredTo } = server
  // The first checkpoint after a restore names the previous timeline.
  if (checkpoint.timeline === server.timeline && checkpoint.previousTimeline === timeline) return checkpoint.position
  // A standby that was promoted in this run left the previous timeline where it stopped receiving.
  const isNext = Number.parseInt(server.timeline, 16) === Number.parseInt(timeline, 16) + 1
  return wasStandby && isNext ? recoveredTo : undefined
}
