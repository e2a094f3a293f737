import { type BranchId, parseGid, slotOf, type Txid, toError } from '../../../base/index.ts'
import type { BranchIdentity, Evidence, Resource, SettleResult } from '../../../databases/sql/index.ts'
import { type BranchRecord, type Decision, databaseOf, type Settlement } from '../../../protocol/index.ts'
import type { ForceAnswer, InDoubtBranch, SettleAnswer } from '../../admin-api/index.ts'
import {
  assertMeant,
  type KnownDecision,
  SettleBusyError,
  SettleNotPreparedError,
  SettleNotRecordedError,
  SettleUnfinishedError,
  SettleUnseenError,
  standingOf,
} from '../../admin-api/index.ts'
import type { AdminParameters } from '../../admin-api/schemas/index.ts'
import type { RequireApproval } from '../approvals.ts'
import { assertLeading } from '../assert-leading.ts'
import type { RequestAuthor } from '../request-author.ts'
import { withTimeout } from '../with-timeout.ts'
import { evidenceJson, nameIn } from './settle-evidence.ts'
import { notRecordedError, SettleLog, type SettleParts } from './settle-log.ts'

/** An operator's override for one branch. */
type Force = AdminParameters<'settle.force'>

/**
 * Settles branches on an operator's command (an override).
 *
 * Invariants:
 * 1. P2: no decision changes. An unknown transaction is presumed aborted (P5) before one of its branches is settled.
 * 2. The override is in the log before it reaches the database, with operator, reason and evidence. A stray needs none.
 * 3. A branch is settled against the decision, or without one, only if the operator explicitly asked for that.
 * 4. "Unknown gid" is never success: evidence proves how the branch ended, or the result stays unknown.
 * 5. Each branch has at most one override in progress.
 */
export class BranchForcer {
  readonly #parts: SettleParts
  readonly #settleLog: SettleLog
  readonly #inProgress = new Set<string>()

  constructor(parts: SettleParts) {
    this.#parts = parts
    this.#settleLog = new SettleLog(parts)
  }

  /**
   * Settles one branch. Calls `requireApproval` before an override against, or without, a decision.
   *
   * @throws the errors of settle-errors.ts, NotLeaderError
   */
  async force(force: Force, { from, requireApproval }: Omit<RequestAuthor, 'caller'>): Promise<ForceAnswer> {
    const key = `${force.txid}/${slotOf(force.branch)}`
    if (this.#inProgress.has(key))
      throw new SettleUnfinishedError(
        'another override for this branch is in progress. Wait for its result, then repeat this one if it is still needed',
      )
    this.#inProgress.add(key)
    try {
      return await this.#force(force, from, requireApproval)
    } finally {
      this.#inProgress.delete(key)
    }
  }

  async #force(force: Force, from: string, requireApproval: RequireApproval): Promise<ForceAnswer> {
    const { txid, branch, action, mean, waitMs } = force
    const { coordinator, inDoubt, clusterId, node } = this.#parts
    const settleLog = this.#settleLog
    assertLeading(coordinator)
    const surveyed = await inDoubt.branchesOf(txid, waitMs)
    // Only the participant itself can end its branches (P4), so those can't be forced.
    const branches = surveyed.branches.filter(({ endedBy, isListed }) => endedBy === 'coordinators' && isListed)
    const unseen = surveyed.unseen.filter(({ resource }) => this.#isDatabase(resource))
    const found = branches.find((each) => each.branch === branch)
    if (found?.isStray) return await this.#rollBackStray(force, found)
    const ended = coordinator.needsOperator(txid) ? await settleLog.endedOf(txid, surveyed.branches, waitMs) : []
    const known = (): KnownDecision => settleLog.known(txid, surveyed.branches, ended)
    assertMeant(known(), action, mean)
    const isExceptional = standingOf(known(), action) !== 'asDecided'
    const approved = (): string => `${from}${isExceptional ? requireApproval() : ''}`
    if (found === undefined) {
      const held = surveyed.branches.find((each) => each.branch === branch && each.endedBy === 'participant')
      if (held !== undefined && !known().guarded) throw participantOwnedError(txid, branch, held.resource)
      if (held?.isPromised === false && action === 'commit') throw unvotedError(txid, branch, held.resource)
      if (held === undefined && unseen.length > 0) throw unseenError(branch, unseen)
      if (held === undefined) await this.#completeEarlierOverride(force)
      // The participant keeps inquiring. If the decision is lost, it receives this override as the answer.
      else await this.#recordOverride(force, held, surveyed.branches, approved())
    } else {
      const by = approved()
      // P5: from here on the transaction can't commit, even if settling the branch fails.
      if (isPresumed(known())) await this.#presumeAbort(txid)
      // A decision may have been made in the meantime.
      assertMeant(known(), action, mean)
      await this.#recordOverride(force, found, branches, by)
      await this.#execute(force, found)
    }
    const settlement = settleLog.lastOf(txid, branch)
    if (settlement === undefined) throw notRecordedError()
    return { cluster: clusterId, node, settlement, decision: known().decision, unasked: [] }
  }

  /** Does at once what the resolver would do. The log would attribute a record to the committed branch in the same slot. */
  async #rollBackStray(
    { txid, branch, action, by, reason, waitMs }: Force,
    found: InDoubtBranch,
  ): Promise<ForceAnswer> {
    const { coordinator, resources, clusterId, node, clock } = this.#parts
    if (action === 'commit')
      throw new SettleNotPreparedError(
        `${txid} committed without branch ${branch}, so that can only be rolled back. Nothing was changed.`,
      )
    const resource = resources.find(({ name }) => name === found.resource)!
    const { kind } = await this.#callDatabase(resource, parseGid(found.gid)!, action, waitMs)
    if (kind === 'busy')
      throw new SettleBusyError(
        `the session that prepared branch ${branch} is still connected to ${resource.name}. Nothing was changed.`,
      )
    if (kind === 'unknownGid') throw notPrepared(txid, branch, undefined)
    coordinator.recovered(txid, branch, resource.name, action, 'operator')
    const result = { found: 'aborted', standing: 'asDecided', acknowledged: false } as const
    const settlement = { txid, branch, action, by, reason, evidence: '', atMs: clock.wallMs(), ...result }
    return { cluster: clusterId, node, settlement, decision: found.decision, unasked: [] }
  }

  #isDatabase(name: string): boolean {
    return this.#parts.resources.some((each) => each.name === name)
  }

  #presumeAbort(txid: Txid): Promise<void> {
    const { coordinator, clusterId } = this.#parts
    return new Promise((resolve, reject) => {
      coordinator.inquire({ clusterId, txid, settle: true, isOrdered: true }, (reply) => {
        if (reply.kind === 'outcome') resolve()
        else
          reject(
            new SettleNotRecordedError(
              `the coordinators could not abort ${txid} (${reply.message}), so its branch was not changed. Repeat the command`,
            ),
          )
      })
    })
  }

  async #recordOverride(
    force: Force,
    found: InDoubtBranch,
    prepared: readonly InDoubtBranch[],
    from: string,
  ): Promise<void> {
    const { coordinator, node, clock } = this.#parts
    const settleLog = this.#settleLog
    const { txid, branch, action, mean, by, reason } = force
    const { decision, guarded } = settleLog.known(txid, prepared)
    const cluster = settleLog.clusterOf(txid, prepared)
    const otherCluster = cluster === this.#parts.clusterId ? undefined : cluster
    const view = coordinator.transaction(txid)
    const evidence = evidenceJson({ node, mean, decision, guarded, otherCluster, view, found, prepared })
    const override = { kind: 'settle', txid, branch, action, evidence } as const
    await settleLog.record({ ...override, by: `${by} (${from})`, reason, atMs: clock.wallMs() })
  }

  async #execute({ txid, branch, action, waitMs }: Force, found: InDoubtBranch): Promise<void> {
    const resource = this.#parts.resources.find(({ name }) => name === found.resource)!
    const result = await this.#callDatabase(resource, parseGid(found.gid)!, action, waitMs)
    if (result.kind === 'busy')
      throw new SettleBusyError(
        `the session that prepared branch ${branch} is still connected to ${resource.name}, and while it is, only that session can end the branch. Stop its application or KILL CONNECTION (concordat in-doubt shows which one), then repeat this command. The override is in the log; the branch was not changed.`,
      )
    if (result.kind === 'done') {
      this.#parts.coordinator.recovered(txid, branch, resource.name, action, 'operator')
      return await this.#recordResult(txid, branch, action === 'commit' ? 'committed' : 'aborted')
    }
    // The branch ended a moment ago, by its application or the resolver.
    await this.#completeByEvidence(action, txid, branch, await this.#evidenceOf(resource, txid, branch, waitMs))
  }

  async #callDatabase(
    { name, inDoubt }: Resource<unknown>,
    identity: BranchIdentity,
    action: Decision,
    ms: number,
  ): Promise<SettleResult> {
    const { clock } = this.#parts
    try {
      return await withTimeout(
        clock,
        ms,
        name,
        action === 'commit' ? inDoubt.commit(identity) : inDoubt.abort(identity),
      )
    } catch (thrown) {
      throw unfinished(name, thrown)
    }
  }

  async #evidenceOf(resource: Resource<unknown>, txid: Txid, branch: BranchId, ms: number): Promise<Evidence> {
    try {
      return await this.#settleLog.evidenceOf(resource, txid, branch, ms)
    } catch (thrown) {
      throw unfinished(resource.name, thrown)
    }
  }

  /**
   * The branch is no longer prepared. If it has a pending override, this call is a retry and determines how the branch
   * ended.
   */
  async #completeEarlierOverride({ txid, branch, action, waitMs }: Force): Promise<void> {
    const { coordinator, resources } = this.#parts
    const settleLog = this.#settleLog
    const known = coordinator.transaction(txid)?.branches.find((each) => each.branch === branch)
    const last = settleLog.lastOf(txid, branch)
    const isPending = last !== undefined && last.standing === 'ordered' && !last.acknowledged
    if (!isPending) {
      if (last?.action === action) return
      throw notPrepared(txid, branch, known)
    }
    const database = known === undefined ? nameIn(last.evidence, 'resource') : databaseOf(known)
    const resource = resources.find(({ name }) => name === database)
    const found = resource === undefined ? 'none' : await this.#evidenceOf(resource, txid, branch, waitMs)
    await this.#completeByEvidence(last.action, txid, branch, found)
  }

  /**
   * Records an override's result from the database's evidence. In an aborted transaction, a branch without evidence
   * counts as rolled back, except after an override to commit, which may have succeeded although its response was lost.
   * That override stays pending until an operator acknowledges it (P1).
   */
  async #completeByEvidence(
    ordered: Settlement['action'],
    txid: Txid,
    branch: BranchId,
    found: Evidence,
  ): Promise<void> {
    const { kind } = this.#parts.coordinator.knowledge(txid)
    const isAborted = kind === 'aborted' || kind === 'forgotten'
    if (found === 'none' && ordered === 'commit' && isAborted) return
    await this.#recordResult(txid, branch, found)
  }

  /** Records the result before the acknowledgement, because the result must precede `completed` in the log. */
  async #recordResult(txid: Txid, branch: BranchId, found: 'committed' | 'aborted' | 'none'): Promise<void> {
    await this.#settleLog.record({ kind: 'settled', txid, branch, found })
    this.#parts.coordinator.ack(txid, [branch])
  }
}

/** P5: no coordinator has a record of it, and its decision can't be in a lost part of the log. */
function isPresumed({ decision, guarded }: KnownDecision): boolean {
  return decision.kind === 'unknown' && !guarded
}

function unfinished(resource: string, thrown: unknown): SettleUnfinishedError {
  return new SettleUnfinishedError(
    `${resource} did not confirm that the branch ended (${toError(thrown).message}). The override is in the log. Repeat the command: it ends the branch, or reports how it ended.`,
    { cause: thrown },
  )
}

function unseenError(branch: BranchId, unseen: SettleAnswer['unseen']): SettleUnseenError {
  const why = unseen.map(({ resource, error }) => `${resource}: ${error}`).join('; ')
  return new SettleUnseenError(
    `branch ${branch} was not found in the databases that answered, but some could not be read (${why}). Nothing was changed. Repeat the command when they answer.`,
  )
}

function notPrepared(txid: Txid, branch: BranchId, known: BranchRecord | undefined): SettleNotPreparedError {
  if (known !== undefined && databaseOf(known) === undefined)
    return participantOwnedError(txid, branch, known.participant)
  return new SettleNotPreparedError(
    `branch ${branch} of ${txid} is not prepared in any configured database: it has ended, or its database is missing in resources. Nothing was changed.`,
  )
}

function unvotedError(txid: Txid, branch: BranchId, participant: string): SettleNotPreparedError {
  return new SettleNotPreparedError(
    `${participant} never voted for branch ${branch} of ${txid}, so that branch can only be rolled back. Nothing was changed.`,
  )
}

function participantOwnedError(txid: Txid, branch: BranchId, participant: string): SettleNotPreparedError {
  return new SettleNotPreparedError(
    `branch ${branch} of ${txid} belongs to ${participant}, and only ${participant} can end it. It does so as soon as it receives the decision: check that it runs and reaches the coordinators. Nothing was changed.`,
  )
}
