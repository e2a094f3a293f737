// @module-tag slow
import pg from 'pg'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { newIdentity } from '../../../../lab/contracts/resource.contract.ts'
import { LocalServers } from '../../../demo/local-databases/index.ts'
import { postgres } from '../index.ts'

const servers = new LocalServers()
afterAll(() => servers.close())

test('with a pool of its own, phase two does not wait for sessions that wait for the branch', async () => {
  const server = await servers.startPostgres()
  const [pool, settle] = [1, 1].map((max) => new pg.Pool({ connectionString: server.url(), max })) as [pg.Pool, pg.Pool]
  // A server that stops says so to sessions that are just ending.
  for (const each of [pool, settle]) each.on('error', () => {})
  onTestFinished(async () => {
    await Promise.all([pool.end(), settle.end()])
  })
  await pool.query('CREATE TABLE t (n int); INSERT INTO t VALUES (0)')
  const seats = postgres(pool, { name: 'seats', settle })
  const branch = await seats.begin(newIdentity())
  await branch.session.query('UPDATE t SET n = n + 1')
  expect(await branch.prepare()).toMatchObject({ kind: 'commit' })
  // The only session waits for the row that the branch has locked, as all of a pooler's do behind a hot row.
  const waiting = pool.query('UPDATE t SET n = n + 1')
  await expect
    .poll(async () => (await settle.query('SELECT 1 FROM pg_locks WHERE NOT granted')).rowCount)
    .toBeGreaterThan(0)
  expect(await branch.commit()).toEqual({ kind: 'done' })
  await waiting
  expect((await pool.query('SELECT n FROM t')).rows).toEqual([{ n: 2 }])
})
