import { Sampler, systemClock } from '../../../base/index.ts'
import { detached } from '../context/context.ts'

const LOOK_MS = 50
/** A driver may never report the end of a statement whose connection was lost. */
const FOLLOWED_MS_MAX = 60_000

/** The application's statements in a pool that run outside of branches. It follows them only while it has an observer. */
export class RunningStatements extends Sampler {
  readonly #observers = new Set<(runningMs: number) => void>()
  /** Oldest first. */
  readonly #running = new Set<{ readonly sinceMs: number }>()

  constructor() {
    super(systemClock, LOOK_MS)
  }

  /** While statements run, repeatedly calls `observer` with the age of the oldest. @returns ends the observation */
  observe(observer: (runningMs: number) => void): () => void {
    this.#observers.add(observer)
    return () => void this.#observers.delete(observer)
  }

  /** @returns what to call when the statement has ended; undefined if it is not followed */
  begin(): (() => void) | undefined {
    if (this.#observers.size === 0) return undefined
    const statement = { sinceMs: systemClock.monotonicMs() }
    this.#running.add(statement)
    if (this.#running.size === 1) detached(() => this.start())
    return () => void this.#running.delete(statement)
  }

  sample(): void {
    const nowMs = systemClock.monotonicMs()
    for (const statement of this.#running) {
      const runningMs = nowMs - statement.sinceMs
      if (runningMs > FOLLOWED_MS_MAX) this.#running.delete(statement)
      else return this.#observers.forEach((observer) => void observer(runningMs))
    }
    this.stop()
  }
}
