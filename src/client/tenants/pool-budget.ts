// Decides which tenants' pools are open, so that their sizes add up to at most `connectionsMax` for each server. No I/O.
//
// 1. A transaction may hold one tenant while it waits for the next. So callers that hold one go first, and the others leave room for
//    one more pool.
// 2. Callers that hold nothing take turns. Otherwise a few busy tenants would keep all others closed.
// 3. If holders wait for each other anyway, the latest request is refused.

/** A transaction, or a call of `use()`. */
export interface Holder {
  /** The call of `use()` around it. */
  readonly parent: Holder | undefined
  leases: number
}

export interface BudgetedPool {
  readonly address: string
  readonly size: number
  /** A `new` pool has no connection, and does not count. */
  readonly state: 'new' | 'open' | 'closing'
  readonly leases: ReadonlySet<{ readonly holder: Holder }>
  /** Whether it has a lease, or a branch that has outlived its transaction. */
  readonly isInUse: boolean
  readonly usedMs: number
}

export interface PoolRequest<Pool> {
  readonly holder: Holder
  readonly pool: Pool
}

export type BudgetStep<Pool, Request> =
  { readonly kind: 'grant' | 'refuse'; readonly request: Request } | { readonly kind: 'close'; readonly pool: Pool }

/** @param requests oldest first. None is for a closing pool */
export function nextStep<Pool extends BudgetedPool, Request extends PoolRequest<Pool>>(
  pools: readonly Pool[],
  requests: readonly Request[],
  connectionsMax: number,
): BudgetStep<Pool, Request> | undefined {
  const ofHolders = requests.filter(({ holder }) => chainOf(holder).some(({ leases }) => leases > 0))
  const queued = new Set<string>()
  for (const request of new Set([...ofHolders, ...requests])) {
    const { pool } = request
    const isHolder = ofHolders.includes(request)
    if (!isHolder && queued.has(pool.address)) continue
    const counted = pools.filter(({ address, state }) => address === pool.address && state !== 'new')
    const neededSize = (isHolder ? 1 : 2) * pool.size
    if (pool.isInUse || sizeOf(counted.filter(({ isInUse }) => isInUse)) + neededSize <= connectionsMax) {
      if (pool.state === 'open' || sizeOf(counted) + pool.size <= connectionsMax) return { kind: 'grant', request }
      const open = counted.filter(({ state }) => state === 'open')
      const [oldest] = open.filter(({ isInUse }) => !isInUse).sort((a, b) => a.usedMs - b.usedMs)
      if (oldest !== undefined && sizeOf(open) + pool.size > connectionsMax) return { kind: 'close', pool: oldest }
    }
    queued.add(pool.address)
  }
  const request = deadlocked(pools, ofHolders, connectionsMax).at(-1)
  return request && { kind: 'refuse', request }
}

/** The requests that would find no room even after all callers that can go on have ended. */
function deadlocked<Request extends PoolRequest<BudgetedPool>>(
  pools: readonly BudgetedPool[],
  requests: readonly Request[],
  connectionsMax: number,
): readonly Request[] {
  const waiting = new Set(requests.flatMap(({ holder }) => chainOf(holder)))
  const kept = pools.filter(({ leases }) => [...leases].some(({ holder }) => waiting.has(holder)))
  const stuck = requests.filter(
    ({ pool }) => sizeOf(kept.filter(({ address }) => address === pool.address)) + pool.size > connectionsMax,
  )
  return stuck.length === requests.length ? stuck : deadlocked(pools, stuck, connectionsMax)
}

function chainOf(holder: Holder | undefined): readonly Holder[] {
  return holder === undefined ? [] : [holder, ...chainOf(holder.parent)]
}

function sizeOf(pools: readonly BudgetedPool[]): number {
  return pools.reduce((sum, { size }) => sum + size, 0)
}
