// @module-tag slow
import pg from 'pg'
import postgresJs from 'postgres'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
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

const LEDGER = `
  CREATE TABLE payments (amount int); CREATE TABLE lines (amount int, account text); CREATE TABLE copied (n int);
  CREATE FUNCTION book() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN INSERT INTO lines VALUES (NEW.amount, 'cash'); INSERT INTO lines VALUES (-NEW.amount, 'sales'); RETURN NULL; END $$;
  CREATE FUNCTION balance() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN IF (SELECT sum(amount) FROM lines) <> 0 THEN RAISE 'unbalanced'; END IF; RETURN NULL; END $$;
  CREATE FUNCTION copy() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO far VALUES (NEW.n); RETURN NULL; END $$;
  CREATE CONSTRAINT TRIGGER book AFTER INSERT ON payments INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION book();
  CREATE CONSTRAINT TRIGGER balance AFTER INSERT ON lines INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION balance();
  CREATE CONSTRAINT TRIGGER late AFTER INSERT ON copied INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION copy();
  CREATE EXTENSION postgres_fdw;
  CREATE SERVER own FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port 'PORT', dbname 'postgres');
  CREATE USER MAPPING FOR public SERVER own OPTIONS (user 'postgres');
  CREATE FOREIGN TABLE unrelated (n int) SERVER own OPTIONS (table_name 'notes')`

const ledgerUrl = () => new URL('/ledger', server.url()).href

async function inLedger(sql: string) {
  const client = new pg.Client(ledgerUrl())
  await client.connect()
  return client.query(sql.replace('PORT', String(server.port))).finally(() => client.end())
}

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

    function open(url?: string) {
      const [shop, other] = [connect(driver, 'shop', url), connect(driver, 'other')]
      const resources = [shop.database, other.database]
      const concordat = new Concordat({ decideIn: shop.database, resources, create: true })
      onTestFinished(() => concordat.close())
      return (...statements: (string | (() => Promise<unknown>))[]) =>
        concordat.transaction(
          { scope: 'test', key: role === 'the home of a key' ? crypto.randomUUID() : undefined },
          async () => {
            for (const sql of statements) await (typeof sql === 'string' ? shop.send(sql) : outside(sql))
            if (others > 0) await other.send(LOCAL)
          },
        )
    }

    async function expectOnlyWritesToAbort(url?: string) {
      await admin.query('VACUUM FULL pg_foreign_table')
      const run = open(url)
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

    test('P10: aborts if it has written to a foreign table, however new that is', () => expectOnlyWritesToAbort())

    test('P10: does so behind a pooler', { tags: ['pgbouncer'] }, async () =>
      expectOnlyWritesToAbort(await startPgBouncer(server.url(), 4)),
    )

    test('P10: does so if it has dropped the table, even without statistics, but may drop a local one', async () => {
      await createFar()
      const run = open()
      await run('CREATE TABLE brief (n int)', 'INSERT INTO brief VALUES (1)', 'DROP TABLE brief')
      const create = "CREATE FOREIGN TABLE brief (n int) SERVER own OPTIONS (table_name 'notes')"
      const statements = [create, 'INSERT INTO brief VALUES (1)', 'DROP FOREIGN TABLE brief']
      await expect(run(...statements)).rejects.toThrow('outside')
      await setDefault('track_counts = off')
      await expect(open()(...statements)).rejects.toThrow('outside')
      expect(await count()).toBe(others)
    })

    test('P10: does so if the table is newer than its snapshot', async () => {
      await setDefault("default_transaction_isolation = 'repeatable read'")
      await expect(open()(LOCAL, createFar, FOREIGN)).rejects.toThrow('foreign table far')
      expect(await count()).toBe(0)
    })

    test('commits after a read, and after a write that was rolled back', async () => {
      await createFar()
      await open()(LOCAL, 'SELECT * FROM far', 'SAVEPOINT s', FOREIGN, 'ROLLBACK TO s')
      expect(await count()).toBe(1 + others)
    })

    test.each(['query_to_xml', 'pg_lock_status'].map((name) => `EXECUTE ON FUNCTION ${name}`))(
      'P10: needs %s, but only if there is a foreign table',
      async (privilege) => {
        const grant = async () => void (await admin.query(`GRANT ${privilege} TO public`))
        await createFar()
        const earlier = open()
        await earlier(LOCAL)
        await admin.query(`DROP FOREIGN TABLE far; REVOKE ${privilege} FROM public`)
        onTestFinished(grant)
        await expect(earlier(LOCAL)).rejects.toMatchObject({ code: 'TXN_ABORTED' })
        // Each pool learns of it from a failure of its own, and the first abort may not have reached the second pool.
        if (others > 0) await earlier(LOCAL).catch(() => {})
        await admin.query('DELETE FROM notes')
        await earlier(LOCAL)
        const run = open()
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

  test('P10: a branch does not rely on the wrapper to refuse PREPARE TRANSACTION', async () => {
    await createFar()
    const [shop, other] = [connect(driver, 'shop'), connect(driver, 'other')]
    const resources = [shop.database, other.database]
    const concordat = new Concordat({ decideIn: other.database, resources, create: true })
    onTestFinished(() => concordat.close())
    const run = (sql: string) => concordat.transaction(() => other.send(LOCAL).then(() => shop.send(sql)))
    for (const sql of WRITES)
      await expect(run(sql), sql).rejects.toMatchObject({ code: 'TXN_ABORTED', cause: { code: 'UNSAFE_CALL' } })
    await run(LOCAL)
    expect(await count()).toBe(2)
  })

  test('statement_timeout spares the deferred triggers of a lone branch, as it does in a plain COMMIT', async () => {
    const { database, send } = connect(driver, 'shop')
    const concordat = new Concordat({ decideIn: database, resources: [database], create: true })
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

  describe('chained deferred triggers', () => {
    beforeAll(async () => {
      await admin.query('CREATE DATABASE ledger')
      await inLedger(LEDGER)
    })
    afterAll(async () => void (await admin.query('DROP DATABASE ledger WITH (FORCE)')))

    function open(role: string) {
      const [ledger, other] = [connect(driver, 'ledger', ledgerUrl()), connect(driver, 'other')]
      const decideIn = (role === 'a prepared branch' ? other : ledger).database
      const concordat = new Concordat({ decideIn, resources: [ledger.database, other.database], create: true })
      onTestFinished(() => concordat.close())
      return (sql: string) =>
        concordat.transaction(
          { scope: 'test', key: role === 'the home of a key' ? crypto.randomUUID() : undefined },
          async () => {
            await ledger.send(sql)
            if (role !== 'the only branch') await other.send(LOCAL)
          },
        )
    }

    test.each(['the only branch', 'the deciding branch', 'a prepared branch', 'the home of a key'])(
      'are checked together at the end of %s, also beside a foreign table',
      async (role) => {
        const run = open(role)
        await run('INSERT INTO payments VALUES ($1)')
        await expect(run("INSERT INTO lines VALUES ($1, 'lone')")).rejects.toMatchObject({ cause: { code: 'P0001' } })
        expect((await inLedger('DELETE FROM lines')).rowCount).toBe(2)
      },
    )

    test('P10: do not hide a write to a foreign table that is newer than the survey', async () => {
      const run = open('the only branch')
      await run('INSERT INTO payments VALUES ($1)')
      await inLedger("CREATE FOREIGN TABLE far (n int) SERVER own OPTIONS (table_name 'notes')")
      await expect(run('INSERT INTO copied VALUES ($1)')).rejects.toMatchObject({ cause: { code: 'UNSAFE_CALL' } })
      expect(await count()).toBe(0)
    })
  })

  test.each([
    'SELECT dblink_exec(ARGS)',
    'select public."dblink_exec" /* remote */ (ARGS)',
    'SELECT 1; SELECT * FROM DBLINK(ARGS) AS made (status text)',
    'DO $$ BEGIN PERFORM dblink_exec(ARGS); END $$',
  ])('P10: refuses %s', async (form) => {
    const sql = form.replace('ARGS', `'${server.url()}', 'INSERT INTO notes VALUES (1)'`)
    const { database, send } = connect(driver, 'shop', server.url())
    const run = (work: () => Promise<void>) => {
      const concordat = new Concordat({ decideIn: database, resources: [database], create: true })
      return concordat.transaction(work).finally(() => concordat.close())
    }
    await expect(run(() => send(sql).catch(() => {}))).rejects.toMatchObject({ cause: { code: 'UNSAFE_CALL' } })
    await run(() => send(`SELECT $text$${sql}$text$ AS dblink -- ${sql}`))
    expect(await count()).toBe(0)
    await run(() => outside(() => send(sql)))
    expect(await count()).toBe(1)
  })
})
