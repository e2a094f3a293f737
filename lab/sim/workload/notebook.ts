import type { Txid } from '../../../src/base/index.ts'
import type { OperationAttempt } from '../oracle/index.ts'
import type { BankOperation } from './operation.ts'

/**
 * The progress of an operation:
 *
 * - `running`: its present attempt is running, or ran in a process that died;
 * - `asking`: the outcome of its present attempt is unknown;
 * - `waiting`: its last attempt was aborted, and another one may follow.
 */
export type OperationProgress = 'running' | 'asking' | 'waiting' | OperationResult

/** `lost`: the coordinators do not know the outcome, because the transaction had one database, was never claimed, or is too old. */
export type OperationResult = 'committed' | 'refused' | 'gaveUp' | 'lost'

/** An operation in an application's durable notebook. It survives crashes. */
export interface NotebookEntry {
  readonly operation: BankOperation
  progress: OperationProgress
  attempts: number
  /** The present attempt, as soon as its txid is known. */
  current: (OperationAttempt & { readonly txid: Txid }) | undefined
  /** The transaction has a single branch, so the coordinators do not know it. */
  readonly isLone: boolean
}

export function isOpen({ progress }: NotebookEntry): boolean {
  return progress === 'running' || progress === 'asking' || progress === 'waiting'
}
