import type { Run } from './driver.ts'
import { firstRowIfAllowed } from './privileges.ts'

// A transaction number is evidence only on the server that assigned it. After a failover to a standby that lacked the
// last transactions, or in a restored backup, the same number is assigned again, and pg_xact_status answers for another
// transaction. So with its number a branch notes the server's position in the write-ahead log at that time, which comes
// after the assignment. If the present server's log contains that position, the number was assigned only once.

/** The position of one server's log at some moment. */
export interface LogPlace {
  /** The server's system identifier. All copies of a database cluster have the one that initdb gave it. */
  readonly system: string
  /** Eight hexadecimal digits. Each promotion and each restore starts a new timeline. */
  readonly timeline: string
  readonly position: bigint
  /** When the server was started. */
  readonly run: string
}

/** What an ordinary user can find out about a server's past. */
export interface ServerPast extends LogPlace {
  /** Where the recovery at the start of this run ended, or its time as a standby. Undefined: there was none. */
  readonly recoveredTo: bigint | undefined
  /** Whether the server received its log from another one in this run, so that its timeline began in this run, too. */
  readonly wasStandby: boolean
  readonly checkpoint: { readonly timeline: string; readonly previousTimeline: string; readonly position: bigint }
}

const placeAt = (position: string): string => `concat_ws(' ', system_identifier,
  left(pg_walfile_name(pg_current_wal_insert_lsn()), 8), ${position}, (extract(epoch FROM pg_postmaster_start_time()) * 1000)::bigint)`
const PLACE = placeAt('pg_current_wal_insert_lsn()')

/** Continues a SELECT list with the server's place, as column `place`. */
export const WITH_PLACE = `, ${PLACE} AS place FROM pg_control_system()`

/**
 * The same, at less than a third of the price, in a session that has run KEEP_PLACE: all but the position stays as it is for
 * as long as the session lives. `place` is null in other sessions.
 */
export const WITH_KEPT_PLACE = `, replace(nullif(current_setting('concordat.server', true), ''), '$',
  pg_current_wal_insert_lsn()::text) AS place`
export const KEEP_PLACE = `SELECT replace(set_config('concordat.server', ${placeAt(`'$'`)}, false), '$',
  pg_current_wal_insert_lsn()::text) AS place FROM pg_control_system()`

const RUN = `concat('run ', (extract(epoch FROM pg_postmaster_start_time()) * 1000)::bigint)`
/** The same where the server hides its place: a number then proves something only until the server's next start. */
export const WITH_RUN = `, ${RUN} AS place`

/** A place that proves nothing. */
export const UNKNOWN_PLACE = 'unknown'

/** Whether `noted`, the place of an earlier branch, is in the past of the server at the other end of `run`. False also when that can't be told. */
export async function isOfThisServer(run: Run, noted: string): Promise<boolean> {
  if (noted.startsWith('run ')) return (await run(`SELECT ${RUN} AS run`)).rows[0]?.run === noted
  const place = parsePlace(noted)
  return place !== undefined && containsPlace(run, place)
}

/** Whether the server tells its place: some hosted ones don't. Not inside a transaction: a refusal would fail it. */
export async function tellsPlace(run: Run): Promise<boolean> {
  return parsePlace(String((await firstRowIfAllowed(run, `SELECT 1${WITH_PLACE}`))?.place)) !== undefined
}

/** Parses the result of PLACE. */
export function parsePlace(text: string): LogPlace | undefined {
  const match = /^(\d+) ([0-9A-F]{8}) ([0-9A-F]+\/[0-9A-F]+) (\d+)$/.exec(text)
  if (match === null) return undefined
  const [, system, timeline, position, run] = match as unknown as [string, string, string, string, string]
  return { system, timeline, position: parsePosition(position), run }
}

function parsePosition(text: string): bigint {
  const [high, low] = text.split('/')
  return (BigInt(`0x${high}`) << 32n) + BigInt(`0x${low}`)
}

const PAST = `${PLACE} AS place, pg_last_wal_replay_lsn()::text AS recovered,
  pg_last_wal_receive_lsn() IS NOT NULL AS was_standby, lpad(upper(to_hex(timeline_id)), 8, '0') AS timeline,
  lpad(upper(to_hex(prev_timeline_id)), 8, '0') AS previous, redo_lsn::text AS redo
  FROM pg_control_system(), pg_control_checkpoint()`

/** Whether the server's log contains `noted`. Also false when that can't be found out. */
export async function containsPlace(run: Run, noted: LogPlace): Promise<boolean> {
  const row = (await run(`SELECT ${PAST}`)).rows[0] ?? {}
  const place = parsePlace(String(row.place))
  if (place === undefined) return false
  const past: ServerPast = {
    ...place,
    recoveredTo: typeof row.recovered === 'string' ? parsePosition(row.recovered) : undefined,
    wasStandby: row.was_standby === true,
    checkpoint: {
      timeline: String(row.timeline),
      previousTimeline: String(row.previous),
      position: parsePosition(String(row.redo)),
    },
  }
  if (place.system !== noted.system || place.timeline === noted.timeline) return isInPast(noted, past, undefined)
  // The ancestors of a timeline. Only superusers and members of pg_read_server_files may read them.
  const timelines = await firstRowIfAllowed(run, `SELECT pg_read_file('pg_wal/${place.timeline}.history') AS text`)
  return isInPast(noted, past, timelines && String(timelines.text))
}

/** @param timelines the history file of the server's timeline, if it can be read */
export function isInPast(noted: LogPlace, server: ServerPast, timelines: string | undefined): boolean {
  if (noted.system !== server.system) return false
  if (noted.run === server.run) return true
  const until = noted.timeline === server.timeline ? goneOnFrom(server) : endOf(noted.timeline, server, timelines)
  return until !== undefined && noted.position <= until
}

/**
 * Same timeline, but another run: the position at which this run continued. A data directory that was put back
 * continues from an earlier one.
 */
function goneOnFrom({ wasStandby, recoveredTo, checkpoint }: ServerPast): bigint | undefined {
  // The timeline began in this run, so a position with the same timeline number is from another server.
  if (wasStandby) return undefined
  // After a clean shutdown the log continued after that checkpoint. A later checkpoint has a higher position, which is
  // less strict.
  return recoveredTo ?? checkpoint.position
}

/** Where the server's log left `timeline`. Undefined: never, or unknown. */
function endOf(timeline: string, server: ServerPast, timelines: string | undefined): bigint | undefined {
  if (timelines !== undefined) {
    for (const line of timelines.split('\n')) {
      const match = /^\s*(\d+)\s+([0-9A-F]+\/[0-9A-F]+)/i.exec(line)
      if (match !== null && Number(match[1]) === Number.parseInt(timeline, 16)) return parsePosition(match[2]!)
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
