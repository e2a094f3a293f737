import { expect, test } from 'vitest'
import { systemClock } from '../../base/index.ts'
import { OpenDatabases } from './open-databases.ts'

function server(count: number) {
  const state = { nowMs: 0, open: 0, openMax: 0, opened: 0 }
  const pools = new OpenDatabases({
    max: 3,
    waitMs: 600_000,
    clock: Object.assign(Object.create(systemClock), { monotonicMs: () => state.nowMs }),
    open: async ({ name }: { readonly name: string }) => {
      state.opened += 1
      state.openMax = Math.max(state.openMax, ++state.open)
      return { name, isClosed: false }
    },
    close: async (pool) => {
      pool.isClosed = true
      state.open -= 1
    },
  })
  return { state, pools, databases: Array.from({ length: count }, (_, at) => ({ name: `d${at}` })) }
}

test('no more than max databases are open, and none is closed while it is used', async () => {
  const { state, pools, databases } = server(20)
  const calls = [...databases, ...databases.toReversed()].map((database, at) =>
    pools.use(database, async (pool) => {
      for (let turns = (at * 7) % 11; turns > 0; turns--) await undefined
      return pool.name === database.name && !pool.isClosed
    }),
  )
  expect(new Set(await Promise.all(calls))).toEqual(new Set([true]))
  await pools.close()
  expect(state).toMatchObject({ openMax: 3, open: 0 })
})

test('a server that hangs costs one timeout, and is asked again after a pause', async () => {
  const { state, pools, databases } = server(20)
  const [begun, timeout] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const hang = (): Promise<void> => {
    if (state.opened === 3) begun.resolve()
    return timeout.promise
  }
  const calls = Promise.allSettled(databases.map((each) => pools.use(each, hang)))
  await begun.promise
  state.nowMs = 5_000
  timeout.reject(new Error('timeout'))
  expect((await calls).at(-1)).toMatchObject({ reason: { message: expect.stringContaining('server does not answer') } })
  await expect(pools.use(databases[9]!, hang)).rejects.toThrow('server does not answer')
  expect(state.opened).toBe(3)
  state.nowMs = 7_000
  expect(await pools.use(databases[9]!, async ({ name }) => name)).toBe('d9')
})

test('a database that refuses at once fails no other', async () => {
  const { pools, databases } = server(20)
  const calls = databases.map((each, at) =>
    pools.use(each, async () => (at < 5 ? Promise.reject(new Error('no')) : at)),
  )
  expect((await Promise.allSettled(calls)).filter(({ status }) => status === 'fulfilled')).toHaveLength(15)
})
