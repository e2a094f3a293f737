import type { Clock, Gid } from '../../../base/index.ts'
import { admissionLimit, type CommitRow, formatNames, type PreparedSlots } from '../../sql/index.ts'
import { FOREIGN_TABLES, PostgresCatalog } from '../catalog.ts'
import { BEFORE_COMMIT_ROW, type CommitRowInsertions, commitRowInsertions, IS_OURS } from '../decisions.ts'
import { literal, type OwnStatement, type Row, type Run } from '../driver.ts'
import { isRefusal, sqlStateOf } from '../errors.ts'
import { CHECK_CONNECTION, SET_CHECK_CONNECTION, type ServerProfile, surveyPostgres } from '../setup-check.ts'
import { PROBE, ProbeSchedule } from '../standby-wait.ts'
import { WITH_LSN, WITH_POSITION } from '../wal-position.ts'
import type { PostgresWitness } from '../witness.ts'
import { deniesForeignCheck, HAS_FOREIGN_WRITE, REFUSE_FOREIGN_WRITE } from './foreign-writes.ts'

const BRANCH = `current_setting('concordat.branch', true) AS branch`
const XID = 'pg_current_xact_id_if_assigned()::text AS xid'
/** Assigns an xid to a branch that wrote nothing, so that it can be prepared and its outcome determined later. */
const ASSIGNED_XID = 'pg_current_xact_id()::text AS xid'

/** Selects the transaction's `xid`, and the `branch` that it belongs to. */
export const IDENTIFY: OwnStatement = { text: `SELECT ${XID}, ${BRANCH}` }

/** As `IDENTIFY`, but assigns an xid if the branch has written to a foreign table. */
export const IDENTIFY_READER: OwnStatement = {
  text: `SELECT CASE WHEN ${HAS_FOREIGN_WRITE} THEN pg_current_xact_id() ELSE pg_current_xact_id_if_assigned() END::text AS xid, ${BRANCH}`,
}

const HAS_XID = 'pg_current_xact_id_if_assigned() IS NOT NULL'

/**
 * Selects what the functions of a branch did: `writes`, and `holds` if it has anything to keep until the decision. A row lock assigns an
 * xid too, but only a write locks its table in ROW EXCLUSIVE mode.
 */
export const EXAMINE: OwnStatement = {
  text: `SELECT pg_is_in_recovery() AS standby, ${HAS_XID} AND bool_or(mode = 'RowExclusiveLock') AS writes,
    ${HAS_XID} OR bool_or(locktype <> 'virtualxid' AND mode NOT IN ('AccessShareLock', 'SIReadLock')) AS holds
    FROM pg_catalog.pg_lock_status() WHERE pid = pg_backend_pid()`,
}

/** The same if the role may not read the locks. */
export const EXAMINE_XID: OwnStatement = {
  text: `SELECT pg_is_in_recovery() AS standby, ${HAS_XID} AS writes, true AS holds`,
}

/**
 * All databases of the server share its slots for prepared transactions. The view pg_prepared_xacts would lock pg_authid and pg_database
 * until the branch ends, and a VACUUM FULL that waits for those blocks every login.
 */
const SLOTS = `current_setting('max_prepared_transactions')::int AS max,
  (SELECT count(*) FROM pg_prepared_xact())::int AS used`

/** Runs the deferred checks and triggers before the role is reset, and before the check for foreign writes. See `withTriggersDeferred`. */
const FIRE_TRIGGERS: OwnStatement = { text: 'SET CONSTRAINTS ALL IMMEDIATE' }
/** The triggers of a plain COMMIT have no timeout either. */
const NO_TIMEOUT: OwnStatement = { text: 'SET LOCAL statement_timeout = 0' }
const COMMIT: OwnStatement = { text: 'COMMIT' }
/** P3: a COMMIT must reach the disk, as PREPARE and phase two always do. A session that waits for no standby still waits for none. */
const FLUSH: OwnStatement = {
  text: `SELECT set_config('synchronous_commit', 'local', true) WHERE current_setting('synchronous_commit') = 'off'`,
}
/** The same without a condition, which needs no privilege. */
const SET_FLUSH: OwnStatement = { text: 'SET LOCAL synchronous_commit = local' }

/** What to select and to write before a PREPARE. */
interface PrepareOptions {
  readonly hasMarker: boolean
  readonly assignsXid: boolean
  /** See `SLOTS`. */
  readonly countsSlots: boolean
  readonly probes: boolean
  readonly witness: PostgresWitness | undefined
  /** Whether the branch is known to hold nothing. It gets no witness row, so its transaction may be READ ONLY. */
  readonly isEmpty?: boolean
}

/** The statements that end the branches of one database. Those that every branch sends are built once. */
export class BranchStatements {
  readonly profile: ServerProfile
  readonly catalog: PostgresCatalog
  /** False behind a proxy, where each transaction may run in a different backend or on a different server. */
  readonly cachesPosition: boolean
  /** If a method gets `probes`, its SELECT also has a probe; see standby-wait.ts. */
  readonly probes: ProbeSchedule
  /** Whether every role may call `set_config`. If not, no ending calls it before it has reset the role. */
  maySetConfig: boolean
  /** While it is false, each branch begins with `explainInvisibleWrites`. */
  seesForeignWrites: boolean
  /** Whether the server was seen to allow prepared transactions. */
  canPrepare = false
  allowsUnflushed = false
  /** Ends the SELECT before a PREPARE. */
  readonly #beforePrepare: string
  readonly #identify: OwnStatement
  /**
   * Resets a role that the application set (SET LOCAL ROLE). Deferred triggers fire before that, because until PostgreSQL 18 they run as
   * the role that is current when they fire.
   */
  readonly #resetRole: readonly OwnStatement[]
  #insertions: CommitRowInsertions | undefined

  constructor(profile: ServerProfile, clock: Clock) {
    this.probes = new ProbeSchedule(clock)
    this.profile = profile
    this.maySetConfig = profile.maySetConfig
    this.seesForeignWrites = profile.seesForeignWrites
    this.catalog = new PostgresCatalog(profile.hasBackslashEscapes, clock)
    this.cachesPosition = profile.hasServerSessionId && profile.withPosition === WITH_POSITION
    this.#beforePrepare = this.cachesPosition ? WITH_LSN : profile.withPosition
    this.#identify = { text: `SELECT ${XID}${this.#beforePrepare}` }
    this.#resetRole = [FIRE_TRIGGERS, { text: `SET LOCAL role = ${literal(profile.role)}` }]
  }

  /**
   * Selects the xid and the server's WAL position, and prepares. The role that is current at PREPARE owns the branch, and
   * only it may end it.
   */
  prepare(gid: Gid, options: PrepareOptions): readonly OwnStatement[] {
    const { hasMarker, assignsXid, countsSlots, probes, isEmpty, witness } = options
    const more = `${hasMarker ? `, ${BRANCH}` : ''}${countsSlots ? `, ${SLOTS}` : ''}${probes ? `, ${PROBE.beforePrepare}` : ''}`
    const identify =
      assignsXid || more !== ''
        ? { text: `SELECT ${assignsXid ? ASSIGNED_XID : XID}${more}${this.#beforePrepare}` }
        : this.#identify
    const row = witness === undefined || isEmpty ? [] : [witness.insertion(gid)]
    return [identify, ...this.#resetRole, ...row, { text: `PREPARE TRANSACTION '${gid}'`, isUnnamed: true }]
  }

  /** See `VoteForecast`. Asks again each time, because the operator may have changed the setting. */
  prepareObstacle(run: Run): Promise<string | undefined> | undefined {
    if (this.canPrepare) return undefined
    return surveyPostgres(run).then((problems) => {
      const off = problems.find(({ what }) => what === 'preparedTransactionsOff')
      this.canPrepare = off === undefined
      return off?.message
    })
  }

  /** Call it when an ending was refused: the database may have changed since the profile was read. */
  noteRefusal(refusal: unknown): void {
    if (sqlStateOf(refusal) === '42501' && String(refusal).includes('set_config')) this.maySetConfig = false
    if (deniesForeignCheck(refusal)) this.seesForeignWrites = false
    // A new trigger may be the cause, but not of a conflict.
    if (isRefusal(refusal) && !sqlStateOf(refusal)!.startsWith('40')) this.catalog.survey.expire()
  }

  /** A one-phase commit. @param identifies whether to select what `IDENTIFY` does */
  commit(identifies: boolean, probes: boolean): readonly OwnStatement[] {
    const flush = this.maySetConfig ? FLUSH : this.profile.skipsFlush && SET_FLUSH
    const commit = flush && !this.allowsUnflushed ? [flush, COMMIT] : [COMMIT]
    if (!probes) return identifies ? [IDENTIFY, ...commit] : commit
    return [...this.#withCheck(`${identifies ? `${IDENTIFY.text},` : 'SELECT'} ${PROBE.beforeCommit}`), ...commit]
  }

  /** See `BEFORE_COMMIT_ROW`. The application's own role may be unable to call `set_config` or to write the row. */
  insertCommitRow(marker: Gid | '', table: string, row: CommitRow, probes: boolean): readonly OwnStatement[] {
    const probe = probes ? `, ${PROBE.always}` : ''
    const values = [marker, String(row.idleMsMax)]
    const insert = { text: this.#insertionsInto(table).alone, values: [marker, ...valuesOf(row)] }
    if (this.maySetConfig) return [{ text: `${BEFORE_COMMIT_ROW}${probe}`, values }, ...this.#resetRole, insert]
    // A reply has only the rows of the first statement.
    const identify = { text: `SELECT ${IS_OURS} AS ours${probe}`, values: [marker] }
    return [identify, ...this.#resetRole, { text: BEFORE_COMMIT_ROW, values }, insert]
  }

  /** The same in a transaction that is known to be the branch's, followed by its COMMIT. */
  commitWithRow(table: string, row: CommitRow, probes: boolean): readonly OwnStatement[] {
    const insert = { text: this.#insertionsInto(table).withCommit, values: valuesOf(row) }
    const statements = [...this.#resetRole, insert, COMMIT]
    return probes ? [...this.#withCheck(`SELECT ${PROBE.always}`), ...statements] : statements
  }

  /** Adds writes to Concordat's tables before the last of `ending`. The application's own role may not write there. */
  withWrites(ending: readonly OwnStatement[], writes: readonly OwnStatement[]): readonly OwnStatement[] {
    const last = ending.at(-1)!
    const resetRole = ending.includes(FIRE_TRIGGERS) ? [] : this.#resetRole
    return [...ending.slice(0, -1), ...resetRole, ...writes, last]
  }

  /** Adds `REFUSE_FOREIGN_WRITE` before the last of `ending`. A deferred trigger may write too. */
  withForeignCheck(ending: readonly OwnStatement[]): readonly OwnStatement[] {
    const triggers = ending.includes(FIRE_TRIGGERS) ? [] : [NO_TIMEOUT, FIRE_TRIGGERS]
    return ending.toSpliced(-1, 0, ...triggers, REFUSE_FOREIGN_WRITE)
  }

  /**
   * `FIRE_TRIGGERS` also makes every constraint immediate for the statements of those triggers, which may rely on a later check. So a
   * database with deferred triggers leaves them to the COMMIT or PREPARE, unless the role or the foreign tables have changed.
   */
  withTriggersDeferred(ending: readonly OwnStatement[]): readonly OwnStatement[] {
    const tables = this.catalog.localTriggersWith
    if (tables === undefined) return ending
    const block = `BEGIN
      IF current_setting('role') <> ${literal(this.profile.role)} AND current_setting('server_version_num')::int < 180000
        OR NOT has_table_privilege('pg_catalog.pg_foreign_table', 'select') THEN ${FIRE_TRIGGERS.text};
      ELSIF ${FOREIGN_TABLES} <> '${tables}' THEN ${FIRE_TRIGGERS.text}; END IF; END`
    return ending.map((each) => (each === FIRE_TRIGGERS ? { text: `DO ${literal(block)}`, isUnnamed: true } : each))
  }

  /**
   * Adds the connection check to the probe before a COMMIT. That is never cancelled, but its deferred constraints may wait for a lock.
   * Unlike a cancel request, the check spares a wait for a standby.
   */
  #withCheck(probe: string): readonly OwnStatement[] {
    if (!this.profile.checksConnection) return [{ text: probe }]
    if (this.maySetConfig) return [{ text: `${probe}, ${CHECK_CONNECTION} AS checks` }]
    return [{ text: probe }, { text: SET_CHECK_CONNECTION }]
  }

  #insertionsInto(table: string): CommitRowInsertions {
    if (this.#insertions?.table !== table) this.#insertions = commitRowInsertions(table)
    return this.#insertions
  }
}

/** Reads what `SLOTS` selects. */
export function slotsOf({ max, used }: Row = {}): PreparedSlots {
  return { used: Number(used), limit: admissionLimit(Number(max)) }
}

export async function countSlots(run: Run): Promise<PreparedSlots> {
  return slotsOf((await run(`SELECT ${SLOTS}`)).rows[0])
}

function valuesOf({ txid, others, witnessed, server }: CommitRow): readonly string[] {
  return [server, txid, formatNames(others, witnessed)]
}
