// @module-tag slow
// `mysql_fdw` has no transactions: it commits each write at once.
import { pipeline } from 'node:stream/promises'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { from as copyFrom } from 'pg-copy-streams'
import postgresJs from 'postgres'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { describeEach } from '../../lab/support/base/tags.ts'
import { type Clock, systemClock } from '../../src/base/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { Concordat, outside, type Transaction } from '../../src/exports/concordat.ts'

const LOCAL = 'INSERT INTO notes VALUES (1)'
const AT_ONCE = 'INSERT INTO remote VALUES (1)'
/** The catalog does not show what it writes. */
const IN_FUNCTION = 'SELECT note()'
const TRANSACTIONAL = 'INSERT INTO far VALUES (1)'
const HIDDEN_TRANSACTIONAL = `DO $$ BEGIN EXECUTE 'IN' || '${TRANSACTIONAL.slice(2)}'; END $$`
const CREATE = "CREATE FOREIGN TABLE brief (n int) SERVER mariadb OPTIONS (dbname 'app', table_name 'notes')"

describe('mysql_fdw', { tags: ['mariadb', 'mysql-fdw'] }, () => {
  const servers = new LocalServers()
  let server: LocalServer
  let admin: pg.Pool
  let remote: mysql2.Pool

  beforeAll(async () => {
    const mariadb = await servers.startMariadb()
    // Only Debian's server has the wrapper.
    vi.stubEnv('CONCORDAT_POSTGRES', '')
    server = await servers.startPostgres().finally(() => vi.unstubAllEnvs())
    remote = mysql2.createPool(mariadb.url())
    await remote.query('CREATE TABLE notes (n int PRIMARY KEY)')
    admin = new pg.Pool({ connectionString: server.url() })
    await admin.query(`
      CREATE ROLE app LOGIN; GRANT ALL ON SCHEMA public TO app; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO public;
      CREATE EXTENSION mysql_fdw; CREATE EXTENSION postgres_fdw; CREATE TABLE notes (n int);
      CREATE SERVER mariadb FOREIGN DATA WRAPPER mysql_fdw OPTIONS (host '127.0.0.1', port '${mariadb.port}');
      CREATE SERVER own FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '${server.port}', dbname 'postgres');
      GRANT USAGE ON FOREIGN SERVER mariadb TO app;
      CREATE USER MAPPING FOR public SERVER mariadb OPTIONS (username 'root', password '');
      CREATE USER MAPPING FOR public SERVER own OPTIONS (user 'app', password_required 'false');
      CREATE FOREIGN TABLE remote (n int) SERVER mariadb OPTIONS (dbname 'app', table_name 'notes');
      CREATE FOREIGN TABLE far (n int) SERVER own OPTIONS (table_name 'notes');
      CREATE SCHEMA legacy; GRANT USAGE ON SCHEMA legacy TO app;
      CREATE FOREIGN TABLE legacy.notes (n int) SERVER mariadb OPTIONS (dbname 'app', table_name 'notes');
      CREATE FUNCTION note() RETURNS void LANGUAGE plpgsql AS $$ BEGIN EXECUTE 'IN' || '${AT_ONCE.slice(2)}'; END $$;
      CREATE FUNCTION record() RETURNS void LANGUAGE sql AS '${AT_ONCE}';
      CREATE FUNCTION forward() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM record(); RETURN NULL; END';
      CREATE TABLE audited (n int); CREATE TRIGGER audit AFTER DELETE ON audited EXECUTE FUNCTION forward();
      CREATE VIEW front AS SELECT * FROM remote; CREATE TABLE shards (n int) PARTITION BY LIST (n);
      CREATE FOREIGN TABLE shard PARTITION OF shards DEFAULT SERVER mariadb OPTIONS (dbname 'app', table_name 'notes');
      CREATE FUNCTION mirror() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM note(); RETURN NULL; END';
      CREATE TABLE mirrored (n int); CREATE TRIGGER mirror AFTER INSERT ON mirrored FOR EACH ROW EXECUTE FUNCTION mirror();
      CREATE TABLE later (n int); CREATE TABLE once (n int UNIQUE INITIALLY DEFERRED);
      CREATE CONSTRAINT TRIGGER mirror AFTER INSERT ON later INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION mirror()`)
  })
  afterEach(() => Promise.all([admin.query('DELETE FROM notes'), remote.query('DELETE FROM notes')]))
  afterAll(async () => {
    await Promise.all([admin?.end(), remote?.end()])
    await servers.close()
  })

  const counts = async () => ({
    local: (await admin.query('SELECT FROM notes')).rowCount,
    remote: (await remote.query<mysql2.RowDataPacket[]>('SELECT n FROM notes'))[0].length,
  })

  function connect(driver: string, name: string, clock?: Clock) {
    const url = server.url().replace('postgres@', 'app@')
    const pool = driver === 'pg' ? new pg.Pool({ connectionString: url }) : postgresJs(url, { onnotice() {} })
    onTestFinished(() => pool.end())
    const database = postgres(pool, { name, ...(clock && { clock }) })
    const send = (sql: string) => ('unsafe' in database.pool ? database.pool.unsafe(sql) : database.pool.query(sql))
    return { database, send }
  }

  describe.each(['pg', 'postgres.js'])('with %s', (driver) => {
    // With postgres.js, CI tries one role that commits in one phase, and one that prepares.
    const tagsOf = (_: string, index: number) => (driver === 'pg' || index < 2 ? [] : ['long'])
    describeEach(['the deciding branch', 'a prepared branch', 'the only branch', 'the home of a key'], tagsOf)(
      '%s',
      (role) => {
        function run(...statements: string[]) {
          const [shop, other] = [connect(driver, 'shop'), connect(driver, 'other')]
          const decideIn = (role === 'a prepared branch' ? other : shop).database
          const resources = [shop.database, other.database]
          const concordat = new Concordat({ decideIn, resources, create: true })
          onTestFinished(() => concordat.close())
          const key = role === 'the home of a key' ? crypto.randomUUID() : undefined
          return concordat.transaction({ scope: 'test', key, attempts: 3 }, async () => {
            for (const sql of statements) await shop.send(sql)
            if (role !== 'the only branch') await other.send(LOCAL)
          })
        }

        test('P10: refuses a write that names the table', async () => {
          for (const sql of [AT_ONCE, `WITH made AS (${AT_ONCE}) SELECT 1`, 'INSERT INTO legacy.notes VALUES (1)']) {
            const refusal = { code: 'UNSAFE_CALL', message: expect.stringMatching(/foreign table.*outside/) }
            await expect(run(LOCAL, sql), sql).rejects.toMatchObject(refusal)
          }
          expect(await counts()).toEqual({ local: 0, remote: 0 })
        })

        test.each([
          ['that the search path redirects', ['SET LOCAL search_path = legacy', `${LOCAL}; SELECT 1 / 0`]],
          ['that its own string redirects', [`SET LOCAL search_path = legacy; ${LOCAL}; SELECT 1 / 0`]],
          ['after an unrelated SET', ['SET LOCAL search_path = legacy', `SET LOCAL lock_timeout = 0; ${LOCAL}`]],
          ['to the second table of a TRUNCATE', ['TRUNCATE notes, remote']],
        ])('P10: refuses a write %s', async (_, statements) => {
          await remote.query('INSERT INTO notes VALUES (7)')
          await expect(run(...statements)).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
          expect(await counts()).toEqual({ local: 0, remote: 1 })
        })

        test.each([
          ['a write in a function', [LOCAL, IN_FUNCTION]],
          ['a write before a failure', [IN_FUNCTION, 'SELECT 1 / 0']],
          ['a write in a savepoint that is rolled back', ['SAVEPOINT s', IN_FUNCTION, 'ROLLBACK TO s']],
          ['a deferred write', ['INSERT INTO later VALUES (1)', 'SET CONSTRAINTS ALL IMMEDIATE', 'SELECT 1 / 0']],
          ['a write beside one through postgres_fdw', [`${HIDDEN_TRANSACTIONAL}; ${IN_FUNCTION}`]],
          [
            'a write to a table that is then dropped',
            [`${CREATE}; INSERT INTO brief VALUES (1); DROP FOREIGN TABLE brief`],
          ],
        ])('P10: reports %s as an escape', async (_, statements) => {
          await expect(run(...statements)).rejects.toMatchObject({
            code: 'BRANCH_ESCAPED',
            resources: ['shop'],
            message: expect.stringContaining('wrapper'),
          })
          expect(await counts()).toEqual({ local: 0, remote: 1 })
        })

        test('P10: reports an escape if the role may not read which wrapper a table has', async () => {
          await admin.query('REVOKE SELECT ON pg_foreign_server FROM public')
          onTestFinished(async () => void (await admin.query('GRANT SELECT ON pg_foreign_server TO public')))
          await run(LOCAL)
          await expect(run(AT_ONCE)).rejects.toMatchObject({ code: 'BRANCH_ESCAPED' })
        })

        test('aborts if nothing has stayed, and commits after a read', async () => {
          for (const sql of [TRANSACTIONAL, HIDDEN_TRANSACTIONAL, CREATE])
            await expect(run(sql), sql).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
          await run('SELECT * FROM remote', LOCAL)
          expect(await counts()).toEqual({ local: role === 'the only branch' ? 1 : 2, remote: 0 })
        })
      },
    )

    function open(clock?: Clock) {
      const { database, send } = connect(driver, driver === 'pg' ? 'shop' : 'store', clock)
      const concordat = new Concordat({ decideIn: database, resources: [database], create: true })
      onTestFinished(() => concordat.close())
      const copy = async (tx: Transaction, table: string, data: string) => {
        const sql = `COPY ${table} FROM STDIN`
        const client = (await tx.enlist(database)) as pg.PoolClient | postgresJs.Sql
        await pipeline([data], 'unsafe' in client ? await client.unsafe(sql).writable() : client.query(copyFrom(sql)))
      }
      return { concordat, send, copy }
    }

    test.each(['ROLLBACK TO s', 'an error'])('P10: reports a write by a stream before %s', async (next) => {
      const { concordat, send, copy } = open()
      const failing = concordat.transaction(async (tx) => {
        await send('SAVEPOINT s')
        await copy(tx, 'mirrored', '1\n')
        if (next === 'an error') throw new Error('planned')
        await send(next)
      })
      await expect(failing).rejects.toMatchObject({ code: 'BRANCH_ESCAPED' })
      expect(await counts()).toEqual({ local: 0, remote: 1 })
    })

    test('P10: reports a write by a last stream although a deferred constraint fails', async () => {
      const { concordat, send, copy } = open()
      const failing = concordat.transaction(async (tx) => {
        await send('INSERT INTO once VALUES (1), (1)')
        await copy(tx, 'mirrored', '1\n')
      })
      await expect(failing).rejects.toMatchObject({ code: 'BRANCH_ESCAPED' })
    })

    test('commits after streams that write to local tables', async () => {
      const { concordat, send, copy } = open()
      await concordat.transaction(async (tx) => {
        await copy(tx, 'notes', '1\n')
        await send(LOCAL)
        await copy(tx, 'notes', '2\n')
      })
      expect(await counts()).toEqual({ local: 3, remote: 0 })
    })

    test('permits a write in outside(), and a level that is set before the first query', async () => {
      const { concordat, send } = open()
      await concordat.transaction(async () => {
        await send('SET LOCAL lock_timeout = 0')
        await send('NOTIFY news')
        await send('SET TRANSACTION ISOLATION LEVEL SERIALIZABLE')
        await outside(async () => await send(AT_ONCE))
        await send(LOCAL)
      })
      expect(await counts()).toEqual({ local: 1, remote: 1 })
    })

    test('takes no snapshot before a string that sets the level and writes', async () => {
      const { concordat, send } = open()
      await concordat.transaction(async () => {
        await send('SET LOCAL lock_timeout = 0')
        await send('SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; INSERT INTO public.notes VALUES (1)')
      })
      expect(await counts()).toEqual({ local: 1, remote: 0 })
    })

    test('P10: refuses a write to a table that is newer than the transaction', async () => {
      const { concordat, send } = open()
      const failing = concordat.transaction(async () => {
        await send(LOCAL)
        await outside(() => admin.query(CREATE))
        onTestFinished(async () => void (await admin.query('DROP FOREIGN TABLE brief')))
        await send('INSERT INTO brief VALUES (1); SELECT 1 / 0')
      })
      await expect(failing).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
      expect(await counts()).toEqual({ local: 0, remote: 0 })
    })

    test('P10: refuses a function, a trigger, a view and a partition that lead to the table', async () => {
      const { concordat, send } = open()
      const run = (sql: string) => concordat.transaction(async () => await send(sql))
      const writes = [
        'SELECT record()',
        'DELETE FROM audited',
        'UPDATE front SET n = 1',
        'INSERT INTO shards VALUES (1)',
      ]
      for (const sql of writes) await expect(run(sql), sql).rejects.toThrow(/through \w+, to the foreign table/)
      await run('INSERT INTO audited SELECT n AS record FROM front')
      expect(await counts()).toEqual({ local: 0, remote: 0 })
    })

    test('P10: learns of a table that is newer than the pool', async () => {
      let aheadMs = 0
      const monotonicMs = () => systemClock.monotonicMs() + aheadMs
      const { concordat, send } = open(Object.assign(Object.create(systemClock), { monotonicMs }))
      // Only the pool's list applies after a LOCK in the same string.
      const write = () => concordat.transaction(async () => await send('LOCK notes; INSERT INTO brief VALUES (1)'))
      await expect(write()).rejects.toThrow('does not exist')
      await admin.query(CREATE)
      onTestFinished(async () => void (await admin.query('DROP FOREIGN TABLE brief')))
      aheadMs = 10_000
      await expect(write()).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
      expect(await counts()).toEqual({ local: 0, remote: 0 })
    })
  })
})
