import { ConcordatError } from '../../base/index.ts'
import type { DecisionLog } from '../../consensus/decision-log/index.ts'
import type { GuardAnswer } from '../admin-api/index.ts'
import type { Coordinator } from '../commit/index.ts'
import { assertLeading } from './assert-leading.ts'

/** The leadership was lost, so the guard may or may not be lifted. */
class GuardNotLiftedError extends ConcordatError {
  readonly code = 'GUARD_NOT_LIFTED'
  override readonly retryable = true
}

interface GuardParts {
  readonly coordinator: Coordinator
  readonly log: DecisionLog
}

export async function showGuard({ coordinator, log }: GuardParts): Promise<GuardAnswer> {
  await log.readBarrier()
  return { guard: coordinator.guard ?? null }
}

/** @throws NotLeaderError, GuardNotLiftedError */
export async function liftGuard(parts: GuardParts, reason: string): Promise<GuardAnswer> {
  assertLeading(parts.coordinator)
  const lifted = await new Promise<boolean>((resolve) => parts.coordinator.liftGuard(reason, resolve))
  if (lifted) return await showGuard(parts)
  throw new GuardNotLiftedError(
    'this coordinator lost the leadership, so the guard may or may not be lifted; check with concordat guard',
  )
}
