import { type ClusterId, type Gid, makeGid, parseGid } from '../../base/index.ts'
import { withoutWitnessMark, withWitnessMark } from '../../protocol/index.ts'
import type {
  BranchIdentity,
  Evidence,
  ListOptions,
  PhaseTwoVerb,
  PreparedBranch,
  PreparedBranches,
  SettleResult,
  WitnessRows,
} from '../sql/index.ts'
import { type Access, CALL_MS_MAX, withCrashPoints, withSession } from '../sql/index.ts'
import { endPrepared } from './branch/phase-two.ts'
import type { DriverSession, Row, Run } from './driver.ts'
import { sqlStateOf } from './errors.ts'
import { ABANDONED_MS, isAbandonedHelper, retireOlder } from './ordering/retirement.ts'
import { firstRowIfAllowed } from './privileges.ts'
import { PROBE, ProbeSchedule, readDurably } from './standby-wait.ts'
import { isOfThisServer, WITH_POSITION, WITH_START_TIME } from './wal-position.ts'
import type { PostgresWitness } from './witness.ts'

/** PreparedBranches over PostgreSQL's pg_prepared_xacts and pg_xact_status. */
export class PostgresInDoubt implements PreparedBranches {
  readonly witnesses: WitnessRows | undefined
  readonly #witness: PostgresWitness | undefined
  readonly #access: Access<DriverSession<unknown>>
  readonly #close: () => Promise<void>
  readonly #callMs: number
  readonly #probes: ProbeSchedule

  /** @param callMs timeout, after which a session counts as lost */
  constructor(
    access: Access<DriverSession<unknown>>,
    witness: PostgresWitness | undefined,
    close: () => Promise<void>,
    callMs = CALL_MS_MAX,
  ) {
    this.#access = access
    this.#close = close
    this.#callMs = callMs
    this.#probes = new ProbeSchedule(access.clock)
    this.#witness = witness
    this.witnesses = witness?.rows((work) => this.#run(work))
  }

  list(cluster?: ClusterId, options?: ListOptions): Promise<readonly PreparedBranch[]> {
    return this.#run(async (run) => {
      const { rows } = await run(prepared(options))
      for (const row of rows)
        if (isAbandonedHelper(row)) options?.onAbandonedHelper?.((row.other as string) ?? undefined)
      return ownBranches(rows, cluster)
    })
  }

  async retireHelpers(): Promise<void> {
    await withSession(this.#access, this.#callMs, (session) => retireOlder(session, ABANDONED_MS))
  }

  listOnPrimary(
    cluster: ClusterId | undefined,
    options: ListOptions & { readonly isDurable?: boolean } = {},
  ): Promise<readonly PreparedBranch[] | undefined> {
    const list = async (run: Run): Promise<readonly PreparedBranch[] | undefined> => {
      // In one statement, because a pooler may send the next one to another server.
      const { rows } = await run(
        `SELECT pg_is_in_recovery() AS standby, gid, age, other FROM (SELECT) AS one LEFT JOIN (${prepared(options)}) AS prepared ON true`,
      )
      return rows[0]?.standby === false ? ownBranches(rows, cluster) : undefined
    }
    return options.isDurable === true ? this.#readDurably(list) : this.#run(list)
  }

  find(
    { cluster, txid, branch }: BranchIdentity,
    reported?: string,
  ): Promise<{ readonly evidence: string } | undefined> {
    const gid = makeGid(cluster, txid, branch)
    if (reported !== undefined)
      return this.#run(async (run) => ((await isPrepared(run, gid)) ? { evidence: reported } : undefined))
    return this.#readDurably(async (run) => {
      const found = await findPrepared(run, gid, this.#witness)
      if (found === undefined) return undefined
      const row =
        (await firstRowIfAllowed(run, `SELECT 1${WITH_POSITION}`)) ?? (await run(`SELECT 1${WITH_START_TIME}`)).rows[0]
      const evidence = evidenceToken(found.xid, row?.place)
      return { evidence: found.hasRow ? withWitnessMark(evidence) : evidence }
    })
  }

  commit(identity: BranchIdentity): Promise<SettleResult> {
    return this.#settle('COMMIT', identity)
  }

  abort(identity: BranchIdentity): Promise<SettleResult> {
    return this.#settle('ROLLBACK', identity)
  }

  /** @param token see `evidenceToken` */
  async evidence({ cluster, txid, branch }: BranchIdentity, token: string | undefined): Promise<Evidence> {
    const unmarked = withoutWitnessMark(token)
    const match = /^(\d{1,20})(?:@(.*))?$/.exec(unmarked ?? token ?? '')
    if (match === null) return 'none'
    const read = async (run: Run): Promise<Evidence | undefined> => {
      const status = await xactStatus(run, match[1]!, match[2])
      if (status !== 'none') return status
      if (unmarked === undefined) return undefined
      // The row exists even if the server's history is unknown, because it was committed together with the branch.
      return (await this.#witness?.provesCommit(run, makeGid(cluster, txid, branch))) === true ? 'committed' : undefined
    }
    return (await withCrashPoints('evidence', txid, this.#access.resource, () => this.#readDurably(read))) ?? 'none'
  }

  async witnessed(gids: readonly Gid[]): Promise<readonly Gid[]> {
    const witness = this.#witness
    return witness === undefined ? [] : await this.#run((run) => witness.present(run, gids))
  }

  /** Only witness rows: PostgreSQL removes its own commit log. */
  async forgetEvidence(cluster: ClusterId, beforeMs: number, { needsHorizon = false } = {}): Promise<void> {
    const witness = this.#witness
    if (witness !== undefined) await this.#run((run) => witness.forget(run, cluster, beforeMs, needsHorizon))
  }

  close(): Promise<void> {
    return this.#close()
  }

  #settle(verb: PhaseTwoVerb, { cluster, txid, branch }: BranchIdentity): Promise<SettleResult> {
    return withSession(this.#access, this.#callMs, async (session) => {
      const probe = this.#probes.isDue(session) ? (await session.run(`SELECT ${PROBE.always}`)).rows[0] : undefined
      return endPrepared(session, verb, makeGid(cluster, txid, branch), this.#access.resource, this.#probes.note(probe))
    })
  }

  #readDurably<T>(read: (run: Run) => Promise<T | undefined>): Promise<T | undefined> {
    return withSession(this.#access, this.#callMs, (session) => readDurably(session, () => read(session.run)))
  }

  #run<T>(work: (run: Run) => Promise<T>): Promise<T> {
    return withSession(this.#access, this.#callMs, ({ run }) => work(run))
  }
}

/**
 * What a branch records to determine its outcome later: its transaction id (xid8) and, after an @, its server's WAL
 * position (see wal-position.ts). Releases before 0.3.0 recorded no position.
 */
export function evidenceToken(xid: string, place: unknown): string {
  return typeof place === 'string' ? `${xid}@${place}` : xid
}

async function xactStatus(run: Run, xid: string, noted: string | undefined): Promise<Evidence> {
  try {
    if (noted !== undefined && !(await isOfThisServer(run, noted))) return 'none'
    const { rows } = await run(`SELECT pg_xact_status('${xid}'::xid8) AS status`)
    const status = rows[0]?.status
    // `in progress`: the branch is still prepared. Null: the commit log no longer contains this xid.
    return status === 'committed' || status === 'aborted' ? status : 'none'
  } catch (error) {
    // 22023: an xid in the future, so it is from another server, or from after a restored backup.
    if (sqlStateOf(error) === '22023') return 'none'
    throw error
  }
}

/** Reads the function behind `pg_prepared_xacts`, because planning the view's joins costs more than running them. */
async function isPrepared(run: Run, gid: Gid): Promise<boolean> {
  const database = '(SELECT oid FROM pg_database WHERE datname = current_database())'
  return (await run(`SELECT 1 FROM pg_prepared_xact() WHERE gid = '${gid}' AND dbid = ${database}`)).rows.length > 0
}

/** The branch among the prepared ones, with its full transaction id; undefined when it is not there. */
export async function findPrepared(
  run: Run,
  gid: Gid,
  witness?: PostgresWitness,
): Promise<{ readonly xid: string; readonly hasRow: boolean } | undefined> {
  const { rows } = await run(
    `SELECT transaction::text AS xid, pg_snapshot_xmax(pg_current_snapshot())::text AS near,
      ${witness?.isWrittenBy('branch.transaction') ?? false} AS witnessed FROM pg_prepared_xacts AS branch WHERE gid = '${gid}' AND database = current_database()`,
  )
  const row = rows[0]
  return row && { xid: widen(BigInt(String(row.xid)), BigInt(String(row.near))), hasRow: row.witnessed === true }
}

const WRAP = 1n << 32n

/**
 * The view shows 32 bits of an xid. The full one is the one nearest to `near`, before or after it, because the snapshot
 * ends at the first open transaction, and a prepared one is open. Exported for its test.
 */
export function widen(xid: bigint, near: bigint): string {
  const full = (near / WRAP) * WRAP + xid
  const distance = full - near
  if (distance > WRAP / 2n) return String(full - WRAP)
  return String(distance < -WRAP / 2n ? full + WRAP : full)
}

/** The subquery reads the clock once for all rows, so that branches sort by age in the order of their preparation. */
export const PREPARED_AGE = '(extract(epoch FROM (SELECT clock_timestamp()) - prepared) * 1000)::float8 AS age'

const PREPARED = `SELECT gid, ${PREPARED_AGE},
  nullif(database, current_database())::text AS other FROM pg_prepared_xacts`

/** A prepared transaction can be ended only from its own database. */
function prepared(options: ListOptions | undefined): string {
  return options?.isWholeServer === true ? PREPARED : `${PREPARED} WHERE database = current_database()`
}

function ownBranches(rows: readonly Row[], cluster: ClusterId | undefined): readonly PreparedBranch[] {
  return rows.flatMap(({ gid, age, other }) => {
    const identity = parseGid(String(gid))
    if (identity === undefined || (cluster !== undefined && identity.cluster !== cluster)) return []
    return [{ gid: gid as Gid, ...identity, ageMs: Number(age), ...(typeof other === 'string' && { database: other }) }]
  })
}
