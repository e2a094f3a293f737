// @module-tag mariadb
import { afterAll, beforeAll, expect, test } from 'vitest'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { TestProcess } from '../support/test-process.support.ts'

const servers = new LocalServers()
let urls: string[]

beforeAll(async () => {
  urls = (await Promise.all([servers.startPostgres(), servers.startMariadb()])).map((server) => server.url())
})
afterAll(() => servers.close())

async function run(timers: string) {
  const application = TestProcess.node(['test/clients/batching-application.mjs', ...urls, timers])
  expect(await application.ended, application.stderr).toBe(0)
  return JSON.parse(application.stdout)
}

test('concurrent transactions send their statements in batches, and a single one does not wait', async () => {
  const { heldConcurrently, heldAlone, rows } = await run('real')
  expect(heldConcurrently.postgres).toBeGreaterThan(0)
  expect(heldConcurrently.mariadb).toBeGreaterThan(0)
  expect(heldAlone).toEqual({ postgres: 0, mariadb: 0 })
  expect(rows).toEqual([21, 21])
})

test('with fake timers that were installed before Concordat was loaded, nothing is held', async () => {
  expect(await run('faked before loading')).toMatchObject({
    heldConcurrently: { postgres: 0, mariadb: 0 },
    rows: [21, 21],
  })
})

test('fake timers that are installed later do not keep a batch from being sent', async () => {
  const { heldConcurrently, rows } = await run('faked after loading')
  expect(heldConcurrently.postgres).toBeGreaterThan(0)
  expect(rows).toEqual([21, 21])
})
