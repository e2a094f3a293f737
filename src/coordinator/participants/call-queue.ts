/** A queue of calls to one instance: limits concurrent calls, keeps their order, and ignores duplicate keys. */
export class CallQueue {
  readonly #atOnce: number
  readonly #waitingMax: number
  readonly #waiting = new Map<string, () => Promise<void>>()
  readonly #running = new Set<string>()

  /**
   * @param atOnce the maximum number of concurrent calls
   * @param waitingMax the maximum number of queued calls
   */
  constructor(atOnce: number, waitingMax: number) {
    this.#atOnce = atOnce
    this.#waitingMax = waitingMax
  }

  /**
   * Queues `work`, which must not reject. Does nothing if the key is already queued or running.
   *
   * @returns false if the queue is full; `work` then never runs
   */
  offer(key: string, work: () => Promise<void>): boolean {
    if (this.#running.has(key) || this.#waiting.has(key)) return true
    if (this.#waiting.size >= this.#waitingMax) return false
    this.#waiting.set(key, work)
    this.#next()
    return true
  }

  /** Removes a queued call that is no longer needed. */
  drop(key: string): void {
    this.#waiting.delete(key)
  }

  clear(): void {
    this.#waiting.clear()
  }

  #next(): void {
    for (const [key, work] of this.#waiting) {
      if (this.#running.size >= this.#atOnce) return
      this.#waiting.delete(key)
      this.#running.add(key)
      void work().finally(() => {
        this.#running.delete(key)
        this.#next()
      })
    }
  }
}
