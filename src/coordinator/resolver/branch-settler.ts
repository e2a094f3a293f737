import {
  assert,
  type Clock,
  type ClusterId,
  isExecution,
  type Logger,
  makeGid,
  slotOf,
  type Txid,
  unreachable,
} from '../../base/index.ts'
import type { Evidence, PreparedBranch } from '../../databases/sql/index.ts'
import type { BranchRecord, Decision, Knowledge } from '../../protocol/index.ts'
import type { Coordinator, RemoteParticipant, UndeliveredDecision } from '../commit/index.ts'
import type { ResolverOptions } from './resolver-options.ts'

/** The parts of a coordinator that the resolver uses. */
export type ResolverCoordinator = Pick<
  Coordinator,
  | 'isLeading'
  | 'knowledge'
  | 'needsOperator'
  | 'executions'
  | 'running'
  | 'transaction'
  | 'inquire'
  | 'ack'
  | 'awaited'
  | 'heuristic'
  | 'recovered'
  | 'overdue'
  | 'evidenceBoundMs'
  | 'finishedPages'
  | 'witnessed'
  | 'guard'
  | 'lost'
  | 'observe'
>

export interface BranchSettlerParts {
  readonly coordinator: ResolverCoordinator
  readonly clusterId: ClusterId
  readonly remote: RemoteParticipant
  readonly logger: Logger
  readonly clock: Clock
  readonly options: Pick<ResolverOptions, 'evidenceTries' | 'graceMs'>
  /** Runs a call to the participant, and rejects on a timeout. */
  readonly bounded: <T>(call: Promise<T>) => Promise<T>
}

/**
 * Settles one prepared branch by the rules of the commit protocol. The resolver uses it.
 *
 * Invariants:
 * 1. P5: a branch of an unknown transaction is rolled back only after `aborted` was written.
 * 2. It leaves a branch alone while the votes of its transaction are being collected.
 * 3. "Unknown gid" is never success: a branch that is not listed any more is acknowledged only by evidence, or because
 *    it had to abort (a rolled back branch leaves nothing behind).
 * 4. P1: a commit covers only the branches that its record names. Another branch gave no vote that counted, so it is
 *    rolled back. That is ordinary for an execution of a joined call: a **stray**.
 */
export class BranchSettler {
  readonly #parts: BranchSettlerParts
  /** Searches for committed branches that are not listed and have no evidence: how many, and since when. */
  readonly #misses = new Map<string, { count: number; readonly sinceMs: number }>()

  constructor(parts: BranchSettlerParts) {
    this.#parts = parts
  }

  /** Resets the counts when a new leadership begins. */
  reset(): void {
    this.#misses.clear()
  }

  /**
   * Settles a branch that its participant lists as prepared. Returns whether it has ended.
   *
   * @param mayPresume whether an unknown transaction may be presumed aborted now
   * @throws the errors of the participant
   */
  async settlePrepared(branch: PreparedBranch, mayPresume: boolean): Promise<boolean> {
    this.#misses.delete(keyOf(branch.txid, branch))
    const known = decisionOf(await this.#ask(branch, mayPresume))
    if (known === undefined) return false
    const isCovered =
      known === 'abort' || (isExecution(branch.branch) ? await this.#isListed(branch) : this.#isCovered(branch))
    const decision = isCovered ? known : 'abort'
    const { remote, bounded, logger } = this.#parts
    const { name: resource } = remote
    const result = await bounded(remote.decide(branch, decision))
    logger.debug({ resource, gid: branch.gid, decision, result: result.kind }, 'a prepared branch was settled')
    // `busy`: the session that prepared it is still connected, so try again later. `unknownGid`: another process ended
    // it, and the next scan finds out how. `endedOtherwise`: the decision's delivery gets the same answer, and records
    // it.
    if (result.kind !== 'done') return false
    if (remote.ended?.confirmEnded !== undefined) {
      // Only the record says where the branch wrote its witness row.
      const record = this.#parts.coordinator
        .transaction(branch.txid)
        ?.branches.find((each) => each.branch === branch.branch)
      await bounded(remote.ended.confirmEnded([branch], { token: record?.evidence }))
    }
    this.#parts.coordinator.recovered(branch.txid, branch.branch, resource, decision)
    if (isCovered) this.#parts.coordinator.ack(branch.txid, [branch.branch])
    return true
  }

  /**
   * Finds out how a branch ended that is decided and not acknowledged, but no longer prepared.
   *
   * @throws the errors of the database
   */
  async verifyEnded({ txid, decision }: UndeliveredDecision, record: BranchRecord): Promise<void> {
    const { remote, clusterId, bounded, coordinator } = this.#parts
    const { branch } = record
    assert(remote.ended !== undefined, 'only a database ends branches without an ACK')
    const evidence = await bounded(remote.ended.evidence({ cluster: clusterId, txid, branch }, record.evidence))
    // Without a token, `evidence` does not know that the branch was prepared.
    if (evidence === 'none' && decision === 'commit' && record.evidence === undefined && remote.ended.confirmEnded)
      await bounded(remote.ended.confirmEnded([{ cluster: clusterId, txid, branch }]))
    const key = keyOf(txid, record)
    if (this.#isConclusive(evidence, decision, key)) {
      this.#misses.delete(key)
      if (agrees(evidence, decision)) coordinator.ack(txid, [branch])
      else coordinator.heuristic(txid, branch, evidence)
    }
  }

  #isConclusive(evidence: Evidence, decision: Decision, key: string): boolean {
    if (evidence !== 'none' || decision === 'abort') return true
    const { clock, options } = this.#parts
    const nowMs = clock.monotonicMs()
    const miss = this.#misses.getOrInsert(key, { count: 0, sinceMs: nowMs })
    miss.count++
    // Scans on demand may follow each other closely, but the database still gets enough time.
    return miss.count >= options.evidenceTries && nowMs - miss.sinceMs >= options.graceMs
  }

  async #ask({ txid, branch }: PreparedBranch, mayPresume: boolean): Promise<Knowledge | undefined> {
    const {
      coordinator,
      clusterId,
      remote: { name, ended },
    } = this.#parts
    // An override for a database branch is executed by the operator's command, and never repeated. One for a service's
    // branch is executed here.
    const holder = ended === undefined ? { name, branch } : undefined
    const known = coordinator.knowledge(txid)
    if (known.kind !== 'unknown' || !mayPresume) return known
    return new Promise((resolve) =>
      coordinator.inquire({ clusterId, txid, settle: true, holder }, (reply) =>
        resolve(reply.kind === 'outcome' ? reply.outcome : undefined),
      ),
    )
  }

  /** If only the slot is known, the listed execution has left its witness row, unless its commit was lost and this is it. */
  async #isListed({ cluster, txid, branch }: PreparedBranch): Promise<boolean> {
    const { coordinator, remote, bounded } = this.#parts
    const [table, rows] = [coordinator.executions.forgottenIn(remote.name, txid, branch), remote.ended?.witnesses]
    if (table === undefined || rows === undefined) return !coordinator.executions.isStray(txid, branch)
    return (await bounded(rows.missing([makeGid(cluster, txid, slotOf(branch))], table))).length > 0
  }

  /**
   * The ledger forgets the branches of a finished commit, but all of them had acknowledged. So a branch that is still
   * prepared is one of them: its database lost the commit that it had acknowledged.
   */
  #isCovered({ txid, branch, gid, isPromised = true, isEarly = false }: PreparedBranch): boolean {
    const { coordinator, logger, remote } = this.#parts
    // A branch that never voted has not acknowledged anything either, nor has one that is still listed since its early vote. They are
    // covered only while the commit waits for them.
    if (!isPromised || isEarly) return coordinator.awaited(txid)?.some((record) => record.branch === branch) ?? true
    const named = coordinator.transaction(txid)?.branches ?? []
    if (named.length === 0 || named.some((record) => record.branch === branch)) return true
    logger.error(
      { resource: remote.name, gid },
      'a prepared branch is not among those that its transaction committed; it is rolled back',
    )
    return false
  }
}

/** How to settle a branch that is still prepared; undefined when it must wait. */
function decisionOf(known: Knowledge | undefined): Decision | undefined {
  switch (known?.kind) {
    case undefined:
      return undefined
    case 'committed':
      return 'commit'
    case 'aborted':
      return 'abort'
    // A forgotten transaction was aborted, or every branch acknowledged its commit. This branch is still prepared, so
    // it was aborted.
    case 'forgotten':
      return 'abort'
    case 'preparing':
    case 'unknown':
      return undefined
    default:
      return unreachable(known)
  }
}

/** Presumed abort: a branch without any evidence counts as rolled back. */
function agrees(evidence: Evidence, decision: Decision): boolean {
  return decision === 'commit' ? evidence === 'committed' : evidence !== 'committed'
}

function keyOf(txid: Txid, { branch }: { readonly branch: number }): string {
  return `${txid}/${branch}`
}
