import type { Prng } from './prng.ts'

/**
 * The back-off before an unanswered message is resent. It doubles from `resendMinMs` to `resendMaxMs`, and half
 * of it is random, so that messages which failed together are not resent together.
 * @param attempt how many times the message was sent before, from 0
 */
export function resendDelayMs(
  attempt: number,
  prng: Prng,
  limits: { readonly resendMinMs: number; readonly resendMaxMs: number },
): number {
  const fullMs = Math.min(limits.resendMaxMs, limits.resendMinMs * 2 ** Math.min(attempt, 30))
  const halfMs = Math.ceil(fullMs / 2)
  return halfMs + prng.below(Math.floor(fullMs - halfMs) + 1)
}
