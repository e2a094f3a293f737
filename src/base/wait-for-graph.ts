import type { Txid } from './ids.ts'

/** A cycle of transactions, each waiting for the next, and the last for the first. */
export interface Deadlock {
  readonly cycle: readonly Txid[]
  /** The transaction to abort: the youngest, which has probably done the least work. */
  readonly victim: Txid
}

/**
 * The wait-for graph of transactions, over any number of lock tables and databases, which all identify transactions by
 * txid. Adding the wait that closes a cycle returns the deadlock.
 *
 * @example
 * graph.add('kv:1', a, [b]) // → undefined
 * graph.add('pg:7', b, [a]) // → { cycle: [b, a], victim: the younger of the two }
 */
export class WaitForGraph {
  readonly #waits = new Map<Txid, Map<string, Set<Txid>>>()
  readonly #waiterOf = new Map<string, Txid>()

  /**
   * Adds blockers to a wait of `waiter`.
   *
   * @param wait an id of this wait, chosen by its lock table
   * @returns a deadlock that includes the waiter. There may be more: call `deadlockOf` after removing its victim
   */
  add(wait: string, waiter: Txid, blockers: readonly Txid[]): Deadlock | undefined {
    const known = this.#waits.getOrInsertComputed(waiter, () => new Map()).getOrInsertComputed(wait, () => new Set())
    for (const blocker of blockers) if (blocker !== waiter) known.add(blocker)
    this.#waiterOf.set(wait, waiter)
    return this.deadlockOf(waiter)
  }

  /** Ends a wait, because its lock was granted or is no longer wanted. */
  end(wait: string): void {
    const waiter = this.#waiterOf.get(wait)
    if (waiter === undefined) return
    this.#waiterOf.delete(wait)
    const waits = this.#waits.get(waiter)
    waits?.delete(wait)
    if (waits?.size === 0) this.#waits.delete(waiter)
  }

  /** Removes an ended transaction with all waits by it and for it. */
  remove(txid: Txid): void {
    for (const wait of this.#waits.get(txid)?.keys() ?? []) this.#waiterOf.delete(wait)
    this.#waits.delete(txid)
    for (const waits of this.#waits.values()) for (const blockers of waits.values()) blockers.delete(txid)
  }

  /** The transactions that block `waiter` directly. */
  blockersOf(waiter: Txid): Txid[] {
    return [...new Set(this.#blockersOf(waiter))].sort()
  }

  /** A shortest cycle that includes `txid`, if there is one. */
  deadlockOf(txid: Txid): Deadlock | undefined {
    const before = new Map<Txid, Txid>()
    const queue = [txid]
    for (const waiter of queue) {
      for (const blocker of this.#blockersOf(waiter)) {
        if (blocker === txid) return deadlock(pathTo(waiter, txid, before))
        if (before.has(blocker)) continue
        before.set(blocker, waiter)
        queue.push(blocker)
      }
    }
    return undefined
  }

  *#blockersOf(waiter: Txid): Generator<Txid> {
    for (const blockers of this.#waits.get(waiter)?.values() ?? []) yield* blockers
  }
}

/** The youngest transaction, by the time in its txid; for equal times, the one with the greater txid. */
export function youngestOf(txids: readonly Txid[]): Txid {
  // A canonical UUIDv7 begins with its time (RFC 9562 §5.7), so sorting the strings sorts by time.
  return [...txids].sort().at(-1)!
}

function pathTo(last: Txid, first: Txid, before: ReadonlyMap<Txid, Txid>): Txid[] {
  const path = [last]
  while (path[0] !== first) path.unshift(before.get(path[0]!)!)
  return path
}

function deadlock(cycle: readonly Txid[]): Deadlock {
  return { cycle, victim: youngestOf(cycle) }
}
