import { join } from 'node:path'
import { expect, test } from 'vitest'
import { testPool, testServers } from '../support/fixtures.support.ts'
import { root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'

test('the sale, the stock and the payment of the example change together, or not at all', {
  tags: ['slow'],
}, async () => {
  const server = await testServers().startPostgres()
  const admin = testPool({ connectionString: server.url(), max: 1 })
  const started: TestProcess[] = []
  const start = async (name: string, more = {}): Promise<string> => {
    await admin.query(`create database ${name}`)
    const env = { SECRET: 'the secret of the example', DATABASE_URL: server.url(name), PORT: '0', ...more }
    const child = TestProcess.node([join(root, `examples/joining/${name}.mjs`)], { env })
    started.unshift(child)
    return `http://127.0.0.1:${await child.says(/listens on (\d+)/)}`
  }
  const shop = await start('shop', { STOCK: await start('stock'), PAYMENTS: await start('payments') })
  const buy = async (who: string, count: number): Promise<string> =>
    (await fetch(shop, { method: 'POST', body: JSON.stringify({ who, item: 'lamp', count }) })).text()
  const rows = async (name: string, sql: string): Promise<unknown[]> =>
    (await testPool({ connectionString: server.url(name), max: 1 }).query(sql)).rows

  expect(await buy('bob', 5)).toBe('not bought: declined\n')
  expect(await buy('ada', 5)).toBe('bought\n')
  expect(await buy('ada', 1)).toBe('not bought: sold out\n')
  expect(await rows('shop', 'select who, count from sales')).toEqual([{ who: 'ada', count: 5 }])
  expect(await rows('stock', 'select free from items')).toEqual([{ free: 0 }])
  expect(await rows('payments', 'select balance from accounts order by id')).toEqual([{ balance: 50 }, { balance: 5 }])
  for (const child of started) expect(await child.kill('SIGTERM')).toBe(0)
})
