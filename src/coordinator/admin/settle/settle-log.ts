import { type BranchId, type Clock, type ClusterId, parseGid, type Txid } from '../../../base/index.ts'
import type { DecisionLog } from '../../../consensus/decision-log/index.ts'
import type { Evidence, Resource } from '../../../databases/sql/index.ts'
import { type Decision, databaseOf, type Settlement } from '../../../protocol/index.ts'
import type { EndedBranch, InDoubtBranch, KnownDecision } from '../../admin-api/index.ts'
import { SettleNotRecordedError } from '../../admin-api/index.ts'
import type { Coordinator, OperatorRecord } from '../../commit/index.ts'
import type { InDoubtSurvey } from '../in-doubt/in-doubt-survey.ts'
import type { TransactionTimes } from '../status/transaction-times.ts'
import { withTimeout } from '../with-timeout.ts'
import { nameIn } from './settle-evidence.ts'

/** The dependencies of the `settle` handlers. */
export interface SettleParts {
  readonly coordinator: Coordinator
  readonly log: Pick<DecisionLog, 'readBarrier'>
  readonly inDoubt: Pick<InDoubtSurvey, 'branchesOf'>
  readonly resources: readonly Resource<unknown>[]
  readonly clusterId: ClusterId
  readonly node: number
  /** Undefined if no console is configured. */
  readonly times?: Pick<TransactionTimes, 'of' | 'recent' | 'sinceMs'> | undefined
  readonly clock: Clock
}

/** Reads and writes settlements in the replicated log. */
export class SettleLog {
  readonly #parts: SettleParts

  constructor(parts: SettleParts) {
    this.#parts = parts
  }

  /** @param prepared the transaction's branches in doubt */
  known(txid: Txid, prepared: readonly InDoubtBranch[], ended: readonly EndedBranch[] = []): KnownDecision {
    const { coordinator, clusterId } = this.#parts
    const isOwn = this.clusterOf(txid, prepared) === clusterId
    const guarded = !isOwn || coordinator.needsOperator(txid)
    const decision = isOwn ? coordinator.knowledge(txid) : ({ kind: 'unknown' } as const)
    return { txid, decision, guarded, siblingsEnded: guarded ? this.#siblingsEnded(txid, prepared, ended) : undefined }
  }

  /**
   * Evidence of a commit takes precedence, because even a committed transaction may have had a branch that never voted.
   */
  #siblingsEnded(txid: Txid, prepared: readonly InDoubtBranch[], ended: readonly EndedBranch[]): Decision | undefined {
    const ends = this.#parts.coordinator.settlements.filter((each) => each.txid === txid).map(({ found }) => found)
    ends.push(...ended.map(({ evidence }) => evidence))
    if (ends.includes('committed') || prepared.some(({ committedSiblings = [] }) => committedSiblings.length > 0))
      return 'commit'
    return ends.includes('aborted') || prepared.some(({ isPromised }) => isPromised === false) ? 'abort' : undefined
  }

  /** Branches that are no longer prepared, with the evidence of their databases. */
  async endedOf(txid: Txid, prepared: readonly InDoubtBranch[], ms: number): Promise<readonly EndedBranch[]> {
    const { coordinator, resources } = this.#parts
    const gone = (coordinator.transaction(txid)?.branches ?? []).filter(
      (record) =>
        databaseOf(record) !== undefined &&
        record.vote !== 'readOnly' &&
        prepared.every((each) => each.branch !== record.branch),
    )
    const asked = gone.map(async (record): Promise<EndedBranch[]> => {
      const { branch } = record
      const resource = resources.find(({ name }) => name === databaseOf(record))
      if (resource === undefined) return []
      // A database that does not answer has no evidence for now.
      const evidence = await this.evidenceOf(resource, txid, branch, ms).catch(() => 'none' as const)
      return [{ branch, resource: resource.name, evidence }]
    })
    return (await Promise.all(asked)).flat()
  }

  /** The cluster of a transaction: this one, unless its branches or an earlier override name another. */
  clusterOf(txid: Txid, prepared: readonly InDoubtBranch[]): ClusterId {
    const { coordinator, clusterId } = this.#parts
    if (prepared[0] !== undefined) return parseGid(prepared[0].gid)!.cluster
    const override = coordinator.settlements.findLast((each) => each.txid === txid && each.action !== 'acknowledge')
    return (override && (nameIn(override.evidence, 'otherCluster') as ClusterId | undefined)) ?? clusterId
  }

  /** The latest override for a branch. */
  lastOf(txid: Txid, branch: BranchId): Settlement | undefined {
    return this.#parts.coordinator.settlements.findLast(
      (each) => each.txid === txid && each.branch === branch && each.action !== 'acknowledge',
    )
  }

  /** @throws SettleNotRecordedError */
  async record(record: OperatorRecord): Promise<void> {
    const recorded = await new Promise<boolean>((resolve) => this.#parts.coordinator.record(record, resolve))
    if (!recorded) throw notRecordedError()
  }

  /** A database's evidence about a branch. @throws the database's error; Error if it does not answer within `ms` */
  evidenceOf({ name, inDoubt }: Resource<unknown>, txid: Txid, branch: BranchId, ms: number): Promise<Evidence> {
    const { coordinator, clock } = this.#parts
    const token = coordinator.transaction(txid)?.branches.find((each) => each.branch === branch)?.evidence
    return withTimeout(clock, ms, name, inDoubt.evidence({ cluster: this.clusterOf(txid, []), txid, branch }, token))
  }
}

/** The error for a lost leadership: the record may or may not be in the log. */
export function notRecordedError(): SettleNotRecordedError {
  return new SettleNotRecordedError(
    'this coordinator lost the leadership, so the override may or may not be in the log. Check with concordat settle TXID, then repeat the command',
  )
}
