import { type Timer, toError } from '../base/index.ts'
import { BEAT_MS, MISSED_MS } from '../tables/index.ts'
import type { SagaRunParts } from './saga-run-parts.ts'

/** A runner that is silent for so long counts as dead, although its session is open. If it lives, it can't commit anything more. */
export const SILENT_MS = 3_000
/** After this time the rows of a silent runner are deleted. */
const FORGOTTEN_MS = 60_000

/** Says that a runner lives, and finds those that were killed or have left. */
export class Heartbeat {
  /** Runners that missed their heartbeats, and whose sessions have ended. */
  dead: readonly string[] = []
  readonly #parts: SagaRunParts
  readonly #onGone: () => void
  #timer: Timer | undefined
  #beating: Promise<void> | undefined
  #isFailing = false
  /** The runners that the last heartbeat found. */
  #known: readonly string[] = []

  constructor(parts: SagaRunParts, onGone: () => void) {
    this.#parts = parts
    this.#onGone = onGone
  }

  start(): void {
    this.#timer = this.#parts.clock.every(BEAT_MS, () => {
      this.#beating ??= this.#beat().finally(() => {
        this.#beating = undefined
      })
    })
  }

  /** Resolves when no heartbeat is under way any more. */
  async stop(): Promise<void> {
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
    await this.#beating
  }

  async #beat(): Promise<void> {
    const { journal, runner, logger } = this.#parts
    const dead: string[] = []
    let hasOneLeft = false
    try {
      const all = await journal.runPlain((send) => journal.beat(send, runner).then(() => journal.runners(send)))
      const ids = new Set(all.map(({ id }) => id))
      hasOneLeft = this.#known.some((id) => !ids.has(id))
      this.#known = [...ids]
      const silent = all.filter(({ forMs }) => forMs > MISSED_MS)
      for (const { id, session, forMs } of silent) {
        if (forMs <= SILENT_MS && id !== runner && (await journal.hasEnded(session))) dead.push(id)
      }
      // One at a time, so that the next heartbeat is not late.
      const old = silent.find(({ forMs }) => forMs > FORGOTTEN_MS)
      if (old !== undefined) await journal.runPlain((send) => journal.leave(send, old.id))
      this.#isFailing = false
    } catch (error) {
      if (!this.#isFailing)
        logger.warn({ err: toError(error) }, 'the heartbeat of the sagas failed; this is tried again')
      this.#isFailing = true
    }
    this.dead = dead
    if (dead.length > 0 || hasOneLeft) this.#onGone()
  }
}
