import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Concordat } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { pgBossIn } from '../../src/integrations/brokers/index.ts'
import { Refused, sagas } from '../../src/workflows/saga/index.ts'
import { program, root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'
import { clients, load } from './brokers/broker.support.ts'

interface Boss {
  start(): Promise<unknown>
  stop(options: object): Promise<unknown>
  on(event: 'error', listener: () => void): unknown
  createQueue(name: string): Promise<unknown>
  send(queue: string, data: object, options: object): Promise<string | null>
}

describe('a job of pg-boss exists if and only if its transaction has committed', {
  tags: ['slow', 'broker-clients'],
}, () => {
  const servers = new LocalServers()
  const folder = mkdtempSync(join(tmpdir(), 'cdt-boss-'))
  const pools: pg.Pool[] = []
  let urls: readonly [string, string]
  beforeAll(async () => {
    // The application imports the built package.
    program()
    urls = await Promise.all([servers.startPostgres(), servers.startPostgres()]).then(([shop, stock]) => [
      shop.url(),
      stock.url(),
    ])
    for (const connectionString of urls) {
      const pool = new pg.Pool({ connectionString, max: 4 })
      pool.on('error', () => {})
      pools.push(pool)
      await pool.query('create table sales (id int primary key)')
    }
  })
  afterAll(async () => {
    await Promise.all(pools.map((pool) => pool.end()))
    await servers.close()
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  })

  const numbers = async (pool: pg.Pool | undefined, text: string): Promise<readonly number[]> =>
    (await pool!.query({ text, rowMode: 'array' })).rows.flat()

  test('in two databases, while the application is killed', async () => {
    const sell = (): TestProcess => {
      const orders = { database: urls[0], other: urls[1], data: join(folder, 'log'), clients, sales: 40 }
      return TestProcess.node([join(root, 'test/messages/brokers/boss-shop.mjs'), JSON.stringify(orders)])
    }
    for (const rounds of [1, 3, 6]) {
      const shop = sell()
      await until('it sells', () => shop.stdout.split('sold').length > rounds)
      await shop.kill()
    }
    const last = sell()
    await last.ended
    expect(last.stdout).toMatch(/done\n$/)

    const [shop, stock] = pools
    const sold = await numbers(shop, 'select id from sales order by id')
    expect(sold.length).toBeGreaterThan(40)
    expect(sold.filter((id) => id % 5 === 0)).toEqual([])
    expect(await numbers(stock, 'select id from sales order by id')).toEqual(sold)
    expect(await numbers(shop, "select (data->>'id')::int from pgboss.job where name = 'bills' order by 1")).toEqual(
      sold,
    )
  })

  test('in a step of a saga', async () => {
    const shop = postgres(pools[0]!, { name: 'shop' })
    const module = load('pg-boss')
    const boss: Boss = new (module.PgBoss ?? module)(urls[0])
    boss.on('error', () => {})
    await boss.start()
    await boss.createQueue('letters')
    const concordat = await Concordat.embedded({ data: join(folder, 'sagas'), resources: [shop] })
    const trips = sagas(concordat, { name: 'test', database: shop, create: true })
    const write = trips.define('write', (saga, { refuse }: { refuse: boolean }) =>
      saga.step('letter', async () => {
        await boss.send('letters', { id: saga.id }, pgBossIn(shop))
        if (refuse) throw new Refused('no paper is left')
      }),
    )
    await trips.start()
    await write.run('sent', { refuse: false })
    await expect(write.run('never', { refuse: true })).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
    const { rows } = await shop.query("select data->>'id' as id from pgboss.job where name = 'letters'")
    expect(rows).toEqual([{ id: 'sent' }])
    await trips.close()
    await concordat.close()
    await boss.stop({ graceful: false })
  })
})
