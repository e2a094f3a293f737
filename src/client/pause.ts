import type { Clock } from '../base/index.ts'

/** Resolves after `delayMs`, or as soon as `signal` fires or `event` resolves. */
export function pause(
  clock: Clock,
  delayMs: number,
  signal: AbortSignal | undefined,
  event?: Promise<unknown>,
): Promise<void> {
  if (signal?.aborted === true) return Promise.resolve()
  return new Promise((resolve) => {
    const done = (): void => {
      clock.cancel(timer)
      signal?.removeEventListener('abort', done)
      resolve()
    }
    const timer = clock.after(delayMs, done)
    signal?.addEventListener('abort', done, { once: true })
    event?.then(done)
  })
}
