import type { SetupProblem } from '../sql/index.ts'
import { hasServerSessionId } from '../sql/index.ts'
import { seesForeignWrites } from './branch/foreign-writes.ts'
import type { DriverSession, Run } from './driver.ts'
import { PREPARED_OFF } from './errors.ts'
import { firstRowIfAllowed, unprivilegedCoordinators } from './privileges.ts'
import { exposesPosition, WITH_POSITION, WITH_START_TIME } from './wal-position.ts'

/** pg_current_xact_id_if_assigned and xid8 came with PostgreSQL 13. */
const SERVER_VERSION_MIN = 130_000

const SURVEY = `SELECT current_setting('server_version_num')::int AS version, current_setting('server_version') AS version_name,
  current_setting('max_prepared_transactions')::int AS slots, current_setting('fsync') AS fsync,
  pg_is_in_recovery() AS standby`

/** The problems of a PostgreSQL server, worst first. */
export async function surveyPostgres(run: Run): Promise<readonly SetupProblem[]> {
  const row = (await run(SURVEY)).rows[0] ?? {}
  const findings: SetupProblem[] = []
  const add = (severity: SetupProblem['severity'], what: string, message: string): void => {
    findings.push({ severity, what, message })
  }
  if (Number(row.version) < SERVER_VERSION_MIN) {
    add('fatal', 'serverTooOld', `it is PostgreSQL ${String(row.version_name)}; concordat needs 13 or newer.`)
  }
  if (Number(row.slots) === 0) add('fatal', 'preparedTransactionsOff', PREPARED_OFF)
  if (row.standby === true) add('fatal', 'standby', 'it is a read-only standby; connect to the primary.')
  if (row.fsync === 'off') {
    add('warning', 'fsyncOff', 'its setting fsync is off: a crash of the machine can lose votes. Turn it on.')
  }
  return findings
}

/** What the first branch learns about the server and the pool's sessions, for all later ones. */
export interface ServerProfile {
  /** Whether the driver's session id is the server's own, rather than a proxy's. */
  readonly hasServerSessionId: boolean
  /** The role that the pool's sessions have outside of branches; `none` is the user that logged in. */
  readonly role: string
  /** Whether every role may call `set_config`. Some databases revoke that, so that no query can change its role. */
  readonly maySetConfig: boolean
  readonly seesForeignWrites: boolean
  /** Whether the pool's sessions have `standard_conforming_strings` off. */
  readonly hasBackslashEscapes: boolean
  /** Whether they have `synchronous_commit` off. */
  readonly skipsFlush: boolean
  /** Their `idle_in_transaction_session_timeout`, or infinity. */
  readonly idleMsMax: number
  /** Their `lock_timeout`, or infinity. */
  readonly lockWaitMs: number
  /** Whether every role may take a `RunningLock`. */
  readonly mayLock: boolean
  /** See WITH_POSITION and WITH_START_TIME. */
  readonly withPosition: string
  /** Whether the server accepts `CHECK_CONNECTION`: from version 14, except on Windows. */
  readonly checksConnection: boolean
}

/** Until the end of the transaction, the server stops a statement within this time if its client has closed the connection. */
const CONNECTION_CHECK = ['client_connection_check_interval', 500] as const
export const CHECK_CONNECTION = `set_config('${CONNECTION_CHECK[0]}', '${CONNECTION_CHECK[1]}', true)`
/** The same as a statement, which needs no privilege. */
export const SET_CHECK_CONNECTION = `SET LOCAL ${CONNECTION_CHECK.join(' = ')}`

/** An error would appear in the log of every PostgreSQL 13. */
const TRY_CHECK = `SELECT ${CHECK_CONNECTION} AS checks WHERE current_setting('${CONNECTION_CHECK[0]}', true) IS NOT NULL`

const SESSION = `SELECT pg_backend_pid() AS id, current_setting('role') AS role,
  current_setting('standard_conforming_strings') AS standard, current_setting('synchronous_commit') AS flush,
  (extract(epoch FROM current_setting('idle_in_transaction_session_timeout')::interval) * 1000)::int AS idle,
  (extract(epoch FROM current_setting('lock_timeout')::interval) * 1000)::int AS wait,
  has_function_privilege('public', 'pg_catalog.pg_try_advisory_xact_lock_shared(int, int)', 'execute') AS may_lock,
  has_function_privilege('public', 'pg_catalog.set_config(text, text, boolean)', 'execute') AS may_set`

export async function readServerProfile(resource: string, session: DriverSession<unknown>): Promise<ServerProfile> {
  const { run } = session
  const { id, role, standard, flush, idle, wait, may_lock, may_set } = (await run(SESSION)).rows[0] ?? {}
  const known = {
    hasServerSessionId: hasServerSessionId(session, id),
    role: String(role),
    maySetConfig: may_set === true,
    seesForeignWrites: await seesForeignWrites(run),
    hasBackslashEscapes: standard === 'off',
    skipsFlush: flush === 'off',
    idleMsMax: Number(idle) || Number.POSITIVE_INFINITY,
    lockWaitMs: Number(wait) || Number.POSITIVE_INFINITY,
    mayLock: may_lock === true,
    checksConnection: (await firstRowIfAllowed(run, TRY_CHECK)) !== undefined,
  }
  const warning = await unprivilegedCoordinators(run)
  if (warning !== undefined) {
    process.emitWarning(`database "${resource}": ${warning}`, 'ConcordatWarning')
  }
  return { ...known, withPosition: (await exposesPosition(run)) ? WITH_POSITION : WITH_START_TIME }
}
