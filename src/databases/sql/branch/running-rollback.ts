import { UnsafeCallError } from '../errors.ts'
import { warnOnce } from '../warn-once.ts'

const CERTAIN_WRITE = /^\s*(?:insert|update|delete|replace|merge)\b/i

const LATE =
  'a statement was sent on a connection while its ROLLBACK was running, so it would not be rolled back. ' +
  'Await all work of a nested transaction before it ends (Promise.all does not after a failure), and await the ROLLBACK'

/**
 * P10: the ROLLBACK of a borrowed connection. Code of the failed nested transaction may still be running, and the rest of its work would
 * commit with the branch. But a released program may also go on without awaiting its ROLLBACK.
 */
export class RunningRollback {
  /** It is `called` until its caller yields, so a statement in that state was queued on purpose. */
  #state: 'called' | 'running' | 'ended' = 'called'
  #unansweredWrites = 0

  constructor() {
    queueMicrotask(() => {
      if (this.#state === 'called') this.#state = 'running'
    })
  }

  get hasEnded(): boolean {
    return this.#state === 'ended'
  }

  end(): void {
    this.#state = 'ended'
  }

  /** Handles a statement that may write, and that is called before the rollback has ended. */
  async admit(text: string | undefined, isStrict: boolean, send: () => Promise<unknown>): Promise<unknown> {
    if (isStrict) throw new UnsafeCallError(LATE)
    warnOnce(LATE)
    if (this.#state === 'called' || !CERTAIN_WRITE.test(text ?? '')) return send()
    this.#unansweredWrites += 1
    try {
      return await send()
    } finally {
      this.#unansweredWrites -= 1
    }
  }

  /** A borrower that has awaited the rollback, but not such a write, does not know of it. @returns why the branch must not commit */
  checkRelease(): Error | undefined {
    return this.hasEnded && this.#unansweredWrites > 0 ? new UnsafeCallError(LATE) : undefined
  }
}
