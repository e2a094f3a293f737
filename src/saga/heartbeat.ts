import { type Timer, toError } from '../base/index.ts'
import { BEAT_MS, MISSED_MS } from '../tables/index.ts'
import type { RunnerBase } from './saga-run-parts.ts'

/** A runner that is silent for so long counts as dead, although its session is open. If it lives, it can't commit anything more. */
export const SILENT_MS = 3_000
/** After this time the rows of a silent runner are deleted. */
const FORGOTTEN_MS = 60_000
/** The longest grace time, and how long one lasts after the last late heartbeat. */
const GRACE_MS_MAX = 10 * 60_000
/** After a gap in its own heartbeat a runner gives the others this long to send theirs: the database may have been down. */
const RECOVERY_MS = 1_000

/** Says that a runner lives, and finds those that were killed or have left. */
export class Heartbeat {
  /** Runners that missed their heartbeats, and whose sessions have ended. */
  dead: readonly string[] = []
  readonly #parts: RunnerBase
  readonly #onGone: () => void
  #timer: Timer | undefined
  #beating: Promise<void> | undefined
  #isFailing = false
  /** The runners that the last heartbeat found. */
  #known: readonly string[] = []
  #beatMs = 0
  /** The last gap between two heartbeats that was long enough to pass for death. */
  #gap = { ms: 0, endMs: Number.NEGATIVE_INFINITY }
  #graceMs = 0

  constructor(parts: RunnerBase, onGone: () => void) {
    this.#parts = parts
    this.#onGone = onGone
  }

  /** Whether this runner may take the silence of others for their death. */
  get isSteady(): boolean {
    const nowMs = this.#parts.clock.monotonicMs()
    return nowMs - this.#beatMs <= SILENT_MS && (this.#gap.ms <= SILENT_MS || nowMs - this.#gap.endMs > RECOVERY_MS)
  }

  /**
   * Another runner took this one for dead. If steps block the event loop or the pool, runners would take sagas from each other for ever.
   * So this one dates its heartbeats ahead, by twice the gap that it had.
   */
  wasReplaced(): void {
    const gapMs = Math.max(this.#gap.ms, this.#parts.clock.monotonicMs() - this.#beatMs)
    if (gapMs > MISSED_MS) this.#graceMs = Math.min(GRACE_MS_MAX, Math.ceil(Math.max(this.#graceMs, 2 * gapMs)))
  }

  start(): void {
    this.#beatMs = this.#parts.clock.monotonicMs()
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

  #noteBeat(): void {
    const nowMs = this.#parts.clock.monotonicMs()
    if (nowMs - this.#beatMs > MISSED_MS) this.#gap = { ms: nowMs - this.#beatMs, endMs: nowMs }
    if (nowMs - this.#gap.endMs > GRACE_MS_MAX) this.#graceMs = 0
    this.#beatMs = nowMs
  }

  async #beat(): Promise<void> {
    const { journal, runner, logger } = this.#parts
    const dead: string[] = []
    let hasOneLeft = false
    try {
      const all = await journal.runPlain((send) =>
        journal.beat(send, runner, this.#graceMs).then(() => journal.runners(send)),
      )
      this.#noteBeat()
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
