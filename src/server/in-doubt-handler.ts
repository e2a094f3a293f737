import type { Txid } from '../base/index.ts'
import { NotLeaderError } from '../replica/index.ts'
import type { Asked } from './admin-questions.ts'
import { heuristicsOf } from './heuristics.ts'
import { InDoubtSurvey, type InDoubtSurveyParts } from './in-doubt-survey.ts'
import type { InDoubtAnswer, InDoubtBranch } from './in-doubt-view.ts'

interface InDoubtHandlerParts extends InDoubtSurveyParts {
  readonly coordinator: InDoubtSurveyParts['coordinator'] & Parameters<typeof heuristicsOf>[0]
  readonly node: number
}

/** The branches in doubt of one transaction. */
export interface TransactionInDoubt {
  readonly branches: readonly InDoubtBranch[]
  readonly unseen: readonly { readonly resource: string; readonly error: string }[]
}

/**
 * Lists branches in doubt and what they block, in all configured databases and services and all connected participants.
 */
export class InDoubtHandler {
  readonly #parts: InDoubtHandlerParts
  readonly #survey: InDoubtSurvey

  constructor(parts: InDoubtHandlerParts) {
    this.#parts = parts
    this.#survey = new InDoubtSurvey(parts)
  }

  /**
   * Only the leader's resolver runs, so the leader knows why a branch still exists. With `own`, any coordinator
   * answers.
   */
  async look({ own, limit, waitMs }: Asked<'in-doubt'>): Promise<InDoubtAnswer> {
    const { coordinator, clusterId, node } = this.#parts
    const { leading, leader } = coordinator.status()
    if (!own && !leading) throw new NotLeaderError(leader)
    const { branches, resources, current } = await this.#survey.look(own, waitMs)
    return {
      cluster: clusterId,
      node,
      current,
      guard: coordinator.guard ?? null,
      branches: branches.slice(0, limit),
      branchCount: branches.length,
      resources,
      attention: {
        transactions: heuristicsOf(coordinator).slice(0, limit),
        // Left out to save space; `settle` shows the evidence of one transaction.
        settlements: coordinator.unacknowledged.slice(0, limit).map((each) => ({ ...each, evidence: '' })),
      },
    }
  }

  /**
   * The branches of one transaction that are in doubt, with current decisions. `unseen` lists the places that could not
   * be read.
   *
   * @throws Error if no majority answers within `waitMs`
   */
  async branchesOf(txid: Txid, waitMs: number): Promise<TransactionInDoubt> {
    const { branches, resources } = await this.#survey.look(false, waitMs)
    return {
      branches: branches.filter((each) => each.txid === txid),
      unseen: resources.flatMap(({ name, error }) => (error === undefined ? [] : [{ resource: name, error }])),
    }
  }
}
