import { ConcordatError } from '../base/index.ts'

/** How long the demo waits without progress. A busy laptop needs a few seconds for most steps. */
const TIMEOUT_MS = 5 * 60_000
/** How often the demo prints what it waits for. */
const NOTICE_MS = 10_000
const POLL_MS = 50

/** A process of the demo runs but does not answer. */
export class DemoTimeoutError extends ConcordatError {
  readonly code = 'DEMO_TIMEOUT'
  override readonly retryable = true
}

/** The options that all waits of a demo share. */
export interface WaitContext {
  /** Throws when the wait should be abandoned: a process ended, or the user pressed Ctrl-C. */
  readonly throwIfCancelled: () => void
  readonly say: (line: string) => void
}

interface Waiting extends WaitContext {
  /** What is awaited, for messages: `tickets to answer`. */
  readonly what: string
  /**
   * Resolves to undefined when the condition is met, otherwise to what is missing. A changed string counts as progress.
   */
  readonly missing: () => Promise<string | undefined>
}

/** Waits as long as there is progress. @throws DemoTimeoutError after five minutes without progress */
export async function waitFor({ what, missing, throwIfCancelled, say }: Waiting): Promise<void> {
  let progressMs = performance.now()
  let noticeMs = progressMs
  let last: string | undefined
  for (;;) {
    const lacks = await missing()
    if (lacks === undefined) return
    throwIfCancelled()
    const nowMs = performance.now()
    if (lacks !== last) progressMs = nowMs
    last = lacks
    if (nowMs - progressMs > TIMEOUT_MS) {
      const minutes = TIMEOUT_MS / 60_000
      throw new DemoTimeoutError(
        `the demo waited ${minutes} minutes for ${what} (${lacks}). Try again when the machine is less busy.`,
      )
    }
    if (nowMs - noticeMs > NOTICE_MS) {
      noticeMs = nowMs
      say(`waiting for ${what} (${lacks})`)
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}
