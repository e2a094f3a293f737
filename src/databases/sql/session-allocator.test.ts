import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { makeTxid, Prng, parseTxid, type Txid } from '../../base/index.ts'
import { SessionAllocator, type SharedPool } from './session-allocator.ts'

/** Takes a session, and returns what gives it back. */
async function take(
  shares: SessionAllocator,
  txid: Txid,
  pool: SharedPool,
  resource: string,
  signal: AbortSignal | undefined,
): Promise<() => void> {
  await shares.take(txid, pool, resource, signal)
  return () => shares.giveBack(txid, pool)
}

const txidOf = (number: number): Txid => {
  const random = new Uint8Array(10)
  new DataView(random.buffer).setUint32(4, number)
  return parseTxid(makeTxid(1_750_000_000_000 + number, random))
}
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** Pools of these sizes, each with one database. */
function pools(shares: SessionAllocator, sizes: readonly number[]): SharedPool[] {
  return sizes.map((size, index) => {
    const pool = { key: {}, max: () => size }
    shares.register(pool, `database ${index}`)
    return pool
  })
}

/** Takes a session of each pool in this order, works a few turns between, and gives all back. */
async function transact(shares: SessionAllocator, txid: Txid, order: readonly SharedPool[], prng: Prng): Promise<void> {
  const held: (() => void)[] = []
  try {
    for (const pool of order) {
      held.push(await take(shares, txid, pool, 'any', undefined))
      for (let turns = prng.below(4); turns > 0; turns--) await turn()
    }
  } finally {
    for (const giveBack of held) giveBack()
  }
}

test('transactions that take sessions of several pools in any order all come to their end', async () => {
  const size = fc.integer({ min: 1, max: 8 })
  await fc.assert(
    fc.property(fc.array(size, { minLength: 2, maxLength: 4 }), fc.integer(), async (sizes, seed) => {
      const shares = new SessionAllocator()
      const all = pools(shares, sizes)
      const prng = new Prng(seed)
      const runs = Array.from({ length: 40 }, (_, number) => {
        const order = all.filter(() => prng.below(4) > 0).sort(() => prng.below(3) - 1)
        return transact(shares, txidOf(number), order, prng)
      })
      await Promise.all(runs)
      expect(all.map((pool) => shares.describe(pool))).toEqual(
        sizes.map((max) => `transactions hold 0 of the ${max} sessions in its pool`),
      )
    }),
    { numRuns: 50 },
  )
})

test('one session of a pool that can spare it stays free for calls beside the transactions', async () => {
  const shares = new SessionAllocator()
  const [pool] = pools(shares, [10]) as [SharedPool]
  let taken = 0
  for (let number = 0; number < 12; number++)
    void take(shares, txidOf(number), pool, 'any', undefined).then(() => taken++)
  await turn()
  expect(taken).toBe(9)
  // What is done for a transaction that holds one may have it.
  await take(shares, txidOf(3), pool, 'any', undefined)
})

test('an older transaction is not overtaken for ever by younger ones', async () => {
  const shares = new SessionAllocator()
  const [first, second] = pools(shares, [1, 1]) as [SharedPool, SharedPool]
  const order: string[] = []
  const giveBack = await take(shares, txidOf(1), first, 'any', undefined)
  // Each may want both: with another at work in the first pool none gets the second.
  const old = take(shares, txidOf(2), second, 'any', undefined).then((done) => [order.push('old'), done()])
  const young = take(shares, txidOf(3), second, 'any', undefined).then((done) => [order.push('young'), done()])
  await turn()
  expect(order).toEqual([])
  giveBack()
  await Promise.all([old, young])
  expect(order).toEqual(['old', 'young'])
})

test('when all wait for what the others hold, the youngest is refused with the name of its database', async () => {
  const shares = new SessionAllocator()
  const [pool] = pools(shares, [2]) as [SharedPool]
  await take(shares, txidOf(1), pool, 'flights', undefined)
  const giveBack = await take(shares, txidOf(2), pool, 'flights', undefined)
  const older = take(shares, txidOf(1), pool, 'flights again', undefined)
  await expect(take(shares, txidOf(2), pool, 'flights again', undefined)).rejects.toMatchObject({
    code: 'RESOURCE_UNAVAILABLE',
    resource: 'flights again',
    message: expect.stringContaining('all 2 sessions of its pool are held by transactions that wait'),
  })
  giveBack()
  await older
})

test('a transaction that waits for itself is refused at once, also while one of another pool is at work', async () => {
  const shares = new SessionAllocator()
  const [pool, other] = pools(shares, [1, 4]) as [SharedPool, SharedPool]
  await take(shares, txidOf(3), other, 'hotels', undefined)
  const giveBack = await take(shares, txidOf(1), pool, 'flights', undefined)
  await expect(take(shares, txidOf(1), pool, 'flights', undefined)).rejects.toMatchObject({
    code: 'RESOURCE_UNAVAILABLE',
    resource: 'flights',
  })
  giveBack()
})

test('a transaction that waits for one at work is not refused', async () => {
  const shares = new SessionAllocator()
  const [pool, other] = pools(shares, [1, 1]) as [SharedPool, SharedPool]
  for (let round = 0; round < 25; round++) (await take(shares, txidOf(round), pool, 'flights', undefined))()
  for (let round = 0; round < 25; round++) (await take(shares, txidOf(round), other, 'hotels', undefined))()
  const atWork = await take(shares, txidOf(50), other, 'hotels', undefined)
  const waits = await take(shares, txidOf(51), pool, 'flights', undefined)
  const second = take(shares, txidOf(51), other, 'hotels', undefined)
  atWork()
  ;(await second)()
  waits()
})

test('a caller that gives up waiting leaves nothing behind', async () => {
  const shares = new SessionAllocator()
  const [pool] = pools(shares, [1]) as [SharedPool]
  const giveBack = await take(shares, txidOf(1), pool, 'any', undefined)
  const stop = new AbortController()
  const waiting = take(shares, txidOf(2), pool, 'any', stop.signal)
  stop.abort(new Error('its time was over'))
  await expect(waiting).rejects.toThrow('its time was over')
  expect(shares.has(txidOf(2))).toBe(false)
  giveBack()
  expect(shares.has(txidOf(1))).toBe(false)
  ;(await take(shares, txidOf(3), pool, 'any', undefined))()
})

test('a transaction costs the same however many others wait for a session', async () => {
  /** Each decision reads the size of a pool, so these reads count the work. */
  const readsForEach = async (count: number): Promise<number> => {
    const shares = new SessionAllocator()
    let reads = 0
    const max = (): number => {
      reads += 1
      return 10
    }
    const all = ['flights', 'hotels'].map((name) => {
      const pool = { key: {}, max }
      shares.register(pool, name)
      return pool
    })
    const prng = new Prng(1)
    await Promise.all(Array.from({ length: count }, (_, number) => transact(shares, txidOf(number), all, prng)))
    return reads / count
  }
  expect(await readsForEach(2_000)).toBeLessThan(1.5 * (await readsForEach(100)))
})

test('a reserved session goes to no new transaction, but to one that holds another session of the pool', async () => {
  const shares = new SessionAllocator()
  const [pool] = pools(shares, [2]) as [SharedPool]
  const endReservation = shares.reserve(pool)
  await take(shares, txidOf(1), pool, 'any', undefined)
  const second = shares.take(txidOf(2), pool, 'any', undefined)
  expect(second).toBeDefined()
  const giveBackNested = await take(shares, txidOf(1), pool, 'any', undefined)
  giveBackNested()
  endReservation()
  await second
})
