// @module-tag slow
import postgres from 'postgres'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { LocalServers } from '../../../demo/local-databases/index.ts'
import { postgresJsDriver } from './driver.ts'

const servers = new LocalServers()
let url: string
beforeAll(async () => {
  url = (await servers.startPostgres()).url()
})
afterAll(() => servers.close())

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
