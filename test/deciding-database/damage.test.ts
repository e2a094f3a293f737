// @module-tag slow
// Witness rows reveal the transactions of which a failover has lost one part. test/failover has the same under Patroni and load.
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { needsOf, testEach } from '../../lab/support/base/tags.ts'
import { type IssuerId, issueTxid, systemClock } from '../../src/base/index.ts'
import { Concordat, DECIDING_CLUSTER, type DecidingDatabaseOptions } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Finding } from '../../src/operator/doctor/index.ts'
import { startConsole } from '../gateway/shop.support.ts'
import { testPool } from '../support/fixtures.support.ts'
import { concordat as command, LONG_TIMEOUT } from '../support/program.support.ts'
import { connect, type Database, type Driver, Servers } from './deployment.support.ts'
import { copyOf } from './scenes.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const HOUR_MS = 3_600_000
let bookings = 0

/** `flights` decides in PostgreSQL, and `hotels` has witness rows. */
interface Urls {
  readonly flights: string
  readonly hotels: string
}

async function newUrls(driver: Driver = 'pg', own = servers): Promise<Urls> {
  const hotels = await own.database(driver, await (driver === 'pg' ? own.preparing() : own.deciding(driver)))
  return { flights: await own.database('pg', await own.deciding('pg')), hotels }
}

function hotelsAt(url: string, witness: boolean | string): Pick<Database, 'resource' | 'query'> {
  if (url.startsWith('mysql')) return connect('MariaDB', url, 'hotels')
  const resource = postgres(testPool({ connectionString: url }), { name: 'hotels', witness })
  return { resource, query: async (sql) => (await resource.query(sql)).rows }
}

type Options = Partial<DecidingDatabaseOptions> & { readonly witness?: boolean | string; readonly aheadMs?: number }

/** It has no logger. */
function replica(urls: Urls, { witness = true, aheadMs = 0, ...options }: Options = {}) {
  const [flights, hotels] = [connect('pg', urls.flights, 'flights'), hotelsAt(urls.hotels, witness)]
  const clock = { ...systemClock, wallMs: () => Date.now() + aheadMs }
  const all = { decideIn: flights.resource, resources: [hotels.resource], create: true, timeoutMs: 600_000, ...options }
  const concordat = new Concordat(all, undefined, { clock })
  onTestFinished(() => concordat.close())
  const run = (inHotels: string, inFlights?: string): Promise<string> =>
    concordat.transaction({ attempts: 100 }, async ({ txid }) => {
      await hotels.query(inHotels)
      if (inFlights !== undefined) await flights.query(inFlights)
      return txid
    })
  const insert = (): string => `INSERT INTO bookings (id) VALUES (${++bookings})`
  const book = async (count: number): Promise<string[]> =>
    (await Promise.all(Array.from({ length: count }, () => run(insert(), insert())))).sort()
  const problems = async () => (await concordat.resolve()).problems
  return { concordat, flights, hotels, run, insert, book, problems }
}

const flagsOf = ({ flights, hotels }: Urls) => [
  ...['--decide-in', `flights=${flights}`, '--resources', `hotels=${hotels}`, ...LONG_TIMEOUT],
]

/** The txids of the doctor's findings that name any. */
async function named(urls: Urls, ...flags: string[]): Promise<Record<string, readonly string[]>> {
  const findings: Finding[] = JSON.parse(
    (await command(['doctor', ...flagsOf(urls), ...flags, '--json'])).stdout,
  ).findings
  return Object.fromEntries(findings.flatMap(({ level, what, txids }) => (txids ? [[`${level} ${what}`, txids]] : [])))
}

function processWarnings(): readonly string[] {
  const warnings: string[] = []
  const listener = ({ message }: Error): void => void warnings.push(message)
  process.on('warning', listener)
  onTestFinished(() => void process.off('warning', listener))
  return warnings
}

async function count({ query }: Pick<Database, 'query'>, table: string): Promise<number> {
  return Number((await query(`SELECT count(*) AS count FROM ${table}`))[0]?.count)
}

testEach(['MariaDB', 'MySQL'] as const, (driver) => needsOf(driver))(
  'D21: each transaction that a failover of %s has damaged is named, and then each that one of the deciding database has',
  async (driver) => {
    const own = new Servers()
    onTestFinished(() => own.close())
    const [urls, warnings] = [await newUrls(driver, own), processWarnings()]
    const first = replica(urls)
    await first.book(3)
    await first.concordat.close()
    const hotelsStandby = await copyOf(await own.deciding(driver), urls.hotels, 'promoted')
    const flightsStandby = await copyOf(await own.deciding('pg'), urls.flights, 'promoted')
    const app = replica(urls)
    const lost = await app.book(40)
    await app.run(app.insert())
    await app.run('SELECT 1', app.insert()).then((txid) => lost.push(txid))
    await app.concordat.close()
    const [onlyRead] = lost.splice(40)

    const withoutBranches = { ...urls, hotels: hotelsStandby }
    expect(await replica(withoutBranches).problems()).toMatchObject([
      { kind: 'damaged', resource: 'hotels', txids: lost },
    ])
    await expect.poll(() => warnings.join()).toContain(`repair the data of: ${lost.join(', ')}`)
    expect(await named(withoutBranches)).toEqual({
      'error branchesLost': lost,
      'warning commitsInconclusive': [onlyRead],
    })

    // The standby has no claim of that process, so it might be another application.
    const withoutDecisions = { ...urls, flights: flightsStandby }
    expect(await named(withoutDecisions)).toEqual({ 'warning commitsForeign': [...lost, onlyRead] })
    await connect('pg', urls.flights, 'flights').query(
      `DELETE FROM concordat_decision WHERE txid IN ('${lost.join("', '")}')`,
    )
    expect(await replica(urls).problems()).toMatchObject([{ kind: 'damaged', resource: 'flights', txids: lost }])
    expect(await named(urls)).toEqual({ 'error commitsLost': lost })
    const { stdout } = await command(['doctor', ...flagsOf(urls)])
    expect(lost.filter((txid) => !stdout.includes(txid))).toEqual([])
  },
)

describe('the clean-up', () => {
  test('reports damage that nobody has noticed, before it deletes the evidence', async () => {
    const urls = await newUrls()
    const { book, flights, hotels, concordat } = replica(urls)
    const [, branchLost, decisionLost] = await book(4)
    await concordat.close()
    await hotels.query(`DELETE FROM concordat_witness WHERE gid LIKE '%${branchLost}%'`)
    await flights.query(`DELETE FROM concordat_decision WHERE txid = '${decisionLost}'`)
    expect(await replica(urls, { aheadMs: 2 * HOUR_MS }).concordat.resolve()).toMatchObject({
      deleted: 3,
      problems: [
        { kind: 'damaged', resource: 'hotels', txids: [branchLost] },
        { kind: 'damaged', resource: 'flights', txids: [decisionLost] },
      ],
    })
    expect(await hotels.query(`SELECT gid FROM concordat_witness WHERE length(gid) > 36`)).toEqual([])
  })

  test('keeps all rows while row-level security hides witness rows, and nobody takes those for lost', async () => {
    const urls = await newUrls()
    const { book, flights, hotels, concordat } = replica(urls)
    const [txid] = await book(2)
    await concordat.close()
    await hotels.query(
      'CREATE USER tenant; GRANT ALL ON concordat_witness TO tenant; ALTER TABLE concordat_witness ENABLE ROW LEVEL SECURITY',
    )
    const hidden = { ...urls, hotels: urls.hotels.replace('postgres@', 'tenant@') }
    const later = replica(hidden, { aheadMs: 2 * HOUR_MS })
    expect(await later.problems()).toMatchObject([
      { kind: 'cleanUp', resource: 'hotels', message: expect.stringContaining('row-level security') },
    ])
    expect([await count(flights, 'concordat_decision'), await named(hidden)]).toEqual([2, {}])
    const { inDoubt } = later.hotels.resource
    const gid = `cdt_decide-in_${txid}_0` as never
    await expect(inDoubt.witnessed!([gid]), 'settle').rejects.toThrow('row-level security')
    await expect(inDoubt.witnesses!.missing([gid], ''), 'a fleet').rejects.toThrow('row-level security')
    await hotels.query('CREATE POLICY everything ON concordat_witness USING (true)')
    expect(await later.concordat.resolve()).toMatchObject({ deleted: 2, problems: [] })
  })

  test('compares a large table once for all replicas, and again while it is damaged', async () => {
    const urls = await newUrls()
    const { book, flights, hotels, concordat } = replica(urls)
    await book(1)
    await concordat.close()
    const txids = Array.from({ length: 2_500 }, (_, at) =>
      issueTxid(Date.now() - HOUR_MS / 2 + (at % 7), 1 as IssuerId, at),
    ).sort()
    const witness = (some: readonly string[]) =>
      hotels.query(`INSERT INTO concordat_witness VALUES ${some.map((txid) => `('cdt_decide-in_${txid}_0')`).join()}`)
    await flights.query(
      `INSERT INTO concordat_decision VALUES ${txids.map((txid) => `('${txid}', true, 'hotels,', 0)`).join()}`,
    )
    const lost = txids.filter((_, at) => at % 2 === 1)
    await witness(txids.filter((_, at) => at % 2 === 0))
    for (let round = 0; round < 2; round++) expect(await replica(urls).problems()).toMatchObject([{ txids: lost }])
    await witness(lost)
    expect(await replica(urls).problems()).toEqual([])
    await hotels.query(`DELETE FROM concordat_witness WHERE gid LIKE '%${lost[0]}%'`)
    expect(await replica(urls).problems(), 'no server has restarted').toEqual([])
    expect(await replica(urls, { aheadMs: 0.75 * HOUR_MS }).problems()).toMatchObject([{ txids: [lost[0]] }])
  })
})

describe('a missing witness row is no damage', () => {
  test('if the branch changed no row, is still prepared, or began before witness rows were turned on', async () => {
    const urls = await newUrls()
    const before = await replica(urls, { witness: false }).book(2)
    const { run, insert, book, flights, hotels, concordat } = replica(urls)
    await run('UPDATE bookings SET guest = 1 WHERE id < 0', insert())
    const [txid] = await book(1)
    await concordat.close()
    await hotels.query(`DELETE FROM concordat_witness WHERE gid LIKE '%${txid}%'`)
    await hotels.query(
      `BEGIN; INSERT INTO concordat_witness VALUES ('cdt_decide-in_${txid}_9'); PREPARE TRANSACTION 'cdt_decide-in_${txid}_9'`,
    )
    expect(await named(urls)).toEqual({ 'ok commitsInconclusive': before })
    expect([await replica(urls).problems(), await count(flights, 'concordat_decision')]).toEqual([[], 4])
  })

  test('if another application or an earlier release has deleted it', async () => {
    const urls = await newUrls()
    const { book, flights, hotels, concordat } = replica(urls)
    const old = await book(2)
    const other = replica({ ...urls, flights: (await newUrls()).flights }, { aheadMs: 2 * HOUR_MS })
    expect(await other.problems()).toEqual([])
    const kept = await book(1)
    await concordat.close()
    expect([await replica(urls).problems(), await named(urls)]).toEqual([[], { 'ok commitsInconclusive': old }])

    await flights.query(`UPDATE concordat_decision_meta SET watermark_ms = ${Date.now() + 1}`)
    await hotels.resource.inDoubt.forgetEvidence(DECIDING_CLUSTER, Date.now() + 1)
    expect([await replica(urls).problems(), await named(urls)]).toEqual([
      [],
      { 'warning commitsInconclusive': [...old, ...kept] },
    ])
  })

  test('if the doctor reads another table than the application writes', async () => {
    const urls = await newUrls()
    const txids = await replica(urls, { witness: 'proofs' }).book(2)
    expect([await named(urls), await named(urls, '--witness', 'proofs')]).toEqual([
      { 'warning commitsInconclusive': txids },
      {},
    ])
  })
})

test('the console finds the proof of a commit in the table of --witness', async () => {
  const urls = await newUrls()
  const { book, concordat, flights, hotels, insert } = replica(urls, { witness: 'proofs' })
  const [txid] = await book(1)
  await concordat.close()
  await flights.query('DELETE FROM concordat_decision')
  const gid = `cdt_${DECIDING_CLUSTER}_${txid}_2`
  await hotels.query(`BEGIN; ${insert()}; PREPARE TRANSACTION '${gid}'`)
  onTestFinished(async () => void (await hotels.query(`ROLLBACK PREPARED '${gid}'`)))
  const { ask } = await startConsole(...flagsOf(urls), '--witness', 'proofs')
  await expect
    .poll(async () => JSON.stringify(await ask('in-doubt')))
    .toContain('Another of its branches has committed')
})

test('a key that row-level security hides is not taken for a new one', async () => {
  const urls = await newUrls()
  const admin = replica(urls)
  let runs = 0
  const call = ({ concordat }: typeof admin) =>
    concordat.transaction({ scope: 'test', key: 'order 1' }, async () => ++runs)
  await call(admin)
  await admin.flights.query('CREATE USER keeper; GRANT ALL ON ALL TABLES IN SCHEMA public TO keeper')
  const asKeeper = () => replica({ ...urls, flights: urls.flights.replace('postgres@', 'keeper@') })
  const running = asKeeper()
  expect(await call(running)).toBe(1)
  await admin.flights.query(`ALTER TABLE concordat_key ENABLE ROW LEVEL SECURITY;
    CREATE POLICY newer ON concordat_key USING (expires_ms > ${Number.MAX_SAFE_INTEGER}) WITH CHECK (true);
    CREATE POLICY writes ON concordat_key FOR UPDATE USING (true)`)
  await expect(call(running)).rejects.toMatchObject({ code: 'KEY_TABLE_UNUSABLE' })
  const refusal = { code: 'KEY_TABLE_UNUSABLE', message: expect.stringContaining('row-level security may hide') }
  for (const each of [running, asKeeper()]) await expect(call(each)).rejects.toMatchObject(refusal)
  const warnings = processWarnings()
  await running.concordat.resolve()
  await expect.poll(() => warnings.join()).toMatch(/expired keys could not be deleted: .*row-level security/)
  await admin.flights.query('CREATE POLICY everything ON concordat_key USING (true)')
  expect([await call(running), runs]).toEqual([1, 1])
})
