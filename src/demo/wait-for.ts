import { ConcordatError } from '../base/index.ts'

/** How long the demo waits without progress. A busy laptop needs a few seconds for most steps. */
const PATIENCE_MS = 5 * 60_000
/** How often the demo says what it waits for. */
const TELL_MS = 10_000
const LOOK_MS = 50

/** A process of the demo runs but does not answer. */
export class DemoTimeoutError extends ConcordatError {
  readonly code = 'DEMO_TIMEOUT'
  override readonly retryable = true
}

/** The options that all waits of a demo share. */
export interface Patience {
  /** Throws when waiting has become pointless: a process ended, or the user pressed Ctrl-C. */
  readonly throwIfPointless: () => void
  readonly say: (line: string) => void
}

interface Waiting extends Patience {
  /** The description for people: `tickets to answer`. */
  readonly what: string
  /**
   * Resolves to undefined when the condition is met, otherwise to what is missing. A different text than before counts
   * as progress.
   */
  readonly missing: () => Promise<string | undefined>
}

/** Waits as long as there is progress. @throws DemoTimeoutError after five minutes without progress */
export async function waitFor({ what, missing, throwIfPointless, say }: Waiting): Promise<void> {
  let progressMs = performance.now()
  let toldMs = progressMs
  let last: string | undefined
  for (;;) {
    const lacks = await missing()
    if (lacks === undefined) return
    throwIfPointless()
    const nowMs = performance.now()
    if (lacks !== last) progressMs = nowMs
    last = lacks
    if (nowMs - progressMs > PATIENCE_MS) {
      const minutes = PATIENCE_MS / 60_000
      throw new DemoTimeoutError(
        `the demo waited ${minutes} minutes for ${what} (${lacks}). Try again when the machine is less busy.`,
      )
    }
    if (nowMs - toldMs > TELL_MS) {
      toldMs = nowMs
      say(`waiting for ${what} (${lacks})`)
    }
    await new Promise((resolve) => setTimeout(resolve, LOOK_MS))
  }
}
