import { toError } from '../../base/index.ts'
import { AdminRefusedError, type AskOptions, askStatus } from './admin-client.ts'
import type { MemberStatus, NodeStatus } from './status.ts'

/** One coordinator's status, or the error that prevented reading it. */
export interface StatusAnswer {
  readonly address: string
  readonly status?: NodeStatus | undefined
  readonly error?: string | undefined
  /** It runs, but refuses the certificate or token. */
  readonly denied?: true
}

/** Asks one coordinator for its status. Never rejects. */
export async function tryStatus(address: string, options: AskOptions, historyAfterMs?: number): Promise<StatusAnswer> {
  try {
    return { address, status: await askStatus(address, options, historyAfterMs) }
  } catch (thrown) {
    const isDenied = thrown instanceof AdminRefusedError && thrown.refusal === 'ACCESS_DENIED'
    return { address, error: toError(thrown).message, ...(isDenied && { denied: true }) }
  }
}

/** The status of the current leader. A deposed leader may not know it yet, so the highest term wins. */
export function leaderOf(answers: readonly Pick<StatusAnswer, 'status'>[]): NodeStatus | undefined {
  const serving = answers.flatMap(({ status }) => (status?.serving === true ? [status] : []))
  return serving.sort((a, b) => b.term - a.term)[0]
}

/** Why a running member should not lead. The leader keeps the last report of a dead member for some seconds. */
export function problemsOf({
  alive,
  problems = [],
}: Pick<MemberStatus, 'alive' | 'problems'>): NonNullable<MemberStatus['problems']> {
  return alive === false ? [] : problems
}
