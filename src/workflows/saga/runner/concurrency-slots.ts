/**
 * The number of failing sagas of one name that a process keeps in memory. At this limit it accepts no more sagas of
 * that name.
 */
const FAILING_MAX = 10_000

/** One saga's claim to a slot. */
export interface Slot {
  readonly name: string
  /** Whether its last attempt has failed. */
  isFailing: boolean
}

/**
 * Limits how many sagas a process works on at a time. A saga holds no slot while it pauses between attempts. Pure.
 *
 * 1. At most `limit` sagas hold a slot.
 * 2. Retries hold at most half of the slots, so that new sagas can start while a service hangs.
 * 3. Sagas of the names that have a failing saga leave a fifth of the slots to the other names.
 * 4. A free slot goes to the oldest eligible waiter, before any new saga.
 */
export class ConcurrencySlots {
  readonly #limit: number
  readonly #onFree: () => void
  readonly #held = new Set<Slot>()
  readonly #waiters = new Map<Slot, { readonly granted: Promise<void>; readonly grant: () => void }>()
  readonly #failing = new Map<string, Set<Slot>>()

  /** @param onFree called when a slot may have become free for a new saga */
  constructor(limit: number, onFree: () => void) {
    this.#limit = limit
    this.#onFree = onFree
  }

  get free(): number {
    return this.#limit - this.#held.size
  }

  /** Whether a new saga of this name gets a slot now. */
  admits(name: string): boolean {
    return (this.#failing.get(name)?.size ?? 0) < FAILING_MAX && this.#allows({ name, isFailing: false })
  }

  /** Takes a slot if one is free. @returns undefined if the saga holds one now; otherwise resolves when it does */
  acquire(slot: Slot): Promise<void> | undefined {
    if (this.#held.has(slot)) return undefined
    const waiter = this.#waiters.get(slot)
    if (waiter !== undefined) return waiter.granted
    if (this.#allows(slot)) return void this.#held.add(slot)
    let grant = (): void => {}
    const granted = new Promise<void>((resolve) => {
      grant = resolve
    })
    this.#waiters.set(slot, { granted, grant })
    return granted
  }

  release(slot: Slot): void {
    if (this.#held.delete(slot)) this.#share()
  }

  setFailing(slot: Slot, isFailing: boolean): void {
    if (slot.isFailing === isFailing) return
    slot.isFailing = isFailing
    const ofName = this.#failing.get(slot.name) ?? new Set()
    if (isFailing) return void this.#failing.set(slot.name, ofName.add(slot))
    ofName.delete(slot)
    if (ofName.size === 0) this.#failing.delete(slot.name)
    this.#share()
  }

  /** Removes a saga that no longer runs in this process. */
  leave(slot: Slot): void {
    this.#waiters.delete(slot)
    this.setFailing(slot, false)
    this.release(slot)
  }

  #share(): void {
    let room = this.#room()
    for (const [slot, { grant }] of this.#waiters) {
      if (this.free <= 0) return
      if (!this.#allows(slot, room)) continue
      this.#waiters.delete(slot)
      this.#held.add(slot)
      room = this.#room()
      grant()
    }
    if (this.free > 0) this.#onFree()
  }

  #allows({ name, isFailing }: Slot, given?: Room): boolean {
    if (this.free <= 0) return false
    if (!this.#failing.has(name)) return true
    const { retry, ofFailingName } = given ?? this.#room()
    return ofFailingName && (retry || !isFailing)
  }

  /** Rules 2 and 3. */
  #room(): Room {
    if (this.#failing.size === 0) return { retry: true, ofFailingName: true }
    const held = [...this.#held].filter(({ name }) => this.#failing.has(name))
    return {
      retry: held.filter(({ isFailing }) => isFailing).length < this.#limit / 2,
      ofFailingName: held.length < Math.max(1, Math.floor(this.#limit * 0.8)),
    }
  }
}

interface Room {
  readonly retry: boolean
  readonly ofFailingName: boolean
}
