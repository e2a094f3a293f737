import type { Txid } from '../../base/index.ts'
import type { Evidence } from '../../databases/sql/index.ts'
import type { OutcomeSource, Reply } from '../../protocol/index.ts'
import type { Background } from '../background.ts'
import { DEFAULTS } from '../defaults.ts'
import type { Outcomes } from '../outcomes.ts'
import type { Finisher, TransactionBranches } from './finisher.ts'

export interface UnknownOutcomesParts {
  readonly coordinators: Pick<OutcomeSource, 'inquire'>
  readonly finisher: Finisher
  readonly background: Background
  readonly outcomes: Pick<Outcomes, 'remember'>
}

/**
 * Finds out how transactions ended whose commit got no answer. It asks the coordinators until they answer, and then ends the branches. For
 * a transaction with a single participant, only that participant can answer.
 */
export class UnknownOutcomes {
  readonly #parts: UnknownOutcomesParts

  constructor(parts: UnknownOutcomesParts) {
    this.#parts = parts
  }

  /**
   * Asks for the outcome and ends the branches, in the background. After `close()` the coordinators' resolver does it.
   *
   * @param deciding asks in place of the coordinators
   */
  resolve(tx: TransactionBranches, deciding?: { inquire(timeoutMs: number): Promise<Reply> }): void {
    const { coordinators, finisher, background, outcomes } = this.#parts
    const { clusterId, txid, branches } = tx
    outcomes.remember(txid, { kind: 'undecided' })
    // This process may never reach a coordinator again, so the resolver must be able to end the branches.
    finisher.handOver(branches)
    let isKnown = false
    const asking = background.repeat({ txid, work: 'inquire' }, async () => {
      // With `settle` the answer is final even if the commit request is still on its way: the first decision wins (P2).
      const reply = await (deciding?.inquire(DEFAULTS.outcomeTimeoutMs) ??
        coordinators.inquire({ clusterId, txid, settle: true }, DEFAULTS.outcomeTimeoutMs))
      if (reply.kind === 'refused') return false
      const { kind } = reply.outcome
      // The coordinators forget a committed transaction only after they got the ACKs of all its branches. This client has not sent
      // them, so "forgotten" means aborted.
      isKnown = kind === 'committed' || kind === 'aborted' || kind === 'forgotten'
      if (isKnown) await finisher.finish(tx, kind === 'committed' ? 'commit' : 'abort')
      return isKnown
    })
    finisher.holdUntil(tx, asking, () => isKnown)
  }

  /**
   * Remembers a one-phase commit that got no answer. The coordinators know nothing of such a transaction.
   *
   * @param evidence asks the transaction's only participant
   */
  rememberOnePhase(txid: Txid, evidence: () => Promise<Evidence>): void {
    this.#parts.outcomes.remember(txid, { kind: 'onePhase', evidence })
  }
}
