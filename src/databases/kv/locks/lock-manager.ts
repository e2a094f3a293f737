import { assert, type Txid } from '../../../base/index.ts'
import {
  conflict,
  type HeldLock,
  inOrder,
  type LockMode,
  type LockRequest,
  type LockSize,
  type Owner,
} from './lock-request.ts'
import { type Span, SpanIndex, spanBytes, spanCovers } from './span.ts'

/** The result of an event. */
export type LockEffect =
  /** The owner of the request now holds the lock. */
  | { readonly kind: 'granted'; readonly request: number; readonly owner: Txid }
  /** The request waits for `by`. Repeated with the new owners when it must wait for more. */
  | { readonly kind: 'blocked'; readonly request: number; readonly owner: Txid; readonly by: readonly Txid[] }

/**
 * Strict two-phase locking: a transaction takes its locks one by one and releases all of them at its end.
 *
 * The queue is fair: a request waits for every conflicting lock of another owner, and for every conflicting request
 * that came earlier. There is one exception, because the queue itself could otherwise cause deadlocks: **a transaction
 * never queues behind transactions that wait for it**, directly or through others. So an upgrade overtakes all requests
 * that wait for that key, and a transaction that holds a key may read it again, whichever transactions want to write
 * it. Nothing starves, because the overtaken requests must wait for that transaction's end anyway. Two transactions
 * that both upgrade a shared lock on one key do wait for each other: a true deadlock.
 *
 * Invariants, checked by `validate`:
 * 1. Of two overlapping locks of different owners, none is exclusive.
 * 2. A waiting request has a reason: a conflicting lock of another owner, or a conflicting request in `ahead`.
 * 3. `blockers` are exactly the owners of these locks and requests.
 * 4. Every request in `ahead` came earlier.
 * 5. The sizes are the sums of all locks.
 *
 * The caller numbers the requests and uses each number once.
 *
 * @example
 * locks.request(1, older, keySpan('a'), 'exclusive')   // → granted
 * locks.request(2, younger, keySpan('a'), 'shared')    // → blocked by older
 * locks.release(older)                                 // → granted: request 2
 */
export class LockManager {
  readonly #held = new SpanIndex<LockRequest>()
  readonly #waiting = new SpanIndex<LockRequest>()
  readonly #owners = new Map<Txid, Owner>()
  #requests = 0
  #locks = 0
  #bytes = 0

  /** Requests a lock. Returns one effect for this request, and more if other requests must now wait for it. */
  request(id: number, owner: Txid, span: Span, mode: LockMode): LockEffect[] {
    if (this.#holds(owner, span, mode)) return [{ kind: 'granted', request: id, owner }]
    const request = this.#newRequest(id, owner, span, mode)
    for (const other of this.#waiting.overlapping(span)) {
      if (conflict(request, other) && !this.#waitsFor(other, owner)) request.ahead.add(other)
    }
    const holders = this.#conflictingHolders(request)
    if (request.ahead.size === 0 && holders.size === 0) return this.#grant(request)
    for (const other of request.ahead) {
      other.behind.add(request)
      holders.add(other.owner)
    }
    for (const blocker of holders) request.blockers.add(blocker)
    this.#waiting.add(request)
    this.#ownerOf(owner).waiting.add(request)
    return [{ kind: 'blocked', request: id, owner, by: [...request.blockers].sort() }]
  }

  /**
   * The transaction has ended: releases its locks and drops its requests. Requests that waited for it are granted in
   * the order of their arrival.
   */
  release(txid: Txid): LockEffect[] {
    const owner = this.#owners.get(txid)
    if (owner === undefined) return []
    this.#owners.delete(txid)
    const freed = new Set<LockRequest>()
    for (const request of owner.waiting) {
      this.#waiting.remove(request)
      for (const other of request.ahead) other.behind.delete(request)
      for (const other of request.behind) {
        other.ahead.delete(request)
        freed.add(other)
      }
    }
    this.#locks -= owner.held.size
    this.#bytes -= owner.bytes
    for (const lock of owner.held) {
      this.#held.remove(lock)
      for (const request of this.#waiting.overlapping(lock.span)) freed.add(request)
    }
    for (const request of freed) request.blockers.delete(txid)
    return this.#grantAll(freed)
  }

  /**
   * Restores a lock that a prepared branch held before the restart. No other transaction may have requested anything
   * yet.
   * @returns the owner of a conflicting lock: then the log is wrong, and nothing was locked
   */
  restore(owner: Txid, { span, mode }: HeldLock): Txid | undefined {
    const lock = this.#newRequest(-1, owner, span, mode)
    assert(this.#waiting.overlapping(span).length === 0, 'locks are restored before anything is admitted')
    const [holder] = this.#conflictingHolders(lock)
    if (holder !== undefined) return holder
    this.#grant(lock)
    return undefined
  }

  /** All locks of a transaction, in the order in which it got them. */
  locksOf(owner: Txid): HeldLock[] {
    return [...(this.#owners.get(owner)?.held ?? [])].map(({ span, mode }) => ({ span, mode }))
  }

  /** The size of a transaction's locks. */
  sizeOf(owner: Txid): LockSize {
    const { held, bytes } = this.#owners.get(owner) ?? NOTHING
    return { locks: held.size, bytes }
  }

  /** The size of all locks. */
  get size(): LockSize {
    return { locks: this.#locks, bytes: this.#bytes }
  }

  /** The transactions that directly wait for this one. */
  waitersFor(owner: Txid): Txid[] {
    const waiters = new Set<Txid>()
    const { held, waiting } = this.#owners.get(owner) ?? NOTHING
    for (const lock of held) {
      for (const request of this.#waiting.overlapping(lock.span)) {
        if (request.blockers.has(owner)) waiters.add(request.owner)
      }
    }
    for (const request of waiting) for (const other of request.behind) waiters.add(other.owner)
    return [...waiters].sort()
  }

  /** The number of transactions that hold or request a lock. */
  get owners(): number {
    return this.#owners.size
  }

  /** Checks every invariant. Slow, so only for tests. @throws InvariantError */
  validate(): void {
    checkLocks([...this.#owners.values()], this.size)
    for (const owner of this.#owners.keys()) {
      const all = [...this.#owners].filter(([, { waiting }]) =>
        [...waiting].some(({ blockers }) => blockers.has(owner)),
      )
      const waiters = all.map(([txid]) => txid).sort()
      assert(
        String(waiters) === String(this.waitersFor(owner)),
        'waiting transactions are found by the locks that it holds and requests',
      )
    }
  }

  #newRequest(id: number, owner: Txid, span: Span, mode: LockMode): LockRequest {
    const order = this.#requests++
    return { id, owner, order, span, mode, ahead: new Set(), behind: new Set(), blockers: new Set() }
  }

  #holds(owner: Txid, span: Span, mode: LockMode): boolean {
    for (const lock of this.#held.overlapping(span)) {
      if (lock.owner !== owner || !spanCovers(lock.span, span)) continue
      if (mode === 'shared' || lock.mode === 'exclusive') return true
    }
    return false
  }

  #conflictingHolders(request: LockRequest): Set<Txid> {
    const holders = new Set<Txid>()
    for (const lock of this.#held.overlapping(request.span)) if (conflict(lock, request)) holders.add(lock.owner)
    return holders
  }

  /** Whether the request waits for `owner`, directly or through others. */
  #waitsFor(request: LockRequest, owner: Txid): boolean {
    const seen = new Set(request.blockers)
    // A loop over a set also visits the elements that are added meanwhile.
    for (const blocker of seen) {
      if (blocker === owner) return true
      for (const { blockers } of this.#owners.get(blocker)?.waiting ?? []) for (const next of blockers) seen.add(next)
    }
    return false
  }

  /** Grants all possible requests, in their order, because a granted one may block a later one. */
  #grantAll(candidates: Set<LockRequest>): LockEffect[] {
    const effects: LockEffect[] = []
    for (const request of [...candidates].sort(inOrder)) {
      if (!this.#owners.get(request.owner)?.waiting.has(request)) continue
      if (request.ahead.size > 0 || this.#conflictingHolders(request).size > 0) continue
      this.#waiting.remove(request)
      this.#ownerOf(request.owner).waiting.delete(request)
      for (const other of request.behind) other.ahead.delete(request)
      request.behind.clear()
      effects.push(...this.#grant(request))
    }
    return effects
  }

  #grant(lock: LockRequest): LockEffect[] {
    const effects: LockEffect[] = [{ kind: 'granted', request: lock.id, owner: lock.owner }]
    const owner = this.#ownerOf(lock.owner)
    // The new lock replaces the ones that it covers: the shared lock after an upgrade, single keys after their range.
    for (const own of this.#held.overlapping(lock.span)) {
      if (own.owner !== lock.owner || !spanCovers(lock.span, own.span)) continue
      if (lock.mode === 'shared' && own.mode === 'exclusive') continue
      this.#held.remove(own)
      owner.held.delete(own)
      this.#count(owner, own, -1)
    }
    this.#held.add(lock)
    owner.held.add(lock)
    this.#count(owner, lock, 1)
    // Requests that were overtaken, and requests that overtook them, wait for this owner only from now on.
    const late = this.#waiting.overlapping(lock.span).filter((other) => conflict(lock, other))
    for (const other of late.sort(inOrder)) {
      if (other.blockers.has(lock.owner)) continue
      other.blockers.add(lock.owner)
      effects.push({ kind: 'blocked', request: other.id, owner: other.owner, by: [lock.owner] })
    }
    return effects
  }

  #count(owner: Owner, { span }: HeldLock, sign: 1 | -1): void {
    const bytes = sign * spanBytes(span)
    owner.bytes += bytes
    this.#bytes += bytes
    this.#locks += sign
  }

  #ownerOf(txid: Txid): Owner {
    return this.#owners.getOrInsertComputed(txid, () => ({ bytes: 0, held: new Set(), waiting: new Set() }))
  }
}

const NOTHING: Owner = { held: new Set(), waiting: new Set(), bytes: 0 }

/** Checks the invariants of a LockManager. Slow, so only for tests. @throws InvariantError */
export function checkLocks(owners: readonly Owner[], size: LockSize): void {
  const held = owners.flatMap((owner) => [...owner.held])
  const waiting = owners.flatMap((owner) => [...owner.waiting])
  const bytes = held.reduce((sum, { span }) => sum + spanBytes(span), 0)
  assert(size.locks === held.length && size.bytes === bytes, 'the size is the sum of all locks')
  for (const [index, lock] of held.entries()) {
    for (const other of held.slice(index + 1)) assert(!conflict(lock, other), 'no two locks conflict')
  }
  for (const request of waiting) {
    const reasons = new Set(held.filter((lock) => conflict(lock, request)).map(({ owner }) => owner))
    for (const other of request.ahead) {
      assert(waiting.includes(other) && other.order < request.order, 'a request ahead came earlier, and waits')
      assert(conflict(other, request), 'only conflicting requests are ahead')
      reasons.add(other.owner)
    }
    assert(reasons.size > 0, 'a waiting request has a reason')
    const same = reasons.size === request.blockers.size && [...reasons].every((owner) => request.blockers.has(owner))
    assert(same, 'the blockers are the reasons')
  }
}
