import { type Clock, type ClusterId, hit, type Logger, type Txid, toError, waitAtMost, warn } from '../../base/index.ts'
import type { CommitStage, CoordinatorClient, Decision } from '../../protocol/index.ts'
import type { Background } from '../background.ts'
import { type Branch, databasesIn, hasEnded, hasSession, remotesIn } from '../branches/branch.ts'
import { DatabaseBranch, type Finished } from '../branches/database-branch.ts'
import type { DecisionClient } from '../deciding-database/decision-client.ts'
import type { RemoteBranch } from '../deciding-database/services/remote-branch.ts'
import { DEFAULTS } from '../defaults.ts'
import type { Issuer } from '../issuer.ts'
import { recordOf } from './tenant-branches.ts'

/** A transaction's branches, and the cluster that decides it. */
export interface TransactionBranches {
  readonly clusterId: ClusterId
  readonly txid: Txid
  readonly branches: readonly Branch[]
  /** See `OutgoingCalls.mayHaveStrays`. */
  readonly mayHaveStrays: boolean
  /** Claims the txid; undefined if that is not needed. */
  readonly issuer: Issuer | undefined
}

export interface FinisherParts {
  /** Undefined with a deciding database: its recovery and its cleaner find out by themselves how branches have ended. */
  readonly coordinators: Pick<CoordinatorClient, 'abort' | 'ack'> | undefined
  readonly deciding?: Pick<DecisionClient, 'recordAbort' | 'noteCommit'> | undefined
  readonly background: Background
  readonly clock: Clock
  readonly logger: Logger
}

/** A branch that this process ends. */
type OwnBranch = DatabaseBranch | RemoteBranch

/** `giveUp`: another attempt would not help, so the client leaves the branch to the coordinators' resolver. */
type Attempt = 'done' | 'retry' | 'giveUp'

const WRITING_STAGES: readonly CommitStage[] = ['rows', 'rowsAndLocks', 'messages']

/** After this many attempts (about 40 s) the client leaves a branch to the coordinators' resolver. */
export const ATTEMPTS_MAX = 12

/**
 * Ends branches: with phase two after a decision, or with a rollback before one. It retries unfinished branches in the background, and
 * leaves the rest to the coordinators' resolver.
 */
export class Finisher {
  readonly #parts: FinisherParts

  constructor(parts: FinisherParts) {
    this.#parts = parts
  }

  /**
   * Phase two: sends COMMIT PREPARED or ROLLBACK PREPARED to every database. Resolves when each has committed, so that the caller can read
   * its own writes, or was tried once for a rollback, or after 5 s. Never rejects. Coordinators, if there are any, send the decision to services and key-value stores.
   */
  async finish({ txid, branches }: Pick<TransactionBranches, 'txid' | 'branches'>, decision: Decision): Promise<void> {
    const open = [
      ...databasesIn(branches).filter(({ isInDoubt, isHolding }) => isInDoubt || isHolding),
      ...remotesIn(branches),
    ]
    if (open.length === 0) return
    const retries: Promise<unknown>[] = []
    // Branches that end while the caller waits share one ACK. A later one sends its own.
    const ended: OwnBranch[] = []
    let isCallerWaiting = true
    const end = async (branch: OwnBranch): Promise<void> => {
      if (branch instanceof DatabaseBranch && !branch.isInDoubt) return await this.#release(txid, branch, decision)
      hit('client.branch.before-settle', txid)
      const result = this.#judge(txid, branch, decision, await branch.finish(decision))
      if (result === 'retry') retries.push(this.#retry(txid, branch, decision))
      if (result !== 'done') return
      hit('client.branch.settled', txid)
      if (isCallerWaiting) ended.push(branch)
      else this.#acknowledge(txid, [branch])
    }
    const isCommit = decision === 'commit'
    const attempts =
      isCommit && needsStages(open) ? this.#inStages(txid, open, end, retries) : Promise.all(open.map(end))
    const ending = attempts.then<unknown>(() => isCommit && retries.length > 0 && Promise.all(retries))
    this.#parts.background.track(ending)
    await waitAtMost(this.#parts.clock, DEFAULTS.finishWaitMs, ending)
    isCallerWaiting = false
    this.#acknowledge(txid, ended)
  }

  /**
   * Rolls back all branches of a transaction that no coordinator was asked to decide. Resolves as `finish` does. Never rejects.
   *
   * If a branch may stay prepared, because its rollback failed or its vote is unknown, the client reports the abort to the coordinators.
   * Then the abort is durable, and the resolver ends the branch even if this process dies. The client also reports branches of services,
   * because the coordinators send them the abort, and of key-value stores that did not answer the client's rollback.
   */
  async rollBack(tx: TransactionBranches): Promise<void> {
    const { txid, branches } = tx
    hit('client.rollback.before', txid)
    const all = Promise.all([
      ...branches
        .filter(hasSession)
        .map((branch) =>
          branch instanceof DatabaseBranch && branch.isInDoubt
            ? this.#attempt(txid, branch, 'abort')
            : branch.rollBackUnprepared(),
        ),
      ...remotesIn(branches).map((branch) => this.#attempt(txid, branch, 'abort')),
    ])
    this.#parts.background.track(all)
    await waitAtMost(this.#parts.clock, DEFAULTS.finishWaitMs, all)
    hit('client.rollback.after', txid)
    const left = branches.filter((branch) => !hasEnded(branch))
    if (left.length > 0 || tx.mayHaveStrays) this.reportAbort(tx, left)
    for (const branch of [...inDoubt(left), ...remotesIn(left)]) this.#retry(txid, branch, 'abort')
  }

  /**
   * With a deciding database: a branch may stay prepared, and this process knows the decision for certain. After a failover, recovery could
   * not derive it from a missing row.
   */
  informRecovery(cluster: ClusterId, txid: Txid, decision: Decision): void {
    const { deciding } = this.#parts
    if (deciding === undefined) return
    if (decision === 'commit') return deciding.noteCommit(cluster, txid)
    this.#parts.background.repeat({ txid, work: 'abort' }, async () => {
      const reply = await deciding.recordAbort(cluster, txid, DEFAULTS.outcomeTimeoutMs)
      return reply.kind === 'refused' ? !reply.retryable : reply.outcome.kind !== 'preparing'
    })
  }

  /** Leaves the branches in doubt to the coordinators' resolver. */
  handOver(branches: readonly Branch[]): void {
    for (const branch of inDoubt(branches)) this.#parts.background.track(branch.handOver())
  }

  /** Ends the holding branches unless `outcome` has settled in time. Their locks must not outlast a client that reaches no coordinator. */
  holdUntil(tx: TransactionBranches, outcome: Promise<unknown>, isKnown: () => boolean): void {
    if (!databasesIn(tx.branches).some(({ isHolding }) => isHolding)) return
    const release = (): unknown => isKnown() || this.endHolding(tx, undefined)
    this.#parts.background.track(waitAtMost(this.#parts.clock, DEFAULTS.guardWaitMs, outcome).then(release))
  }

  /** Ends only the holding branches. Without a decision, it rolls them back and warns. Never rejects. */
  endHolding(
    { txid, branches: all }: Pick<TransactionBranches, 'txid' | 'branches'>,
    decision: Decision | undefined,
  ): Promise<void> {
    const branches = databasesIn(all).filter(({ isHolding }) => isHolding)
    if (decision === undefined) this.#warnOfEarlyRelease(txid, branches)
    return this.finish({ txid, branches }, decision ?? 'abort')
  }

  /**
   * Commits in the order of `CommitStage`. A branch that wrote waits for one attempt of the earlier ones. One that only locked delays no
   * rows, so it also waits for their retries.
   */
  async #inStages(
    txid: Txid,
    branches: readonly OwnBranch[],
    end: (branch: OwnBranch) => Promise<void>,
    retries: readonly Promise<unknown>[],
  ): Promise<unknown> {
    const inStage = (stage: CommitStage): OwnBranch[] => branches.filter((each) => each.commitStage === stage)
    const attempts: Promise<void>[] = []
    for (const next of WRITING_STAGES.map(inStage)) {
      if (next.length > 0 && attempts.length > 0)
        await waitAtMost(this.#parts.clock, DEFAULTS.finishWaitMs, Promise.all(attempts))
      attempts.push(...next.map(end))
    }
    const guards = inStage('locks')
    if (guards.length === 0) return Promise.all(attempts)
    const written = Promise.all(attempts).then(() => Promise.all(retries))
    return waitAtMost(this.#parts.clock, DEFAULTS.guardWaitMs, written).then((inTime) => {
      if (inTime === undefined) this.#warnOfEarlyRelease(txid, guards)
      return Promise.all(guards.map(end))
    })
  }

  async #release(txid: Txid, branch: DatabaseBranch, decision: Decision): Promise<void> {
    if (decision === 'commit' && branch.isHolding && branch.seemsReader) {
      const end = await branch.commitOnePhase(DEFAULTS.finishWaitMs, this.#parts.clock)
      return end.kind === 'committed' ? undefined : this.#warnOfEarlyRelease(txid, [branch], toError(end.cause))
    }
    if (decision === 'commit' && branch.lost !== undefined) this.#warnOfEarlyRelease(txid, [branch], branch.lost)
    await branch.rollBackUnprepared()
  }

  #warnOfEarlyRelease(txid: Txid, guards: readonly OwnBranch[], err?: Error): void {
    for (const guard of guards) {
      const [resource, seemsReader] = [guard.record.participant, guard instanceof DatabaseBranch && guard.seemsReader]
      const what = seemsReader ? 'may have lost the locks and notifications of its functions' : 'lost its locks'
      const message = `"${resource}" ${what} before the other databases of transaction ${txid} were known to have committed`
      warn(this.#parts.logger, { txid, resource, err }, message)
    }
  }

  #acknowledge(txid: Txid, branches: readonly OwnBranch[]): void {
    if (branches.length === 0 || this.#parts.coordinators === undefined) return
    // Sorted, so that a seed of the simulator always gives the same trace.
    const numbers = branches.map(({ record }) => record.branch).sort((a, b) => a - b)
    this.#parts.coordinators.ack(txid, numbers)
  }

  /** @param left the branches that have not ended */
  reportAbort({ clusterId, txid, issuer }: TransactionBranches, left: readonly Branch[]): void {
    const { coordinators } = this.#parts
    if (coordinators === undefined) return this.informRecovery(clusterId, txid, 'abort')
    const databases = databasesIn(left)
    const branches = left.map(recordOf)
    const request = { clusterId, txid, participant: databases[0] && recordOf(databases[0]).participant, branches }
    this.#parts.background.repeat({ txid, work: 'abort' }, async () => {
      // P9: the log refuses an abort that arrives before the claim.
      if (issuer !== undefined && (await issuer.claim(txid, DEFAULTS.outcomeTimeoutMs))?.retryable === true)
        return false
      const reply = await coordinators.abort(request, DEFAULTS.outcomeTimeoutMs)
      if (reply.kind === 'refused') {
        if (reply.retryable) return false
        this.#parts.logger.warn(
          { txid, code: reply.code },
          `the coordinators refused to record an abort: ${reply.message}`,
        )
        return true
      }
      // These branches ended before the coordinators knew the transaction. For the others, `#retry` sends the ACK.
      this.#acknowledge(
        txid,
        databases.filter(({ isInDoubt }) => !isInDoubt),
      )
      return true
    })
  }

  #retry(txid: Txid, branch: OwnBranch, decision: Decision): Promise<unknown> {
    const what = { txid, resource: branch.record.participant, decision }
    const attempt = async (): Promise<boolean> => {
      const result = await this.#attempt(txid, branch, decision)
      if (result === 'done') this.#acknowledge(txid, [branch])
      return result !== 'retry'
    }
    return this.#parts.background.repeat(what, attempt, {
      attemptsMax: ATTEMPTS_MAX,
      onGivenUp: () => this.handOver(branch instanceof DatabaseBranch ? [branch] : []),
    })
  }

  async #attempt(txid: Txid, branch: OwnBranch, decision: Decision): Promise<Attempt> {
    return this.#judge(txid, branch, decision, await branch.finish(decision))
  }

  #judge(txid: Txid, branch: OwnBranch, decision: Decision, finished: Finished): Attempt {
    if (finished.kind === 'done') return 'done'
    if (finished.kind === 'busy') return 'retry'
    const what = { txid, resource: branch.record.participant, decision }
    if (finished.kind === 'failed') {
      this.#parts.logger.warn({ ...what, err: finished.cause }, 'a branch could not be finished yet')
      return 'retry'
    }
    this.#parts.logger.warn(
      { ...what, found: finished.found },
      'the database no longer lists a prepared branch and has no evidence of its outcome; recovery takes over',
    )
    return 'giveUp'
  }
}

function needsStages(branches: readonly OwnBranch[]): boolean {
  const first = branches[0]?.commitStage
  return first === 'locks' || branches.some(({ commitStage }) => commitStage !== first)
}

function inDoubt(branches: readonly Branch[]): readonly DatabaseBranch[] {
  return databasesIn(branches).filter(({ isInDoubt }) => isInDoubt)
}
