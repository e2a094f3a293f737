import { type Clock, type ClusterId, hit, type Logger, type Txid, toError, waitAtMost } from '../../base/index.ts'
import type { Decision, Reply } from '../../protocol/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import type { Background } from '../background.ts'
import { databasesIn, hasSession } from '../branches/branch.ts'
import type { DatabaseBranch } from '../branches/database-branch.ts'
import type { SessionBranch } from '../branches/session-branch.ts'
import { DECIDING_CLUSTER } from '../deciding-database/clusters.ts'
import { DEFAULTS } from '../defaults.ts'
import { OutcomeUnknownError, UnsupportedTransactionError } from '../errors.ts'
import { notAwaited } from '../not-awaited.ts'
import type { Outcomes } from '../outcomes.ts'
import type { Tracing } from '../tracing.ts'
import { votedAbort } from './abort-errors.ts'
import type { Finisher, TransactionBranches } from './finisher.ts'

type Inquire = (timeoutMs: number) => Promise<Reply>

export interface CommitterParts {
  readonly finisher: Finisher
  readonly background: Background
  readonly outcomes: Pick<Outcomes, 'remember'>
  readonly clock: Clock
  readonly tracing: Tracing
  readonly logger: Logger
  /** The shortest time to wait for a decision, even if the transaction's own time is nearly over. */
  readonly decisionTimeoutMs: number
  /** Defined as soon as a branch is open. */
  readonly clusterId: () => ClusterId | undefined
}

/**
 * Commits a transaction whose callback has returned: PREPARE, decision, COMMIT PREPARED. The subclasses differ in who decides:
 * `LogCommitter` asks coordinators, and `DatabaseCommitter` commits a branch in the deciding database.
 *
 * A transaction with a single database or key-value store needs no record: it is committed when that participant has committed, and only
 * that participant knows.
 */
export abstract class Committer {
  protected readonly parts: CommitterParts

  constructor(parts: CommitterParts) {
    this.parts = parts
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

  #hasPrepareHooks({ branches, prepareHooks }: ActiveTransaction): boolean {
    return branches.length > 1 && prepareHooks.length > 0 && this.mayPrepare
  }

  #commitNow(tx: ActiveTransaction): Promise<void> {
    checkWork(tx)
    const [only, second] = tx.branches
    if (only === undefined) {
      tx.startDecision()
      return Promise.resolve(this.reportToServices(tx))
    }
    const { tracing } = this.parts
    // A stray of a call makes recovery presume an abort, unless the commit has a record.
    if (second === undefined && hasSession(only) && tx.calls === undefined)
      return tracing.step('commit', tx.txid, only.record.participant, () => this.commitOnePhase(tx, only))
    refuseUnpreparable(tx)
    // The branches of joined services are not enlisted.
    const refusal = tx.refusalOfIsolation()
    if (refusal !== undefined) throw refusal
    return this.commitInTwoPhases(tx)
  }

  protected finish(tx: ActiveTransaction, decision: Decision): Promise<void> {
    const { tracing, finisher } = this.parts
    hit('client.decision.heard', tx.txid)
    return tracing.step(decision === 'commit' ? 'commit' : 'rollback', tx.txid, undefined, () =>
      finisher.finish(tx, decision),
    )
  }

  /** Rolls the transaction back, unless its decision was requested: then it may be committed. */
  async rollBack(tx: ActiveTransaction): Promise<void> {
    const branches = this.branchesOf(tx)
    if (tx.isDeciding || branches === undefined) return
    const { tracing, finisher } = this.parts
    await tracing.step('rollback', tx.txid, undefined, () => finisher.rollBack(branches))
  }

  /** Prepares the branches of a transaction that has several, has it decided, and ends them. */
  protected abstract commitInTwoPhases(tx: ActiveTransaction): Promise<void>

  /** False if this application never prepares a branch. Then it leaves no record that would explain a stored txid. */
  protected abstract readonly mayPrepare: boolean

  /** Call it after a commit without a record, which only coordinators need to learn of. */
  protected reportToServices(_tx: ActiveTransaction): void {}

  /** Returns undefined while the cluster is unknown, because no branch can be open then. */
  protected branchesOf({ txid, issuer, decider, branches, calls }: ActiveTransaction): TransactionBranches | undefined {
    const clusterId = decider?.cluster ?? this.parts.clusterId()
    return clusterId && { clusterId, txid, issuer, branches, mayHaveStrays: calls?.mayHaveStrays === true }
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
  protected async commitOnePhase(tx: ActiveTransaction, branch: SessionBranch): Promise<void> {
    const { txid } = tx
    const { kind, participant } = branch.record
    const waitMs = this.decisionWaitMs(tx)
    tx.startDecision()
    hit('client.one-phase.before', txid)
    const end = await branch.commitOnePhase(waitMs, this.parts.clock)
    if (end.kind === 'committed') return hit('client.one-phase.answered', txid)
    const { cause } = end
    if (end.kind === 'aborted') throw votedAbort(txid, participant, cause)
    this.parts.outcomes.remember(txid, { kind: 'onePhase', evidence: end.evidence })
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
  protected prepareDatabases(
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
    return this.parts.tracing.step('prepare', txid, participant, () =>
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
  protected async afterOtherVotes(
    tx: ActiveTransaction,
    votes: readonly Promise<unknown>[],
    refusal: unknown,
  ): Promise<unknown> {
    await tx.unlessAborted(waitAtMost(this.parts.clock, DEFAULTS.otherVotesMs, Promise.allSettled(votes)))
    return refusal
  }

  /**
   * For a request to decide that got no answer. Asks for the outcome and ends the branches, in the background. After `close()` recovery does it.
   *
   * @param inquire aborts the transaction unless it is decided
   */
  protected unknown(tx: TransactionBranches, what: string, cause: unknown, inquire: Inquire): Error {
    const { finisher, background, outcomes } = this.parts
    const { txid, branches } = tx
    outcomes.remember(txid, { kind: 'undecided' })
    // This process may never reach a coordinator again, so the resolver must be able to end the branches.
    finisher.handOver(branches)
    let isKnown = false
    const asking = background.repeat({ txid, work: 'inquire' }, async () => {
      // The answer is final even if the commit request is still on its way: the first decision wins (P2).
      const reply = await inquire(DEFAULTS.outcomeTimeoutMs)
      if (reply.kind === 'refused') return false
      const { kind } = reply.outcome
      // A deciding database may have forgotten a commit whose branch a restore has brought back. An operator ends that.
      if (kind === 'forgotten' && tx.clusterId === DECIDING_CLUSTER) return true
      // The coordinators forget a committed transaction only after they got the ACKs of all its branches. This client has not sent
      // them, so "forgotten" means aborted.
      isKnown = kind === 'committed' || kind === 'aborted' || kind === 'forgotten'
      if (isKnown) await finisher.finish(tx, kind === 'committed' ? 'commit' : 'abort')
      return isKnown
    })
    finisher.holdUntil(tx, asking, () => isKnown)
    return new OutcomeUnknownError(txid, what, { cause })
  }

  protected decisionWaitMs(tx: ActiveTransaction): number {
    return Math.ceil(Math.max(tx.remainingMs, this.parts.decisionTimeoutMs))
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
