import { makeGid } from '../../base/index.ts'
import type { BranchIdentity, PhaseTwoVerb, SettleResult } from '../sql/index.ts'
import { phaseTwoStep, withCrashPoints } from '../sql/index.ts'
import type { Run } from './driver.ts'
import { Errno, errnoOf } from './errors.ts'
import { isListed, type RecoverRow, xidLiteral } from './xid.ts'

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
 * @param place the name under which the coordinators know the database
 * @throws what the driver threw when the answer is neither success nor an unknown xid
 */
export async function settlePrepared(
  run: Run,
  verb: PhaseTwoVerb,
  identity: BranchIdentity,
  place: string,
): Promise<SettleResult> {
  try {
    await withCrashPoints(phaseTwoStep(verb), identity.txid, place, () => run(`XA ${verb} ${xidLiteral(identity)}`))
    return { kind: 'done' }
  } catch (error) {
    const errno = errnoOf(error)
    if (errno === Errno.unknownXid) return unknownOrBusy(run, identity)
    // The branch is gone, rolled back. That is what ROLLBACK wanted; for COMMIT it takes evidence.
    if (errno !== undefined && ROLLED_BACK.has(errno))
      return verb === 'ROLLBACK' ? { kind: 'done' } : { kind: 'unknownGid' }
    throw error
  }
}

/**
 * MariaDB answers 1397 also while the preparing session lives. The list is read after that answer: a branch that is
 * settled in between is missing from it, which is right; the other order could call a living branch unknown.
 */
async function unknownOrBusy(run: Run, { cluster, txid, branch }: BranchIdentity): Promise<SettleResult> {
  const listed = isListed(await xaRecover(run), makeGid(cluster, txid, branch))
  return listed ? { kind: 'busy' } : { kind: 'unknownGid' }
}
