// @module-tag search
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { needsOf, testEach } from '../../lab/support/base/tags.ts'
import { Concordat } from '../../src/client/index.ts'
import { ISOLATION_LEVELS } from '../../src/databases/sql/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { scratchFolder } from '../support/fixtures.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { type Database, type Product, startDatabase } from './database.support.ts'
import type { Order } from './dying-application.ts'
import { COMMIT } from './gate.support.ts'
import { ALL_PAIRS, type Claim, CREATE_GUARDS, claims, guardStatement, type Pair } from './manual.support.ts'
import { SCENARIOS, type Scenario } from './scenarios.support.ts'
import { Schedule, type Setting } from './schedule.support.ts'

// The table of docs/concepts/isolation.md, in both directions: a scenario shows each `yes`, and none shows a `no`.

const QUICK = [
  /^PostgreSQL,PostgreSQL serializable: (G-single|G2-item|P4)$/,
  /^PostgreSQL,MariaDB repeatable read: (fractured read|P4)$/,
  /^PostgreSQL,MariaDB read committed guarded: (OTV)$/,
]

const SETTINGS = {
  PostgreSQL: {},
  MariaDB: { innodb_lock_wait_timeout: '600', loose_innodb_snapshot_isolation: 'OFF' },
  MySQL: { innodb_lock_wait_timeout: '600' },
}

const PHASE_TWOS = ['prompt', 'late', 'cut'] as const

const APPLICATION = fileURLToPath(new URL('./dying-application.ts', import.meta.url))

const logger = { debug() {}, info() {}, warn() {}, error() {} }
const servers = new LocalServers()
const folder = scratchFolder()
const started = new Map<string, Promise<Database>>()
afterAll(async () => {
  for (const database of started.values()) await (await database).close()
  await servers.close()
  rmSync(folder, { recursive: true, force: true })
})

function databaseOf(product: Product, index: number): Promise<Database> {
  const name = `${product.toLowerCase()}${index}`
  const start = async (): Promise<Database> => {
    const database = await startDatabase(servers, product, { name }, SETTINGS[product])
    for (const sql of ['CREATE TABLE items (id int PRIMARY KEY, n int)', CREATE_GUARDS]) await database.direct(sql)
    return database
  }
  if (!started.has(name)) started.set(name, start())
  return started.get(name)!
}

const labelOf = ({ pair, level, isGuarded, anomaly }: Omit<Claim, 'canOccur'>): string =>
  `${pair} ${level}${isGuarded ? ' guarded' : ''}: ${anomaly}`

test('the table has one answer for each pair of databases, level and anomaly', () => {
  const anomalies = [...new Set(SCENARIOS.map(({ anomaly }) => anomaly))]
  const rows = ALL_PAIRS.flatMap((pair) => ISOLATION_LEVELS.map((level) => ({ pair, level })))
  const cells = rows.flatMap((row) =>
    anomalies.flatMap((anomaly) => [false, true].map((isGuarded) => labelOf({ ...row, isGuarded, anomaly }))),
  )
  expect(claims().map(labelOf).sort()).toEqual(cells.sort())
})

const isQuick = (claim: Claim): boolean => QUICK.some((cell) => cell.test(labelOf(claim)))

for (const pair of new Set(claims().map((claim) => claim.pair))) {
  // CI tries each product beside PostgreSQL.
  describe(pair.join(' and '), { tags: [...needsOf(...pair), ...(pair.includes('PostgreSQL') ? [] : ['long'])] }, () =>
    suite(pair),
  )
}

function suite([first, second]: Pair): void {
  let databases: readonly [Database, Database]
  let concordat: Concordat
  const embedded = (dataDir: string): Promise<Concordat> =>
    Concordat.embedded({
      data: dataDir,
      resources: databases.map(({ resource }) => resource),
      timeoutMs: 600_000,
      logger,
    })

  beforeAll(async () => {
    databases = await Promise.all([databaseOf(first, 0), databaseOf(second, first === second ? 1 : 0)])
    concordat = await embedded(mkdtempSync(join(folder, 'log-')))
  })
  afterAll(() => concordat?.close())

  async function guard(): Promise<void> {
    for (const { product, query } of databases) await query(guardStatement(product))
  }

  async function reset(): Promise<void> {
    for (const { direct } of databases) {
      for (const sql of ['DELETE FROM guards', 'DELETE FROM items', 'INSERT INTO items VALUES (0, 0)'])
        await direct(sql)
    }
  }

  const valueIn = async (query: Database['query']): Promise<number> =>
    Number((await query('SELECT n FROM items WHERE id = 0'))[0]?.n)

  async function shows(scenario: Scenario, setting: Setting): Promise<boolean> {
    await reset()
    const schedule = new Schedule(setting)
    const [a, b] = setting.databases
    const cast = { t1: schedule.actor(), t2: schedule.actor(), a, b }
    await scenario.steps(cast)
    await schedule.finish()
    const victims = [cast.t1, cast.t2].filter(({ isVictim }) => isVictim)
    // Aborts must not be the only reason why the recipe shows no anomaly.
    const mayAbort = setting.begin !== guard || (first === 'PostgreSQL' && !setting.isolation.includes('committed'))
    expect(victims.length).toBeLessThanOrEqual(mayAbort ? 1 : 0)
    return victims.length === 0 && scenario.hasOccurred(cast, [await valueIn(a.direct), await valueIn(b.direct)])
  }

  async function canBeShown({ anomaly, level: isolation, isGuarded, canOccur }: Claim): Promise<boolean> {
    const begin = isGuarded ? guard : async () => {}
    const isSymmetric = first === second && !isGuarded
    const orders = isSymmetric ? [databases] : [databases, [databases[1], databases[0]] as const]
    const variants = PHASE_TWOS.flatMap((phaseTwo) => orders.map((order) => ({ phaseTwo, databases: order })))
    for (const scenario of SCENARIOS.filter((each) => each.anomaly === anomaly)) {
      // Each level and each seed takes another third of the variants in which a `no` must hold.
      const offset = SEED + ISOLATION_LEVELS.indexOf(isolation) + SCENARIOS.indexOf(scenario)
      const stride = canOccur ? 1 : amount(3, 1)
      for (const variant of variants.filter((_, index) => (offset + index) % stride === 0)) {
        if (await shows(scenario, { concordat, isolation, begin, ...variant })) return true
      }
    }
    return false
  }

  for (const claim of claims().filter(({ pair }) => pair[0] === first && pair[1] === second)) {
    const { anomaly, canOccur, level, isGuarded } = claim
    test(`${anomaly} ${canOccur ? 'can' : 'does not'} occur at ${level}${isGuarded ? ' with guard rows' : ''}`, {
      tags: isQuick(claim) ? [] : ['slow'],
    }, async () => {
      expect(await canBeShown(claim)).toBe(canOccur)
    })
  }

  if (first !== second)
    testEach([0, 1], () => ['slow'])(
      'guard rows hold after the application is killed before its commit in database %i, and that database crashes',
      async (index) => {
        await reset()
        const [late, early] = [databases[index]!, databases[1 - index]!]
        const order: Order = {
          dataDir: mkdtempSync(join(folder, 'log-')),
          databases: databases.map(({ product, resource, url }) => ({
            name: resource.name,
            url,
            statements: [guardStatement(product), 'UPDATE items SET n = 1'],
          })),
        }
        late.gate.hold(COMMIT)
        const application = TestProcess.ordered(APPLICATION, order)
        await expect.poll(async () => late.gate.isHolding && (await valueIn(early.direct)) === 1).toBe(true)
        await application.kill()
        await late.server.kill()
        late.gate.dropHeld()
        late.gate.open()
        await late.server.restart()
        await expect.poll(() => valueIn(late.direct), { message: 'without a guard the read is fractured' }).toBe(0)

        const reading = concordat.transaction({ attempts: 30 }, async () => {
          await guard()
          return [await valueIn(early.query), await valueIn(late.query)]
        })
        await expect.poll(() => late.lockWaits()).toBe(1)
        const successor = await embedded(order.dataDir)
        onTestFinished(() => successor.close())
        expect(await reading).toEqual([1, 1])
      },
    )
}
