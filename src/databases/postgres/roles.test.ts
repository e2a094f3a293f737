// @module-tag slow
import pg from 'pg'
import postgresJs from 'postgres'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { newIdentity } from '../../../lab/contracts/resource.contract.ts'
import { makeGid, parseClusterId, systemClock } from '../../base/index.ts'
import { type LocalServer, LocalServers } from '../../demo/local-databases/index.ts'
import type { Resource } from '../sql/resource.ts'
import { type PostgresSession, postgres, postgresFromUrl } from './index.ts'

const servers = new LocalServers()
let server: LocalServer
let admin: pg.Pool

beforeAll(async () => {
  server = await servers.startPostgres()
  admin = poolOf('postgres')
  await admin.query(`
    CREATE ROLE app LOGIN; CREATE ROLE tenant; CREATE ROLE other LOGIN; CREATE ROLE coordinator LOGIN;
    GRANT tenant TO app; GRANT app TO coordinator;
    CREATE TABLE t (who text DEFAULT current_user); CREATE TABLE fired (who text);
    GRANT ALL ON t, fired TO public;
    CREATE FUNCTION become(who text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN EXECUTE format('SET LOCAL ROLE %I', who); END $$;
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO fired VALUES (current_user); RETURN NULL; END $$;
    CREATE CONSTRAINT TRIGGER late AFTER INSERT ON t DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note();
    CREATE TABLE once (k int UNIQUE DEFERRABLE INITIALLY DEFERRED); GRANT ALL ON once TO public;
    CREATE TABLE concordat_witness (gid text COLLATE "C" PRIMARY KEY); GRANT ALL ON concordat_witness TO public;
  `)
})
// What an earlier test left prepared must not keep this one waiting.
beforeEach(async () => {
  for (const gid of await all('SELECT gid FROM pg_prepared_xacts')) await admin.query(`ROLLBACK PREPARED '${gid}'`)
  await admin.query('TRUNCATE t, fired')
})
afterAll(async () => {
  await admin?.end()
  await servers.close()
})

function urlOf(user: string): string {
  return server.url().replace('postgres@', `${user}@`)
}

function poolOf(user: string): pg.Pool {
  const pool = new pg.Pool({ connectionString: urlOf(user), max: 2 })
  pool.on('error', () => {})
  return pool
}

async function resolverOf(user: string) {
  const { inDoubt } = await postgresFromUrl(urlOf(user), { name: 'flights' })
  onTestFinished(() => inDoubt.close())
  return inDoubt
}

const all = async (sql: string) => (await admin.query({ text: sql, rowMode: 'array' })).rows.flat()

interface Sent {
  readonly resource: Resource<unknown>
  send(session: unknown, sql: string): Promise<unknown>
}

const drivers: Readonly<Record<string, (user: string) => Sent>> = {
  pg: (user) => {
    const pool = poolOf(user)
    onTestFinished(() => pool.end())
    return {
      resource: postgres(pool, { name: 'flights' }),
      send: (session, sql) => (session as PostgresSession<pg.Pool>).query(sql),
    }
  },
  'postgres.js': (user) => {
    const sql = postgresJs(urlOf(user), { max: 2, onnotice: () => {} })
    onTestFinished(() => sql.end({ timeout: 1 }))
    return {
      resource: postgres(sql, { name: 'flights' }) as Resource<unknown>,
      send: (session, text) => (session as postgresJs.ReservedSql).unsafe(text),
    }
  },
}

describe.each(Object.keys(drivers))('over %s', (driver) => {
  test.each([
    ['app', 'SET LOCAL ROLE tenant', 'tenant'],
    ['app', 'SET ROLE tenant', 'tenant'],
    ['app', "SELECT set_config('role', 'tenant', true)", 'tenant'],
    ['app', "SELECT become('tenant')", 'tenant'],
    ['postgres', 'SET LOCAL SESSION AUTHORIZATION app', 'app'],
    ['postgres', 'SET SESSION AUTHORIZATION app', 'app'],
    ['postgres', 'SET LOCAL SESSION AUTHORIZATION app; SET LOCAL ROLE tenant', 'tenant'],
  ])('a branch that user %s works in after %s commits, its last triggers run as %s', async (user, change, role) => {
    const { resource, send } = drivers[driver]!(user)
    const branch = await resource.begin(newIdentity())
    await send(branch.session, change)
    await send(branch.session, 'INSERT INTO t DEFAULT VALUES')
    expect(await branch.prepare()).toMatchObject({ kind: 'commit' })
    expect(await branch.commit()).toEqual({ kind: 'done' })
    expect([await all('SELECT who FROM t'), await all('SELECT who FROM fired')]).toEqual([[role], [role]])
  })

  test('a branch whose role was changed is ended by coordinators that use the application’s user', async () => {
    const { resource, send } = drivers[driver]!('app')
    const identity = newIdentity()
    const branch = await resource.begin(identity)
    await send(branch.session, 'SET LOCAL ROLE tenant')
    await send(branch.session, 'INSERT INTO t DEFAULT VALUES')
    await branch.prepare()
    await branch.handOver()
    expect(await (await resolverOf('app')).commit(identity)).toEqual({ kind: 'done' })
    expect(await all('SELECT who FROM t')).toEqual(['tenant'])
  })
})

describe('a pipelined branch', () => {
  /** Its clock is frozen, so that only the first branch sends the periodic probes. */
  async function afterFirstBranch(sql: string) {
    const pool = poolOf('app')
    onTestFinished(() => pool.end())
    const resource = postgres(pool, { name: 'flights', clock: { ...systemClock, monotonicMs: () => 0 } })
    const begin = async (text: string) => {
      const identity = newIdentity()
      const branch = await resource.begin(identity, { mayDeferBegin: true })
      await branch.session.query(text)
      await branch.session.query('INSERT INTO t DEFAULT VALUES')
      return { identity, branch, vote: await branch.prepare() }
    }
    await (await begin('SELECT 1')).branch.abort()
    return { ...(await begin(sql)), begin }
  }

  test.each([
    'SET LOCAL ROLE tenant',
    "SELECT become('tenant')",
    "INSERT INTO t SELECT 'none' FROM become('tenant') WHERE random() > 1",
  ])('belongs to the user of its pool after %s, and its last triggers run before that', async (sql) => {
    const { branch } = await afterFirstBranch(sql)
    expect(await all('SELECT owner FROM pg_prepared_xacts')).toEqual(['app'])
    expect(await branch.commit()).toEqual({ kind: 'done' })
    expect([await all('SELECT who FROM t'), await all('SELECT who FROM fired')]).toEqual([['tenant'], ['tenant']])
  })

  test('belongs to that user also where set_config is revoked', async () => {
    await admin.query('REVOKE EXECUTE ON FUNCTION set_config FROM public')
    onTestFinished(async () => void (await admin.query('GRANT EXECUTE ON FUNCTION set_config TO public')))
    const { branch, vote } = await afterFirstBranch("SELECT become('tenant')")
    expect(await all('SELECT owner FROM pg_prepared_xacts')).toEqual(['app'])
    await branch.abort()
    expect(vote, 'with its WAL position').toMatchObject({ evidence: expect.stringMatching(/^\d+@\d+ /) })
  })

  test('still prepares after set_config is revoked from a running application', async () => {
    const { branch, begin } = await afterFirstBranch('SELECT 1')
    await branch.abort()
    await admin.query('REVOKE EXECUTE ON FUNCTION set_config FROM public')
    onTestFinished(async () => void (await admin.query('GRANT EXECUTE ON FUNCTION set_config TO public')))
    const next = await begin('SELECT 1')
    await next.branch.abort()
    expect(next.vote).toMatchObject({ kind: 'commit' })
  })

  test('votes to abort if a deferred constraint fails', async () => {
    const { vote } = await afterFirstBranch('INSERT INTO once VALUES (1), (1)')
    expect(vote).toMatchObject({ kind: 'abort', cause: { code: '23505' } })
    expect(await all('SELECT gid FROM pg_prepared_xacts')).toEqual([])
  })
})

test('the role is also reset where set_config is revoked', async () => {
  await admin.query('REVOKE EXECUTE ON FUNCTION set_config FROM public')
  onTestFinished(async () => void (await admin.query('GRANT EXECUTE ON FUNCTION set_config TO public')))
  const { resource, send } = drivers.pg!('app')
  const branch = await resource.begin(newIdentity())
  await send(branch.session, 'SET LOCAL ROLE tenant; INSERT INTO t DEFAULT VALUES')
  expect(await branch.prepare()).toMatchObject({ kind: 'commit' })
  expect(await all('SELECT owner FROM pg_prepared_xacts')).toEqual(['app'])
  expect(await branch.commit()).toEqual({ kind: 'done' })
})

test('a pool whose sessions take a role when they connect keeps it, and its branches commit', async () => {
  const pool = poolOf('app')
  onTestFinished(() => pool.end())
  pool.on('connect', (client) => void client.query('SET ROLE tenant'))
  const flights = postgres(pool, { name: 'flights' })
  const branch = await flights.begin(newIdentity())
  await branch.session.query('INSERT INTO t DEFAULT VALUES')
  await branch.prepare()
  expect(await all('SELECT owner FROM pg_prepared_xacts')).toEqual(['tenant'])
  expect(await branch.commit()).toEqual({ kind: 'done' })
  expect((await pool.query('SELECT current_user AS who')).rows).toEqual([{ who: 'tenant' }])
})

test('a member of a branch’s owner can end it, and has its own role again afterwards; other users are refused', async () => {
  const identity = newIdentity()
  const { cluster, txid, branch } = identity
  const client = await admin.connect()
  await client.query('BEGIN; SET LOCAL ROLE tenant; INSERT INTO t DEFAULT VALUES')
  await client.query(`PREPARE TRANSACTION '${makeGid(cluster, txid, branch)}'`)
  client.release()
  await expect((await resolverOf('other')).commit(identity)).rejects.toMatchObject({ code: 'RESOURCE_MISCONFIGURED' })

  const pool = poolOf('coordinator')
  onTestFinished(() => pool.end())
  pool.on('connect', (client) => void client.query('SET ROLE app'))
  expect(await postgres(pool, { name: 'flights' }).inDoubt.commit(identity)).toEqual({ kind: 'done' })
  expect((await pool.query('SELECT current_user AS who')).rows).toEqual([{ who: 'app' }])
  expect(await all('SELECT who FROM t')).toEqual(['tenant'])
})

test('the first branch warns when connected coordinators could not end it', async () => {
  const warnings: string[] = []
  const listen = (warning: Error) => warnings.push(warning.message)
  process.on('warning', listen)
  onTestFinished(() => void process.off('warning', listen))
  const first = async (user: string) => {
    const { resource } = drivers.pg!(user)
    await (await resource.begin(newIdentity())).abort()
  }
  await (await resolverOf('coordinator')).list(parseClusterId('any'))
  await first('app')
  await first('other')
  await expect
    .poll(() => warnings)
    .toEqual([expect.stringMatching(/"flights".* coordinator, .* GRANT other TO coordinator/)])
})

describe('a foreign table', () => {
  beforeAll(async () => {
    const { port, pathname } = new URL(server.url())
    await admin.query(`
      CREATE EXTENSION postgres_fdw;
      CREATE SERVER own FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '${port}', dbname '${pathname.slice(1)}');
      CREATE USER MAPPING FOR public SERVER own OPTIONS (user 'app', password_required 'false');
      CREATE TABLE shards (who text) PARTITION BY LIST (who);
      CREATE FOREIGN TABLE far PARTITION OF shards DEFAULT SERVER own OPTIONS (table_name 'fired');
      GRANT ALL ON shards, far TO public;
      CREATE FUNCTION write_far() RETURNS void LANGUAGE sql AS $$ INSERT INTO shards VALUES ('Ann') $$`)
  })

  async function voteAfter({ resource, send }: Sent, sql: string, asksFirst = false): Promise<unknown> {
    const branch = await resource.begin(newIdentity())
    await send(branch.session, sql)
    const isReadOnly = asksFirst ? await branch.isReadOnly?.() : undefined
    return { isReadOnly, ...(await branch.prepare()) }
  }

  test.each(Object.keys(drivers))('P10: that a SELECT of %s has written is not committed by the vote', async (name) => {
    const driver = drivers[name]!('app')
    const refused = { kind: 'abort', cause: { code: 'UNSAFE_CALL' } }
    expect(await voteAfter(driver, "WITH made AS (INSERT INTO far VALUES ('Ann')) SELECT 1")).toMatchObject(refused)
    expect(await voteAfter(driver, 'SELECT write_far()', true)).toMatchObject({ ...refused, isReadOnly: false })
    expect(await voteAfter(driver, 'SELECT * FROM far', true)).toEqual({ kind: 'readOnly', isReadOnly: true })
    expect(await all('SELECT who FROM fired')).toEqual([])
  })

  test('can be read without SELECT ON pg_foreign_table', async () => {
    await admin.query('REVOKE SELECT ON pg_foreign_table FROM public')
    onTestFinished(async () => void (await admin.query('GRANT SELECT ON pg_foreign_table TO public')))
    expect(await voteAfter(drivers.pg!('app'), 'SELECT * FROM far')).toEqual({ kind: 'readOnly' })
  })
})
