import { ChurnMap, type Txid } from '../../base/index.ts'
import { ResourceUnavailableError } from './errors.ts'

/** A pool of sessions that transactions share. */
export interface SharedPool {
  /** The driver's own pool: several resources, and several `Concordat`s, may use one. */
  readonly key: object
  /** The pool's maximum size. */
  readonly max: () => number
}

/**
 * A pool of at least this size spares one session for calls outside of the transactions that fill it, as in
 * `outside()`.
 */
const SPARING_MAX = 6
/** After this many transactions that needed no second pool, the next ones are assumed not to need one either. */
const LONE = 20

class Pool {
  readonly #size: () => number
  /** How many callers want one session left to statements outside of transactions. */
  reservations = 0
  /** Databases that are reached through it: a transaction may want a session for each. */
  readonly resources = new Set<string>()
  /** Oldest first: txids sort by time. */
  readonly waiters: Waiter[] = []
  held = 0
  /** Whether a transaction has ever wanted it together with another pool. */
  isCombined = false
  /** Transactions that ended without another pool. */
  lone = 0

  constructor(size: () => number) {
    this.#size = size
  }

  /** Sessions that transactions may hold. */
  max(): number {
    const size = this.#size()
    return this.reservations > 0 && size > 1 ? size - 1 : size
  }

  get free(): number {
    return this.max() - this.held
  }

  /** A transaction that holds a session and needs a second one may use the reserved one, or it could wait forever. */
  freeFor({ sessions }: SessionOwner): number {
    return (sessions.includes(this) ? this.#size() : this.max()) - this.held
  }

  /** Sessions that one transaction may want. */
  get wanted(): number {
    const max = this.max()
    return Math.min(max, this.resources.size + (max >= SPARING_MAX ? 1 : 0))
  }

  get isAlone(): boolean {
    return !this.isCombined && this.lone >= LONE
  }
}

/** A transaction, including those begun within its `outside()`: their sessions count as its own. */
interface SessionOwner {
  readonly txid: Txid
  /** The pool of each session that it holds. */
  readonly sessions: Pool[]
  readonly waiters: Waiter[]
}

/** A pool with fewer free sessions than one transaction may want. */
interface Shortage {
  readonly pool: Pool
  readonly missing: number
}

interface Waiter {
  readonly owner: SessionOwner
  readonly pool: Pool
  readonly resource: string
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

/**
 * Allocates pooled sessions so that transactions can't deadlock on them. A transaction holds a session of one pool
 * while it waits for one of the next. Without a policy, half of them could hold all of the first pool and half all of
 * the second, forever.
 *
 * 1. A session is granted only if afterwards some transaction can still get every session that it may need (Dijkstra's
 *    banker's algorithm, with one claim per database). That transaction can end, and its sessions let the next one do
 *    so.
 * 2. The oldest waiter comes first. While it is passed over because of rule 1, transactions that hold nothing get no
 *    scarce session, so it waits only for those that are already running.
 * 3. If transactions deadlock anyway, because a pool is too small for their work, the youngest is refused.
 *
 * The cost of each step depends on the size of the pools, not on the number of waiters. Otherwise an overloaded process
 * would get slower the more work it has.
 */
export class SessionAllocator {
  readonly #pools = new WeakMap<object, Pool>()
  readonly #active = new Set<Pool>()
  /** The transactions that hold a session or wait for one. */
  readonly #owners = new ChurnMap<Txid, SessionOwner>()
  /** Those of them that hold one. */
  readonly #holders: SessionOwner[] = []
  #waiterCount = 0

  /** Notes that transactions may want `resource` through this pool. */
  register({ key, max }: SharedPool, resource: string): void {
    this.#pools.getOrInsertComputed(key, () => new Pool(max)).resources.add(resource)
  }

  /** Keeps transactions from taking the pool's last session, unless it has only one. @returns ends the reservation */
  reserve({ key }: SharedPool): () => void {
    const pool = this.#pools.get(key)!
    pool.reservations += 1
    return () => {
      pool.reservations -= 1
      this.#share()
    }
  }

  /** Whether `txid` holds or waits for a session. */
  has(txid: Txid): boolean {
    return this.#owners.has(txid)
  }

  /** Whether transactions hold sessions of the pool, or wait for one. */
  isActive({ key }: SharedPool): boolean {
    return this.#active.has(this.#pools.get(key)!)
  }

  /** The transactions of which one must return a session before `txid` gets the next. Empty if it waits for none. */
  holdersBefore(txid: Txid): readonly Txid[] {
    const waiter = this.#owners.get(txid)?.waiters[0]
    if (waiter === undefined) return []
    const isFull = waiter.pool.freeFor(waiter.owner) <= 0
    // A free session is withheld because of rule 1, which looks at every pool that is short of sessions.
    const isScarce = (pool: Pool): boolean => pool === waiter.pool || (!isFull && pool.free < pool.wanted)
    return this.#holders.filter(({ sessions }) => sessions.some(isScarce)).map((holder) => holder.txid)
  }

  /** For an error message. */
  describe({ key, max }: SharedPool): string {
    const { held, reservations } = this.#pools.get(key)!
    const reserved = reservations > 0 && max() > 1 ? ', and one is reserved for recovery or the heartbeat of sagas' : ''
    return `transactions hold ${held} of the ${max()} sessions in its pool${reserved}`
  }

  /**
   * Grants `txid` permission to take a session. Call `giveBack` when the session is released or closed.
   *
   * @returns resolves when permission is granted; undefined when it is granted at once
   * @throws the reason of `signal`; ResourceUnavailableError when all others wait as well
   */
  take(txid: Txid, { key }: SharedPool, resource: string, signal: AbortSignal | undefined): Promise<void> | undefined {
    if (signal?.aborted) return Promise.reject(signal.reason)
    const pool = this.#pools.get(key)!
    const owner = this.#note(txid, pool)
    const isGiven = this.#waiterCount === 0 && pool.freeFor(owner) > 0 && this.#isSafe(owner, pool)
    if (!isGiven) return this.#wait(owner, pool, resource, signal)
    this.#give(owner, pool)
    return undefined
  }

  giveBack(txid: Txid, { key }: SharedPool): void {
    const pool = this.#pools.get(key)!
    const owner = this.#owners.get(txid)!
    drop(owner, pool)
    if (owner.sessions.length === 0) remove(this.#holders, owner)
    pool.lone += 1
    this.#forget(owner, pool)
    this.#share()
  }

  #wait(owner: SessionOwner, pool: Pool, resource: string, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const cancel = (): void => {
        this.#refuse(waiter, signal?.reason)
        this.#share()
      }
      const done = (): void => signal?.removeEventListener('abort', cancel)
      const waiter: Waiter = {
        owner,
        pool,
        resource,
        resolve: () => {
          done()
          resolve()
        },
        reject: (error) => {
          done()
          reject(error)
        },
      }
      signal?.addEventListener('abort', cancel)
      pool.waiters.splice(pool.waiters.findLastIndex((other) => other.owner.txid <= owner.txid) + 1, 0, waiter)
      owner.waiters.push(waiter)
      this.#waiterCount += 1
      this.#share()
    })
  }

  #note(txid: Txid, pool: Pool): SessionOwner {
    this.#active.add(pool)
    let owner = this.#owners.get(txid)
    if (owner === undefined) {
      owner = { txid, sessions: [], waiters: [] }
      this.#owners.set(txid, owner)
    }
    for (const other of owner.sessions) {
      if (other === pool) continue
      other.isCombined = true
      pool.isCombined = true
    }
    return owner
  }

  #share(): void {
    while (this.#waiterCount > 0) {
      const candidates = this.#candidates()
      const next = this.#nextOf(candidates)
      if (next === undefined) return this.#breakDeadlock(candidates)
      this.#grant(next)
    }
  }

  /**
   * The waiters that may be next, the oldest first. Transactions that hold nothing are alike: if the oldest of them
   * can't have a session of a pool, none can.
   */
  #candidates(): Waiter[] {
    const candidates: Waiter[] = []
    for (const { waiters } of this.#holders) for (const waiter of waiters) candidates.push(waiter)
    for (const { waiters } of this.#active) {
      const first = waiters.find(({ owner }) => owner.sessions.length === 0)
      if (first !== undefined) candidates.push(first)
    }
    return candidates.sort(({ owner: a }, { owner: b }) => (a.txid < b.txid ? -1 : Number(a.txid > b.txid)))
  }

  /** Rules 1 and 2. */
  #nextOf(candidates: readonly Waiter[]): Waiter | undefined {
    let isOnePassedOver = false
    for (const waiter of candidates) {
      const { owner, pool } = waiter
      if (pool.freeFor(owner) <= 0) continue
      if (isOnePassedOver && owner.sessions.length === 0 && pool.free <= pool.wanted) continue
      if (this.#isSafe(owner, pool)) return waiter
      isOnePassedOver = true
    }
    return undefined
  }

  /** Rule 3: breaks a deadlock among the holders of sessions. */
  #breakDeadlock(candidates: readonly Waiter[]): void {
    const waiting = this.#holders.filter(isWaiting)
    if (waiting.length === 0) return
    const next =
      waiting.length === this.#holders.length
        ? candidates.find(({ pool, owner }) => pool.freeFor(owner) > 0)
        : undefined
    if (next !== undefined) return this.#grant(next)
    const deadlocked = this.#deadlocked(waiting)
    const youngest = candidates.findLast(({ owner }) => deadlocked.includes(owner))
    if (youngest === undefined) return
    const what = `all ${youngest.pool.max()} sessions of its pool are held by transactions that wait for further sessions themselves; increase the size of the pool`
    this.#refuse(youngest, new ResourceUnavailableError(youngest.resource, what))
    // It may have further waiters.
    this.#share()
  }

  /** Those of `suspects` that wait for one another, even after all other transactions have ended. */
  #deadlocked(suspects: readonly SessionOwner[]): readonly SessionOwner[] {
    const kept = new Map<Pool, number>()
    for (const { sessions } of suspects) for (const pool of sessions) kept.set(pool, (kept.get(pool) ?? 0) + 1)
    const isBlocked = ({ owner, pool }: Waiter): boolean => (kept.get(pool) ?? 0) >= pool.held + pool.freeFor(owner)
    const blocked = suspects.filter(({ waiters }) => waiters.some(isBlocked))
    return blocked.length === 0 || blocked.length === suspects.length ? blocked : this.#deadlocked(blocked)
  }

  /** Whether some transaction can still run to completion if `owner` gets one more session of `pool`. */
  #isSafe(owner: SessionOwner, pool: Pool): boolean {
    hold(owner, pool)
    const shortages = this.#shortages()
    const isSafe = canEnd(owner, shortages) || this.#holders.some((holder) => canEnd(holder, shortages))
    drop(owner, pool)
    return isSafe
  }

  #shortages(): readonly Shortage[] {
    const shortages: Shortage[] = []
    for (const pool of this.#active) {
      const missing = pool.wanted - pool.free
      if (missing > 0) shortages.push({ pool, missing })
    }
    return shortages
  }

  #grant(waiter: Waiter): void {
    this.#dequeue(waiter)
    this.#give(waiter.owner, waiter.pool)
    waiter.resolve()
  }

  #give(owner: SessionOwner, pool: Pool): void {
    if (owner.sessions.length === 0) this.#holders.push(owner)
    hold(owner, pool)
  }

  #refuse(waiter: Waiter, error: unknown): void {
    this.#dequeue(waiter)
    this.#forget(waiter.owner, waiter.pool)
    waiter.reject(error)
  }

  #dequeue(waiter: Waiter): void {
    remove(waiter.pool.waiters, waiter)
    remove(waiter.owner.waiters, waiter)
    this.#waiterCount -= 1
  }

  #forget(owner: SessionOwner, pool: Pool): void {
    if (owner.sessions.length === 0 && !isWaiting(owner)) this.#owners.delete(owner.txid)
    if (pool.held === 0 && pool.waiters.length === 0) this.#active.delete(pool)
  }
}

/** Whether a transaction holds what each pool lacks. One that uses only a pool that is never combined needs no other. */
function canEnd(owner: SessionOwner, shortages: readonly Shortage[]): boolean {
  for (const { pool, missing } of shortages) {
    const held = heldIn(owner, pool)
    if (held < missing && (held > 0 || !isAlone(owner))) return false
  }
  return true
}

function isAlone(owner: SessionOwner): boolean {
  const first = owner.sessions[0]
  return first?.isAlone === true && heldIn(owner, first) === owner.sessions.length
}

function heldIn({ sessions }: SessionOwner, pool: Pool): number {
  let held = 0
  for (const each of sessions) if (each === pool) held += 1
  return held
}

function hold({ sessions }: SessionOwner, pool: Pool): void {
  sessions.push(pool)
  pool.held += 1
}

function drop({ sessions }: SessionOwner, pool: Pool): void {
  remove(sessions, pool)
  pool.held -= 1
}

function isWaiting({ waiters }: SessionOwner): boolean {
  return waiters.length > 0
}

function remove<T>(list: T[], item: T): void {
  list.splice(list.indexOf(item), 1)
}

/** One per process, because all users of a pool must share it. */
export const sessionAllocator = new SessionAllocator()

/** The pool of a database, or undefined when it does not expose its size. */
export function sharedPool(pool: unknown, name: string): SharedPool | undefined {
  // mysql2's promise pool wraps the other one, which may have several such wrappers.
  const key = (pool as { pool?: unknown }).pool ?? pool
  const { options, config } = key as { options?: { max?: unknown }; config?: { connectionLimit?: unknown } }
  const max = (): unknown => options?.max ?? config?.connectionLimit
  if (typeof max() !== 'number') return undefined
  // 0 is no limit.
  const shared = { key: key as object, max: () => Number(max()) || Number.POSITIVE_INFINITY }
  sessionAllocator.register(shared, name)
  return shared
}
