import { assert, hit, isExecution, toError } from '../../base/index.ts'
import { ESCAPED, RETRYABLE, withEscapeMark } from '../../protocol/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import { type Branch, databasesIn, hasEnded, remotesIn } from '../branches/branch.ts'
import type { DatabaseBranch } from '../branches/database-branch.ts'
import { DecidingBranch } from '../deciding-database/deciding-branch.ts'
import type { DecisionClient } from '../deciding-database/decision-client.ts'
import { backoffMs } from '../defaults.ts'
import { OutcomeUnknownError, TransactionAbortedError } from '../errors.ts'
import { pause } from '../pause.ts'
import { mayRunAgain } from '../retryable.ts'
import { votedAbort } from './abort-errors.ts'
import { Committer, type CommitterParts } from './committer.ts'
import { noteVotedEscape } from './escapes.ts'

/** The other databases prepare, and the deciding branch inserts the commit row. **Its COMMIT commits the transaction.** */
export class DatabaseCommitter extends Committer {
  protected readonly mayPrepare: boolean
  readonly #client: DecisionClient

  constructor(parts: CommitterParts, client: DecisionClient) {
    super(parts)
    this.#client = client
    this.mayPrepare = client.settings.needsClaims
  }

  protected async commitInTwoPhases(tx: ActiveTransaction): Promise<void> {
    const { tracing, decisionTimeoutMs } = this.parts
    const { txid } = tx
    this.#rollBackStrays(tx)
    const enlisted = tx.branches.filter((each) => each.record.kind === 'service' && !isExecution(each.record.branch))
    // Before the row, which must not list a branch that votes read-only.
    if (enlisted.length > 0) await tx.unlessAborted(Promise.all(enlisted.map((each) => this.#prepareService(tx, each))))
    const deciding = await DecidingBranch.open(tx, this.#client, decisionTimeoutMs)
    const last = deciding?.branch ?? DecidingBranch.find(tx)
    hit('client.prepare.before', txid)
    // The row goes first, because it protects the prepared branches from other processes' recovery.
    const row = deciding?.vote(this.decisionWaitMs(tx))
    if (row !== undefined && deciding?.votesFirst) await tx.unlessAborted(row).finally(() => void deciding.endVote())
    const others = databasesIn(tx.branches).filter((branch) => branch !== last)
    const votes = this.prepareDatabases(tx, others, row)
    try {
      await tx.unlessAborted(Promise.all(votes))
      const lateRow = deciding?.endVote()
      if (lateRow !== undefined) await tx.unlessAborted(lateRow)
    } catch (refusal) {
      void deciding?.endVote()
      throw await this.afterOtherVotes(tx, votes, refusal)
    }
    hit('client.prepare.voted', txid)
    if (deciding === undefined) {
      assert(others.every(hasEnded), 'branches that only read have ended')
      return this.#commitWithoutRow(tx, last)
    }
    const waitMs = this.decisionWaitMs(tx)
    tx.startDecision()
    const failure = await tracing.step('decide', txid, tx.decideIn, () => this.#decideInDatabase(tx, deciding, waitMs))
    const decision = failure === undefined ? 'commit' : 'abort'
    await this.finish(tx, decision)
    if (!others.every(hasEnded) || remotesIn(tx.branches).length > 0)
      this.parts.finisher.informRecovery(tx.chooseDecider().cluster, txid, decision)
    if (failure !== undefined) throw failure
  }

  override rollBack(tx: ActiveTransaction): Promise<void> {
    if (!tx.isDeciding) this.#rollBackStrays(tx)
    return super.rollBack(tx)
  }

  #rollBackStrays({ txid, branches, calls }: ActiveTransaction): void {
    if (calls?.mayHaveStrays !== true) return
    const accepted = branches.map(({ record }) => record.branch)
    this.parts.background.track(this.#client.services.rollBackStrays(txid, accepted))
  }

  /** Asks a service with its own commit logic for its vote, until it answers or the transaction aborts. */
  async #prepareService(tx: ActiveTransaction, branch: Branch): Promise<void> {
    const { tracing, clock } = this.parts
    const [remote] = remotesIn([branch])
    assert(remote !== undefined, 'the branch of a service is open')
    const { participant, evidence: proof } = branch.record
    // A rollback ends the branch.
    for (let attempt = 1; remote.isInDoubt; attempt++) {
      const asking = tracing.step('prepare', tx.txid, participant, () => remote.vote(proof, tx.remainingMs))
      const cast = await asking.catch(toError)
      if (cast instanceof Error) {
        if (!mayRunAgain(cast) || tx.remainingMs === 0 || tx.signal.aborted)
          throw votedAbort(tx.txid, participant, cast)
        await pause(clock, backoffMs(attempt, 0), tx.signal)
        continue
      }
      if (cast.vote !== 'abort') return
      if (cast.evidence === ESCAPED) await noteVotedEscape(tx, withEscapeMark(participant))
      const reason = cast.evidence === RETRYABLE ? 'unreachable' : 'votedAbort'
      throw new TransactionAbortedError(`"${participant}" voted to abort`, {
        txid: tx.txid,
        reason,
        participant,
        retryable: cast.evidence === RETRYABLE,
      })
    }
  }

  /** At most `last` has written, so its commit decides for the branches that hold. */
  async #commitWithoutRow(tx: ActiveTransaction, last: DatabaseBranch | undefined): Promise<void> {
    const { tracing, finisher } = this.parts
    try {
      if (last === undefined) tx.startDecision()
      else await tracing.step('commit', tx.txid, tx.decideIn, () => this.commitOnePhase(tx, last))
    } catch (error) {
      await finisher.endHolding(tx, error instanceof OutcomeUnknownError ? undefined : 'abort')
      throw error
    }
    await finisher.endHolding(tx, 'commit')
  }

  /** @returns why the transaction aborted; undefined if it is committed. @throws OutcomeUnknownError */
  async #decideInDatabase(tx: ActiveTransaction, deciding: DecidingBranch, waitMs: number): Promise<Error | undefined> {
    const { clock, decisionTimeoutMs } = this.parts
    const answer = await deciding.branch.commitOnePhase(waitMs, clock)
    const end = answer.kind === 'committed' ? answer : await deciding.afterFailure(answer, decisionTimeoutMs, clock)
    if (end.kind !== 'unknown') return end.kind === 'aborted' ? end.error : undefined
    const all = this.branchesOf(tx)
    assert(all !== undefined, 'a branch is open, so the cluster is known')
    throw this.unknown(all, end.what, end.cause, (timeoutMs) => deciding.inquire(timeoutMs))
  }
}
