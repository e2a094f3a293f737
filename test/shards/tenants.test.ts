import mysql2 from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { Sequelize } from 'sequelize'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { describeEach, needsOf } from '../../lab/support/base/tags.ts'
import { Tenants, type TenantsOptions } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import type { LocalServer } from '../../src/demo/local-databases/index.ts'
import { connect, type Driver, isPostgres } from '../deciding-database/deployment.support.ts'
import { Relay } from '../deciding-database/relay.support.ts'
import { ages } from '../deciding-database/scenes.support.ts'
import { failure } from '../support/fixtures.support.ts'
import { startPgBouncer } from '../support/pgbouncer.support.ts'
import { claimed, decide, decisionsIn, leave, over, replica, ShardServers } from './databases.support.ts'

type Tenant = Resource<unknown> & { rows(sql: string): Promise<readonly Record<string, unknown>[]> }

const servers = new ShardServers()
afterAll(() => servers.close())

function openAt(
  driver: Driver,
  { port, user }: Pick<LocalServer, 'port' | 'user'>,
  name: string,
  database = name,
): Tenant {
  const target = { host: '127.0.0.1', port, user, database }
  if (driver === 'pg') {
    const made = postgres(
      new pg.Pool({ ...target, max: 2 }).on('error', () => {}),
      { name },
    )
    return Object.assign(made, { rows: async (sql: string) => (await made.query(sql)).rows })
  }
  if (driver === 'postgres.js') {
    const made = postgres(postgresJs({ ...target, max: 2 }), { name })
    return Object.assign(made, { rows: async (sql: string) => made.sql.unsafe(sql) })
  }
  const made = mysql(mysql2.createPool({ ...target, connectionLimit: 2 }), { name })
  return Object.assign(made, { rows: async (sql: string) => (await made.query(sql))[0] as [] })
}

let worlds = 0

/** A server with a deciding database, and tenants that no other test has. */
async function world(driver: Driver, names: readonly string[]) {
  const [server, control] = [await servers.of(driver), await servers.shard(driver, 'control')]
  const all = names.map((name) => `${name}${++worlds}`)
  const opened: string[] = []
  const tenantsOf = (options: Partial<TenantsOptions<Tenant>> = {}): Tenants<Tenant> => {
    const open = (name: string): Tenant => {
      opened.push(name)
      return openAt(driver, server, name)
    }
    const tenants = new Tenants({ servers: [control.resource], connectionsMax: 4, open, ...options })
    onTestFinished(() => tenants.close())
    return tenants
  }
  const own = tenantsOf({ servers: [], open: (name) => openAt(driver, server, name), idleMs: 1 })
  const quote = isPostgres(driver) ? '"' : '`'
  for (const name of all) {
    await control.query(`CREATE DATABASE ${quote}${name.replaceAll(quote, quote + quote)}${quote}`)
    await own.use(name, ({ rows }) => rows('CREATE TABLE bookings (id int PRIMARY KEY, guest int)'))
  }
  const idsOf = (name: string) =>
    own.use(name, async ({ rows }) => (await rows('SELECT id FROM bookings ORDER BY id')).map(({ id }) => Number(id)))
  return { server, control, names: all, opened, tenantsOf, own, idsOf }
}

async function book(tenants: Tenants<Tenant>, id: number, names: readonly string[]): Promise<void> {
  for (const name of names) await (await tenants.get(name)).rows(`INSERT INTO bookings (id) VALUES (${id})`)
}

describeEach(['pg', 'postgres.js', 'MariaDB', 'MySQL'] as const, (driver) => [
  ...needsOf(driver),
  ...(driver === 'pg' ? [] : ['slow']),
])('tenants with %s', (driver) => {
  test('more tenants than fit under the limit commit together, and their names stay text', async () => {
    const { control, names, tenantsOf, idsOf } = await world(driver, [`O'Neil "&" <b>,%41 `, 'Müller;--', 'c'])
    let [open, most] = [0, 0]
    const server = await servers.of(driver)
    const tenants = tenantsOf({
      open: (name) => openAt(driver, server, name),
      close: async (database) => {
        if (used.delete(database)) open -= 1
        await (database as unknown as { pool: { end(): Promise<void> } }).pool.end()
      },
    })
    const used = new Set<Tenant>()
    const concordat = over([control], { resources: [tenants] })
    const transfer = (id: number) =>
      concordat.transaction({ attempts: 10 }, async () => {
        for (const name of [names[id % 3]!, names[(id + 1) % 3]!]) {
          const database = await tenants.get(name)
          if (!used.has(database)) most = Math.max(most, ++open)
          used.add(database)
          await book(tenants, id, [name])
        }
      })
    await Promise.all([0, 1, 2, 3, 4, 5].map(transfer))
    expect(most).toBe(2)
    expect(await Promise.all(names.map(idsOf))).toEqual([
      [0, 2, 3, 5],
      [0, 1, 3, 4],
      [1, 2, 4, 5],
    ])
    expect(await decisionsIn(control)).toHaveLength(6)
  })

  test('a replica that has never opened a tenant ends its branches, and opens no other', async () => {
    const { control, names, opened, tenantsOf, own, idsOf } = await world(driver, ['é/a', 'unused'])
    const [committed, undecided] = [await claimed(control), await claimed(control)]
    await decide(control, committed.txid, '')
    await own.use(names[0]!, async (resource) => {
      await leave({ resource }, committed, 1)
      await leave({ resource }, undecided, 2)
    })
    const concordat = over([control], { resources: [tenantsOf()] })
    const prepared = () => control.resource.inDoubt.list(committed.cluster, { isWholeServer: true })
    await expect.poll(() => concordat.resolve().then(prepared)).toEqual([])
    expect(await idsOf(names[0]!)).toEqual([1])
    expect([...new Set(opened)]).toEqual(isPostgres(driver) ? [names[0]] : [])
  })
})

describe('tenants', { tags: ['slow'] }, () => {
  test('the commit row of a removed tenant stays, and its branch is reported until it can be opened', async () => {
    const { server, control, names, tenantsOf, idsOf } = await world('pg', ['gone', 'other'])
    const relay = await Relay.before(server.url())
    const { port } = new URL(relay.url)
    const first = tenantsOf({
      open: (name) => openAt('pg', name === names[0] ? { user: server.user, port: Number(port) } : server, name),
    })
    const held = relay.hold('COMMIT PREPARED')
    const dying = replica({ decideIn: control.resource, resources: [first] })
    const booking = dying.transaction({ attempts: 5 }, async ({ txid }) => book(first, 1, names).then(() => txid))
    const statement = await Promise.race([held, booking.then(() => held)])
    relay.isolate()
    statement.lose()
    const txid = await booking
    await dying.close()
    await ages(txid)
    let isRemoved = true
    const open = (name: string) =>
      isRemoved ? Promise.reject(new Error('no such tenant')) : openAt('pg', server, name)
    const concordat = over([control], { resources: [tenantsOf({ open })], keepMs: 1_000 })
    const problem = { kind: 'finishing', resource: names[0], message: expect.stringContaining('no such tenant') }
    expect(await concordat.resolve()).toMatchObject({ deleted: 0, problems: [problem] })
    expect(await concordat.uncommitted(txid as never, [])).toContain(names[0])
    // Nor does a replica without the tenants delete it.
    const other = connect('pg', server.url(), 'other').resource
    expect((await replica({ decideIn: control.resource, resources: [other], keepMs: 1_000 }).resolve()).deleted).toBe(0)
    isRemoved = false
    await expect.poll(() => concordat.resolve().then(() => decisionsIn(control))).toEqual([])
    expect(await Promise.all(names.map(idsOf))).toEqual([[1], [1]])
  })

  test('a tenant that recovery could not find is refused before it is used', async () => {
    const { server, control, names, tenantsOf } = await world('pg', ['a'])
    const elsewhere = await servers.of('pg', 1)
    const refusal = (open: (name: string) => Tenant, name: string) => failure(tenantsOf({ open }).use(name, () => {}))
    expect(await refusal((name) => openAt('pg', elsewhere, name), 'postgres')).toMatchObject({
      code: 'RESOURCE_MISCONFIGURED',
      message: expect.stringContaining('option servers'),
    })
    expect(await refusal((name) => openAt('pg', server, name, names[0]), 'alias')).toMatchObject({
      code: 'RESOURCE_MISCONFIGURED',
      message: expect.stringContaining('use that name'),
    })
    const [listed, unlisted] = [tenantsOf(), tenantsOf()]
    const both = over([control], { resources: [listed] }).transaction(async () => {
      await control.book(1)
      await book(unlisted, 1, names)
    })
    expect(await failure(both)).toMatchObject({ code: 'TXN_UNSUPPORTED' })
  })

  test('behind PgBouncer, a tenant belongs to the server that answers', { tags: ['pgbouncer'] }, async () => {
    const { server, control, names, tenantsOf, idsOf } = await world('pg', ['pooled'])
    const far = await servers.shard('pg', 'far', 1)
    const { port } = new URL(await startPgBouncer(server.url(names[0]), 2))
    const open = (name: string) => openAt('pg', { user: server.user, port: Number(port) }, name)
    const tenants = tenantsOf({ servers: [far.resource, control.resource], open })
    await over([far, control], { resources: [tenants] }).transaction({ attempts: 5 }, async () => {
      await far.query('SELECT 1')
      await book(tenants, 1, names)
    })
    expect([await idsOf(names[0]!), (await decisionsIn(control)).length]).toEqual([[1], 1])
  })

  test('a tenant can keep keys, and its old witness rows are deleted when it is used', {
    tags: ['mariadb'],
  }, async () => {
    const { control, names, tenantsOf, idsOf } = await world('MariaDB', ['home', 'other'])
    const tenants = tenantsOf({ idleMs: 1 })
    const concordat = over([control], { resources: [tenants], keepMs: 1_000 })
    const once = (id: number) =>
      tenants.use(names[0]!, (keyHome) =>
        concordat.transaction({ scope: 'test', key: 'k', keyHome, attempts: 5 }, ({ txid }) =>
          book(tenants, id, names).then(() => txid),
        ),
      )
    const txid = await once(1)
    expect([await once(2), await idsOf(names[1]!)]).toEqual([txid, [1]])
    const witnesses = () =>
      tenants.use(names[1]!, ({ rows }) => rows(`SELECT gid FROM concordat_witness WHERE gid LIKE 'cdt%'`))
    await expect.poll(witnesses).toEqual([])
  })

  test('P10: a get() that is not awaited aborts the transaction', async () => {
    const { control, names, tenantsOf } = await world('pg', ['late'])
    const tenants = tenantsOf()
    const half = over([control], { resources: [tenants] }).transaction(async () => {
      await control.book(1)
      void book(tenants, 1, names).catch(() => {})
    })
    expect(await failure(half)).toMatchObject({ code: 'TXN_ABORTED', reason: 'notAwaited' })
  })

  test('two Sequelize instances are not taken for one server, although their pools have the same configuration', async () => {
    const [a, b] = await Promise.all([servers.shard('pg', 'a', 0), servers.shard('pg', 'b', 1)])
    const wrap = (url: string, name: string) => {
      const sequelize = new Sequelize(url, { logging: false })
      onTestFinished(() => sequelize.close())
      return postgres(sequelize, { name })
    }
    await leave(b, await claimed(a), 1)
    const concordat = replica({ decideIn: [wrap(a.url, 'a'), wrap(b.url, 'b')] })
    await expect.poll(() => concordat.resolve().then(() => b.resource.inDoubt.list())).toEqual([])
  })

  test('without the option close, the Sequelize instance of a tenant is closed', async () => {
    const sequelize = new Sequelize((await servers.shard('pg', 'a', 0)).url, { logging: false })
    const tenants = new Tenants({ connectionsMax: 10, open: (name) => postgres(sequelize, { name }) })
    await tenants.use('a', () => sequelize.query('SELECT 1'))
    await tenants.close()
    await expect(sequelize.query('SELECT 1')).rejects.toThrow(/closed/)
  })

  test('databases of one server share a scanner, and another takes over if the first refuses connections', async () => {
    const [a, b, c] = await Promise.all(['a', 'b', 'c'].map((name) => servers.shard('pg', name, 1)))
    const first = new URL(a!.url).pathname.slice(1)
    const dead = await claimed(b!)
    await leave(c!, dead, 1)
    await b!.query(`ALTER DATABASE ${first} ALLOW_CONNECTIONS false`)
    const pool = new pg.Pool({ connectionString: `${c!.url}?application_name=idle` }).on('error', () => {})
    onTestFinished(() => pool.end())
    // The clean-up of witness rows would connect to it.
    const idle = postgres(pool, { name: 'c', witness: false })
    const concordat = replica({ decideIn: [a!.again().resource, b!.resource], resources: [idle] })
    await expect.poll(() => concordat.resolve().then(() => c!.resource.inDoubt.list())).toEqual([])
    await b!.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'idle'`)
    const sessions = () => b!.query(`SELECT 1 FROM pg_stat_activity WHERE application_name = 'idle'`)
    await expect.poll(sessions).toEqual([])
    expect(await concordat.resolve()).toMatchObject({ unavailable: ['a'] })
    expect(await sessions()).toEqual([])
  })
})

test('mistakes in the use of Tenants are refused with advice', async () => {
  const nowhere = { port: 1, user: 'none' }
  const made = (options: object) =>
    new Tenants({ connectionsMax: 4, open: (name) => openAt('pg', nowhere, name), ...options })
  const tenants = made({})
  for (const name of ['', 7, undefined, 'a\0b', '\ud800', 'x'.repeat(256)])
    await expect(tenants.use(name as string, () => {})).rejects.toThrow(/option name must be/)
  await expect(tenants.get('a')).rejects.toMatchObject({ code: 'TXN_REQUIRED' })
  await expect(made({ connectionsMax: 3 }).use('a', () => {})).rejects.toThrow(/twice the size of a pool/)
  await expect(made({ open: () => undefined }).use('a', () => {})).rejects.toThrow(/postgres\(\) or mysql\(\)/)
  await expect(made({ open: () => openAt('pg', nowhere, 'b') }).use('a', () => {})).rejects.toThrow(/with that name/)
  expect(() => replica({ decideIn: openAt('pg', nowhere, 'control'), resources: [tenants] })).toThrow(/option servers/)
  await tenants.close()
  await expect(tenants.use('a', () => {})).rejects.toMatchObject({ code: 'CONCORDAT_CLOSED' })
})
