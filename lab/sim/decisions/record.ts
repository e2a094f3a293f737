import { parseBranchId, type Txid } from '../../../src/base/index.ts'

/** The outcome of one transaction, as applications were told. It survives the application. */
export interface DecisionRecord {
  readonly txid: Txid
  /** The last final answer. */
  told: 'committed' | 'aborted' | undefined
  /** The application has ended its branches, or knows that another process has. */
  settled: boolean
  /** How each branch ended in its pretended database. */
  readonly ended: ['committed' | 'aborted' | undefined, 'committed' | 'aborted' | undefined]
}

/** The branches of every transaction in this workload. */
export const BRANCHES = [parseBranchId(0), parseBranchId(1)]
