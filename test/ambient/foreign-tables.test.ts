import pg from 'pg'
import postgresJs from 'postgres'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { Concordat } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'

const servers = new LocalServers()
let server: LocalServer
let admin: pg.Pool

beforeAll(async () => {
  server = await servers.startPostgres()
  admin = new pg.Pool({ connectionString: server.url() })
  const { port, pathname } = new URL(server.url())
  await admin.query(`
    CREATE ROLE app LOGIN; GRANT ALL ON SCHEMA public TO app; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO public;
    CREATE EXTENSION postgres_fdw;
    CREATE SERVER own FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '${port}', dbname '${pathname.slice(1)}');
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

function connect(driver: string, name: string) {
  const url = server.url().replace('postgres@', 'app@')
  const pool = driver === 'pg' ? new pg.Pool({ connectionString: url }) : postgresJs(url, { onnotice() {} })
  onTestFinished(() => pool.end())
  const database = postgres(pool, { name })
  const send = async (sql: string) => {
    const values = sql.includes('$1') ? [1] : []
    await ('unsafe' in database.pool ? database.pool.unsafe(sql, values) : database.pool.query(sql, values))
  }
  return { database, send }
}

describe.each(['pg', 'postgres.js'])('with %s', (driver) => {
  describe.each(['the only branch', 'the deciding branch', 'the home of a key'])('%s', (role) => {
    const others = role === 'the deciding branch' ? 1 : 0

    function open(strict: boolean) {
      const [shop, other] = [connect(driver, 'shop'), connect(driver, 'other')]
      const resources = [shop.database, other.database]
      const concordat = new Concordat({ decideIn: shop.database, resources, strict, create: true })
      onTestFinished(() => concordat.close())
      return (...statements: string[]) =>
        concordat.transaction({ key: role === 'the home of a key' ? crypto.randomUUID() : undefined }, async () => {
          for (const sql of statements) await shop.send(sql)
          if (others > 0) await other.send(LOCAL)
        })
    }

    test('P10: aborts under strict if it has written to a foreign table, however new that is', async () => {
      await admin.query('VACUUM FULL pg_foreign_table')
      const run = open(true)
      await run('SELECT 1')
      await createFar()
      await expect(run(FOREIGN)).rejects.toMatchObject({ code: 'TXN_ABORTED', retryable: true })
      for (const sql of WRITES) {
        await expect(run(sql), sql).rejects.toMatchObject({
          code: 'TXN_ABORTED',
          retryable: false,
          message: expect.stringMatching(/foreign table far in "shop".*outside/),
        })
      }
      expect(await count()).toBe(others)
    })

    test('commits after a read, after a write that was rolled back, and without strict', async () => {
      await createFar()
      await open(true)(LOCAL, 'SELECT * FROM far', 'SAVEPOINT s', FOREIGN, 'ROLLBACK TO s')
      await open(false)(FOREIGN)
      expect(await count()).toBe(2 + 2 * others)
    })

    test.each(['SELECT ON pg_foreign_table', 'EXECUTE ON FUNCTION pg_lock_status'])(
      'P10: needs %s under strict, but only if there is a foreign table',
      async (privilege) => {
        const grant = async () => void (await admin.query(`GRANT ${privilege} TO public`))
        await createFar()
        const earlier = open(true)
        await earlier(LOCAL)
        await admin.query(`DROP FOREIGN TABLE far; REVOKE ${privilege} FROM public`)
        onTestFinished(grant)
        await expect(earlier(LOCAL)).rejects.toMatchObject({ code: 'TXN_ABORTED' })
        await earlier(LOCAL)
        const run = open(true)
        await run(LOCAL)
        await createFar()
        await expect(run(FOREIGN)).rejects.toThrow('GRANT')
        await grant()
        await run(LOCAL)
        await expect(run(FOREIGN)).rejects.toThrow('foreign table far')
        expect(await count()).toBe(4 + 4 * others)
      },
    )
  })
})
