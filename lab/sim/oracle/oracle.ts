import type { TransactionView } from '../../../src/protocol/transaction.ts'
import { AnswerChecks } from './answers.ts'
import { BranchChecks } from './branches.ts'
import type { Checker } from './checker.ts'
import { ClaimSet } from './claim-set.ts'
import { EffectChecks } from './effects.ts'
import { LogChecks } from './logs.ts'
import { VoteChecks } from './votes.ts'

/** Collects all answers to clients and the state of all databases, and reports contradictions. */
export class Oracle {
  readonly answers: AnswerChecks
  readonly branches: BranchChecks
  /** The claims whose confirmation has reached their client. */
  readonly confirmedClaims = new ClaimSet()
  readonly effects: EffectChecks
  readonly logs: LogChecks
  readonly votes: VoteChecks
  readonly #checker: Checker
  #hasOneLog = true

  constructor(checker: Checker) {
    this.#checker = checker
    this.answers = new AnswerChecks(checker)
    this.branches = new BranchChecks(checker)
    this.effects = new EffectChecks(checker)
    this.logs = new LogChecks(checker)
    this.votes = new VoteChecks(checker)
  }

  /** From now on a request may reach a log that does not know its transaction. */
  expectSeveralLogs(): void {
    this.#hasOneLog = false
    this.answers.isLinearizable = false
  }

  /** P7: while there is only one log, it owns every transaction whose branches may be prepared. */
  refused(txid: string, code: string): void {
    if (this.#hasOneLog && code === 'TXN_FOREIGN') this.#checker.fail('P7', `the only log refuses ${txid} as foreign`)
  }

  /** P3: compares the answers to clients with the ends of prepared branches. Call it at the end. */
  checkAnswersAgainstBranches(): void {
    for (const [txid, outcome] of this.answers.finals()) {
      const end = this.branches.endOf(txid)
      if (end !== undefined && end !== outcome && !this.branches.isExcused(txid)) {
        this.#checker.fail('P3', `a client heard "${outcome}" of ${txid}, and its branches are ${end}`)
      }
    }
  }

  /**
   * P1: every branch that an administrator ended against a decision to commit is reported, and its transaction is
   * marked.
   *
   * @param viewOf returns a transaction as operators see it
   */
  checkForced(viewOf: (txid: string) => TransactionView | undefined): void {
    for (const [txid, { where, how }] of this.branches.forced()) {
      const view = viewOf(txid)
      if (how === 'committed' || view?.outcome?.kind !== 'committed' || view.heuristics.length > 0) continue
      this.#checker.fail(
        'P1',
        `${where} of ${txid} was rolled back by hand after the decision to commit: it is not reported`,
      )
    }
  }

  /**
   * P1: if the commit requests of a transaction contradicted each other, all branches of the committed request are
   * committed. Call it at the end.
   */
  checkContradicted(): void {
    for (const txid of this.branches.contradicted()) {
      for (const where of this.votes.committedSet(txid)) {
        if (this.branches.endOfBranch(txid, where) !== 'aborted') continue
        this.#checker.fail('P1', `${txid} is committed with ${where}, which is aborted`)
      }
    }
  }

  /** P7: no branch is prepared and no row is locked. @param locked the locked rows */
  checkFree(locked: readonly string[]): void {
    const open = this.branches.open()
    if (open.length > 0) this.#checker.fail('P7', `still prepared: ${open.slice(0, 5).join(', ')}`)
    if (locked.length > 0) this.#checker.fail('P7', `still locked: ${locked.slice(0, 5).join(', ')}`)
  }
}
