import { join } from 'node:path'
import { expect, test } from 'vitest'
import { testPool, testServers } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'

const EXAMPLES = join(root, 'examples/services')

function run(file: string, env: NodeJS.ProcessEnv, ...args: readonly string[]): TestProcess {
  return TestProcess.node([join(EXAMPLES, file), ...args], { env })
}

/** Starts an instance of a service, and waits until it listens. */
async function serve(file: string, env: NodeJS.ProcessEnv): Promise<{ process: TestProcess; url: string }> {
  const process = run(file, { ...env, PORT: '0' })
  return { process, url: `http://127.0.0.1:${await process.says(/listens on (\d+)/)}` }
}

test('the example books a seat and a payment together, or neither, also when an instance is killed', {
  tags: ['slow'],
}, async () => {
  const DATABASE = (await testServers().startPostgres()).url()
  const fleet = await Fleet.start({
    size: 1,
    config: { resources: [{ name: 'flights', kind: 'postgres', url: DATABASE }] },
  })
  const COORDINATORS = fleet.addresses.join(',')
  const pool = testPool({ connectionString: DATABASE })

  const startService = (number: number) => {
    const JOURNAL = join(fleet.directory, `journal-${number}`)
    return serve('payments.mjs', { COORDINATORS, CLUSTER: fleet.cluster, DATABASE, JOURNAL })
  }
  const book = async (url: string, who: string, amount: number): Promise<string> =>
    run('booking.mjs', { COORDINATORS, DATABASE, PAYMENTS: url }, who, String(amount)).outputAt(0)
  const balance = async (): Promise<number> =>
    (await pool.query("select balance from accounts where id = 'ada'")).rows[0]?.balance as number
  const states = async (): Promise<string[]> =>
    (await pool.query('select state from payments')).rows.map(({ state }) => state as string)
  const seats = async (): Promise<number> => (await pool.query('select from seats')).rowCount ?? 0

  const one = await startService(1)
  const two = await startService(2)
  await pool.query("insert into accounts values ('ada', 100)")

  expect(await book(one.url, 'ada', 40)).toBe('booked\n')
  await until('it is booked', async () => (await states()).join() === 'booked')
  expect([await balance(), await seats()]).toEqual([60, 1])

  // The seat is taken, so the database refuses, and the payment that was set aside is dropped.
  expect(await book(two.url, 'ada', 10)).toMatch(/^not booked/)
  await pool.query("delete from seats where who = 'ada'")
  expect(await book(two.url, 'ada', 1_000)).toMatch(/^not booked: .*not enough money/)
  await until('nothing is set aside', async () => !(await states()).includes('aside'))
  expect([await balance(), await seats()]).toEqual([60, 0])

  await one.process.kill()
  expect(await book(two.url, 'ada', 5)).toBe('booked\n')
  await until('it is booked', async () => (await states()).join() === 'booked,booked')
  expect([await balance(), await seats()]).toEqual([55, 1])

  expect(await two.process.kill('SIGTERM')).toBe(0)
})

test('the same service with its journal in PostgreSQL: instances without a directory, killed and replaced', {
  tags: ['slow'],
}, async () => {
  const DATABASE = (await testServers().startPostgres()).url()
  const fleet = await Fleet.start({
    size: 1,
    config: { resources: [{ name: 'flights', kind: 'postgres', url: DATABASE }] },
  })
  const COORDINATORS = fleet.addresses.join(',')
  const pool = testPool({ connectionString: DATABASE })
  const start = () => serve('payments-postgres.mjs', { COORDINATORS, CLUSTER: fleet.cluster, DATABASE })
  const book = (url: string, who: string, amount: number): Promise<string> =>
    run('booking.mjs', { COORDINATORS, DATABASE, PAYMENTS: url }, who, String(amount)).outputAt(0)
  const balance = async (): Promise<number> =>
    (await pool.query("select balance from accounts where id = 'ada'")).rows[0]?.balance as number
  const journal = async (): Promise<string> =>
    (await pool.query('select state from concordat_journal order by changed_ms')).rows.map(({ state }) => state).join()

  const one = await start()
  await pool.query("insert into accounts values ('ada', 100)")
  expect(await book(one.url, 'ada', 40)).toBe('booked\n')
  await until('it is booked', async () => (await journal()) === 'committed')
  await pool.query('delete from seats')
  expect(await book(one.url, 'ada', 1_000)).toMatch(/^not booked/)
  await until('it is dropped', async () => (await journal()) === 'committed,aborted')
  await one.process.kill()
  const two = await start()
  expect(await book(two.url, 'ada', 5)).toBe('booked\n')
  await until('it is booked', async () => (await journal()) === 'committed,aborted,committed')
  expect(await balance()).toBe(55)
  expect((await pool.query('select state from payments')).rows).toEqual([{ state: 'booked' }, { state: 'booked' }])
  expect(await two.process.kill('SIGTERM')).toBe(0)
})
