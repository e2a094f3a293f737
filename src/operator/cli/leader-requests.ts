import { setTimeout as pause } from 'node:timers/promises'
import {
  AdminRefusedError,
  askLeader,
  CoordinatorUnreachableError,
  type LeaderQuestionName,
  type LeaderQuestions,
} from '../../coordinator/admin-api/index.ts'
import { askOptions, type CoordinatorFlags } from './connection-options.ts'

const PAUSE_MS = 250

/** An override takes four steps (inspect, write, settle the branch, write again), and each may take `--timeout`. */
export const OVERRIDE_STEPS = 4

type Question<M extends LeaderQuestionName> = LeaderQuestions[M]['question'] & { readonly method: M }

/** How long to retry, in addition to waiting for an election. */
interface RetryOptions {
  /** How long to retry while the leader refuses with a retryable error. Default 0. */
  readonly refusedMs?: number
  /** Called after each retryable refusal. */
  readonly onRefused?: (refusal: AdminRefusedError) => void | Promise<void>
  /** The time limit for the answer, as a multiple of `--timeout`. Default 1. */
  readonly steps?: number
  /** Fail at once when no coordinator answers at all: the address is probably wrong. Default false. */
  readonly needsAnswer?: boolean
}

/**
 * Asks the leader among the coordinators that the flags name. @throws CoordinatorUnreachableError, AdminRefusedError
 */
export function askOnce<M extends LeaderQuestionName>(
  flags: CoordinatorFlags,
  question: Question<M>,
): Promise<LeaderQuestions[M]['answer']> {
  return askLeader<M>(flags.coordinators, question, askOptions(flags))
}

/**
 * Retries a request until the leader gives a final answer: during an election, or while a learner catches up, a
 * temporary refusal is of no use to an operator. Waits up to `--timeout` for a leader, which is long enough for an
 * election. The request must be idempotent.
 *
 * @throws CoordinatorUnreachableError, AdminRefusedError
 */
export async function askWithRetry<M extends LeaderQuestionName>(
  flags: CoordinatorFlags,
  question: Question<M>,
  { refusedMs = 0, onRefused, steps = 1, needsAnswer = false }: RetryOptions = {},
): Promise<LeaderQuestions[M]['answer']> {
  const begin = performance.now()
  for (;;) {
    try {
      return await askOnce<M>({ ...flags, timeout: flags.timeout * steps }, question)
    } catch (error) {
      const passedMs = performance.now() - begin
      const isLeaderless =
        error instanceof CoordinatorUnreachableError && (!needsAnswer || error.cause instanceof AdminRefusedError)
      if (error instanceof AdminRefusedError && error.retryable && passedMs < refusedMs) await onRefused?.(error)
      else if (!isLeaderless || passedMs >= flags.timeout) throw error
      await pause(PAUSE_MS)
    }
  }
}

/** `askWithRetry` for quick requests: waits for an election, but fails at once if the fleet is down. */
export function askAfterElection<M extends LeaderQuestionName>(
  flags: CoordinatorFlags,
  question: Question<M>,
): Promise<LeaderQuestions[M]['answer']> {
  return askWithRetry<M>(flags, question, { needsAnswer: true })
}

/**
 * How long the leader may wait for the databases, and again for its log. The rest of `--timeout` is for the network.
 * Leaders refuse more than a minute.
 */
export function waitMsOf({ timeout }: Pick<CoordinatorFlags, 'timeout'>): number {
  return Math.min(60_000, Math.max(1, Math.floor(timeout * 0.4)))
}
