import { type ClusterId, ConcordatError } from '../../../base/index.ts'
import type { SettleAnswer, SettlementsAnswer } from '../../admin-api/index.ts'
import { NothingToAcknowledgeError, standingOf } from '../../admin-api/index.ts'
import type { AdminParameters } from '../../admin-api/schemas/index.ts'
import { assertLeading } from '../assert-leading.ts'
import { SettleLog, type SettleParts } from './settle-log.ts'

/** Shows a transaction, and lists and acknowledges overrides. BranchForcer executes them. */
export class SettleHandler {
  readonly #parts: SettleParts & { readonly settleLog: SettleLog }

  constructor(parts: SettleParts) {
    this.#parts = { ...parts, settleLog: new SettleLog(parts) }
  }

  /** The latest settlements. */
  async list(limit: number): Promise<SettlementsAnswer> {
    const { coordinator, log } = this.#parts
    assertLeading(coordinator)
    await log.readBarrier()
    return { settlements: coordinator.settlements.slice(-limit) }
  }

  async show({ txid, cluster, waitMs }: AdminParameters<'settle'>): Promise<SettleAnswer> {
    const { coordinator, clusterId, node, inDoubt, settleLog, times } = this.#parts
    assertLeading(coordinator)
    const { branches, unseen } = await inDoubt.branchesOf(txid, waitMs)
    if (cluster !== settleLog.clusterOf(txid, branches)) assertOwnCluster(cluster, clusterId)
    const transaction = coordinator.transaction(txid) ?? null
    const ended = await settleLog.endedOf(txid, branches, waitMs)
    const known = settleLog.known(txid, branches, ended)
    return {
      cluster: clusterId,
      node,
      txid,
      decision: known.decision,
      guarded: known.guarded,
      siblingsEnded: known.siblingsEnded,
      transaction,
      prepared: branches,
      ended,
      unseen,
      forcing: { commit: standingOf(known, 'commit'), abort: standingOf(known, 'abort') },
      settlements: coordinator.settlements.filter((each) => each.txid === txid),
      ...(times !== undefined && { times: times.of(txid), watchedSinceMs: times.sinceMs }),
    }
  }

  async acknowledge(
    { txid, by, reason }: AdminParameters<'settle.acknowledge'>,
    from: string,
  ): Promise<SettlementsAnswer> {
    const { coordinator, log, clock, settleLog } = this.#parts
    assertLeading(coordinator)
    await log.readBarrier()
    const findings = coordinator.transaction(txid)?.heuristics ?? []
    if (findings.length === 0 && !coordinator.unacknowledged.some((each) => each.txid === txid))
      throw new NothingToAcknowledgeError(
        `${txid} has nothing to acknowledge, so nothing was changed. To see which transactions have: concordat in-doubt`,
      )
    await settleLog.record({ kind: 'acknowledged', txid, by: `${by} (${from})`, reason, atMs: clock.wallMs() })
    return { settlements: coordinator.settlements.filter((each) => each.txid === txid) }
  }
}

/** The gid belongs to another cluster. */
class WrongClusterError extends ConcordatError {
  readonly code = 'WRONG_CLUSTER'
}

/**
 * @param theirs the cluster in a gid; undefined for a txid
 * @throws WrongClusterError
 */
export function assertOwnCluster(theirs: string | undefined, ours: ClusterId): void {
  if (theirs === undefined || theirs === ours) return
  throw new WrongClusterError(
    `the branch belongs to cluster ${theirs}, but this is cluster ${ours}; ask the coordinators of ${theirs}`,
  )
}
