import { type ClusterId, type Gid, makeGid, parseGid } from '../../base/index.ts'
import type { BranchIdentity, PhaseTwoVerb, PreparedBranch, SettleResult } from '../sql/index.ts'
import { phaseTwoStep, withCrashPoints } from '../sql/index.ts'
import { Errno, errnoOf } from './errors.ts'
import type { Run } from './shapes.ts'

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
