import type { Clock, Timer } from '../../base/index.ts'

const PERIOD_MS = 1_000
const RETRY_MS = 100
/** How long a successful read stays valid. Long enough for two reads from a slow etcd. */
const VALID_MS = 10_000
/** The period of reads while the log is idle. Each read wakes an idle Raft leader (consensus/raft/resting.ts). */
const IDLE_PERIOD_MS = 60_000

interface CheckedLog {
  readBarrier(): Promise<void>
  /** Changes with the leader and with each entry. Undefined for a log that notices no outage without a read. */
  version(): string | undefined
}

/**
 * Finds out whether this coordinator has caught up, with one linearizable read per second. Such a read succeeds only if
 * a majority (of the coordinators, or of etcd) answers, and only after this coordinator has applied everything that was
 * decided before it. A follower's own commit index proves neither: it covers only the entries that have arrived.
 */
export class CatchUpCheck {
  readonly #log: CheckedLog
  readonly #clock: Clock
  /** When the last completed check began; undefined if it failed. */
  #currentAtMs: number | undefined
  #lastRead: { readonly version: string | undefined; readonly atMs: number } | undefined
  #timer: Timer | undefined
  #isClosed = false

  constructor(log: CheckedLog, clock: Clock) {
    this.#log = log
    this.#clock = clock
    void this.#check()
  }

  get hasCaughtUp(): boolean {
    return this.#currentAtMs !== undefined && this.#clock.monotonicMs() - this.#currentAtMs < VALID_MS
  }

  close(): void {
    this.#isClosed = true
    if (this.#timer !== undefined) this.#clock.cancel(this.#timer)
  }

  async #check(): Promise<void> {
    const atMs = this.#clock.monotonicMs()
    const version = this.#log.version()
    const last = this.#lastRead
    const isIdle = version !== undefined && version === last?.version && atMs - last.atMs < IDLE_PERIOD_MS
    try {
      if (!isIdle || !this.hasCaughtUp) {
        this.#lastRead = { version, atMs }
        await this.#log.readBarrier()
      }
      this.#currentAtMs = atMs
    } catch {
      this.#currentAtMs = undefined
    }
    if (this.#isClosed) return
    this.#timer = this.#clock.after(this.hasCaughtUp ? PERIOD_MS : RETRY_MS, () => void this.#check())
  }
}
