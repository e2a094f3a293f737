/** A macrotask that waits for its time. */
export interface QueuedEvent<Owner> {
  /** The true time at which it is due. */
  readonly at: number
  /** Orders events that are due at the same time. It is random, so that no code relies on an order. */
  readonly tie: number
  /** Orders events with the same tie: first in, first out. */
  readonly sequence: number
  readonly owner: Owner
  /** Undefined after the event was cancelled. */
  task: (() => void) | undefined
}

/**
 * The future macrotasks in a binary heap, the earliest first. A cancelled event stays until it is due, because timers
 * are cancelled too often to search the heap each time.
 */
export class EventQueue<Owner> {
  readonly #heap: QueuedEvent<Owner>[] = []
  #sequence = 0

  get size(): number {
    return this.#heap.length
  }

  add(at: number, tie: number, owner: Owner, task: () => void): QueuedEvent<Owner> {
    const event: QueuedEvent<Owner> = { at, tie, sequence: this.#sequence++, owner, task }
    const heap = this.#heap
    let hole = heap.length
    heap.push(event)
    while (hole > 0) {
      const parent = (hole - 1) >> 1
      const above = heap[parent]!
      if (!isBefore(event, above)) break
      heap[hole] = above
      hole = parent
    }
    heap[hole] = event
    return event
  }

  /** Removes and returns the earliest event that was not cancelled, if it is due by `untilMs`. */
  takeDue(untilMs: number): QueuedEvent<Owner> | undefined {
    for (;;) {
      const first = this.#heap[0]
      if (first === undefined || first.at > untilMs) return undefined
      this.#takeFirst()
      if (first.task !== undefined) return first
    }
  }

  #takeFirst(): QueuedEvent<Owner> | undefined {
    const heap = this.#heap
    const first = heap[0]
    const last = heap.pop()
    if (last === undefined || first === undefined || heap.length === 0) return first
    const { length } = heap
    let hole = 0
    for (;;) {
      let child = 2 * hole + 1
      if (child >= length) break
      if (child + 1 < length && isBefore(heap[child + 1]!, heap[child]!)) child++
      if (!isBefore(heap[child]!, last)) break
      heap[hole] = heap[child]!
      hole = child
    }
    heap[hole] = last
    return first
  }
}

function isBefore<Owner>(a: QueuedEvent<Owner>, b: QueuedEvent<Owner>): boolean {
  if (a.at !== b.at) return a.at < b.at
  if (a.tie !== b.tie) return a.tie < b.tie
  return a.sequence < b.sequence
}
