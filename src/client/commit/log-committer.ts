import { assert, hit, type TraceContext, toError } from '../../base/index.ts'
import {
  type CoordinatorClient,
  type Outcome,
  PLACEHOLDER_BRANCH,
  type Refusal,
  type Reply,
} from '../../protocol/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import { type Branch, databasesIn, hasEnded } from '../branches/branch.ts'
import { DatabaseBranch } from '../branches/database-branch.ts'
import { StoreBranch } from '../branches/store-branch.ts'
import { DEFAULTS } from '../defaults.ts'
import { RequestRefusedError } from '../errors.ts'
import { contextOf } from '../tracing.ts'
import type { TxidSource } from '../txid-source.ts'
import { decidedAbort, refusedAbort } from './abort-errors.ts'
import { Committer, type CommitterParts } from './committer.ts'
import { noteVotedEscape } from './escapes.ts'
import { ATTEMPTS_MAX, type TransactionBranches } from './finisher.ts'
import { GroupCommit } from './group-commit.ts'
import { KnownDatabases } from './known-databases.ts'
import { assertTenantsRecoverable, isInTenant, recordOf } from './tenant-branches.ts'

/**
 * The databases prepare, and the coordinators decide.
 *
 * **A transaction is committed at the moment when a majority of the coordinators has its `commit` record on disk.** Prepared databases
 * have only promised to follow that decision, and they commit after it. If a process fails in between, the coordinators end every branch
 * with COMMIT.
 *
 * - Before the client sends the commit request, nothing can commit the transaction, so the client may roll it back.
 * - Afterwards only the coordinators' answer says how the branches must end. Without an answer the outcome is unknown, and the branches
 *   stay prepared (P5 and P8 in docs/internals/design.md).
 */
export class LogCommitter extends Committer {
  protected readonly mayPrepare = true
  readonly #coordinators: CoordinatorClient
  readonly #txids: TxidSource
  readonly #groupCommit: GroupCommit
  readonly #databases: KnownDatabases

  constructor(parts: CommitterParts, coordinators: CoordinatorClient, txids: TxidSource) {
    super(parts)
    this.#coordinators = coordinators
    this.#txids = txids
    this.#databases = new KnownDatabases(coordinators)
    this.#groupCommit = new GroupCommit(parts.clock)
  }

  protected async commitInTwoPhases(tx: ActiveTransaction): Promise<void> {
    const { tracing, finisher } = this.parts
    const [coordinators, groupCommit] = [this.#coordinators, this.#groupCommit]
    const { txid } = tx
    if (!tx.isClaimed && !(await tx.unlessAborted(isReadOnly(tx)))) await tx.awaitClaim(this.parts.decisionTimeoutMs)
    // A transaction that is still unclaimed has only read.
    if (tx.branches.some(isInTenant) && tx.isClaimed)
      await tx.unlessAborted(assertTenantsRecoverable(tx, coordinators, this.decisionWaitMs(tx)))
    if (tx.isClaimed && this.#databases.needsCheck(tx))
      await tx.unlessAborted(this.#databases.check(tx, this.decisionWaitMs(tx)))
    hit('client.prepare.before', txid)
    const fromMs = groupCommit.preparing()
    const votes = this.prepareDatabases(tx, databasesIn(tx.branches))
    try {
      await tx.unlessAborted(Promise.all(votes))
    } catch (refusal) {
      groupCommit.failed()
      throw await this.afterOtherVotes(tx, votes, refusal)
    }
    const group = groupCommit.prepared(fromMs)
    if (group !== undefined) await group
    hit('client.prepare.voted', txid)

    const waitMs = this.decisionWaitMs(tx)
    tx.startDecision()
    const undecided = tx.branches.filter((branch) => !hasEnded(branch))
    // All branches only read, so there is nothing to decide. Some may still hold locks.
    if (undecided.length === 0) return finisher.finish(tx, 'commit').then(() => this.reportToServices(tx))
    const outcome = await tracing.step('decide', txid, undefined, (span) =>
      this.#requestDecision(tx, undecided, waitMs, contextOf(span)),
    )
    const failure = outcome.kind === 'aborted' ? await this.#explain(tx, outcome) : undefined
    await this.finish(tx, outcome.kind === 'committed' ? 'commit' : 'abort')
    // A decided transaction ignores this request, except that the coordinators look for its strays.
    if (tx.calls?.mayHaveStrays === true) finisher.reportAbort(this.branchesOf(tx)!, [])
    if (failure !== undefined) throw failure
  }

  /** @throws when the coordinators refuse to decide, or no answer says how they decided */
  async #requestDecision(
    tx: ActiveTransaction,
    undecided: readonly Branch[],
    timeoutMs: number,
    trace: TraceContext | undefined,
  ): Promise<Outcome> {
    const all = this.branchesOf(tx)
    assert(all !== undefined, 'a branch is open, so the cluster is known')
    const { clusterId, txid } = all
    const branches = undecided.map(recordOf)
    // The coordinators stop waiting for votes before the client stops waiting for them, so their answer can name the reason.
    const needsVotes = branches.some(({ kind }) => kind !== 'local')
    const answerMs = needsVotes ? timeoutMs + DEFAULTS.answerSlackMs : timeoutMs
    const request = { clusterId, txid, timeoutMs, answerMs, branches, ...(trace !== undefined && { trace }) }
    let reply: Reply
    try {
      reply = await this.#coordinators.commit(request)
    } catch (thrown) {
      throw this.#unknown(all, toError(thrown).message, thrown)
    }
    if (reply.kind === 'refused') throw await this.#refused(all, reply)
    const { outcome } = reply
    if (outcome.kind === 'committed' || outcome.kind === 'aborted') return outcome
    throw this.#unknown(all, `the coordinators answered "${outcome.kind}" to the commit request`, undefined)
  }

  async #refused(all: TransactionBranches, refusal: Refusal): Promise<Error> {
    if (refusal.code === 'TXN_FOREIGN') this.#txids.refused(all.txid)
    // OUTCOME_PENDING: the coordinators may still decide the transaction. TXN_OTHER_BRANCHES: another transaction used this txid, and
    // the resolver would apply that transaction's outcome to our branches.
    if (refusal.code === 'OUTCOME_PENDING' || refusal.code === 'TXN_OTHER_BRANCHES') {
      return this.#unknown(all, refusal.message, new RequestRefusedError(refusal))
    }
    // No attempt of this request can take effect, so the coordinators will not commit the transaction.
    await this.parts.finisher.rollBack(all)
    return refusedAbort(all.txid, refusal)
  }

  /**
   * Makes the error for an abort. A key-value store's vote has no cause, so the client asks the store for it. It must do so
   * before the rollback, which the store would name as the cause.
   */
  async #explain(tx: ActiveTransaction, outcome: Outcome & { kind: 'aborted' }): Promise<Error> {
    const { txid, branches } = tx
    const voter = await noteVotedEscape(tx, outcome.participant)
    if (voter !== undefined) return decidedAbort(txid, { ...outcome, participant: voter }, undefined)
    const aborter = branches.find(({ record }) => record.participant === outcome.participant)
    const mayHaveVoted = outcome.reason === 'votedAbort' || outcome.reason === 'unreachable'
    const cause = mayHaveVoted && aborter instanceof StoreBranch ? await aborter.explain() : undefined
    return decidedAbort(txid, cause === undefined ? outcome : { ...outcome, reason: 'votedAbort' }, cause)
  }

  /** Without a record, the strays of its calls would keep their locks for longer, and then have the transaction presumed aborted. */
  protected override reportToServices(tx: ActiveTransaction): void {
    const all = tx.calls?.mayHaveStrays === true ? this.branchesOf(tx) : undefined
    if (all === undefined) return
    const { clusterId, txid } = all
    const timeoutMs = DEFAULTS.outcomeTimeoutMs
    const request = { clusterId, txid, timeoutMs, answerMs: timeoutMs, branches: [PLACEHOLDER_BRANCH] }
    const attempt = async (): Promise<boolean> => {
      const reply = await this.#coordinators.commit(request)
      return reply.kind !== 'refused' || !reply.retryable
    }
    this.parts.background.repeat({ txid, work: 'commit' }, attempt, { attemptsMax: ATTEMPTS_MAX })
  }

  #unknown(all: TransactionBranches, what: string, cause: unknown): Error {
    const request = { clusterId: all.clusterId, txid: all.txid, settle: true }
    return this.unknown(all, what, cause, (timeoutMs) => this.#coordinators.inquire(request, timeoutMs))
  }
}

/** Such a transaction prepares nothing, so it commits without the coordinators. */
async function isReadOnly({ branches }: ActiveTransaction): Promise<boolean> {
  for (const branch of branches) if (!(branch instanceof DatabaseBranch && (await branch.isReadOnly()))) return false
  return true
}
