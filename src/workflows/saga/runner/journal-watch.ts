import type { Timer } from '../../../base/index.ts'
import { ANNOUNCE_MS, explainStranded } from '../journal/code-registry.ts'
import type { Runnable } from '../journal/saga-rows.ts'
import type { RunnerBase } from './runner-parts.ts'

/** A slow search is repeated after this many times its duration, but before `FailureLog` would log its findings anew. */
const REST_FACTOR = 10
const REST_MS_MAX = 30_000
/** If two announcements and a search succeed within this time, no outage was long enough to make running code seem gone. */
const STEADY_MS = 1.5 * ANNOUNCE_MS

/** Announces a runner's code, and reports what its polls can't notice: hidden rows, and sagas that no process can run. */
export class JournalWatch {
  readonly #parts: RunnerBase
  readonly #codes: () => readonly Runnable[]
  #timer: Timer | undefined
  #announcing: Promise<void> | undefined
  #searching: Promise<void> | undefined
  #restsUntilMs = 0
  /** Counted from the start of the last periodic announcement; 0 if that failed. */
  #steadyUntilMs = 0
  #suspected = new Set<string>()

  constructor(parts: RunnerBase, codes: () => readonly Runnable[]) {
    this.#parts = parts
    this.#codes = codes
  }

  /** A runner that can't see the journal announces nothing, so operators see its sagas as stranded. @throws SagaTablesError */
  async announce(): Promise<void> {
    const { journal } = this.#parts
    await journal.runPlain(async (send) => {
      await journal.assertVisible(send)
      await journal.codes.announce(send, this.#codes())
    })
  }

  start(onFailure: (error: unknown) => void): void {
    const { clock } = this.#parts
    this.#timer = clock.every(ANNOUNCE_MS, () => {
      const startMs = clock.monotonicMs()
      this.#announcing ??= this.announce()
        .then(() => {
          this.#searchIfDue(onFailure)
          this.#steadyUntilMs = startMs + STEADY_MS
        })
        .catch((error: unknown) => {
          this.#steadyUntilMs = 0
          this.#suspected.clear()
          onFailure(error)
        })
        .finally(() => {
          this.#announcing = undefined
        })
    })
  }

  /** Resolves when no statement is in flight. */
  async stop(): Promise<void> {
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
    await this.#announcing
    await this.#searching
  }

  /** A search reads every overdue saga. It must neither delay the next announcement, nor add much to a large backlog. */
  #searchIfDue(onFailure: (error: unknown) => void): void {
    const { clock } = this.#parts
    const startMs = clock.monotonicMs()
    if (startMs < this.#restsUntilMs) return
    this.#searching ??= this.#search(this.#steadyUntilMs)
      .catch(onFailure)
      .finally(() => {
        this.#searching = undefined
        this.#restsUntilMs = startMs + Math.min(REST_MS_MAX, REST_FACTOR * (clock.monotonicMs() - startMs))
      })
  }

  /**
   * After an outage, other runners need time to announce their code. So a search that ends after `steadyUntilMs` reports
   * only what the previous one has found too.
   */
  async #search(steadyUntilMs: number): Promise<void> {
    const { journal, failures, clock } = this.#parts
    const suspected = this.#suspected
    this.#suspected = new Set()
    for (const stranded of await journal.runPlain((send) => journal.codes.stranded(send))) {
      const { name, version, count } = stranded
      const { cause, summary, advice } = explainStranded(stranded)
      const key = `${cause} ${name}`
      this.#suspected.add(key)
      if (clock.monotonicMs() < steadyUntilMs || suspected.has(key))
        failures.error(key, `${summary} ${advice}`, { saga: name, version, count })
    }
  }
}
