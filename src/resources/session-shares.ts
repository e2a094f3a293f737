import type { Txid } from '../base/index.ts'
import type { Cancellable } from './cancellation.ts'
import { ResourceUnavailableError } from './errors.ts'

/** A pool of sessions that transactions share. */
export interface SharedPool {
  /** The driver's own pool: several resources, and several `Concordat`s, may use one. */
  readonly key: object
  /** Sessions that it opens, at most. */
  readonly max: () => number
}

/** A pool of this size can spare a session for calls beside the transactions that fill it, such as those in `outside()`. */
const SPARING_MAX = 6
/** After so many transactions that needed no second pool, the next ones are not expected to. */
const LONE = 20

class Pool {
  readonly max: () => number
  /** Databases that are reached through it: a transaction may want a session for each. */
  readonly resources = new Set<string>()
  held = 0
  /** Whether a transaction has ever wanted it together with another pool. */
  isCombined = false
  /** Transactions that ended without another pool. */
  lone = 0

  constructor(max: () => number) {
    this.max = max
  }

  get free(): number {
    return this.max() - this.held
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

/** A transaction with what surrounds it: one that is begun within another's `outside()` works for that one. */
interface SessionOwner {
  readonly sessions: Map<Pool, number>
  waiting: number
}

interface Waiter {
  readonly holder: Txid
  readonly pool: Pool
  readonly resource: string
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

/**
 * Shares sessions out so that transactions can't starve each other. Each holds a session of one pool while it waits for one of the next:
 * if they were given to each caller, half of them could hold all of the first pool and half all of the second, for ever.
 *
 * 1. A session is given only if afterwards one transaction can still get every session that it may want (Dijkstra's banker, with
 *    one claim for each database). It comes to its end, and what it gives back lets the next one do so.
 * 2. The oldest waiter comes first. While it is passed over because of 1, transactions that hold nothing take no scarce session: so
 *    it waits only for those that are at work.
 * 3. If transactions wait for each other all the same, because a pool is too small for what is done in it, the youngest is refused.
 */
export class SessionShares {
  readonly #pools = new WeakMap<object, Pool>()
  readonly #active = new Set<Pool>()
  readonly #holders = new Map<Txid, SessionOwner>()
  /** The oldest first: a txid begins with its time. */
  readonly #waiters: Waiter[] = []

  /** Notes that transactions may want `resource` through this pool. */
  register({ key, max }: SharedPool, resource: string): void {
    const pool = this.#pools.get(key) ?? new Pool(max)
    this.#pools.set(key, pool)
    pool.resources.add(resource)
  }

  /** Whether `txid` holds or waits for a session. */
  has(txid: Txid): boolean {
    return this.#holders.has(txid)
  }

  /** For an error message. */
  describe({ key }: SharedPool): string {
    const { held, max } = this.#pools.get(key)!
    return `transactions hold ${held} of the ${max()} sessions in its pool`
  }

  /**
   * Gives `holder` the right to take a session. Call `giveBack` when that is back in its pool, or closed.
   *
   * @returns resolves when the holder has the right; undefined when it has it at once
   * @throws the reason of `signal`; ResourceUnavailableError when all others wait as well
   */
  take(
    holder: Txid,
    { key }: SharedPool,
    resource: string,
    signal: Cancellable | undefined,
  ): Promise<void> | undefined {
    if (signal?.aborted) return Promise.reject(signal.reason)
    const pool = this.#pools.get(key)!
    this.#note(holder, pool)
    const isGiven = this.#waiters.length === 0 && pool.free > 0 && this.#isSafe(holder, pool)
    if (!isGiven) return this.#wait(holder, pool, resource, signal)
    this.#give(holder, pool)
    return undefined
  }

  giveBack(txid: Txid, { key }: SharedPool): void {
    const pool = this.#pools.get(key)!
    const holder = this.#holders.get(txid)!
    const left = holder.sessions.get(pool)! - 1
    pool.held -= 1
    if (left > 0) holder.sessions.set(pool, left)
    else holder.sessions.delete(pool)
    pool.lone += 1
    this.#forget(txid, pool)
    if (this.#waiters.length > 0) this.#share()
  }

  #wait(holder: Txid, pool: Pool, resource: string, signal: Cancellable | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const cancel = (): void => {
        this.#leave(waiter)
        reject(signal?.reason)
        this.#share()
      }
      const done = (): void => signal?.removeEventListener('abort', cancel)
      const waiter: Waiter = {
        holder,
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
      const behind = this.#waiters.findIndex((other) => other.holder > holder)
      this.#waiters.splice(behind < 0 ? this.#waiters.length : behind, 0, waiter)
      this.#holders.get(holder)!.waiting += 1
      this.#share()
    })
  }

  #note(txid: Txid, pool: Pool): void {
    this.#active.add(pool)
    const holder = this.#holders.get(txid) ?? { sessions: new Map<Pool, number>(), waiting: 0 }
    this.#holders.set(txid, holder)
    for (const other of holder.sessions.keys()) {
      if (other === pool) continue
      other.isCombined = true
      pool.isCombined = true
    }
  }

  #share(): void {
    let isOnePassedOver = false
    for (const waiter of [...this.#waiters]) {
      const { holder, pool } = waiter
      if (pool.free <= 0) continue
      const isNew = this.#holders.get(holder)!.sessions.size === 0
      if (isOnePassedOver && isNew && pool.free <= pool.wanted) continue
      if (this.#isSafe(holder, pool)) this.#grant(waiter)
      else isOnePassedOver = true
    }
    this.#endStandstill()
  }

  /** Lets transactions go on that would otherwise wait for each other for ever. */
  #endStandstill(): void {
    const holders = [...this.#holders.values()].filter(({ sessions }) => sessions.size > 0)
    if (this.#waiters.length === 0 || holders.every(({ waiting }) => waiting === 0)) return
    if (holders.every(({ waiting }) => waiting > 0)) {
      const next = this.#waiters.find(({ pool }) => pool.free > 0)
      if (next !== undefined) return this.#grant(next)
    }
    const deadlocked = this.#deadlocked()
    const youngest = this.#waiters.findLast(({ holder }) => deadlocked.has(holder))
    if (youngest === undefined) return
    const { resource, pool } = youngest
    this.#leave(youngest)
    youngest.reject(
      new ResourceUnavailableError(
        resource,
        `all ${pool.max()} sessions of its pool are held by transactions that wait for further sessions themselves; give the pool more`,
      ),
    )
  }

  /** Holders of sessions that wait for one another, also after all other transactions have ended. */
  #deadlocked(): Set<Txid> {
    const free = new Map([...this.#active].map((pool) => [pool, pool.free]))
    const wanted = new Map<Txid, Pool[]>()
    const end = ({ sessions }: SessionOwner): void => {
      for (const [pool, count] of sessions) free.set(pool, free.get(pool)! + count)
    }
    for (const [txid, holder] of this.#holders) {
      if (holder.waiting === 0) end(holder)
      else if (holder.sessions.size > 0) wanted.set(txid, [])
    }
    for (const { holder, pool } of this.#waiters) wanted.get(holder)?.push(pool)
    for (let left = -1; left !== wanted.size; ) {
      left = wanted.size
      for (const [txid, pools] of wanted) {
        if (pools.some((pool) => free.get(pool)! <= 0)) continue
        end(this.#holders.get(txid)!)
        wanted.delete(txid)
      }
    }
    return new Set(wanted.keys())
  }

  /** Whether a transaction that can come to its end is left when `txid` has one more session of `pool`. */
  #isSafe(txid: Txid, pool: Pool): boolean {
    const own = this.#holders.get(txid)!
    const before = own.sessions.get(pool) ?? 0
    own.sessions.set(pool, before + 1)
    pool.held += 1
    const isSafe = this.#canEnd(own) || [...this.#holders.values()].some((holder) => this.#canEnd(holder))
    pool.held -= 1
    if (before === 0) own.sessions.delete(pool)
    else own.sessions.set(pool, before)
    return isSafe
  }

  #canEnd({ sessions }: SessionOwner): boolean {
    if (sessions.size === 0) return false
    const [only] = sessions.keys()
    const isLone = sessions.size === 1 && only!.isAlone
    for (const pool of isLone ? [only!] : this.#active) {
      if (pool.free + (sessions.get(pool) ?? 0) < pool.wanted) return false
    }
    return true
  }

  #grant(waiter: Waiter): void {
    this.#remove(waiter)
    this.#give(waiter.holder, waiter.pool)
    waiter.resolve()
  }

  #give(txid: Txid, pool: Pool): void {
    const { sessions } = this.#holders.get(txid)!
    sessions.set(pool, (sessions.get(pool) ?? 0) + 1)
    pool.held += 1
  }

  #leave(waiter: Waiter): void {
    this.#remove(waiter)
    this.#forget(waiter.holder, waiter.pool)
  }

  #remove(waiter: Waiter): void {
    this.#waiters.splice(this.#waiters.indexOf(waiter), 1)
    this.#holders.get(waiter.holder)!.waiting -= 1
  }

  #forget(txid: Txid, pool: Pool): void {
    const holder = this.#holders.get(txid)!
    if (holder.sessions.size === 0 && holder.waiting === 0) this.#holders.delete(txid)
    if (pool.held === 0 && !this.#waiters.some((waiter) => waiter.pool === pool)) this.#active.delete(pool)
  }
}

/** Of this process: all users of a pool share it. */
export const sessionShares = new SessionShares()

/** The pool of a database, or undefined when it does not tell its size. */
export function sharedPool(pool: unknown, name: string): SharedPool | undefined {
  // mysql2's promise pool wraps the other one, which may have several such wrappers.
  const key = (pool as { pool?: unknown }).pool ?? pool
  const { options, config } = key as { options?: { max?: unknown }; config?: { connectionLimit?: unknown } }
  const max = (): unknown => options?.max ?? config?.connectionLimit
  if (typeof max() !== 'number') return undefined
  // 0 is no limit.
  const shared = { key: key as object, max: () => Number(max()) || Number.POSITIVE_INFINITY }
  sessionShares.register(shared, name)
  return shared
}
