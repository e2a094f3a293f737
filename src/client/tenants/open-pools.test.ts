// @module-tag search
import { expect, test } from 'vitest'
import { amount, seeds } from '../../../lab/support/base/extent.ts'
import { VirtualClock } from '../../../lab/support/base/virtual-clock.ts'
import { Prng, sleep } from '../../base/index.ts'
import type { AnyResource } from '../../databases/sql/index.ts'
import { type Lease, OpenPools, TenantPool } from './open-pools.ts'

const CONNECTIONS_MAX = 8

/** Runs callers that each hold up to `tenantsMax` random tenants. @returns how each has ended */
async function run(seed: number, tenantsMax: number, sizeOf: (tenant: number) => number): Promise<readonly string[]> {
  const [prng, clock] = [new Prng(seed), new VirtualClock()]
  const below = prng.below.bind(prng)
  const [current, connected] = [new Map<string, TenantPool>(), new Set<TenantPool>()]
  const close = async ({ name }: AnyResource<unknown>): Promise<void> => {
    const pool = current.get(name)!
    expect(pool.leases.size).toBe(0)
    current.delete(name)
    await sleep(clock, below(3))
    connected.delete(pool)
  }
  const pools = new OpenPools({ connectionsMax: CONNECTIONS_MAX, idleMs: 500, clock, close })
  let tickets = 0
  const lease = async (tenant: number, holder: Lease['holder'], ticket = tickets++): Promise<Lease> => {
    const database = { name: String(tenant), server: { target: { address: `server ${tenant % 2}` } } }
    if (!current.has(database.name)) {
      current.set(database.name, new TenantPool(database as never, sizeOf(tenant)))
      pools.add(current.get(database.name)!)
    }
    const granted =
      (await pools.lease(current.get(database.name)!, holder, ticket, new AbortController().signal)) ??
      (await lease(tenant, holder, ticket))
    const onServer = [...connected.add(granted.pool)].filter(({ address }) => address === granted.pool.address)
    expect(onServer.reduce((sum, { size }) => sum + size, 0)).toBeLessThanOrEqual(CONNECTIONS_MAX)
    return granted
  }
  const ends: string[] = []
  const caller = async (): Promise<void> => {
    const [holder, held] = [{ parent: undefined, leases: 0 }, [] as Lease[]]
    await sleep(clock, below(50))
    try {
      for (let left = 1 + below(tenantsMax); left > 0; left--) {
        // Half of the calls are for a few busy tenants.
        held.push(await lease(below(below(2) === 0 ? 3 : 30), holder))
        await sleep(clock, below(10))
      }
      ends.push('done')
    } catch (error) {
      ends.push((error as { code?: string }).code ?? String(error))
    }
    for (const each of held) pools.release(each)
  }
  for (let count = 0; count < 40; count++) void caller()
  await clock.advance(10_000)
  expect([ends.length, connected.size, current.size]).toEqual([40, 0, 0])
  return ends
}

test('callers with two tenants all get them, within the limit, and idle pools close', async () => {
  for (const seed of seeds(amount(10, 1_000))) expect(new Set(await run(seed, 2, () => 2))).toEqual(new Set(['done']))
})

test('callers that want more than fits are refused instead of waiting for each other for ever', async () => {
  const ends: string[] = []
  for (const seed of seeds(amount(10, 1_000))) ends.push(...(await run(seed, 6, (tenant) => 1 + (tenant % 4))))
  expect(new Set(ends)).toEqual(new Set(['done', 'RESOURCE_EXHAUSTED']))
})
