import { type ClusterId, GID_PREFIX, type Gid, makeGid, parseGid, toError } from '../../base/index.ts'
import type { BranchIdentity, PhaseTwoVerb, PreparedBranch, SettleResult, UnlistedBranch } from '../sql/index.ts'
import { phaseTwoStep, ResourceMisconfiguredError, withCrashPoints } from '../sql/index.ts'
import { Errno, errnoOf, isInaccessible } from './errors.ts'
import { NO_LIMIT } from './own-statements.ts'
import type { Run } from './shapes.ts'
import type { WitnessTable } from './witness-table.ts'

/** Concordat's XA format id. Branches of other transaction managers have other formats or prefixes. */
const FORMAT_ID = 1

/**
 * The xid as XA statements take it: gtrid `cdt_<cluster>_<txid>`, bqual `<n>`. Its characters are safe inside quotes.
 */
export function xidLiteral({ cluster, txid, branch }: BranchIdentity): string {
  return `'cdt_${cluster}_${txid}','${branch}',${FORMAT_ID}`
}

/** A row of XA RECOVER. Its data is gtrid and bqual without a separator, and arrives as a Buffer. */
export interface RecoverRow {
  readonly formatID: number
  readonly gtrid_length: number
  readonly bqual_length: number
  readonly data: Buffer | string
}

const ROLLED_BACK: ReadonlySet<number> = new Set([
  Errno.rolledBack,
  Errno.rolledBackByTimeout,
  Errno.rolledBackByDeadlock,
])

/** All prepared branches of the server. */
export async function xaRecover(run: Run): Promise<readonly RecoverRow[]> {
  return (await run('XA RECOVER')) as unknown as readonly RecoverRow[]
}

/**
 * XA COMMIT or XA ROLLBACK of a prepared branch.
 *
 * @param resource the name under which the coordinators know the database
 * @throws what the driver threw when the answer is neither success nor an unknown xid
 */
export async function endPrepared(
  run: Run,
  verb: PhaseTwoVerb,
  identity: BranchIdentity,
  resource: string,
): Promise<SettleResult> {
  try {
    await withCrashPoints(phaseTwoStep(verb), identity.txid, resource, () => run(`XA ${verb} ${xidLiteral(identity)}`))
    return { kind: 'done' }
  } catch (error) {
    const errno = errnoOf(error)
    if (errno === Errno.unknownXid) return unknownOrBusy(run, identity)
    // The branch was already rolled back. For ROLLBACK that is success; for COMMIT the caller must look for evidence.
    if (errno !== undefined && ROLLED_BACK.has(errno))
      return verb === 'ROLLBACK' ? { kind: 'done' } : { kind: 'unknownGid' }
    throw error
  }
}

/**
 * MariaDB also answers 1397 while the preparing session is open. The list is read after that answer, so a branch that
 * ends in between is correctly missing from it. The opposite order could report a prepared branch as unknown.
 */
async function unknownOrBusy(run: Run, { cluster, txid, branch }: BranchIdentity): Promise<SettleResult> {
  const listed = isListed(await xaRecover(run), makeGid(cluster, txid, branch))
  return listed ? { kind: 'busy' } : { kind: 'unknownGid' }
}

/** The branches of `cluster` among the prepared ones. */
export function ownBranches(rows: readonly RecoverRow[], cluster?: ClusterId): PreparedBranch[] {
  return rows.flatMap((row) => {
    const gid = gidOf(row)
    const identity = gid === undefined ? undefined : parseGid(gid)
    if (identity === undefined || (cluster !== undefined && identity.cluster !== cluster)) return []
    return [{ gid: gid as Gid, ...identity, ageMs: undefined }]
  })
}

/** Whether `gid` is among the prepared branches. */
export function isListed(rows: readonly RecoverRow[], gid: Gid): boolean {
  return rows.some((row) => gidOf(row) === gid)
}

export function gidOf({ formatID, gtrid_length: length, data }: RecoverRow): string | undefined {
  if (Number(formatID) !== FORMAT_ID) return undefined
  const text = typeof data === 'string' ? data : data.toString('latin1')
  return `${text.slice(0, Number(length))}_${text.slice(Number(length))}`
}

// A closing session of MariaDB gives up its prepared branch in two steps: in the server (`trans_xa_detach`), and then in InnoDB
// (`trx_disconnect_prepared`). An XA COMMIT or XA ROLLBACK from another session that arrives in between deletes the xid and reports
// success, because the server ignores InnoDB's XAER_NOTA. The branch is then hidden: it stays prepared, with its locks, but XA RECOVER
// lists it only after a restart. Its witness row reveals it, because that is still there and uncommitted.

/** How long a session that may be closing gets for both steps. They follow each other at once, unless its thread is descheduled. */
export const DETACH_MS = 100

/**
 * For MariaDB: statements that end and prepare a branch, detach it from the session as a replica does, and select the session's `id`. The
 * binary log gets the usual events. A session that may have a temporary table stays attached, because dropping a table that a detached
 * branch has written crashes the server (MDEV-35046). The versions that fix this set the session's id to 0.
 */
export function prepareAndDetach(xid: string): readonly string[] {
  const noTemporaryTable = `SELECT COUNT(*) FROM information_schema.session_status
    WHERE variable_name = 'COM_CREATE_TEMPORARY_TABLE' AND variable_value = '0'`
  return [
    `SET @concordat_detaches = (${noTemporaryTable})`,
    `XA END ${xid}`,
    `SET STATEMENT pseudo_slave_mode = @concordat_detaches FOR XA PREPARE ${xid}`,
    'SELECT CONNECTION_ID() AS id LIMIT 1',
  ]
}

/** ER_WRONG_DB_NAME, ER_INVALID_CHARACTER_STRING: a tenant may have a name that no database can have. */
const INVALID_NAME: ReadonlySet<number | undefined> = new Set([1102, 1300])

/** @returns an error for the operator if one of `branches` is hidden. A table that this user can't read reveals none */
export async function findHidden(
  run: Run,
  resource: string,
  table: WitnessTable,
  branches: readonly UnlistedBranch[],
): Promise<Error | undefined> {
  // The query cache would ignore the isolation level.
  const select = (some: readonly UnlistedBranch[]): string =>
    `SELECT /*M! SQL_NO_CACHE */ gid FROM ${table.quoted} WHERE ${some.map(conditionOf).join(' OR ')} ${NO_LIMIT}`
  // Committed rows first. In the opposite order, one that is deleted in between would seem uncommitted.
  const rows = await run(select(branches)).catch((refusal) => {
    if (!isInaccessible(refusal) && !INVALID_NAME.has(errnoOf(refusal))) throw refusal
  })
  if (rows === undefined) return undefined
  const committed = new Set(rows.map(({ gid }) => gid))
  const open = branches.filter(
    ({ cluster, txid, branch }) => branch === undefined || !committed.has(makeGid(cluster, txid, branch)),
  )
  if (open.length === 0) return undefined
  const all = await readUncommitted(run, () => run(select(open)))
  const hidden = all.map(({ gid }) => gid).filter((gid) => !committed.has(gid))
  if (hidden.length === 0) return undefined
  return new ResourceMisconfiguredError(
    resource,
    `XA RECOVER no longer lists ${hidden.join(', ')}, which is still prepared in InnoDB and keeps its locks. Restart the database server, and recovery will end the branch as decided. Do not repair its data.`,
  )
}

/** @param read sends one statement */
export async function readUncommitted<T>(run: Run, read: () => Promise<T>): Promise<T> {
  await run('SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED')
  return read().catch((cause) => {
    // Not a refusal, so that the session is closed: its next transaction might still get this level.
    throw new Error(toError(cause).message, { cause })
  })
}

function conditionOf({ cluster, txid, branch }: UnlistedBranch): string {
  const prefix = `${GID_PREFIX}${cluster}_${txid}_`
  return branch === undefined ? `gid BETWEEN '${prefix}0' AND '${prefix}z'` : `gid = '${prefix}${branch}'`
}
