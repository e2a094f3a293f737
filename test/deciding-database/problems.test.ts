// @module-tag slow
// What stops recovery must be reported by the application and by the operator's tools.
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { needsOf, testEach } from '../../lab/support/base/tags.ts'
import { type IssuerId, issueTxid, silentLogger, type Txid } from '../../src/base/index.ts'
import { Concordat, Decisions } from '../../src/client/index.ts'
import type { Finding } from '../../src/operator/doctor/index.ts'
import { openPage, see, visit, watchFaults } from '../gateway/browser.support.ts'
import { startConsole } from '../gateway/shop.support.ts'
import { failure, testFolder } from '../support/fixtures.support.ts'
import { concordat, LONG_TIMEOUT } from '../support/program.support.ts'
import { connect, type Deployment, Servers } from './deployment.support.ts'
import { expectSettled } from './scenes.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const TABLES = ['concordat_decision', 'concordat_decision_claim', 'concordat_decision_meta']
const storeOf = ({ flights }: Pick<Deployment, 'flights'>) =>
  flights.resource.decisionStore!({ table: TABLES[0]!, create: true })
const asUser = (url: string, username: string): string => Object.assign(new URL(url), { username }).href
let serial = 0

/** What an application leaves that dies after its decision. */
async function abandon(app: Deployment, id: number, owner?: string): Promise<Txid> {
  const issuer = ++serial as IssuerId
  const txid = issueTxid(Date.now(), issuer, 0)
  const claim = { issuer, fromMs: 0, beforeMs: Date.now() + 1 }
  await new Decisions(storeOf(app), false).claim(claim, ['flights', 'hotels'], () => true)
  await app.flights.query(`INSERT INTO concordat_decision VALUES ('${txid}', true, 'hotels', 0)`)
  await app.flights.book(id)
  const role = owner === undefined ? '' : `SET LOCAL ROLE ${owner};`
  await app.hotels.query(
    `BEGIN; ${role} INSERT INTO bookings (id) VALUES (${id}); PREPARE TRANSACTION 'cdt_decide-in_${txid}_9'`,
  )
  return txid
}

/** A user of both PostgreSQL servers that may use the tables which exist now. */
async function newUser(app: Deployment) {
  const name = `user_${++serial}`
  await storeOf(app).transact((tables) => tables.state())
  for (const { query } of [app.flights, app.hotels])
    await query(`CREATE USER ${name}; GRANT ALL ON ALL TABLES IN SCHEMA public TO ${name}`)
  const urls = { flightsUrl: asUser(app.flightsUrl, name), hotelsUrl: asUser(app.hotelsUrl, name) }
  const flags = ['--decide-in', `flights=${urls.flightsUrl}`, '--resources', `hotels=${urls.hotelsUrl}`]
  const doctor = async (): Promise<string> => {
    const { findings } = JSON.parse((await concordat(['doctor', ...flags, ...LONG_TIMEOUT, '--json'])).stdout)
    return JSON.stringify((findings as Finding[]).filter(({ level }) => level === 'error'))
  }
  return { name, urls, flags, doctor }
}

function processWarnings(): readonly string[] {
  const warnings: string[] = []
  const listener = ({ message }: Error): void => void warnings.push(message)
  process.on('warning', listener)
  onTestFinished(() => void process.off('warning', listener))
  return warnings
}

describe('row-level security', () => {
  test.each(['pg', 'postgres.js'] as const)('%s uses the tables only if every row is visible', async (driver) => {
    const app = await servers.deployment('pg')
    const { name, urls } = await newUser(app)
    const txid = await abandon(app, 1)
    const decisions = new Decisions(storeOf({ flights: connect(driver, urls.flightsUrl, 'flights') }), false)
    for (const table of TABLES) {
      for (const [isHidden, ...policies] of [
        [true],
        [false, 'USING (true)'],
        [false, `TO ${name} USING (current_user = '${name}')`],
        [false, 'USING (true)', `USING (${table}::text = '')`],
        [true, `USING (${table}::text = '')`],
        [true, "USING (current_user = 'another')"],
        [true, 'TO postgres USING (true)'],
        [true, 'FOR SELECT USING (true)'],
        [true, 'USING (true)', `AS RESTRICTIVE FOR SELECT USING (${table}::text = '')`],
      ] as const) {
        expect(await decisions.peek(txid)).toBe('committed')
        const each = (sql: (policy: string, at: number) => string): string => policies.map(sql).join(';')
        const create = each((policy, at) => `CREATE POLICY p${at} ON ${table} ${policy}`)
        await app.flights.query(`ALTER TABLE ${table} ENABLE ROW LEVEL SECURITY; ${create}`)
        const seen = await decisions.inquire(txid).catch(({ message }) => /row-level security may/.test(message))
        expect({ table, policies, seen }).toEqual({ table, policies, seen: isHidden || 'committed' })
        const drop = each((_, at) => `DROP POLICY p${at} ON ${table}`)
        await app.flights.query(`ALTER TABLE ${table} DISABLE ROW LEVEL SECURITY; ${drop}`)
      }
    }
    await app.replica().concordat.resolve()
  })
})

test('row-level security and rotated credentials are reported everywhere, until they are fixed', {
  tags: ['chromium'],
}, async () => {
  const app = await servers.deployment('pg')
  const [before, user] = [await newUser(app), await newUser(app)]
  await abandon(app, 1, before.name)
  const [warnings, page] = [processWarnings(), await openPage()]
  const faults = watchFaults(page, 'http://127.0.0.1:')
  const alterAll = (sql: (table: string) => string) => app.flights.query(TABLES.map(sql).join(';'))

  await alterAll((table) => `REVOKE ALL ON ${table} FROM ${user.name}`)
  const { link, home } = await startConsole(...user.flags)
  await visit(page, 'denied-overview', link, /decision tables in flights can’t be read.*permission denied/)
  expect(await user.doctor()).toMatch(/tablesUnusable.*permission denied/)

  await alterAll((table) => `GRANT ALL ON ${table} TO ${user.name}; ALTER TABLE ${table} ENABLE ROW LEVEL SECURITY`)
  const { concordat: replica } = app.replica({ ...user.urls, create: false, logger: silentLogger })
  expect(await failure(replica.resolve())).toMatchObject({ code: 'DECISION_TABLES_UNUSABLE' })
  expect(warnings).toContainEqual(expect.stringMatching(/prepared branches keep their locks.*row-level security/))
  expect(replica.oldestInDoubtMs).toBeGreaterThan(0)
  expect(await user.doctor()).toMatch(/tablesUnusable.*row-level security/)
  await see(page, 'row-security-overview', 'row-level security may hide')
  await visit(page, 'row-security-transactions', `${home}/transactions`, 'row-level security may hide')

  await alterAll((table) => `CREATE POLICY concordat ON ${table} TO ${user.name} USING (true)`)
  for (let round = 0; round < 3; round++) {
    expect(await replica.resolve()).toMatchObject({
      inDoubt: [{ reason: 'unavailable' }],
      problems: [{ kind: 'finishing', resource: 'hotels', message: expect.stringContaining('GRANT') }],
    })
  }
  expect(warnings.filter((warning) => warning.includes("can't end a prepared branch"))).toHaveLength(1)
  const grant = `GRANT ${before.name} TO ${user.name}`
  await visit(page, 'rotated-overview', `${home}/`, grant)
  await visit(page, 'rotated-in-doubt', `${home}/in-doubt`, grant)
  expect(await user.doctor()).toContain(grant)

  await app.hotels.query(grant)
  await expect.poll(async () => (await replica.resolve()).problems).toEqual([])
  await expectSettled(app, [1])
  expect([replica.oldestInDoubtMs, faults]).toEqual([0, []])
})

test('a branch whose user was dropped is reported by doctor', async () => {
  const app = await servers.deployment('pg')
  const [before, user] = [await newUser(app), await newUser(app)]
  await abandon(app, 1, before.name)
  await app.hotels.query(`DROP OWNED BY ${before.name}; DROP USER ${before.name}`)
  await expect.poll(user.doctor, { interval: 2_000 }).toContain('only a superuser')
  await app.replica().concordat.resolve()
  await expectSettled(app, [1])
})

test('a user who may not run XA RECOVER is reported, although no branch is seen', {
  tags: needsOf('MySQL'),
}, async () => {
  const app = await servers.deployment('MySQL')
  await app.flights.query('CREATE USER rotated')
  await app.flights.query(`GRANT ALL ON ${new URL(app.flightsUrl).pathname.slice(1)}.* TO rotated`)
  const { concordat: replica, warnings } = app.replica({ flightsUrl: asUser(app.flightsUrl, 'rotated') })
  expect(await replica.resolve()).toMatchObject({ unavailable: ['flights'], problems: [{ kind: 'listing' }] })
  expect(warnings).toEqual([expect.stringContaining('XA_RECOVER_ADMIN')])
  await expect.poll(() => replica.oldestInDoubtMs).toBeGreaterThan(0)
})

test('an embedded coordinator without a logger says once that its user may not end a branch', async () => {
  const app = await servers.deployment('pg')
  const [before, user] = [await newUser(app), await newUser(app)]
  const options = { data: testFolder(), cluster: 'mine' }
  const old = connect('pg', before.urls.hotelsUrl, 'hotels')
  const first = await Concordat.embedded({ ...options, resources: [old.resource] })
  const txid = await first.transaction(async (tx) => tx.txid)
  await first.outcome(txid, { presumeAbort: 'always' })
  await first.close()
  await old.query(`BEGIN; INSERT INTO bookings (id) VALUES (1); PREPARE TRANSACTION 'cdt_mine_${txid}_0'`)
  const warnings = processWarnings()
  const resources = [connect('pg', user.urls.hotelsUrl, 'hotels').resource]
  await using _second = await Concordat.embedded({ ...options, resources })
  await expect.poll(() => warnings).toEqual([expect.stringMatching(/cannot settle branches in "hotels".*GRANT/)])
  await app.hotels.query(`ROLLBACK PREPARED 'cdt_mine_${txid}_0'`)
})

describe('resolve()', () => {
  testEach(['pg', 'MariaDB'] as const, (driver) => needsOf(driver))(
    'succeeds in replicas that clean up at once, and deletes thousands of claims, with %s deciding',
    async (driver) => {
      const app = await servers.deployment(driver)
      await storeOf(app).transact((tables) => tables.state())
      const all = Array.from({ length: 2_500 }, (_, at) => at)
      const rows = all.map((at) => `('${issueTxid(1_000 + at, 1 as IssuerId, 0)}', true, 'hotels', 0)`)
      await app.flights.query(`INSERT INTO concordat_decision VALUES ${rows}`)
      await app.flights.query(
        `INSERT INTO concordat_decision_claim VALUES ${all.map((at) => `(${at}, 1, 2, 'a b', 'hotels')`)}`,
      )
      await Promise.all([1, 2, 3, 4].map(() => app.replica().concordat.resolve()))
      expect([
        await app.decisions(),
        await app.flights.query('SELECT 1 FROM concordat_decision_claim WHERE from_ms = 1'),
      ]).toEqual([[], []])
    },
  )

  test('reports a lock on the tables that is never released, instead of failing', async () => {
    const app = await servers.deployment('pg')
    await storeOf(app).transact((tables) => tables.state())
    await app.flights.query(`INSERT INTO concordat_decision VALUES ('${issueTxid(1, 1 as IssuerId, 0)}', true, '', 0)`)
    const holder = connect('pg', app.flightsUrl, 'holder', 1)
    await holder.query('BEGIN; SELECT FROM concordat_decision_meta FOR UPDATE')
    const { concordat: replica } = app.replica()
    expect(await replica.resolve()).toMatchObject({ deleted: 0, problems: [{ kind: 'cleanUp' }] })
    await holder.query('COMMIT')
    expect(await replica.resolve()).toMatchObject({ deleted: 1, problems: [] })
  })
})
