import { type BranchId, ChurnMap, type IssuerId, type Txid } from '../../base/index.ts'
import type { BranchRecord, Claim, Outcome, Settlement } from '../../protocol/transaction.ts'
import type { Guard, LogIdentity } from './commands.ts'
import { OutcomeTable } from './outcome-table.ts'
import { OutcomeWords } from './outcome-word.ts'

/** How a branch ended against, or without, the decision. */
export interface HeuristicOutcome {
  readonly branch: BranchId
  readonly found: 'committed' | 'aborted' | 'none'
}

/**
 * A transaction that still needs votes (it has no outcome yet) or acknowledgements. Immutable: apply.ts replaces it, so
 * a frozen copy of the state is a list of these objects.
 */
export interface OpenTransaction {
  readonly txid: Txid
  /** From the `prepared` record, in milliseconds; 0 when the decision came without one. */
  readonly timeoutMs: number
  /** All of them, readers included, because a retry is compared with this list. */
  readonly branches: readonly BranchRecord[]
  readonly outcome: Outcome | undefined
  /** In the order of their records; each branch occurs once. */
  readonly findings: readonly HeuristicOutcome[]
}

/** A finished transaction that waits for an operator. The watermark never removes it. Immutable, like an open one. */
export interface NotedTransaction {
  readonly txid: Txid
  /** Undefined when the transaction was forgotten before the finding came. */
  readonly outcome: Outcome | undefined
  /** Empty when the transaction was finished before the finding came. */
  readonly branches: readonly BranchRecord[]
  readonly branchDigest: number
  readonly findings: readonly HeuristicOutcome[]
}

/**
 * The replicated state. Changed by apply.ts alone; everything else reads.
 *
 * Invariants, checked by validate.ts:
 * 1. A transaction is in `open` or finished, never both.
 * 2. `preparingCount` is the number of open transactions without an outcome.
 * 3. A decided open transaction has a branch to notify: otherwise it would have finished at once.
 * 4. No list of branches or findings names a branch twice; numbers are below BRANCHES_MAX.
 * 5. The watermark is a whole number; the outcome table has forgotten just the buckets wholly before it.
 * 6. The outcome table's count and sums are those of its entries, and each entry is found under its txid.
 * 7. A noted transaction has a finding; without an outcome it is older than the watermark.
 * 8. `heuristicCount` is the number of transactions with a finding.
 * 9. There are at least as many decisions as decided or remembered transactions.
 * 10. A guard spans some time, and so does what is lost.
 * 11. No branch has two pending overrides; `undecidedSettlements` counts what was forced without a decision.
 * 12. There are at most CLAIMS_MAX claims, and each spans some time.
 */
export interface LedgerState {
  /** In the order of their first record. */
  readonly open: ChurnMap<Txid, OpenTransaction>
  readonly noted: Map<Txid, NotedTransaction>
  readonly finished: OutcomeTable
  readonly words: OutcomeWords
  watermarkMs: number
  /** Nearly always undefined, see guard.ts. */
  guard: Guard | undefined
  /** The span of lifted guards. Nearly always undefined, and never forgotten, see guard.ts. */
  lost: Guard | undefined
  /** Undefined until every coordinator supports claims, see ownership.ts. */
  identity: LogIdentity | undefined
  /** One for each issuer, the least recently extended first. */
  readonly claims: Map<IssuerId, Claim>
  /** Overrides, in log order. The array is replaced, never changed, because a frozen copy may contain it. */
  settlements: readonly Settlement[]
  undecidedSettlements: number
  preparingCount: number
  committedCount: number
  abortedCount: number
  heuristicCount: number
}

/** The state before the first record. */
export function emptyLedgerState(): LedgerState {
  return {
    open: new ChurnMap(),
    noted: new Map(),
    finished: new OutcomeTable(),
    words: new OutcomeWords(),
    watermarkMs: 0,
    guard: undefined,
    lost: undefined,
    identity: undefined,
    claims: new Map(),
    settlements: [],
    undecidedSettlements: 0,
    preparingCount: 0,
    committedCount: 0,
    abortedCount: 0,
    heuristicCount: 0,
  }
}
