interface Entry<Waiter> {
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
 * Waiters in the order of their arrival, indexed by their line. `Promise.all` over an ORM's `save()` makes thousands wait for one nested
 * transaction, so finding the next statement of its owner must not scan them.
 */
export class WaitingList<Waiter extends { readonly line: object }> {
  readonly #all = new Line<Waiter>()
  readonly #lines = new Map<object, Line<Waiter>>()

  /** @returns removes it; call it once */
  add(waiter: Waiter): () => void {
    const entry: Entry<Waiter> = { waiter }
    const own = this.#lines.getOrInsertComputed(waiter.line, () => new Line())
    own.entries.push(entry)
    this.#all.entries.push(entry)
    return () => {
      entry.waiter = undefined
      if (own.first === undefined) this.#lines.delete(waiter.line)
    }
  }

  /** The oldest waiter of `line`, or of all. */
  first(line?: object): Waiter | undefined {
    return this.#of(line)?.first?.waiter
  }

  /** The waiters of `line`, or all, the oldest first. */
  list(line?: object): Waiter[] {
    return this.#of(line)?.entries.flatMap(({ waiter }) => waiter ?? []) ?? []
  }

  #of(line: object | undefined): Line<Waiter> | undefined {
    return line === undefined ? this.#all : this.#lines.get(line)
  }
}
