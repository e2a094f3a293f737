import { headOf, type RowHead } from '../storage/rows.ts'

const PAUSE_MS_MAX = 30_000
/** After more consecutive message failures than this, the broker is probably down, and the whole outbox pauses. */
const STREAK_MAX = 3

interface Retry {
  readonly row: RowHead
  failures: number
  dueMs: number
}

/**
 * The messages that the broker rejected even when published alone, and when to retry each. An error does not reveal
 * whether the broker is down or rejects that one message; only the success of another message does.
 */
export class Retries {
  readonly #all = new Map<number, Retry>()
  /** The messages whose first failure came after the last success, oldest first. */
  #streak: RowHead[] = []
  #pausedUntilMs = 0

  get rows(): readonly RowHead[] {
    return Array.from(this.#all.values(), ({ row }) => row)
  }

  /** The first message that failed since the last success. Defined while the broker may be down. */
  get firstOfStreak(): RowHead | undefined {
    return this.#streak[0]
  }

  isPaused(nowMs: number): boolean {
    return this.#streak.length > STREAK_MAX && nowMs < this.#pausedUntilMs
  }

  /** The message whose retry is most overdue. */
  due(nowMs: number): RowHead | undefined {
    let first: Retry | undefined
    for (const retry of this.#all.values()) if (retry.dueMs < (first?.dueMs ?? nowMs)) first = retry
    return first?.row
  }

  /** @returns the number of times this message has failed */
  failed(row: RowHead, nowMs: number): number {
    const retry = this.#all.get(row.number) ?? { row: headOf(row), failures: 0, dueMs: 0 }
    if (retry.failures === 0) {
      this.#all.set(row.number, retry)
      this.#streak.push(retry.row)
      this.#pausedUntilMs = nowMs + pauseMs(this.#streak.length - STREAK_MAX)
    }
    retry.failures += 1
    retry.dueMs = nowMs + pauseMs(retry.failures)
    return retry.failures
  }

  /** @param first the first message of a batch that the broker accepted */
  succeeded(first: RowHead): void {
    const streak = this.#streak.map(({ number }) => number)
    this.#streak = []
    if (!this.#all.delete(first.number)) return
    // The broker was down, so nothing is wrong with these messages. They rejoin the batches.
    if (streak.includes(first.number)) this.forget(streak)
    // A missing queue may have been created.
    for (const retry of this.#all.values()) if (retry.row.topic === first.topic) retry.dueMs = 0
  }

  forget(numbers: readonly number[]): void {
    for (const number of numbers) this.#all.delete(number)
    this.#streak = this.#streak.filter(({ number }) => this.#all.has(number))
  }
}

function pauseMs(failures: number): number {
  return Math.min(PAUSE_MS_MAX, 250 * 2 ** failures)
}
