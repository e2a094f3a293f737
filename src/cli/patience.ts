import { setTimeout as pause } from 'node:timers/promises'
import {
  AdminRefusedError,
  type AskOptions,
  askLeader,
  CoordinatorUnreachableError,
  type LeaderQuestionName,
  type LeaderQuestions,
} from '../server/asking/index.ts'
import type { CoordinatorFlags } from './coordinator-option.ts'

const PAUSE_MS = 250

/** How long to keep asking. */
export interface RetryLimits {
  /** While no coordinator answers or no leader is known. */
  readonly unreachableMs: number
  /** While the leader refuses with a retryable error. */
  readonly refusedMs: number
  /** Called after each retryable refusal. */
  readonly onRefused?: (refusal: AdminRefusedError) => void | Promise<void>
}

/**
 * Repeats a question until the leader answers it for good. During an election, or while a learner catches up, "not now"
 * does not help an operator. Every question passed here must be idempotent.
 *
 * @throws CoordinatorUnreachableError, AdminRefusedError
 */
export async function insist<M extends LeaderQuestionName>(
  addresses: readonly string[],
  question: LeaderQuestions[M]['question'] & { readonly method: M },
  options: AskOptions,
  { unreachableMs, refusedMs, onRefused }: RetryLimits,
): Promise<LeaderQuestions[M]['answer']> {
  const begin = performance.now()
  for (;;) {
    try {
      return await askLeader<M>(addresses, question, options)
    } catch (error) {
      const passed = performance.now() - begin
      if (error instanceof CoordinatorUnreachableError && passed < unreachableMs) {
        await pause(PAUSE_MS)
      } else if (error instanceof AdminRefusedError && error.retryable && passed < refusedMs) {
        await onRefused?.(error)
        await pause(PAUSE_MS)
      } else {
        throw error
      }
    }
  }
}

/**
 * How long the leader may wait for the databases, and again for its log. The rest of `--timeout` is for the network.
 * Leaders refuse more than a minute.
 */
export function waitMsOf({ timeout }: Pick<CoordinatorFlags, 'timeout'>): number {
  return Math.min(60_000, Math.max(1, Math.floor(timeout * 0.4)))
}
