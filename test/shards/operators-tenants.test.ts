// @module-tag search
// @module-tag slow
// The commands and the console with many databases on a server.
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { afterAll, expect, test } from 'vitest'
import { amount } from '../../lab/support/base/extent.ts'
import { silentLogger as logger } from '../../src/base/index.ts'
import { Concordat, Tenants } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { connect, type Database, Servers } from '../deciding-database/deployment.support.ts'
import { MARKUP, openPage, visit, watchFaults } from '../gateway/browser.support.ts'
import { databaseAt, JOURNAL, openShop, startConsole } from '../gateway/shop.support.ts'
import { testPool, testServers } from '../support/fixtures.support.ts'
import { claimedIn, clusterOf, commitIn, FORCED, gidOf, operatorWith, WITNESS_TABLE } from './operators.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const ODD_NAMES = [`../"é'?#%2F%\u001b[2J\n😀 `, MARKUP]

test('PostgreSQL tenants of any name are listed through their server, and touched only with --tenants', {
  tags: ['chromium'],
}, async () => {
  const server = await servers.preparing()
  const address = `${server.host}:${server.port}`
  const urls = [await servers.database('pg', server), await servers.database('pg', server)]
  const [a, b] = urls.map((url, at) => connect('pg', url, 'ab'[at]!)) as [Database, Database]
  for (const name of ODD_NAMES) await a.query(`CREATE DATABASE ${pg.escapeIdentifier(name)}`)
  const { host, port, user } = server
  const [odd, markup] = ODD_NAMES.map((database) => testPool({ host, port, user, database })) as [pg.Pool, pg.Pool]
  const [committed, foreign] = [await claimedIn([a, b]), await claimedIn([])]
  await commitIn(a, committed, [`b\0${ODD_NAMES[0]}`])
  for (const [pool, txid] of [
    [odd, committed],
    [markup, foreign],
  ] as const) {
    await pool.query('CREATE TABLE bookings (id int PRIMARY KEY)')
    await pool.query(`BEGIN; INSERT INTO bookings VALUES (1); PREPARE TRANSACTION '${gidOf('a', txid)}'`)
  }
  await odd.query(`${WITNESS_TABLE}; INSERT INTO concordat_witness VALUES ('${gidOf('a', foreign, 2)}')`)
  const waiter = odd.query('INSERT INTO bookings VALUES (1)').catch(({ code }) => code)

  const flags = ['--decide-in', `a=${urls[0]}`, '--decide-in', `b=${urls[1]}`]
  const [named, all] = [operatorWith(...flags), operatorWith(...flags, '--tenants')]
  expect(await named.json('in-doubt')).toMatchObject({ code: 0, branches: [], omitsTenants: true })
  expect(await named.refusal('settle', committed, '--yes')).toBe('1 SETTLE_NOT_PREPARED')
  await expect
    .poll(() => all.json('in-doubt'))
    .toMatchObject({
      branches: [
        { server: address, tenant: ODD_NAMES[0], verdict: 'committed', sessionCount: 1 },
        { server: address, tenant: MARKUP, verdict: 'foreign' },
      ],
      resources: [{ name: address, inDoubt: 2 }],
    })
  for (const command of ['in-doubt', 'doctor']) expect((await all.run(command)).stdout).not.toContain('\u001b')

  const [{ link, home, process }, page] = await Promise.all([startConsole(...flags, '--tenants'), openPage()])
  const faults = watchFaults(page, 'http://127.0.0.1:')
  await visit(page, 'tenants-overview', link, `${address} (all databases)`)
  await visit(page, 'tenants-in-doubt', `${home}/in-doubt`, `${address}/${MARKUP}: in doubt`)
  await visit(page, 'tenants-transaction', `${home}/transactions/${committed}`, `It wrote to a and ../"é'?#%2F%`)
  expect([await process.kill('SIGINT'), faults.filter((each) => !each.includes('ERR_CONNECTION'))]).toEqual([0, []])

  expect(await all.json('settle', committed, '--yes')).toMatchObject({ code: 0, settlements: [{ found: 'committed' }] })
  expect(await waiter, 'the row was committed').toBe('23505')
  const override = ['settle', foreign, '--without-decision', ...FORCED]
  expect(await all.refusal(...override, '--abort'), 'another tenant has the proof').toBe('2 SETTLE_AGAINST_DECISION')
  expect(await all.json(...override, '--commit')).toMatchObject({ code: 0 })
  expect((await markup.query('SELECT id FROM bookings')).rows).toEqual([{ id: 1 }])
})

test('many named PostgreSQL databases are listed through one, and a dropped one hides none', async () => {
  const server = await servers.preparing()
  const [url, ownUrl, othersUrl] = [
    await servers.database('pg', server),
    await servers.database('pg', server),
    await servers.database('pg', server),
  ]
  const [txid, others] = [await claimedIn([connect('pg', url, 'a')]), await claimedIn([])]
  await connect('pg', ownUrl, 'b').query(`BEGIN; PREPARE TRANSACTION '${gidOf('a', txid)}'`)
  await connect('pg', othersUrl, 'c').query(`BEGIN; PREPARE TRANSACTION '${gidOf('a', others)}'`)
  const dropped = Array.from({ length: 10 }, (_, at) => `gone${at}=${server.url(`gone${at}`)}`)
  const { json, problems } = operatorWith(
    '--decide-in',
    `a=${url}`,
    '--resources',
    [...dropped, `b=${ownUrl}`].join(','),
  )
  expect(await json('in-doubt')).toMatchObject({
    branches: [{ txid, resource: 'b', verdict: 'undecided' }],
    resources: [{ databases: { named: 12 }, foreign: { elsewhere: 1 } }],
  })
  const refused = (await problems()).filter(({ what }) => what === 'refused')
  expect(refused).toMatchObject([
    { subject: expect.stringContaining('gone4 and 5 more on'), databases: { length: 10 } },
  ])
  expect(await json('settle', txid, '--yes')).toMatchObject({ code: 0 })
})

test('many MariaDB databases, named or as tenants, need few connections and have few findings', {
  tags: ['mariadb'],
}, async () => {
  const count = amount(40, 100)
  const server = await testServers().startMariadb({ settings: { max_connections: '42' } })
  const { host, port, user } = server
  const names = [`é'?#%2F\`${MARKUP}`, ...Array.from({ length: count - 1 }, (_, at) => `t${at}`)]
  const a = connect('MariaDB', server.url(), 'a', 2)
  for (const name of names.map((each) => `\`${each.replaceAll('`', '``')}\``)) {
    await a.query(`CREATE DATABASE ${name}`)
    await a.query(`CREATE TABLE ${name}.bookings (id int PRIMARY KEY)`)
  }
  const tenants = new Tenants({
    servers: [a.resource],
    connectionsMax: 4,
    open: (name) => mysql(mysql2.createPool({ host, port, user, database: name, connectionLimit: 1 }), { name }),
  })
  const concordat = new Concordat({ decideIn: [a.resource], resources: [tenants], create: true, logger })
  const book = (id: number) =>
    concordat.transaction(async ({ txid }) => {
      for (const name of names.slice(0, 2)) await (await tenants.get(name)).query(`INSERT INTO bookings VALUES (${id})`)
      return txid
    })
  const [damaged] = [await book(1), await book(2)]
  await concordat.close()
  await tenants.close()
  await a.query(`DELETE FROM t0.concordat_witness WHERE gid LIKE '%${damaged}%'`)

  const resources = names.flatMap((name, at) => [
    '--resources',
    `n${at}=${server.url()}`.replace(/app$/, encodeURIComponent(name)),
  ])
  const flags = ['--decide-in', `a=${server.url()}`]
  for (const [at, more] of [['--tenants'], resources].entries()) {
    const { run, json } = operatorWith(...flags, ...more)
    const txid = await claimedIn([a], { names: ['a'] })
    const session = await mysql2.createConnection({ host, port, user, database: 't1', multipleStatements: true })
    const xid = `'cdt_${clusterOf('a')}_${txid}','1'`
    await session.query(`XA START ${xid}; INSERT INTO bookings VALUES (${at}); XA END ${xid}; XA PREPARE ${xid}`)
    await session.end()
    const gone = `SELECT 1 FROM information_schema.processlist WHERE id = ${session.threadId}`
    await expect.poll(() => a.query(gone)).toEqual([])

    expect(await json('in-doubt')).toMatchObject({
      code: 0,
      branches: [{ txid, verdict: 'undecided' }],
      resources: [{ inDoubt: 1 }],
    })
    expect(await json('settle', txid, '--yes')).toMatchObject({ code: 0, settlements: [{ found: 'aborted' }] })
    const { stdout, stderr } = await run('doctor', '--json')
    const { findings } = JSON.parse(stdout)
    expect(stderr).toContain(`Checking: 0 of ${count + 1}`)
    expect(findings.length).toBeLessThan(40)
    expect(findings).toContainEqual(
      expect.objectContaining({ what: 'version', databases: expect.objectContaining({ length: count }) }),
    )
    expect(findings).toContainEqual(expect.objectContaining({ what: 'branchesLost', txids: [damaged] }))
  }

  const shop = await openShop(databaseAt(server.url('t2'), 'shop'))
  await shop.begin('order-1', 'stuck')
  const { ask } = await startConsole(...flags, ...resources.map((each) => each.replace(/^n3=/, 'shop=')))
  await expect.poll(async () => (await ask('sagas')).stuck).toMatchObject([{ id: 'order-1' }])
  await expect
    .poll(async () => (await ask('')).places)
    .toMatchObject([{ name: expect.stringContaining(' databases)'), state: 'ok' }])
  shop.fix()
  await ask('saga/retry', { ...JOURNAL, id: 'order-1', reason: 'refunds work again' })
  await expect.poll(() => shop.stateOf('order-1')).toBe('compensated')
  expect(await a.query("SHOW GLOBAL STATUS LIKE 'Connection_errors_max_connections'")).toMatchObject([{ Value: '0' }])
})
