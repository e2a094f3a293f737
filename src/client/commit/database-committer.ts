import { assert, hit } from '../../base/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import { databasesIn, hasEnded } from '../branches/branch.ts'
import type { DatabaseBranch } from '../branches/database-branch.ts'
import { DecidingBranch } from '../deciding-database/deciding-branch.ts'
import type { DecisionClient } from '../deciding-database/decision-client.ts'
import { OutcomeUnknownError } from '../errors.ts'
import { Committer, type CommitterParts } from './committer.ts'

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
    if (!others.every(hasEnded)) this.parts.finisher.informRecovery(tx.chooseDecider().cluster, txid, decision)
    if (failure !== undefined) throw failure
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
