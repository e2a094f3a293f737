import { edit, type Mutant, targeted, variantOf } from './mutant.ts'

const LEADER = 'src/coordinator/commit/leading-coordinator.ts'
const APPLY = 'src/coordinator/ledger/apply.ts'

/** Mistakes that end a transaction although another outcome may exist. Leader and ledger both check the watermark. */
export const FINALITY_MUTANTS: readonly Mutant[] = [
  variantOf(
    'rollback-after-unanswered-commit',
    'logs',
    'a client takes the refusal of its last attempt for final, although an earlier attempt got no answer (P8)',
    edit(
      'src/client/connection/request-table.ts',
      "if (reply.kind !== 'refused' || !mayTakeEffect) {",
      "if (reply.kind !== 'refused' || reply.code !== 'OUTCOME_PENDING' || !mayTakeEffect) {",
    ),
  ),
  targeted(
    'lateCommits',
    variantOf(
      'commit-behind-watermark',
      'targeted',
      'a commit is accepted behind the watermark, where its abort may have been forgotten (P5)',
      edit(
        LEADER,
        "      case 'forgotten':\n        return refusal('TXN_TOO_OLD')\n",
        "      case 'forgotten':\n        return this.#commitNew(request, reply)\n",
      ),
      edit(
        APPLY,
        'if (!isBehindWatermark(state, txid)) return false',
        'if (named !== undefined || !isBehindWatermark(state, txid)) return false',
      ),
    ),
  ),
  variantOf(
    'abort-behind-watermark',
    'logs',
    'an abort is accepted behind the watermark, where a commit may have been forgotten (P2)',
    edit(
      LEADER,
      "if (known.kind !== 'unknown') return this.#deliverAbort(",
      "if (known.kind !== 'unknown' && known.kind !== 'forgotten') return this.#deliverAbort(",
    ),
    edit(
      APPLY,
      'if (!isBehindWatermark(state, txid)) return false',
      'if (named === undefined || !isBehindWatermark(state, txid)) return false',
    ),
  ),
]
