import type { Clock, Timer } from '../../base/index.ts'
import { type AnyResource, detached, ResourceExhaustedError } from '../../databases/sql/index.ts'
import { type BudgetedPool, type Holder, nextStep } from './pool-budget.ts'

/** How often it looks for idle pools, and for branches that have ended after their transaction. */
const LOOK_MS = 250

export interface Lease {
  readonly holder: Holder
  readonly pool: TenantPool
}

export class TenantPool implements BudgetedPool {
  readonly database: AnyResource<unknown>
  /** Pools that don't tell their address count as one server. */
  readonly address: string
  readonly size: number
  readonly leases = new Set<Lease>()
  state: BudgetedPool['state'] = 'new'
  usedMs = 0

  constructor(database: AnyResource<unknown>, size: number) {
    this.database = database
    this.address = database.server?.target?.address ?? ''
    this.size = size
  }

  get isInUse(): boolean {
    return this.state === 'open' && (this.leases.size > 0 || this.database.hasBranches === true)
  }
}

interface Request {
  readonly holder: Holder
  readonly pool: TenantPool
  readonly ticket: number
  readonly resolve: (lease: Lease | undefined) => void
  readonly reject: (error: Error) => void
}

export interface OpenPoolsParts {
  readonly connectionsMax: number
  readonly idleMs: number
  readonly clock: Clock
  /** Never rejects. */
  readonly close: (database: AnyResource<unknown>) => Promise<void>
}

/** Lends the tenants' pools within the budget of pool-budget.ts, and closes the idle ones. */
export class OpenPools {
  readonly #parts: OpenPoolsParts
  readonly #pools = new Set<TenantPool>()
  /** In the order of their tickets. */
  #requests: Request[] = []
  #idleMs: number
  #timer: Timer | undefined
  readonly #whenEmpty: (() => void)[] = []

  constructor(parts: OpenPoolsParts) {
    this.#parts = parts
    this.#idleMs = parts.idleMs
  }

  /** Adds a pool that has no connection yet. It is closed if no one asks for it. */
  add(pool: TenantPool): void {
    const { clock } = this.#parts
    pool.usedMs = clock.monotonicMs()
    this.#pools.add(pool)
    this.#timer ??= detached(() => clock.every(LOOK_MS, () => this.#look()))
  }

  /**
   * @param ticket the place in the queue
   * @param signal ends the wait
   * @returns undefined if the pool was closed to make room for an earlier request
   * @throws ResourceExhaustedError
   */
  async lease(pool: TenantPool, holder: Holder, ticket: number, signal: AbortSignal): Promise<Lease | undefined> {
    if (pool.state === 'closing') return undefined
    const { promise, resolve, reject } = Promise.withResolvers<Lease | undefined>()
    const request = { holder, pool, ticket, resolve, reject }
    const giveUp = (): void => {
      this.#refuse(request, 'the wait for one was ended', signal.reason)
      this.#share()
    }
    this.#requests.splice(this.#requests.findLastIndex((other) => other.ticket < ticket) + 1, 0, request)
    this.#share()
    if (!this.#requests.includes(request)) return promise
    if (signal.aborted) giveUp()
    signal.addEventListener('abort', giveUp)
    return promise.finally(() => signal.removeEventListener('abort', giveUp))
  }

  /** A further lease of a pool that is open. */
  extend(pool: TenantPool, holder: Holder = { parent: undefined, leases: 0 }): Lease {
    const lease = { holder, pool }
    pool.state = 'open'
    pool.leases.add(lease)
    holder.leases += 1
    return lease
  }

  release(lease: Lease): void {
    const { holder, pool } = lease
    pool.leases.delete(lease)
    pool.usedMs = this.#parts.clock.monotonicMs()
    holder.leases -= 1
    this.#share()
  }

  /** Closes each pool as soon as it is not in use, or at once with `isForced`. Resolves when none is left. */
  async drain(isForced: boolean): Promise<void> {
    this.#idleMs = 0
    if (isForced) for (const pool of this.#pools) this.#close(pool)
    this.#look()
    if (this.#pools.size > 0) await new Promise<void>((resolve) => this.#whenEmpty.push(resolve))
  }

  #share(): void {
    while (this.#requests.length > 0) {
      const step = nextStep<TenantPool, Request>([...this.#pools], this.#requests, this.#parts.connectionsMax)
      if (step === undefined) return
      if (step.kind === 'close') this.#close(step.pool)
      else if (step.kind === 'refuse') this.#refuse(step.request, 'they belong to callers that wait for more tenants')
      else this.#take(step.request).resolve(this.extend(step.request.pool, step.request.holder))
    }
  }

  #take(request: Request): Request {
    this.#requests = this.#requests.filter((other) => other !== request)
    return request
  }

  #refuse(request: Request, why: string, cause?: unknown): void {
    const { name } = request.pool.database
    const message = `the tenant ${JSON.stringify(name)} can't be opened: other tenants' pools take the ${this.#parts.connectionsMax} connections of its server, and ${why}. Raise connectionsMax, or make the pools smaller`
    this.#take(request).reject(new ResourceExhaustedError(message, { cause }))
  }

  #close(pool: TenantPool): void {
    if (pool.state === 'closing') return
    pool.state = 'closing'
    for (const request of this.#requests) if (request.pool === pool) this.#take(request).resolve(undefined)
    void detached(() => this.#parts.close(pool.database)).then(() => {
      this.#pools.delete(pool)
      this.#share()
      if (this.#pools.size > 0) return
      if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
      this.#timer = undefined
      for (const resolve of this.#whenEmpty.splice(0)) resolve()
    })
  }

  #look(): void {
    const nowMs = this.#parts.clock.monotonicMs()
    const wanted = new Set(this.#requests.map(({ pool }) => pool))
    for (const pool of this.#pools) {
      const idleMs = pool.state === 'new' ? Math.min(LOOK_MS, this.#idleMs) : this.#idleMs
      if (!pool.isInUse && !wanted.has(pool) && nowMs - pool.usedMs >= idleMs) this.#close(pool)
    }
    this.#share()
  }
}
