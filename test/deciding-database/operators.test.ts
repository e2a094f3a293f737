import pg from 'pg'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { standbyOf } from '../../lab/support/databases/standby.ts'
import { type IssuerId, issueTxid, type Txid } from '../../src/base/index.ts'
import { Decisions } from '../../src/client/index.ts'
import type { Finding } from '../../src/operator/doctor/index.ts'
import { testServers } from '../support/fixtures.support.ts'
import { concordat, LONG_TIMEOUT } from '../support/program.support.ts'
import { connect, Deployment, eachDialect, Servers } from './deployment.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const FORCED = ['--reason', 'checked by hand', '--yes']
const gidOf = (txid: string, branch = 9): string => `cdt_decide-in_${txid}_${branch}`

function operatorOf({ flightsUrl, hotelsUrl }: Pick<Deployment, 'flightsUrl' | 'hotelsUrl'>) {
  const flags = ['--decide-in', `flights=${flightsUrl}`, '--resources', `hotels=${hotelsUrl}`, ...LONG_TIMEOUT]
  const run = (...args: string[]) => concordat([...args, ...flags])
  const json = async (...args: string[]) => {
    const { code, stdout } = await run(...args, '--json')
    return { code, ...JSON.parse(stdout) }
  }
  return {
    run,
    json,
    refusal: async (...args: string[]) => json(...args).then(({ code, error }) => `${code} ${error?.code}`),
    /** The messages of the doctor's warnings and errors. */
    async problems(...args: string[]): Promise<Record<string, string>> {
      const findings: Finding[] = (await json('doctor', ...args)).findings
      const bad = findings.filter(({ level }) => level !== 'ok')
      return Object.fromEntries(bad.map(({ level, what, message }) => [`${level} ${what}`, message]))
    },
  }
}

let issuers = 0
const oldTxid = (): Txid => issueTxid(Date.now() - 120_000, ++issuers as IssuerId, 0)

/** A txid that a dead application claimed two minutes ago. No replica runs, so only the commands end branches. */
async function claimed({ flights }: Deployment, table = 'concordat_decision'): Promise<Txid> {
  const txid = oldTxid()
  const claim = { issuer: issuers as IssuerId, fromMs: 0, beforeMs: Date.now() }
  const store = flights.resource.decisionStore!({ table, create: true })
  await new Decisions(store, false).claim(claim, ['flights', 'hotels'], () => true)
  return txid
}

const commitRow = (txid: string, others = 'hotels'): string =>
  `INSERT INTO concordat_decision VALUES ('${txid}', true, '${others}', 0)`

async function witness({ hotels }: Deployment, ...gids: string[]): Promise<void> {
  await hotels.query('CREATE TABLE IF NOT EXISTS concordat_witness (gid text COLLATE "C" PRIMARY KEY)')
  await hotels.query(`INSERT INTO concordat_witness VALUES ${gids.map((gid) => `('${gid}')`).join(', ')}`)
}

eachDialect()('%s decides', (driver) => {
  test('in-doubt and outcome only read, and settle ends each transaction as the table says', async () => {
    const app = await servers.deployment(driver)
    const { run, json, refusal } = operatorOf(app)
    const [committed, undecided] = [await claimed(app), await claimed(app)]
    await app.flights.query(commitRow(committed))
    await app.leavePrepared(committed, 1)
    await app.leavePrepared(undecided, 2)

    const listing = await run('in-doubt')
    expect(listing).toMatchObject({ code: 0, stderr: '' })
    expect(listing.stdout).toMatch(new RegExp(`^${committed} +9 +hotels .* committed `, 'm'))
    expect(listing.stdout).toMatch(/^undecided: .* will be rolled back/m)
    expect(await json('outcome', gidOf(committed))).toMatchObject({ code: 0, kind: 'committed' })
    expect(await json('outcome', undecided)).toMatchObject({ code: 1, kind: 'unknown', verdict: 'undecided' })
    expect(await refusal('settle', undecided)).toBe('2 NOT_CONFIRMED')
    expect(await refusal('settle', committed, '--abort', ...FORCED)).toBe('2 SETTLE_AGAINST_DECISION')
    expect(await refusal('settle', undecided, '--commit', '--without-decision', ...FORCED)).toBe(
      '2 SETTLE_AGAINST_DECISION',
    )
    expect([await app.decisions(), await app.prepared()]).toEqual([['commit'], 2])

    expect((await run('settle', committed, '--yes')).stdout).toContain(
      `${gidOf(committed)} in hotels: committed, as decided`,
    )
    expect(await json('settle', undecided, '--yes')).toMatchObject({ code: 0, settlements: [{ found: 'aborted' }] })
    expect([await app.bookings(), await app.decisions(), await app.prepared()]).toEqual([
      [[], [1]],
      ['commit', 'abort'],
      0,
    ])
    expect(await refusal('settle', committed, '--yes')).toBe('1 SETTLE_NOT_PREPARED')
  })

  test('a transaction that is committing is left alone, whatever the flags', { tags: ['slow'] }, async () => {
    const app = await servers.deployment(driver)
    const { json, refusal } = operatorOf(app)
    const txid = await claimed(app)
    const { query } = connect(driver, app.flightsUrl, 'running', 1)
    await query('BEGIN')
    await query(commitRow(txid))
    await app.leavePrepared(txid, 1)
    for (const flags of [[], ['--abort', '--without-decision'], ['--commit', '--against-decision']])
      expect(await refusal('settle', txid, ...flags, ...FORCED)).toBe('3 SETTLE_TOO_EARLY')
    expect(await json('outcome', txid, '--settle')).toMatchObject({ kind: 'preparing' })
    await query('COMMIT')
    expect(await json('settle', txid, '--abort', '--against-decision', ...FORCED)).toMatchObject({
      code: 0,
      settlements: [{ found: 'aborted', standing: 'against', reason: 'checked by hand' }],
    })
    expect(await json('outcome', await claimed(app), '--settle')).toMatchObject({ code: 0, kind: 'aborted' })
    expect([await app.decisions(), await app.prepared()]).toEqual([['commit', 'abort'], 0])
  })

  test('P9: a foreign transaction needs an override, and its rollback is fenced', { tags: ['slow'] }, async () => {
    const app = await servers.deployment(driver)
    const { json, refusal, problems } = operatorOf(app)
    await claimed(app)
    const [txid, young] = [oldTxid(), issueTxid(Date.now() + 3_600_000, 0xffff as IssuerId, 0)]
    await app.leavePrepared(young, 3)
    expect(await refusal('settle', young, '--abort', '--without-decision', ...FORCED)).toBe('3 SETTLE_TOO_EARLY')
    await app.hotels.query(`ROLLBACK PREPARED '${gidOf(young)}'`)
    await app.leavePrepared(txid, 1)
    await app.hotels.query(`BEGIN; INSERT INTO bookings (id) VALUES (2); PREPARE TRANSACTION '${gidOf(txid, 1)}'`)
    expect((await problems())['error needsOperator']).toContain(`${txid} in hotels (foreign)`)
    expect(await json('outcome', txid, '--settle')).toMatchObject({ code: 1, verdict: 'foreign' })
    for (const flags of [[], ['--abort']])
      expect(await refusal('settle', txid, ...flags, ...FORCED)).toBe('2 SETTLE_NO_DECISION')
    expect(await refusal('settle', txid, '--abort', '--without-decision', '--yes')).toBe('2 REASON_MISSING')
    expect(await app.decisions()).toEqual([])

    expect(await json('settle', gidOf(txid), '--abort', '--without-decision', ...FORCED)).toMatchObject({ code: 0 })
    expect([await app.decisions(), await app.prepared()]).toEqual([['abort'], 1])
    expect(await refusal('settle', txid, '--commit', '--without-decision', ...FORCED)).toBe('2 SETTLE_AGAINST_DECISION')
    await json('settle', txid, '--abort', '--without-decision', ...FORCED)
    expect([await app.bookings(), await app.prepared()]).toEqual([[[], []], 0])
  })

  test('doctor finds missing tables, unknown databases and lost commits, and changes nothing', async () => {
    const app = await servers.deployment(driver)
    const { problems, json } = operatorOf(app)
    expect((await problems())['error tablesUnusable']).toContain('Check --decide-in and --table')
    await claimed(app, 'trips')
    const healthy = await json('doctor', '--table', 'trips')
    expect(healthy).toMatchObject({ code: 0, ok: true })
    expect(healthy.findings).toContainEqual(expect.objectContaining({ what: 'tables' }))

    const [kept, lost, foreign] = [await claimed(app), await claimed(app), oldTxid()]
    await app.flights.query(commitRow(kept, 'hotels,cars'))
    const deleted = issueTxid(1_000, 1 as IssuerId, 0)
    await app.flights.query('UPDATE concordat_decision_meta SET watermark_ms = 1001')
    await witness(app, ...[kept, lost, foreign, deleted].map((txid) => gidOf(txid, 0)))
    expect(await problems()).toMatchObject({
      'warning rowsNotCleaned': expect.stringContaining('"cars"'),
      'error commitsLost': expect.stringContaining(`no commit row: ${lost}.`),
      'warning commitsForeign': expect.stringContaining(`no commit row: ${foreign}.`),
    })
    expect(await app.decisions()).toEqual(['commit'])
    expect(await app.flights.query('SELECT 1 FROM concordat_decision_claim WHERE issuer = 0')).toEqual([])
  })
})

test('D15: after a failover, --trust-history lets recovery continue, unless a commit was lost', {
  tags: ['slow'],
}, async () => {
  const server = await testServers().startPostgres()
  const hotelsUrl = await servers.database('pg', await servers.preparing())
  const app = new Deployment('pg', await servers.database('pg', server), hotelsUrl)
  const { json, refusal, problems } = operatorOf(app)
  const [aborted, lost] = [await claimed(app), await claimed(app)]
  const [{ data } = {}] = await app.flights.query(`SELECT current_setting('data_directory') AS data`)
  const failOver = await standbyOf(server, String(data))
  await connect('pg', app.flightsUrl, 'flights').query(commitRow(lost))
  await witness(app, gidOf(lost, 1))
  await app.leavePrepared(aborted, 1)
  await app.leavePrepared(lost, 2)
  await failOver('takesOver')

  await expect.poll(() => json('outcome', aborted)).toMatchObject({ code: 1, verdict: 'otherHistory' })
  expect(await json('outcome', aborted, '--synchronous-failover')).toMatchObject({ verdict: 'undecided' })
  expect(await refusal('settle', lost, '--synchronous-failover', '--yes')).toBe('2 SETTLE_NO_DECISION')
  expect(await refusal('settle', lost, '--abort', '--without-decision', ...FORCED)).toBe('2 SETTLE_AGAINST_DECISION')
  expect(await json('settle', lost, '--commit', '--without-decision', ...FORCED)).toMatchObject({ code: 0 })
  expect((await problems())['error commitsLost']).toContain(lost)
  expect(await refusal('settle', '--trust-history', ...FORCED)).toBe('2 SETTLE_AGAINST_DECISION')

  await app.hotels.query('DELETE FROM concordat_witness')
  expect(await refusal('settle', '--trust-history', '--reason', 'planned')).toBe('2 NOT_CONFIRMED')
  expect(await json('in-doubt')).toMatchObject({ branches: [{ txid: aborted, verdict: 'otherHistory' }] })
  expect(await json('settle', '--trust-history', ...FORCED)).toMatchObject({ code: 0 })
  await app.replica().concordat.resolve()
  expect([await app.hotels.query('SELECT id FROM bookings'), await app.prepared()]).toEqual([[{ id: 2 }], 0])
})

test('doctor checks both kinds of servers, the user’s privileges, and every page of witness rows', {
  tags: ['slow'],
}, async () => {
  const server = await testServers().startPostgres({ settings: { max_prepared_transactions: '0', fsync: 'off' } })
  const app = new Deployment('pg', await servers.database('pg', server), await servers.database('pg', server))
  const txid = await claimed(app)
  const many = Array.from({ length: 2_500 }, (_, at) => issueTxid(Date.now() - 60_000 + (at % 7), 1 as IssuerId, at))
  await app.flights.query(many.map((each) => commitRow(each)).join(';'))
  await witness(app, ...[txid, ...many].map((each) => gidOf(each)))
  const replica = new pg.Client({ connectionString: server.url(), replication: 'true' } as pg.ClientConfig)
  await replica.on('error', () => {}).connect()
  onTestFinished(() => void replica.end().catch(() => {}))
  const { xlogpos } = (await replica.query('IDENTIFY_SYSTEM')).rows[0]
  replica.query(`START_REPLICATION PHYSICAL ${xlogpos}`).catch(() => {})

  const { json, problems } = operatorOf(app)
  const ofDeciding = async (...flags: string[]) =>
    ((await json('doctor', ...flags)).findings as Finding[])
      .filter(({ subject, level }) => subject === 'deciding database flights' && level !== 'ok')
      .map(({ level, what }) => `${level} ${what}`)
  await expect.poll(() => ofDeciding()).toEqual(['error fsyncOff', 'warning asynchronousReplicas'])
  expect(await ofDeciding('--synchronous-failover')).toContain('error asynchronousReplicas')
  expect(await problems()).toMatchObject({
    'error preparedTransactionsOff': expect.any(String),
    'error commitsLost': expect.stringContaining(`no commit row: ${txid}.`),
  })

  await app.flights.query(`CREATE ROLE app LOGIN; GRANT SELECT, INSERT, UPDATE ON ALL TABLES IN SCHEMA public TO app;
    REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC`)
  const limited = operatorOf({ ...app, flightsUrl: app.flightsUrl.replace('postgres@', 'app@') })
  expect((await limited.problems())['error tablesUnusable']).toContain('permission denied')
  await app.flights.query('GRANT DELETE ON ALL TABLES IN SCHEMA public TO app')
  expect(await limited.problems()).toHaveProperty(['warning timelineHidden'])

  const asApp = operatorOf({ ...app, hotelsUrl: app.hotelsUrl.replace('postgres@', 'app@') })
  const ofWitness = async () => Object.keys(await asApp.problems()).filter((problem) => problem.includes('witness'))
  await app.hotels.query('GRANT SELECT, INSERT ON concordat_witness TO app')
  expect(await ofWitness()).toEqual(['warning witnessUnusable'])
  await app.hotels.query('GRANT DELETE ON concordat_witness TO app; REVOKE INSERT ON concordat_witness FROM app')
  expect(await ofWitness()).toEqual(['warning witnessUnusable'])
  await app.hotels.query('GRANT INSERT ON concordat_witness TO app')
  expect(await ofWitness()).toEqual([])
  await app.hotels.query('DROP TABLE concordat_witness; REVOKE CREATE ON SCHEMA public FROM PUBLIC')
  expect(await ofWitness(), 'the user may not create the table').toEqual(['warning witnessUnusable'])
})

test('the witness rows of a real application in MariaDB raise no false alarm', {
  tags: ['slow', 'mariadb'],
}, async () => {
  const app = await servers.deployment('pg')
  const hotelsUrl = await servers.database('MariaDB', await servers.deciding('MariaDB'))
  const [{ flights }, hotels] = [app, connect('MariaDB', hotelsUrl, 'hotels')]
  const replica = app.replica({ decideIn: flights.resource, resources: [hotels.resource] }).concordat
  await replica.transaction(() => hotels.query('INSERT INTO bookings (id) VALUES (1)'))
  const txid = await replica.transaction(async (tx) => {
    for (const each of [flights, hotels]) await each.query('INSERT INTO bookings (id) VALUES (2)')
    return tx.txid
  })
  await replica.close()
  const { run, problems } = operatorOf({ ...app, hotelsUrl })
  const healthy = await run('doctor')
  expect([healthy.code, healthy.stdout]).toEqual([
    0,
    expect.stringContaining('No lost commit was found in 2 witness rows'),
  ])
  const incomplete = await concordat(['in-doubt', '--decide-in', app.flightsUrl, ...LONG_TIMEOUT])
  expect(incomplete.stdout).toContain('Applications also use hotels, where')
  await flights.query('DELETE FROM concordat_decision')
  expect((await problems())['error commitsLost']).toContain(`no commit row: ${txid}.`)

  await hotels.query('SET GLOBAL read_only = 1')
  const ofReplica = await run('in-doubt').finally(() => hotels.query('SET GLOBAL read_only = 0'))
  expect([ofReplica.code, ofReplica.stdout]).toEqual([1, expect.stringContaining('use the URL of the primary')])
})

test('while the decision tables can’t be read nothing is ended, and no output has a password', {
  tags: ['slow'],
}, async () => {
  const app = await servers.deployment('pg')
  const txid = oldTxid()
  await app.leavePrepared(txid, 1)
  onTestFinished(async () => void (await app.hotels.query(`ROLLBACK PREPARED '${gidOf(txid)}'`)))
  const flightsUrl = app.flightsUrl.replace('postgres@', 'nobody:secret@')
  const { run } = operatorOf({ ...app, flightsUrl })
  const ends = [
    [await run('in-doubt'), 1, /hotels .* unavailable/],
    [await run('settle', txid, '--abort', '--without-decision', ...FORCED), 3, /SETTLE_UNSEEN/],
    [await run('doctor'), 1, /\[refused\]/],
    [await run('outcome', txid), 2, /RESOURCE_MISCONFIGURED/],
    [await run('outcome', flightsUrl), 2, /in the place of the txid/],
    [await run('outcome', `cdt_trips_${txid}_0`), 2, /belongs to the fleet "trips"/],
    [await run('in-doubt', '--witness', 'true'), 2, /Give the name of a table/],
    [await run('in-doubt', '--database', flightsUrl), 2, /--database can't be used with --decide-in/],
    [await run('in-doubt', '--table', 'no such'), 2, /--table/],
  ] as const
  for (const [{ code, stdout, stderr }, expected, message] of ends) {
    expect([code, stdout + stderr]).toEqual([expected, expect.stringMatching(message)])
    expect(stdout + stderr).not.toContain('secret')
  }
  expect(await app.prepared()).toBe(1)
})
