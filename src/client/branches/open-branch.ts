import type { BranchId, ClusterId } from '../../base/index.ts'
import type { KeyValueStore } from '../../databases/kv/index.ts'
import { type AnyResource, type BranchIdentity, detached, ResourceUnavailableError } from '../../databases/sql/index.ts'
import type { Callers } from '../../protocol/index.ts'
import type { Service } from '../calls/service.ts'
import { DECIDING_CLUSTER } from '../deciding-database/clusters.ts'
import { TransactionEndedError, UnsupportedTransactionError, unlistedService } from '../errors.ts'
import type { TransactionLifecycle } from '../transaction-lifecycle.ts'
import type { Branch } from './branch.ts'
import { DatabaseBranch } from './database-branch.ts'
import { ServiceBranch } from './service-branch.ts'
import { StoreBranch } from './store-branch.ts'

/** What an application can enlist. */
export type Participant<Session> = AnyResource<Session> | Service | KeyValueStore

/** A branch that the application opened with `enlist()`. */
export type EnlistedBranch = DatabaseBranch | StoreBranch | ServiceBranch

/** Begins to open a branch. Its `opening` settles when the participant is ready for work, or refuses: then `onFailure` is called first. */
export function openBranch(
  tx: TransactionLifecycle & { callers(): Promise<Callers> },
  participant: Participant<unknown>,
  branch: BranchId,
  onFailure: (error: unknown) => void,
): EnlistedBranch {
  const { signal } = tx
  if (participant.kind === 'service') {
    const known = tx.callers().then((callers) => clusterFor(participant.name, callers, tx.obstacleOf(participant.name)))
    const cluster = begin(tx, branch, async (identity) => identity.cluster, known)
    const service = new ServiceBranch(branch, participant.name, tx, cluster)
    service.opening.catch(onFailure)
    return service
  }
  if (participant.kind === 'kv') {
    const opening = begin(tx, branch, (identity) =>
      participant.begin({ ...identity, timeoutMs: tx.remainingMs }, signal),
    )
    const store = new StoreBranch(branch, participant, opening)
    store.opening.catch(onFailure)
    return store
  }
  const options = {
    signal,
    isolation: tx.isolationOf(participant.name),
    mayStayUnprepared: tx.hasDeciders,
    mayDeferBegin: true,
    ...tx.beginOptions(participant),
  }
  const number = tx.numberIn(branch)
  const opening = begin(
    tx,
    number,
    (identity) => tx.serializable?.begin(participant, identity, options, tx) ?? participant.begin(identity, options),
    tx.databaseCluster(participant),
  )
  return new DatabaseBranch(number, participant, opening, onFailure)
}

/** @throws unless a process could end the service's branch */
function clusterFor(service: string, { cluster, recovery }: Callers, obstacle: Error | undefined): ClusterId {
  if (recovery === undefined) return cluster
  if (cluster !== DECIDING_CLUSTER)
    throw new UnsupportedTransactionError(
      `"${service}" has its own commit logic, which does not work with a list in decideIn; use a single deciding database, or let the service join`,
    )
  if (recovery.services.includes(service)) return cluster
  if (obstacle !== undefined) throw obstacle
  if (!recovery.unreached.includes(service)) throw new UnsupportedTransactionError(unlistedService(service))
  throw new ResourceUnavailableError(service, 'its endpoints have not answered the caller', { kind: 'service' })
}

function begin<T>(
  tx: TransactionLifecycle,
  branch: BranchId,
  work: (identity: BranchIdentity) => Promise<T>,
  cluster = tx.cluster(),
): Promise<T> {
  const beginIn = (cluster: ClusterId): Promise<T> => {
    if (!tx.isOpen) throw new TransactionEndedError(tx.txid, tx.abortCause)
    // A connection that the pool opens here outlives the transaction, so it must not keep the transaction's async context.
    return detached(() => work({ cluster, txid: tx.txid, branch }))
  }
  // When the cluster is known, nothing is awaited, so the branch begins before this call returns.
  return typeof cluster === 'string' ? beginIn(cluster) : cluster.then(beginIn)
}

/**
 * Whether another `enlist()` of this participant returns this branch. A database has one branch in a transaction. So has a key-value store,
 * even if the application has several clients for it. Each call of a service has its own.
 */
export function isBranchOf(branch: Branch, participant: Participant<unknown>): branch is DatabaseBranch | StoreBranch {
  if (branch instanceof DatabaseBranch) return branch.resource === participant
  return branch instanceof StoreBranch && participant.kind === 'kv' && branch.record.participant === participant.name
}
