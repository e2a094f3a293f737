import {
  assert,
  type Clock,
  type ClusterId,
  hit,
  type TraceContext,
  type Txid,
  toError,
  waitAtMost,
} from '../../base/index.ts'
import type { CoordinatorClient, Decision, Outcome, Refusal, Reply } from '../../protocol/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import { type Branch, databasesIn, hasEnded, hasSession } from '../branches/branch.ts'
import { DatabaseBranch } from '../branches/database-branch.ts'
import type { SessionBranch } from '../branches/session-branch.ts'
import { StoreBranch } from '../branches/store-branch.ts'
import { DecidingBranch } from '../deciding-database/deciding-branch.ts'
import type { DecisionClient } from '../deciding-database/decision-client.ts'
import { DEFAULTS } from '../defaults.ts'
import { OutcomeUnknownError, RequestRefusedError, UnsupportedTransactionError } from '../errors.ts'
import { notAwaited } from '../not-awaited.ts'
import { contextOf, type Tracing } from '../tracing.ts'
import type { TxidSource } from '../txid-source.ts'
import { decidedAbort, refusedAbort, votedAbort } from './abort-errors.ts'
import { noteVotedEscape } from './escapes.ts'
import type { Finisher, TransactionBranches } from './finisher.ts'
import type { GroupCommit } from './group-commit.ts'
import type { IsolationWarning } from './isolation-warning.ts'
import { assertTenantsRecoverable, isInTenant, recordOf } from './tenant-branches.ts'
import type { UnknownOutcomes } from './unknown-outcomes.ts'

type Coordinators = Pick<CoordinatorClient, 'commit' | 'tenantServers'>

export interface CommitterParts {
  readonly decider: Coordinators | DecisionClient
  readonly txids: Pick<TxidSource, 'refused'>
  readonly finisher: Finisher
  readonly groupCommit: GroupCommit
  readonly unknownOutcomes: UnknownOutcomes
  readonly clock: Clock
  readonly tracing: Tracing
  readonly isolationWarning: IsolationWarning
  /** The shortest time to wait for a decision, even if the transaction's own time is nearly over. */
  readonly decisionTimeoutMs: number
  /** Defined as soon as a branch is open. */
  readonly clusterId: () => ClusterId | undefined
}

/**
 * Commits a transaction whose callback has returned: PREPARE, decision, COMMIT PREPARED.
 *
 * **A transaction is committed at the moment when a majority of the coordinators has its `commit` record on disk.** Prepared databases
 * have only promised to follow that decision, and they commit after it. If a process fails in between, the coordinators end every branch
 * with COMMIT.
 *
 * - Before the client sends the commit request, nothing can commit the transaction, so the client may roll it back.
 * - Afterwards only the coordinators' answer says how the branches must end. Without an answer the outcome is unknown, and the branches
 *   stay prepared (P5 and P8 in docs/internals/design.md).
 *
 * With a deciding database, the commit of its branch takes the place of that record: see `#commitInDatabase`.
 *
 * A transaction with a single database or key-value store needs no record: it is committed when that participant has committed, and only
 * that participant knows. If it has called a service, the client records the outcome afterwards.
 */
export class Committer {
  readonly #parts: CommitterParts

  constructor(parts: CommitterParts) {
    this.#parts = parts
  }

  /**
   * Resolves when the transaction is committed.
   *
   * @throws TransactionAbortedError, or the abort cause, when the transaction aborts
   * @throws OutcomeUnknownError when no coordinator knows the outcome yet; the client goes on asking in the background
   */
  commit(tx: ActiveTransaction): Promise<void> {
    const mustWait = this.#hasPrepareHooks(tx) || isOpening(tx) || tx.serializable !== undefined
    return mustWait ? this.#commitWhenReady(tx) : this.#commitNow(tx)
  }

  async #commitWhenReady(tx: ActiveTransaction): Promise<void> {
    if (this.#hasPrepareHooks(tx)) await this.#runPrepareHooks(tx)
    // If a branch fails to open, the transaction aborts. Wait for the others anyway, so that none opens after the transaction's end.
    if (isOpening(tx)) await tx.unlessAborted(Promise.allSettled(tx.enlisted.map(({ opening }) => opening)))
    if (tx.serializable !== undefined) {
      checkWork(tx)
      await tx.unlessAborted(Promise.all(tx.serializable.ready(tx.txid, databasesIn(tx.branches))))
    }
    await this.#commitNow(tx)
  }

  /** An application whose only database decides prepares nothing, and leaves no row that would explain a recorded txid. */
  #hasPrepareHooks({ branches, prepareHooks }: ActiveTransaction): boolean {
    const { decider } = this.#parts
    return branches.length > 1 && prepareHooks.length > 0 && ('commit' in decider || decider.needsClaims)
  }

  #commitNow(tx: ActiveTransaction): Promise<void> {
    checkWork(tx)
    const [only, second] = tx.branches
    if (only === undefined) {
      tx.startDecision()
      return Promise.resolve(this.#reportToServices(tx, 'commit'))
    }
    const { tracing, decider, isolationWarning } = this.#parts
    if (second === undefined && hasSession(only))
      return tracing.step('commit', tx.txid, only.record.participant, () => this.#commitOnePhase(tx, only))
    refuseUnpreparable(tx)
    isolationWarning.check(tx)
    return 'commit' in decider ? this.#commitInLog(tx, decider) : this.#commitInDatabase(tx, decider)
  }

  /** The databases prepare, and the coordinators decide. */
  async #commitInLog(tx: ActiveTransaction, coordinators: Coordinators): Promise<void> {
    const { tracing, finisher, groupCommit } = this.#parts
    const { txid } = tx
    if (!tx.isClaimed && !(await tx.unlessAborted(isReadOnly(tx)))) await tx.awaitClaim(this.#parts.decisionTimeoutMs)
    // A transaction that is still unclaimed has only read.
    if (tx.branches.some(isInTenant) && tx.isClaimed)
      await tx.unlessAborted(assertTenantsRecoverable(tx, coordinators, this.#decisionWaitMs(tx)))
    hit('client.prepare.before', txid)
    const fromMs = groupCommit.preparing()
    const votes = this.#prepareDatabases(tx, databasesIn(tx.branches))
    try {
      await tx.unlessAborted(Promise.all(votes))
    } catch (refusal) {
      groupCommit.failed()
      throw await this.#afterOtherVotes(tx, votes, refusal)
    }
    const group = groupCommit.prepared(fromMs)
    if (group !== undefined) await group
    hit('client.prepare.voted', txid)

    const waitMs = this.#decisionWaitMs(tx)
    tx.startDecision()
    const undecided = tx.branches.filter((branch) => !hasEnded(branch))
    // All branches only read, so there is nothing to decide. Some may still hold locks.
    if (undecided.length === 0) return finisher.finish(tx, 'commit').then(() => this.#reportToServices(tx, 'commit'))
    const outcome = await tracing.step('decide', txid, undefined, (span) =>
      this.#requestDecision(tx, coordinators, undecided, waitMs, contextOf(span)),
    )
    const failure = outcome.kind === 'aborted' ? await this.#explain(tx, outcome) : undefined
    await this.#finish(tx, outcome.kind === 'committed' ? 'commit' : 'abort')
    if (failure !== undefined) throw failure
  }

  /** The other databases prepare, and the deciding branch inserts the commit row. **Its COMMIT commits the transaction.** */
  async #commitInDatabase(tx: ActiveTransaction, client: DecisionClient): Promise<void> {
    const { tracing, decisionTimeoutMs } = this.#parts
    const { txid } = tx
    const deciding = await DecidingBranch.open(tx, client, decisionTimeoutMs)
    const last = deciding?.branch ?? DecidingBranch.find(tx)
    hit('client.prepare.before', txid)
    // The row goes first, because it protects the prepared branches from other processes' recovery.
    const row = deciding?.vote(this.#decisionWaitMs(tx))
    if (row !== undefined && deciding?.votesFirst) await tx.unlessAborted(row).finally(() => void deciding.endVote())
    const others = databasesIn(tx.branches).filter((branch) => branch !== last)
    const votes = this.#prepareDatabases(tx, others, row)
    try {
      await tx.unlessAborted(Promise.all(votes))
      const lateRow = deciding?.endVote()
      if (lateRow !== undefined) await tx.unlessAborted(lateRow)
    } catch (refusal) {
      void deciding?.endVote()
      throw await this.#afterOtherVotes(tx, votes, refusal)
    }
    hit('client.prepare.voted', txid)
    if (deciding === undefined) {
      assert(others.every(hasEnded), 'branches that only read have ended')
      return this.#commitWithoutRow(tx, last)
    }
    const waitMs = this.#decisionWaitMs(tx)
    tx.startDecision()
    const failure = await tracing.step('decide', txid, tx.decideIn, () => this.#decideInDatabase(tx, deciding, waitMs))
    const decision = failure === undefined ? 'commit' : 'abort'
    await this.#finish(tx, decision)
    if (!others.every(hasEnded)) this.#parts.finisher.informRecovery(tx.chooseDecider().cluster, txid, decision)
    if (failure !== undefined) throw failure
  }

  /** At most `last` has written, so its commit decides for the branches that hold. */
  async #commitWithoutRow(tx: ActiveTransaction, last: DatabaseBranch | undefined): Promise<void> {
    const { tracing, finisher } = this.#parts
    try {
      if (last === undefined) tx.startDecision()
      else await tracing.step('commit', tx.txid, tx.decideIn, () => this.#commitOnePhase(tx, last))
    } catch (error) {
      await finisher.endHolding(tx, error instanceof OutcomeUnknownError ? undefined : 'abort')
      throw error
    }
    await finisher.endHolding(tx, 'commit')
  }

  /** @returns why the transaction aborted; undefined if it is committed. @throws OutcomeUnknownError */
  async #decideInDatabase(tx: ActiveTransaction, deciding: DecidingBranch, waitMs: number): Promise<Error | undefined> {
    const { clock, decisionTimeoutMs } = this.#parts
    const answer = await deciding.branch.commitOnePhase(waitMs, clock)
    const end = answer.kind === 'committed' ? answer : await deciding.afterFailure(answer, decisionTimeoutMs, clock)
    if (end.kind !== 'unknown') return end.kind === 'aborted' ? end.error : undefined
    const all = this.#branchesOf(tx)
    assert(all !== undefined, 'a branch is open, so the cluster is known')
    throw this.#unknown(all, end.what, end.cause, deciding)
  }

  #finish(tx: ActiveTransaction, decision: Decision): Promise<void> {
    const { tracing, finisher } = this.#parts
    hit('client.decision.heard', tx.txid)
    return tracing.step(decision === 'commit' ? 'commit' : 'rollback', tx.txid, undefined, () =>
      finisher.finish(tx, decision),
    )
  }

  /** Rolls the transaction back, unless its decision was requested: then it may be committed. */
  async rollBack(tx: ActiveTransaction): Promise<void> {
    const branches = this.#branchesOf(tx)
    if (tx.isDeciding || branches === undefined) return
    const { tracing, finisher } = this.#parts
    await tracing.step('rollback', tx.txid, undefined, () => finisher.rollBack(branches))
  }

  /** Call it after a decision without a record. */
  #reportToServices(tx: ActiveTransaction, decision: Decision): void {
    const { decider, finisher } = this.#parts
    const all = tx.calls?.mayBeJoined === true ? this.#branchesOf(tx) : undefined
    if (all === undefined || !('commit' in decider)) return
    if (decision === 'commit') finisher.reportCommit(decider, all)
    else finisher.reportRefusal(all)
  }

  /** Returns undefined while the cluster is unknown, because no branch can be open then. */
  #branchesOf({ txid, issuer, decider, branches, calls }: ActiveTransaction): TransactionBranches | undefined {
    const clusterId = decider?.cluster ?? this.#parts.clusterId()
    return clusterId && { clusterId, txid, issuer, branches, mayBeJoined: calls?.mayBeJoined === true }
  }

  async #runPrepareHooks(tx: ActiveTransaction): Promise<void> {
    // `checkWork` reports these, and its error names the cause.
    if (
      tx.abortCause !== undefined ||
      tx.branches.some((branch) => hasSession(branch) && branch.objection() !== undefined)
    )
      return
    for (const hook of tx.prepareHooks) await tx.unlessAborted(hook())
  }

  /** Commits the transaction's only branch, without the coordinators. */
  async #commitOnePhase(tx: ActiveTransaction, branch: SessionBranch): Promise<void> {
    const { txid } = tx
    const { kind, participant } = branch.record
    const waitMs = this.#decisionWaitMs(tx)
    tx.startDecision()
    hit('client.one-phase.before', txid)
    const end = await branch.commitOnePhase(waitMs, this.#parts.clock)
    if (end.kind === 'committed') {
      hit('client.one-phase.answered', txid)
      return this.#reportToServices(tx, 'commit')
    }
    const { cause } = end
    if (end.kind === 'aborted') {
      this.#reportToServices(tx, 'abort')
      throw votedAbort(txid, participant, cause)
    }
    this.#parts.unknownOutcomes.rememberOnePhase(txid, end.evidence)
    const what = `"${participant}", its only ${kind === 'kv' ? 'participant' : 'database'}, did not answer to COMMIT (${toError(cause).message})`
    throw new OutcomeUnknownError(txid, what, { cause, participant })
  }

  /**
   * Phase one: sends PREPARE to all databases at the same time. The coordinators send it to services and key-value stores. A
   * branch that only locked, and would lose locks at PREPARE, stays unprepared. So does one that only read.
   *
   * @param commitRow the vote of the deciding branch
   * @returns the votes. Each rejects with a TransactionAbortedError when its database refuses or does not answer
   */
  #prepareDatabases(
    { txid }: ActiveTransaction,
    branches: readonly DatabaseBranch[],
    commitRow?: Promise<void>,
  ): Promise<unknown>[] {
    const guards = branches.filter(({ losesLocksAtPrepare }) => losesLocksAtPrepare)
    const votes = branches
      .filter((branch) => !guards.includes(branch))
      .map((branch) => (branch.seemsReader ? this.#hold(txid, branch) : this.#prepare(txid, branch)))
    if (commitRow !== undefined) votes.push(commitRow)
    if (guards.length === 0) return votes
    // Last, so that the transaction aborts if it has lost these locks while the others prepared.
    const others = Promise.all(votes)
    return [...votes, ...guards.map((guard) => others.then(() => this.#hold(txid, guard)))]
  }

  async #hold(txid: Txid, branch: DatabaseBranch): Promise<void> {
    await branch.hold()
    if (branch.phase === 'open') await this.#prepare(txid, branch)
  }

  #prepare(txid: Txid, branch: DatabaseBranch): Promise<void> {
    const participant = branch.resource.name
    return this.#parts.tracing.step('prepare', txid, participant, () =>
      branch.prepare().then((vote) => {
        if (vote.kind === 'abort' || vote.kind === 'unknown') throw votedAbort(txid, participant, vote.cause)
      }),
    )
  }

  /**
   * Gives the other databases a moment to finish PREPARE: a prepared branch rolls back with one statement, but a branch that is still
   * preparing may need several attempts.
   *
   * @returns `refusal`
   */
  async #afterOtherVotes(
    tx: ActiveTransaction,
    votes: readonly Promise<unknown>[],
    refusal: unknown,
  ): Promise<unknown> {
    await tx.unlessAborted(waitAtMost(this.#parts.clock, DEFAULTS.otherVotesMs, Promise.allSettled(votes)))
    return refusal
  }

  /** @throws when the coordinators refuse to decide, or no answer says how they decided */
  async #requestDecision(
    tx: ActiveTransaction,
    coordinators: Coordinators,
    undecided: readonly Branch[],
    timeoutMs: number,
    trace: TraceContext | undefined,
  ): Promise<Outcome> {
    const all = this.#branchesOf(tx)
    assert(all !== undefined, 'a branch is open, so the cluster is known')
    const { clusterId, txid } = all
    const branches = undecided.map(recordOf)
    // The coordinators stop waiting for votes before the client stops waiting for them, so their answer can name the reason.
    const needsVotes = branches.some(({ kind }) => kind !== 'local')
    const answerMs = needsVotes ? timeoutMs + DEFAULTS.answerSlackMs : timeoutMs
    const request = { clusterId, txid, timeoutMs, answerMs, branches, ...(trace !== undefined && { trace }) }
    let reply: Reply
    try {
      reply = await coordinators.commit(request)
    } catch (thrown) {
      throw this.#unknown(all, toError(thrown).message, thrown)
    }
    if (reply.kind === 'refused') throw await this.#refused(all, reply)
    const { outcome } = reply
    if (outcome.kind === 'committed' || outcome.kind === 'aborted') return outcome
    throw this.#unknown(all, `the coordinators answered "${outcome.kind}" to the commit request`, undefined)
  }

  async #refused(all: TransactionBranches, refusal: Refusal): Promise<Error> {
    if (refusal.code === 'TXN_FOREIGN') this.#parts.txids.refused(all.txid)
    // OUTCOME_PENDING: the coordinators may still decide the transaction. TXN_OTHER_BRANCHES: another transaction used this txid, and
    // the resolver would apply that transaction's outcome to our branches.
    if (refusal.code === 'OUTCOME_PENDING' || refusal.code === 'TXN_OTHER_BRANCHES') {
      return this.#unknown(all, refusal.message, new RequestRefusedError(refusal))
    }
    // No attempt of this request can take effect, so the coordinators will not commit the transaction.
    await this.#parts.finisher.rollBack(all)
    return refusedAbort(all.txid, refusal)
  }

  #unknown(all: TransactionBranches, what: string, cause: unknown, deciding?: DecidingBranch): Error {
    this.#parts.unknownOutcomes.resolve(all, deciding)
    return new OutcomeUnknownError(all.txid, what, { cause })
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

  #decisionWaitMs(tx: ActiveTransaction): number {
    return Math.ceil(Math.max(tx.remainingMs, this.#parts.decisionTimeoutMs))
  }
}

function isOpening({ enlisted }: ActiveTransaction): boolean {
  return enlisted.some((branch) => branch.isOpening)
}

/**
 * Checks that the callback's work is complete, and refuses further statements.
 *
 * @throws the abort cause; TransactionAbortedError when a statement failed without a return to a savepoint, or still runs
 */
function checkWork(tx: ActiveTransaction): void {
  const { txid } = tx
  const abortCause = tx.abortCause ?? tx.calls?.unreported()
  if (abortCause !== undefined) throw abortCause
  const branches = tx.branches.filter(hasSession)
  for (const branch of branches) {
    const objection = branch.objection()
    if (objection === undefined) continue
    const { participant } = branch.record
    // The code that waits for this statement may send more. A commit now would contain only half of its work.
    if (objection === 'running') throw notAwaited(txid, { kind: 'running', participant })
    throw votedAbort(txid, participant, objection)
  }
  for (const branch of branches) branch.seal()
}

/** @throws UnsupportedTransactionError if MongoDB is one of several participants, and does not decide */
function refuseUnpreparable({ branches, decideIn }: ActiveTransaction): void {
  for (const { resource } of databasesIn(branches)) {
    if (resource.kind !== 'mongodb' || resource.name === decideIn) continue
    throw new UnsupportedTransactionError(
      `"${resource.name}" is a MongoDB, which can't prepare, so it shares a transaction only as the deciding database. Create the Concordat with the option decideIn set to it, or use a saga`,
    )
  }
}

/** Such a transaction prepares nothing, so it commits without the coordinators. */
async function isReadOnly({ branches }: ActiveTransaction): Promise<boolean> {
  for (const branch of branches) if (!(branch instanceof DatabaseBranch && (await branch.isReadOnly()))) return false
  return true
}
