import type { Clock, Timer } from '../../../base/index.ts'
import { KvBusyError } from '../engine/errors.ts'
import { PAGE_BYTES, VALUE_BYTES_MAX } from '../wire/index.ts'

/** Largest answer of one read: a page plus the entry that exceeds its size, plus lengths and keys. */
const READ_BYTES_MAX = PAGE_BYTES + VALUE_BYTES_MAX + 128 * 1024
/** Limit of queued read answers per connection. Below the connection's own limit, to leave room for small answers. */
const QUEUED_BYTES_MAX = 12 * 1024 * 1024
/** How long a read waits for room. Limited, because it already holds its lock. */
const WAIT_MS = 5_000

interface Waiter {
  readonly admit: () => void
  readonly timer: Timer
}

/** Delays a read until there is room for its answer. @throws KvBusyError after a timeout */
export type ReadPermit = () => Promise<void>

/**
 * Limits the memory for read answers on one connection. If the queue overflows, the connection ends with all its
 * branches, so reads with large answers take turns. A read waits here only after it has its locks, and once admitted it
 * waits for nothing but sending. So reads can't deadlock here.
 */
export class ReadThrottle {
  readonly #clock: Clock
  readonly #bytesQueued: () => number
  readonly #waiting = new Set<Waiter>()
  /** Admitted reads whose answer is not queued yet. */
  #reading = 0

  constructor(clock: Clock, bytesQueued: () => number) {
    this.#clock = clock
    this.#bytesQueued = bytesQueued
  }

  /** The slot of one request. It enters at most once, and leaves when its answer is queued or will never be. */
  slot(): { readonly enter: ReadPermit; readonly leave: () => void } {
    let isIn = false
    const enter = async (): Promise<void> => {
      await this.#enter()
      isIn = true
    }
    const leave = (): void => {
      if (!isIn) return
      isIn = false
      this.#reading -= 1
      this.admitWaiting()
    }
    return { enter, leave }
  }

  /** Admits waiting reads, in order, as far as there is room. */
  admitWaiting(): void {
    for (const waiter of this.#waiting) {
      if (!this.#hasRoom) return
      this.#admit(waiter)
    }
  }

  /** Admits all waiting reads after the connection has ended; their answers are dropped. */
  close(): void {
    for (const waiter of this.#waiting) this.#admit(waiter)
  }

  get #hasRoom(): boolean {
    return this.#bytesQueued() + (this.#reading + 1) * READ_BYTES_MAX <= QUEUED_BYTES_MAX
  }

  #enter(): Promise<void> {
    if (this.#waiting.size === 0 && this.#hasRoom) {
      this.#reading += 1
      return Promise.resolve()
    }
    return new Promise((resolve, reject) => {
      const timer = this.#clock.after(WAIT_MS, () => {
        this.#waiting.delete(waiter)
        reject(new KvBusyError(`the client did not read its answers within ${WAIT_MS} ms`))
      })
      const waiter: Waiter = { admit: resolve, timer }
      this.#waiting.add(waiter)
    })
  }

  #admit(waiter: Waiter): void {
    this.#waiting.delete(waiter)
    this.#clock.cancel(waiter.timer)
    this.#reading += 1
    waiter.admit()
  }
}
