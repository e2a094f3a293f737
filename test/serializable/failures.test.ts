import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { needsOf } from '../../lab/support/base/tags.ts'
import { ScriptedCoordinators } from '../../lab/support/client/scripted-coordinators.ts'
import { Concordat } from '../../src/client/index.ts'
import { helperPrefix, prepareHelper } from '../../src/databases/postgres/ordering/helper-sql.ts'
import { ABANDONED_MS } from '../../src/databases/postgres/ordering/retirement.ts'
import type { Database, Product } from '../isolation/database.support.ts'
import type { Order } from '../isolation/dying-application.ts'
import { COMMIT } from '../isolation/gate.support.ts'
import { failure, testFolder } from '../support/fixtures.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'
import { closedWithTest, helpersIn, isolation, PATIENT, sharedDatabases, valueIn } from './databases.support.ts'

const APPLICATION = fileURLToPath(new URL('../isolation/dying-application.ts', import.meta.url))

const databaseOf = sharedDatabases()

async function crash({ server }: Database): Promise<void> {
  await server.kill()
  await server.restart()
}

/** The postmaster survives, and keeps its start time. */
async function crashBackend({ direct }: Database): Promise<void> {
  const replayed = async () =>
    (await direct('SELECT pg_last_wal_replay_lsn()::text AS lsn, pg_backend_pid() AS pid'))[0]!
  const { lsn, pid } = await replayed()
  process.kill(Number(pid), 'SIGKILL')
  await until('the server has recovered', () =>
    replayed().then(
      (now) => now.lsn !== lsn,
      () => false,
    ),
  )
}

const FAULTS: readonly (readonly [Product, string, (database: Database) => Promise<void>])[] = [
  ['PostgreSQL', 'crashes', crash],
  ['PostgreSQL', 'loses a backend', crashBackend],
  ['PostgreSQL', 'fails over', failOver],
  ['MariaDB', 'crashes', crash],
  ['MySQL', 'crashes', crash],
]

/** The server replays its WAL as a standby does, and begins a new timeline. */
async function failOver({ direct, server }: Database): Promise<void> {
  const data = String((await direct('SHOW data_directory'))[0]?.data_directory)
  await direct("ALTER SYSTEM SET restore_command = 'false'")
  await server.kill()
  writeFileSync(join(data, 'recovery.signal'), '')
  await server.restart()
}

for (const [product, what, fault] of FAULTS) {
  test(`P12: write skew does not occur if ${product} ${what} while a branch that has read there is prepared`, {
    tags: ['slow', ...needsOf(product)],
  }, async () => {
    const [a, b] = await Promise.all([databaseOf(product), databaseOf('PostgreSQL', 1)])
    // No resolver must end the first transaction.
    const concordat = closedWithTest(Concordat.over(new ScriptedCoordinators(), { ...PATIENT, isolation }))
    onTestFinished(() => b.gate.open())
    const copy = (from: Database, to: Database, begun = (_txid: string): void => {}, attempts = 1) =>
      concordat.transaction({ attempts }, async ({ txid }) => {
        begun(txid)
        await to.query(`UPDATE items SET n = ${(await valueIn(from.query)) + 1} WHERE id = 0`)
      })
    const first = copy(a, b, (txid) => b.gate.hold(new RegExp(`PREPARE TRANSACTION '[^']*${txid}`)))
    await until(
      'the first is prepared in one database',
      async () => b.gate.isHolding && (await a.prepared()).length > 0,
    )
    await fault(a)

    // Until then, it meets the closed connections of the pool.
    await until('the fence refuses the second', async () => {
      const error = await failure(copy(b, a))
      expect(error).toMatchObject({ retryable: true })
      return String(error.message).includes('have lost their read locks')
    })
    // The idle process has retired the helper that the held statement needs.
    await b.resource.ordering!.admit(new AbortController().signal)
    b.gate.open()
    await first
    await copy(b, a, undefined, 100)
    expect([await valueIn(a.direct), await valueIn(b.direct)]).toEqual([2, 1])
  })
}

test('P12: the helper of a killed process stays while its branch is prepared, and then recovery retires it', {
  tags: ['slow'],
}, async () => {
  const [a, b] = await Promise.all([databaseOf('PostgreSQL'), databaseOf('PostgreSQL', 1)])
  const order: Order = {
    dataDir: testFolder(),
    isolation,
    databases: [
      { name: a.resource.name, url: a.url, statements: ['UPDATE items SET n = 1'] },
      { name: b.resource.name, url: b.url, statements: ['SELECT * FROM items'] },
    ],
  }
  b.gate.hold(COMMIT)
  const application = TestProcess.ordered(APPLICATION, order)
  await until('it commits', () => b.gate.isHolding)
  await application.kill()
  b.gate.dropHeld()
  b.gate.open()
  const young = `SELECT FROM pg_prepared_xacts WHERE prepared > now() - interval '${ABANDONED_MS} ms'`
  await until('its helpers count as abandoned', async () => (await b.direct(young)).length === 0)

  await b.resource.inDoubt.retireHelpers!()
  expect(await helpersIn(b)).toHaveLength(1)
  expect(await b.resource.inspection!.inDoubt(undefined)).toMatchObject({
    otherClusters: [{ branch: 1 }],
    foreign: { here: 1, elsewhere: 0 },
  })
  const writer = closedWithTest(new Concordat({ decideIn: b.resource, isolation, ...PATIENT }))
  expect(await failure(writer.transaction(() => b.query('UPDATE items SET n = 2')))).toMatchObject({ retryable: true })

  closedWithTest(await Concordat.embedded({ data: order.dataDir, resources: [a.resource, b.resource], ...PATIENT }))
  await until('nothing is prepared', async () => (await helpersIn(a)).length + (await helpersIn(b)).length === 0)
  await writer.transaction({ attempts: 10 }, () => b.query('UPDATE items SET n = 2'))
})

test.for([1, 2])('resolve() retires an abandoned helper, with %i databases', { tags: ['slow'] }, async (count) => {
  const [a, b] = await Promise.all([databaseOf('PostgreSQL'), databaseOf('PostgreSQL', 1)])
  const options = { decideIn: b.resource, resources: [a.resource].slice(0, count - 1), create: true, ...PATIENT }
  await new Concordat(options).transaction({ isolation, attempts: 10 }, () => valueIn(b.query))
  await until('the idle process has retired its helper', async () => (await helpersIn(b)).length === 0)
  await b.direct(prepareHelper(`${helperPrefix('1')}0123456789abcdef`))
  const job = closedWithTest(new Concordat(options))
  await until('it is retired', async () => (await job.resolve()) && (await helpersIn(b)).length === 0)
})

test('P12: a branch whose helper is gone aborts, and its next attempt commits', { tags: ['slow'] }, async () => {
  // A session that has prepared a statement does not send its text again, so the server is a new one.
  const a = await databaseOf('PostgreSQL', 2)
  const concordat = closedWithTest(new Concordat({ decideIn: a.resource, isolation, ...PATIENT }))
  onTestFinished(() => a.gate.open())
  const add = (attempts: number) => concordat.transaction({ attempts }, () => a.query('UPDATE items SET n = n + 1'))
  a.gate.hold(/LOCK public\.concordat_gate/)
  const paused = failure(add(1))
  await until('it is about to commit', () => a.gate.isHolding)
  await until('the helper is retired', async () => (await helpersIn(a)).length === 0)
  a.gate.open()
  expect(await paused).toMatchObject({ retryable: true, message: expect.stringContaining('helper transaction') })
  await add(10)
  expect(await valueIn(a.direct)).toBe(1)
})
