interface Entry<Waiter> {
  readonly arrival: number
  /** Undefined once it has left. */
  waiter: Waiter | undefined
}

/** A FIFO queue that skips the entries which have left. */
class Line<Waiter> {
  readonly entries: Entry<Waiter>[] = []
  #head = 0

  get first(): Entry<Waiter> | undefined {
    const { entries } = this
    while (this.#head < entries.length && entries[this.#head]!.waiter === undefined) this.#head += 1
    if (2 * this.#head > entries.length) this.#head -= entries.splice(0, this.#head).length
    return entries[this.#head]
  }
}

/**
 * Waiters in the order of their arrival, indexed by sender. `Promise.all` over an ORM's `save()` makes thousands wait for one nested
 * transaction, so finding the next statement of its owner must not scan them.
 */
export class WaitingList<Sender, Waiter extends { readonly sender: Sender }> {
  readonly #all = new Line<Waiter>()
  readonly #bySender = new Map<Sender, Line<Waiter>>()
  #arrivals = 0

  /** @returns removes it; call it once */
  add(waiter: Waiter): () => void {
    const entry: Entry<Waiter> = { arrival: this.#arrivals++, waiter }
    const own = this.#bySender.getOrInsertComputed(waiter.sender, () => new Line())
    own.entries.push(entry)
    this.#all.entries.push(entry)
    return () => {
      entry.waiter = undefined
      if (own.first === undefined) this.#bySender.delete(waiter.sender)
    }
  }

  /** The oldest waiter of `senders`, or of all. */
  first(senders?: readonly Sender[]): Waiter | undefined {
    return inOrder(this.#linesOf(senders).flatMap((line) => line.first ?? []))[0]
  }

  /** The waiters of `senders`, or all, the oldest first. */
  list(senders?: readonly Sender[]): Waiter[] {
    return inOrder(this.#linesOf(senders).flatMap((line) => line.entries))
  }

  #linesOf(senders: readonly Sender[] | undefined): Line<Waiter>[] {
    return senders?.flatMap((sender) => this.#bySender.get(sender) ?? []) ?? [this.#all]
  }
}

function inOrder<Waiter>(entries: Entry<Waiter>[]): Waiter[] {
  return entries.sort((a, b) => a.arrival - b.arrival).flatMap(({ waiter }) => waiter ?? [])
}
