import { join } from 'node:path'
import { expect, test } from 'vitest'
import { testPool, testServers } from '../support/fixtures.support.ts'
import { root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'
import { fleetOver } from './joining.support.ts'

const EXAMPLES = join(root, 'examples/joining')

function run(file: string, env: NodeJS.ProcessEnv, ...args: readonly string[]): TestProcess {
  return TestProcess.node([join(EXAMPLES, file), ...args], { env })
}

/** A service's URL, once it listens. */
async function started(file: string, env: Readonly<Record<string, string>>): Promise<string> {
  return `http://127.0.0.1:${await run(file, { ...env, PORT: '0' }).says(/listens on (\d+)/)}`
}

test('the shop’s money, the order and the stock change together, or not at all', { tags: ['slow'] }, async () => {
  const server = await testServers().startPostgres()
  const [money, orders, stock] = [server.url('money'), server.url('orders'), server.url('stock')]
  const urls = { money, orders, stock }
  const admin = testPool({ connectionString: server.url(), max: 1 })
  for (const name of Object.keys(urls)) await admin.query(`create database ${name}`)
  const fleet = await fleetOver(urls)
  const pools = Object.values(urls).map((connectionString) => testPool({ connectionString, max: 1 }))
  const ask = async (place: number, sql: string): Promise<unknown[]> => (await pools[place]!.query(sql)).rows
  await ask(0, 'create table accounts (id text primary key, balance int not null check (balance >= 0))')
  await ask(0, "insert into accounts values ('ada', 100)")
  await ask(1, 'create table orders (who text, item text, count int)')
  await ask(2, 'create table items (id text primary key, free int not null)')
  await ask(2, "insert into items values ('lamp', 5)")

  const env = { COORDINATORS: fleet.addresses.join(','), CLUSTER: fleet.cluster }
  const STOCK = await started('stock.mjs', { ...env, DATABASE: stock })
  const ORDERS = await started('orders.mjs', { ...env, DATABASE: orders, STOCK })
  const shop = async (count: number): Promise<string> => {
    const child = run('shop.mjs', { ...env, DATABASE: money, ORDERS }, 'ada', 'lamp', String(count))
    await child.ended
    return child.stdout
  }
  const places = (): Promise<unknown[]> =>
    Promise.all([
      ask(0, 'select balance from accounts'),
      ask(1, 'select who, item, count from orders'),
      ask(2, 'select free from items'),
    ])

  expect(await shop(2)).toBe('bought\n')
  const bought = [[{ balance: 80 }], [{ who: 'ada', item: 'lamp', count: 2 }], [{ free: 3 }]]
  await until('everything is there', async () => JSON.stringify(await places()) === JSON.stringify(bought))
  // The last of the three refuses; then the first.
  expect(await shop(4)).toBe('not bought: there is not enough of lamp\n')
  expect(await shop(9)).toMatch(/^not bought: .*accounts_balance_check/)
  expect(await places()).toEqual(bought)
  expect(await (await fetch(STOCK, { method: 'POST', body: '{}' })).text()).toContain('only taken inside')
})
