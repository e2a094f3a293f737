import postgres from 'postgres'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { LocalServers } from '../../../demo/local-databases/index.ts'
import { postgresJsDriver } from './driver.ts'

const servers = new LocalServers()
let url: string
beforeAll(async () => {
  url = (await servers.startPostgres()).url()
})
afterAll(() => servers.close())

// Version 3 ends the process if a query is written to a closed connection.
test.for(['release', 'discard', 'run'] as const)(
  'a session that loses its connection before its first statement does not damage the pool: %s',
  async (next) => {
    const closed = Promise.withResolvers<void>()
    const admin = postgres(url, { max: 1 })
    const sql = postgres(url, { max: 1, backoff: () => 0, onclose: () => closed.resolve() })
    onTestFinished(async () => void (await Promise.all([admin.end(), sql.end({ timeout: 0 })])))
    const driver = postgresJsDriver(sql as never)
    const [{ pid }] = await sql<[{ pid: number }]>`select pg_backend_pid() as pid`
    const session = await driver.acquire()
    await admin`select pg_terminate_backend(${pid})`
    await closed.promise

    if (next === 'run') await expect(session.run('select 1')).rejects.toThrow()
    session[next === 'release' ? next : 'discard']()
    const fresh = await driver.acquire()
    expect((await fresh.run('select 7 as n')).rows).toEqual([{ n: expect.toBeOneOf([7, '7']) }])
    fresh.release()
  },
)

// Version 3 keeps the last error of a session, and rejects the `reserve()` that reopens its connection with it.
describe.each([
  ['a termination', 'select pg_terminate_backend(pg_backend_pid())'],
  ['another fatal error', 'set exit_on_error = on; select 1 / 0'],
])('after %s during a query', (_, fatal) => {
  test.for(['a session', 'the pool', 'a session that is older than the driver'] as const)(
    'of %s, the next session gets its connection',
    async (sender) => {
      let closed = Promise.withResolvers<void>()
      const sql = postgres(url, { max: 1, backoff: () => 0, onclose: () => closed.resolve() })
      onTestFinished(() => sql.end({ timeout: 0 }))
      if (sender.includes('older')) await sql`select`
      const driver = postgresJsDriver(sql as never)
      for (let round = 0; round < 3; round++) {
        const session = await driver.acquire()
        expect((await session.run('select 7 as n')).rows).toHaveLength(1)
        closed = Promise.withResolvers<void>()
        if (sender === 'the pool') session.release()
        await expect(sender === 'the pool' ? sql.unsafe(fatal) : session.run(fatal)).rejects.toThrow()
        session.discard()
        await closed.promise
      }
    },
  )
})
