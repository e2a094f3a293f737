// @module-tag slow
import pg from 'pg'
import postgresJs from 'postgres'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { describeEach } from '../../lab/support/base/tags.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { Concordat, outside } from '../../src/exports/concordat.ts'
import { startPgBouncer } from '../support/pgbouncer.support.ts'

const servers = new LocalServers()
let server: LocalServer
let admin: pg.Pool

beforeAll(async () => {
  server = await servers.startPostgres()
  admin = new pg.Pool({ connectionString: server.url() })
  const { port, pathname } = new URL(server.url())
  await admin.query(`
    CREATE ROLE app LOGIN; GRANT ALL ON SCHEMA public TO app; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO public;
    CREATE EXTENSION postgres_fdw; CREATE EXTENSION dblink;
    CREATE SERVER own FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '${port}', dbname '${pathname.slice(1)}');
    GRANT USAGE ON FOREIGN SERVER own TO app;
    CREATE USER MAPPING FOR public SERVER own OPTIONS (user 'app', password_required 'false');
    CREATE TABLE notes (n int); CREATE TABLE copied (n int); CREATE TABLE shards (n int) PARTITION BY LIST (n);
    CREATE FUNCTION copy() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO far VALUES (NEW.n); RETURN NULL; END $$;
    CREATE CONSTRAINT TRIGGER late AFTER INSERT ON copied INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION copy()`)
})
afterEach(() => admin.query('DROP FOREIGN TABLE IF EXISTS far; DELETE FROM notes'))
afterAll(async () => {
  await admin?.end()
  await servers.close()
})

const LOCAL = 'INSERT INTO notes VALUES ($1)'
const FOREIGN = 'INSERT INTO far VALUES ($1)'
const WRITES = [
  FOREIGN,
  'INSERT INTO shards VALUES ($1)',
  'INSERT INTO copied VALUES ($1)',
  `WITH made AS (${FOREIGN}) SELECT 1`,
]

const count = async () => (await admin.query('SELECT FROM notes')).rowCount
const createFar = () =>
  admin.query("CREATE FOREIGN TABLE far PARTITION OF shards DEFAULT SERVER own OPTIONS (table_name 'notes')")

async function setDefault(setting: string) {
  await admin.query(`ALTER ROLE app SET ${setting}`)
  onTestFinished(async () => void (await admin.query('ALTER ROLE app RESET ALL')))
}

function connect(driver: string, name: string, url = server.url().replace('postgres@', 'app@')) {
  const options = { onnotice() {}, prepare: new URL(url).port === new URL(server.url()).port }
  const pool = driver === 'pg' ? new pg.Pool({ connectionString: url }) : postgresJs(url, options)
  onTestFinished(() => pool.end())
  const database = postgres(pool, { name })
  const send = async (sql: string) => {
    const values = sql.includes('$1') ? [1] : []
    await ('unsafe' in database.pool ? database.pool.unsafe(sql, values) : database.pool.query(sql, values))
  }
  return { database, send }
}

describe.each(['pg', 'postgres.js'])('with %s', (driver) => {
  // With postgres.js, CI tries one role, because all of them commit in one phase.
  const tagsOf = (role: string) => (driver === 'pg' || role === 'the deciding branch' ? [] : ['long'])
  describeEach(['the only branch', 'the deciding branch', 'the home of a key'], tagsOf)('%s', (role) => {
    const others = role === 'the deciding branch' ? 1 : 0

    function open(strict: boolean, url?: string) {
      const [shop, other] = [connect(driver, 'shop', url), connect(driver, 'other')]
      const resources = [shop.database, other.database]
      const concordat = new Concordat({ decideIn: shop.database, resources, strict, create: true })
      onTestFinished(() => concordat.close())
      return (...statements: (string | (() => Promise<unknown>))[]) =>
        concordat.transaction({ key: role === 'the home of a key' ? crypto.randomUUID() : undefined }, async () => {
          for (const sql of statements) await (typeof sql === 'string' ? shop.send(sql) : sql())
          if (others > 0) await other.send(LOCAL)
        })
    }

    async function expectOnlyWritesToAbort(url?: string) {
      await admin.query('VACUUM FULL pg_foreign_table')
      const run = open(true, url)
      await run('SELECT 1')
      await createFar()
      await run('SELECT 1')
      for (const sql of WRITES) {
        await expect(run(sql), sql).rejects.toMatchObject({
          code: 'TXN_ABORTED',
          retryable: false,
          message: expect.stringMatching(/foreign table far in "shop".*outside/),
        })
      }
      expect(await count()).toBe(2 * others)
    }

    test('P10: aborts under strict if it has written to a foreign table, however new that is', () =>
      expectOnlyWritesToAbort())

    test('P10: does so behind a pooler', { tags: ['pgbouncer'] }, async () =>
      expectOnlyWritesToAbort(await startPgBouncer(server.url(), 4)),
    )

    test('P10: does so if it has dropped the table, even without statistics, but may drop a local one', async () => {
      await createFar()
      const run = open(true)
      await run('CREATE TABLE brief (n int)', 'INSERT INTO brief VALUES (1)', 'DROP TABLE brief')
      const create = "CREATE FOREIGN TABLE brief (n int) SERVER own OPTIONS (table_name 'notes')"
      const statements = [create, 'INSERT INTO brief VALUES (1)', 'DROP FOREIGN TABLE brief']
      await expect(run(...statements)).rejects.toThrow('outside')
      await setDefault('track_counts = off')
      await expect(open(true)(...statements)).rejects.toThrow('outside')
      expect(await count()).toBe(others)
    })

    test('P10: does so if the table is newer than its snapshot', async () => {
      await setDefault("default_transaction_isolation = 'repeatable read'")
      await expect(open(true)(LOCAL, createFar, FOREIGN)).rejects.toThrow('foreign table far')
      expect(await count()).toBe(0)
    })

    test('commits after a read, after a write that was rolled back, and without strict', async () => {
      await createFar()
      await open(true)(LOCAL, 'SELECT * FROM far', 'SAVEPOINT s', FOREIGN, 'ROLLBACK TO s')
      await open(false)(FOREIGN)
      expect(await count()).toBe(2 + 2 * others)
    })

    test.each(['query_to_xml', 'pg_lock_status'].map((name) => `EXECUTE ON FUNCTION ${name}`))(
      'P10: needs %s under strict, but only if there is a foreign table',
      async (privilege) => {
        const grant = async () => void (await admin.query(`GRANT ${privilege} TO public`))
        await createFar()
        const earlier = open(true)
        await earlier(LOCAL)
        await admin.query(`DROP FOREIGN TABLE far; REVOKE ${privilege} FROM public`)
        onTestFinished(grant)
        await expect(earlier(LOCAL)).rejects.toMatchObject({ code: 'TXN_ABORTED' })
        // Each pool learns of it from a failure of its own, and the first abort may not have reached the second pool.
        if (others > 0) await earlier(LOCAL).catch(() => {})
        await admin.query('DELETE FROM notes')
        await earlier(LOCAL)
        const run = open(true)
        await run(LOCAL)
        await createFar()
        await expect(run(FOREIGN)).rejects.toThrow('GRANT')
        await grant()
        await run(LOCAL)
        await expect(run(FOREIGN)).rejects.toThrow('foreign table far')
        expect(await count()).toBe(3 + 3 * others)
      },
    )
  })

  test('P10: strict does not rely on the wrapper to refuse PREPARE TRANSACTION', async () => {
    await createFar()
    const [shop, other] = [connect(driver, 'shop'), connect(driver, 'other')]
    const resources = [shop.database, other.database]
    const concordat = new Concordat({ decideIn: other.database, resources, strict: true, create: true })
    onTestFinished(() => concordat.close())
    const run = (sql: string) => concordat.transaction(() => other.send(LOCAL).then(() => shop.send(sql)))
    for (const sql of WRITES)
      await expect(run(sql), sql).rejects.toMatchObject({ code: 'TXN_ABORTED', cause: { code: 'UNSAFE_CALL' } })
    await run(LOCAL)
    expect(await count()).toBe(2)
  })

  test('statement_timeout spares the deferred triggers of a lone branch, as it does in a plain COMMIT', async () => {
    const { database, send } = connect(driver, 'shop')
    const concordat = new Concordat({ decideIn: database, resources: [database], strict: true, create: true })
    onTestFinished(() => concordat.close())
    await concordat.transaction(() =>
      send(`
      CREATE TEMP TABLE slow (n int);
      CREATE FUNCTION pg_temp.note() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN INSERT INTO notes SELECT setting::int FROM pg_settings WHERE name = 'statement_timeout'; RETURN NULL; END $$;
      CREATE CONSTRAINT TRIGGER late AFTER INSERT ON slow INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pg_temp.note();
      SET LOCAL statement_timeout = '1h'; INSERT INTO slow VALUES (1)`),
    )
    expect((await admin.query('SELECT n FROM notes')).rows).toEqual([{ n: 0 }])
  })

  test('invisible foreign writes cause a warning without strict', async () => {
    await createFar()
    await admin.query('REVOKE EXECUTE ON FUNCTION query_to_xml FROM public')
    onTestFinished(async () => void (await admin.query('GRANT EXECUTE ON FUNCTION query_to_xml TO public')))
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => warn.mockRestore())
    const { database, send } = connect(driver, driver === 'pg' ? 'hardened' : 'restricted')
    const concordat = new Concordat({ decideIn: database, resources: [database], create: true })
    await concordat.transaction(() => send(LOCAL)).finally(() => concordat.close())
    expect(warn).toHaveBeenCalledWith(expect.stringMatching(/foreign tables.*GRANT/), 'ConcordatWarning')
  })

  test('a privilege that is revoked under a running pool causes that warning too', async () => {
    await createFar()
    const [shop, reader] = [connect(driver, 'shop'), connect(driver, driver === 'pg' ? 'running' : 'started')]
    const resources = [shop.database, reader.database]
    const concordat = new Concordat({ decideIn: shop.database, resources, create: true })
    onTestFinished(() => concordat.close())
    const run = () => concordat.transaction(() => shop.send(LOCAL).then(() => reader.send('SELECT 1')))
    await run()
    await admin.query('REVOKE EXECUTE ON FUNCTION query_to_xml FROM public')
    onTestFinished(async () => void (await admin.query('GRANT EXECUTE ON FUNCTION query_to_xml TO public')))
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => warn.mockRestore())
    await expect(run()).rejects.toMatchObject({ code: 'TXN_ABORTED' })
    await run()
    expect(warn).toHaveBeenCalledWith(expect.stringMatching(/foreign tables.*GRANT/), 'ConcordatWarning')
  })

  test.each([
    'SELECT dblink_exec(ARGS)',
    'select public."dblink_exec" /* remote */ (ARGS)',
    'SELECT 1; SELECT * FROM DBLINK(ARGS) AS made (status text)',
    'DO $$ BEGIN PERFORM dblink_exec(ARGS); END $$',
  ])('P10: strict refuses %s', async (form) => {
    const sql = form.replace('ARGS', `'${server.url()}', 'INSERT INTO notes VALUES (1)'`)
    const { database, send } = connect(driver, 'shop', server.url())
    const run = (strict: boolean, work: () => Promise<void>) => {
      const concordat = new Concordat({ decideIn: database, resources: [database], strict, create: true })
      return concordat.transaction(work).finally(() => concordat.close())
    }
    await expect(run(true, () => send(sql).catch(() => {}))).rejects.toMatchObject({ cause: { code: 'UNSAFE_CALL' } })
    await run(true, () => send(`SELECT $text$${sql}$text$ AS dblink -- ${sql}`))
    expect(await count()).toBe(0)
    await run(true, () => outside(() => send(sql)))
    await run(false, () => send(sql))
    expect(await count()).toBe(2)
  })
})
