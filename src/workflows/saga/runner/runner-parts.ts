import type { Clock, Logger } from '../../../base/index.ts'
import type { Concordat } from '../../../client/index.ts'
import type { FailureLog } from '../../sql-tables/index.ts'
import type { SagaJournal } from '../journal/saga-journal.ts'
import type { ConcurrencySlots } from './concurrency-slots.ts'

/** A point at which `everyCrash` can crash a runner. */
export interface SagaPoint {
  readonly step: string
  /**
   * - `beforeReceipt`: the step's work is done, and the saga's row is not locked yet.
   * - `beforeCommit`: the step's receipt is written, but nothing is committed.
   */
  readonly when: 'beforeReceipt' | 'beforeCommit' | 'afterCommit'
}

export interface RunnerBase {
  readonly concordat: Concordat
  readonly journal: SagaJournal
  readonly clock: Clock
  /** A fraction from 0 to 1. */
  readonly random: () => number
  readonly logger: Logger
  /** For failures that all of its sagas share, such as those of the journal. */
  readonly failures: FailureLog
  /** The name of the runner in the saga's row. */
  readonly runner: string
  /** For `everyCrash`. */
  readonly onPoint?: ((point: SagaPoint) => Promise<void> | void) | undefined
}

export interface SagaRunParts extends RunnerBase {
  readonly slots: ConcurrencySlots
  /** Called when another runner has taken a saga that this one was running. */
  readonly onReplaced: () => void
}
