import { setTimeout as pause } from 'node:timers/promises'

/** Waits are long because the machine may be busy; a run that succeeds never reaches the limit. */
const TIMEOUT_MS = 240_000

/**
 * Polls `check` until it returns a value.
 *
 * @param what the awaited condition, for the error message
 */
export async function until<T>(
  what: string,
  check: () => Promise<T | undefined | false> | T | undefined | false,
  timeoutMs: number = TIMEOUT_MS,
): Promise<T> {
  const giveUpMs = performance.now() + timeoutMs
  for (;;) {
    const found = await check()
    if (found !== undefined && found !== false) return found
    if (performance.now() > giveUpMs) throw new Error(`timed out after ${timeoutMs} ms waiting until ${what}`)
    await pause(20)
  }
}
