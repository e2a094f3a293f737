import { type Timer, toError } from '../../../base/index.ts'
import { BEAT_MS, MISSED_MS } from '../../sql-tables/index.ts'
import type { RunnerHeartbeat } from '../journal/saga-rows.ts'
import type { RunnerBase } from './runner-parts.ts'

/**
 * A runner without a heartbeat for this long counts as dead even if its session is open. If it is alive, the takeover
 * fences it off.
 */
export const SILENT_MS = 3_000
/** The suffix of a runner's name, by which 0.5.0 knows that the runner reads notes. */
export const RUNNER_MARK = '.n'
/** After this time the rows of a silent runner are deleted. */
const FORGOTTEN_MS = 60_000
/** The upper limit of the grace time, and how long it stays in effect after the last late heartbeat. */
const GRACE_MS_MAX = 10 * 60_000
/**
 * After a gap in its own heartbeats, a runner gives the others this long to send theirs: the database may have been
 * down.
 */
const RECOVERY_MS = 1_000

/** The runners' failure detector: writes this runner's heartbeats, and detects runners that crashed or shut down. */
export class Heartbeat {
  /** Runners that missed their heartbeats, and whose sessions have ended. */
  dead: readonly string[] = []
  readonly #parts: RunnerBase
  readonly #onGone: () => void
  #timer: Timer | undefined
  #beating: Promise<void> | undefined
  #isFailing = false
  /**
   * The runners seen at the last heartbeat: the timestamp in each one's row, and when this runner first saw that
   * timestamp.
   */
  #known = new Map<string, { readonly seenMs: number; readonly sinceMs: number }>()
  #beatMs = 0
  /** The most recent gap between this runner's heartbeats that was long enough to be mistaken for a crash. */
  #gap = { ms: 0, endMs: Number.NEGATIVE_INFINITY }
  #graceMs = 0

  constructor(parts: RunnerBase, onGone: () => void) {
    this.#parts = parts
    this.#onGone = onGone
  }

  /** Whether this runner's own heartbeats are regular enough for it to treat silent runners as dead. */
  get isSteady(): boolean {
    const nowMs = this.#parts.clock.monotonicMs()
    return nowMs - this.#beatMs <= SILENT_MS && (this.#gap.ms <= SILENT_MS || nowMs - this.#gap.endMs > RECOVERY_MS)
  }

  /**
   * Called when another runner has wrongly declared this one dead. If steps block the event loop or the pool, runners
   * would take sagas from each other forever. So this runner postdates its heartbeats by twice the gap that it had.
   */
  wasReplaced(): void {
    const gapMs = Math.max(this.#gap.ms, this.#parts.clock.monotonicMs() - this.#beatMs)
    if (gapMs > MISSED_MS) this.#graceMs = Math.min(GRACE_MS_MAX, Math.ceil(Math.max(this.#graceMs, 2 * gapMs)))
  }

  /** Writes the first heartbeat. @throws any error of the journal */
  async announce(): Promise<void> {
    await this.#exchange()
  }

  start(): void {
    this.#beatMs = this.#parts.clock.monotonicMs()
    this.#timer = this.#parts.clock.every(BEAT_MS, () => {
      this.#beating ??= this.#beat().finally(() => {
        this.#beating = undefined
      })
    })
  }

  /** Resolves when no heartbeat is in flight. */
  async stop(): Promise<void> {
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
    await this.#beating
  }

  #exchange(): Promise<readonly RunnerHeartbeat[]> {
    const { journal, runner } = this.#parts
    return journal.runPlain((send) => journal.beat(send, runner, this.#graceMs).then(() => journal.runners(send)))
  }

  #recordBeat(): void {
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
      const all = await this.#exchange()
      this.#recordBeat()
      const before = this.#known
      this.#known = new Map(
        all.map(({ id, seenMs }) => [
          id,
          before.get(id)?.seenMs === seenMs ? before.get(id)! : { seenMs, sinceMs: this.#beatMs },
        ]),
      )
      hasOneLeft = [...before.keys()].some((id) => !this.#known.has(id))
      for (const { id, session, forMs } of all) {
        // The timestamp of a postdated heartbeat understates its age.
        const isMissed = Math.max(forMs, this.#beatMs - this.#known.get(id)!.sinceMs) > MISSED_MS
        if (isMissed && forMs <= SILENT_MS && id !== runner && (await journal.hasEnded(session))) dead.push(id)
      }
      // One at a time, so that the next heartbeat is not late.
      const old = all.find(({ forMs }) => forMs > FORGOTTEN_MS)
      if (old !== undefined) await journal.runPlain((send) => journal.leave(send, old.id))
      this.#isFailing = false
    } catch (error) {
      if (!this.#isFailing)
        logger.warn({ err: toError(error) }, 'the heartbeat of the sagas failed; it will be retried')
      this.#isFailing = true
    }
    this.dead = dead
    if (dead.length > 0 || hasOneLeft) this.#onGone()
  }
}
