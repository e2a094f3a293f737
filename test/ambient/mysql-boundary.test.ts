// @module-tag slow
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { int, mysqlTable } from 'drizzle-orm/mysql-core'
import { drizzle } from 'drizzle-orm/mysql2'
import { Kysely, MysqlDialect, sql } from 'kysely'
import mysql2, { type PoolConnection, type PoolOptions, type RowDataPacket } from 'mysql2'
import type { Connection } from 'mysql2/promise'
import { Sequelize } from 'sequelize'
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { newIdentity } from '../../lab/contracts/resource.contract.ts'
import { delayWrites } from '../../lab/programs/delay-writes.ts'
import { NEVER_MS } from '../../lab/support/base/never.ts'
import { eachProduct } from '../../lab/support/databases/products.ts'
import { type Clock, type Gid, systemClock } from '../../src/base/index.ts'
import type { Concordat, Transaction } from '../../src/client/index.ts'
import { LocalDatabase } from '../../src/databases/local/local-database.ts'
import { mysqlLocalDriver } from '../../src/databases/local/mysql-local.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { Killer } from '../../src/databases/mysql/killer.ts'
import { intercept, outside, PoolWatch } from '../../src/databases/sql/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { outbox } from '../../src/exports/messages.ts'
import { mysqlSend } from '../../src/workflows/sql-tables/mysql-send.ts'
import { embeddedForAnyDatabase } from '../support/embedded.support.ts'

const SCHEMA = `
  CREATE TABLE t (id int PRIMARY KEY, n int);
  CREATE TABLE rivals (id int PRIMARY KEY, n int);
  INSERT INTO rivals VALUES (1, 0), (2, 0);
  CREATE TABLE ballast (id int);
  CREATE TABLE legacy (id int, old int) ENGINE = MyISAM;
  CREATE TABLE \`in memory\` (id int) ENGINE = MEMORY;
  CREATE DATABASE archive;
  CREATE TABLE archive.t (id int) ENGINE = MyISAM;
  CREATE TABLE archive.legacy (id int);
  CREATE TABLE audited (id int);
  CREATE TRIGGER audit AFTER INSERT ON audited FOR EACH ROW INSERT INTO legacy VALUES (1, 1);
  CREATE TABLE purged (id int);
  CREATE TRIGGER purges AFTER DELETE ON purged FOR EACH ROW BEGIN IF OLD.id > 0 THEN CALL records(); END IF; END;
  CREATE VIEW front AS SELECT * FROM legacy;
  CREATE PROCEDURE records() INSERT INTO legacy VALUES (1, 1);
  -- The catalog does not show what this one writes.
  CREATE PROCEDURE writes() BEGIN SET @sql = CONCAT('IN', 'SERT INTO legacy VALUES (1, 1)'); PREPARE s FROM @sql; EXECUTE s; END;
  CREATE PROCEDURE archive.moves() DELETE FROM t;
  CREATE FUNCTION counts() RETURNS int DETERMINISTIC BEGIN INSERT INTO legacy VALUES (1, 1); RETURN 1; END;
  CREATE FUNCTION forwards() RETURNS int DETERMINISTIC RETURN counts();
  CREATE FUNCTION totals() RETURNS int DETERMINISTIC RETURN (SELECT COUNT(*) FROM legacy);
  CREATE VIEW total AS SELECT totals() AS n;
  CREATE VIEW counted AS SELECT forwards() AS n;
  CREATE VIEW report AS SELECT * FROM counted;
  CREATE PROCEDURE begins() START TRANSACTION;
  CREATE PROCEDURE commits() COMMIT;
  CREATE PROCEDURE commits_and_fails() BEGIN COMMIT; SELECT nonsense; END;
  CREATE PROCEDURE books(fails bool) BEGIN
    DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 0;
    START TRANSACTION; INSERT INTO t (id) VALUES (1); IF fails THEN ROLLBACK; ELSE COMMIT; END IF;
  END;
  CREATE PROCEDURE hides() BEGIN DECLARE CONTINUE HANDLER FOR 1213 DO 0; UPDATE rivals SET n = n + 1 WHERE id = 2; END;
  CREATE PROCEDURE computes() BEGIN CREATE TEMPORARY TABLE sums (id int) ENGINE = MEMORY; INSERT INTO sums VALUES (1); END`

/** By default, MySQL refuses some of these cases itself. */
const PERMISSIVE = { gtid_mode: 'OFF', enforce_gtid_consistency: 'OFF', xa_detach_on_prepare: 'OFF' }

const INSERT = 'INSERT INTO t (id) VALUES (?)'
const BREAK = new Error('sold out')
const UNSAFE = { code: 'UNSAFE_CALL' }
const ESCAPED = { code: 'BRANCH_ESCAPED' }
const ignore = (): void => {}

/** It sends its first row at once, and its last one never. */
const ENDLESS = `${"SELECT REPEAT('x', 100000) UNION ALL ".repeat(3)}SELECT SLEEP(100000)`
/** An abort interrupts a statement at once, and never gives up on the server. */
const PATIENT: Clock = { ...systemClock, after: (ms, task) => systemClock.after(ms < 1_000 ? 1 : NEVER_MS, task) }

test('Sequelize is refused at startup if its version or its shape is unknown', () => {
  const url = 'mysql://127.0.0.1:1/unused'
  const newer = Object.assign(new Sequelize(url), { constructor: { version: '7.0.0' } })
  expect(() => mysql(newer, { name: 'hotels' })).toThrow('7.0.0')
  const changed = new Sequelize(url)
  Object.assign(changed.connectionManager, { destroyConnection: undefined })
  expect(() => mysql(changed, { name: 'hotels' })).toThrow('destroyConnection')
})

eachProduct((product) => {
  const servers = new LocalServers()
  let [uri, dataDir] = ['', '']
  let admin: Connection
  let concordat: Concordat
  /** For a test of the driver, which CI runs on one server. */
  const anyServer = { tags: product.name === 'MySQL' ? ['long'] : [] }

  beforeAll(async () => {
    uri = (await product.start(servers, { settings: product.name === 'MySQL' ? PERMISSIVE : {} })).url()
    admin = mysql2.createConnection({ uri, multipleStatements: true }).promise()
    // It stands for other clients, also in a transaction's callback.
    intercept(admin, 'query', (_args, send) => outside(send))
    await admin.query(SCHEMA)
    dataDir = mkdtempSync(join(tmpdir(), 'concordat-mysql-'))
    concordat = await embeddedForAnyDatabase({ data: dataDir })
  })
  beforeEach(async () => void (await admin.query('DELETE FROM t; DELETE FROM legacy')))
  afterAll(async () => {
    await concordat?.close()
    await admin?.end()
    await servers.close()
    rmSync(dataDir, { recursive: true, force: true })
  })

  test('a connection of Sequelize that is lost in a query of the wrapped pool frees its place', anyServer, async () => {
    const sequelize = new Sequelize(uri.replace(/^mariadb/, 'mysql'), { logging: false, pool: { max: 1 } })
    const { pool } = mysql(sequelize, { name: 'hotels' }) as unknown as { pool: mysql2.Pool }
    const [[session]] = await pool.promise().query<RowDataPacket[]>('SELECT CONNECTION_ID() AS id')
    const connection = await promisify(pool.getConnection.bind(pool))()
    connection.release()
    const failure = new Promise((resolve) => pool.execute('SELECT SLEEP(600)', resolve))
    const running = `SELECT 1 FROM information_schema.processlist WHERE info = 'SELECT SLEEP(600)'`
    await expect.poll(async () => (await admin.query(running))[0]).toHaveLength(1)
    ;(connection as unknown as { stream: Socket }).stream.destroy()
    expect(await failure).toMatchObject({ fatal: true })
    await admin.query(`KILL ${session!.id}`).catch(ignore)
    await sequelize.authenticate()
    await sequelize.close()
  })

  test(
    'a request that waits for the pool is not refused because a transaction closes a connection',
    anyServer,
    async () => {
      const pool = mysql2.createPool({ uri, connectionLimit: 1 }).promise()
      onTestFinished(() => pool.end())
      mysql(pool, { name: 'hotels' })
      const taken = await pool.getConnection()
      const waiting = pool.query('SELECT 1 AS n')
      await concordat.transaction(async () => {
        taken.destroy()
        expect((await waiting)[0]).toEqual([{ n: 1 }])
      })
    },
  )

  test("a COMMIT in a # comment does not end Kysely's transaction for the outbox", anyServer, async () => {
    const pool = mysql2.createPool({ uri })
    const hotels = mysql(pool, { name: 'hotels' })
    const db = new Kysely({ dialect: new MysqlDialect({ pool: hotels.pool as never }) })
    const messages = outbox(concordat, { database: hotels, name: 'hotels', create: true })
    onTestFinished(() => messages.close().then(() => pool.promise().end()))
    await db.transaction().execute(async (transaction) => {
      await messages.send({ topic: 'before', value: '' }, { transaction })
      await sql.raw('DO 0 # ; commit').execute(transaction)
      await messages.send({ topic: 'after', value: '' }, { transaction })
    })
    expect(await messages.list()).toHaveLength(2)
  })

  function open(options?: PoolOptions) {
    const core = mysql2.createPool({ uri, connectionLimit: 1, multipleStatements: true, ...options })
    const pool = core.promise()
    onTestFinished(() => pool.end())
    return { core, pool, hotels: mysql(pool, { name: 'hotels' }) }
  }
  const ids = async (table = 't'): Promise<unknown> =>
    (await admin.query<RowDataPacket[]>(`SELECT id FROM ${table} ORDER BY id`))[0].map(({ id }) => id)
  const errorOf = (work: (tx: Transaction) => Promise<unknown>): Promise<unknown> =>
    concordat.transaction(work).then(ignore, (error: unknown) => error)
  const abort = (work: (tx: Transaction) => Promise<unknown>): Promise<unknown> =>
    errorOf((tx) => work(tx).then(() => Promise.reject(BREAK)))

  /** A participant's transaction, which has no XA to protect it. */
  function locally(work: (client: Connection) => Promise<unknown>, options?: PoolOptions): Promise<unknown> {
    return new LocalDatabase('hotels', mysqlLocalDriver(open(options).pool), systemClock)
      .transact('local' as Gid, 60_000, async ({ client }) => ({ kind: 'commit', value: await work(await client()) }))
      .then(ignore, (error: unknown) => error)
  }

  const rival = (sql: string, values?: number[]) => outside(() => admin.query(sql, values))

  /** The server chooses the smaller transaction as the victim. */
  async function loseDeadlock(client: Connection, last = 'UPDATE rivals SET n = n + 1 WHERE id = 2'): Promise<void> {
    await client.query('UPDATE rivals SET n = n + 1 WHERE id = 1')
    await rival(`BEGIN; CALL writes(); INSERT INTO ballast VALUES (0)${', (0)'.repeat(50)}`)
    await rival('UPDATE rivals SET n = n + 1 WHERE id = 2')
    await Promise.allSettled([rival('UPDATE rivals SET n = n + 1 WHERE id = 1; ROLLBACK'), client.query(last)])
  }

  type Insert = (id: number) => Promise<unknown>
  const HELPERS: Record<string, (raw: PoolConnection) => Insert> = {
    this: () =>
      function (this: PoolConnection, id) {
        return this.promise().query(INSERT, [id])
      },
    'a closure': (raw) => (id) => raw.promise().execute(INSERT, [id]),
    'a bound method': (raw) => promisify(raw.query.bind(raw, INSERT as never)) as Insert,
    'a stream': (raw) => (id) => raw.query(INSERT, [id]).stream().toArray(),
    'a prepared statement': (raw) => {
      const preparing = raw.promise().prepare(INSERT)
      return async (id) => (await preparing).execute([id])
    },
  }

  test.each(Object.keys(HELPERS))(
    'P10: a helper method that uses %s works in the branch, or is refused',
    anyServer,
    async (way) => {
      const { core } = open()
      const cars = mysql(core, { name: 'hotels' })
      core.on('connection', (raw) => Object.assign(raw, { insert: HELPERS[way]!(raw) }))
      const insert = async (tx: Transaction, id: number) =>
        ((await tx.enlist(cars)) as unknown as { insert: Insert }).insert(id)
      if (way !== 'this') return expect([await errorOf((tx) => insert(tx, 1)), await ids()]).toMatchObject([UNSAFE, []])
      await concordat.transaction((tx) => insert(tx, 1))
      const error = await errorOf((tx) => insert(tx, 2).then(() => insert(tx, 1).catch(ignore)))
      expect(error).toMatchObject({ cause: { code: 'ER_DUP_ENTRY' } })
      expect(await ids()).toEqual([1])
    },
  )

  test(
    'P10: a helper method that holds the raw connection is refused after the transaction has ended',
    anyServer,
    async () => {
      const { core } = open()
      const cars = mysql(core, { name: 'hotels' })
      core.on('connection', (raw) => Object.assign(raw, { insert: HELPERS['a closure']!(raw) }))
      const [ended, late] = [Promise.withResolvers<void>(), Promise.withResolvers<unknown>()]
      await errorOf(async (tx) => {
        const { insert } = (await tx.enlist(cars)) as unknown as { insert: Insert }
        ended.promise.then(() => insert(1)).then(late.resolve, late.resolve)
        throw new Error('sold out')
      })
      ended.resolve()
      expect([await late.promise, await ids()]).toMatchObject([{ code: 'UNSAFE_CALL' }, []])
    },
  )

  test.each(['query', 'execute'] as const)(
    'the application may wrap %s on any connection',
    anyServer,
    async (method) => {
      const { core, hotels } = open()
      let calls = 0
      const wrap = (connection: object): void => {
        const original = Reflect.get(connection, method).bind(connection)
        Reflect.set(connection, method, (...args: unknown[]) => {
          if (args[0] === INSERT) calls += 1
          return original(...args)
        })
      }
      core.on('connection', wrap)
      await concordat.transaction(async (tx) => {
        for (const [id, connection] of [await tx.enlist(hotels), await hotels.pool.getConnection()].entries()) {
          wrap(connection)
          wrap(connection.connection)
          await connection[method as 'query'](INSERT, [id])
          await promisify(Reflect.get(connection.connection, method))(...([INSERT, [id + 2]] as unknown as [never]))
        }
      })
      expect([calls, await ids()]).toEqual([8, [0, 1, 2, 3]])
    },
  )

  test('a query of the pool is promisified on its wrapper, and values may change after a call', anyServer, async () => {
    const { core } = open()
    const cars = mysql(core, { name: 'hotels' })
    await concordat.transaction(async () => {
      const row = [0]
      for (row[0] = 1; row[0] < 3; row[0]++) cars.query('INSERT INTO t (id) VALUES ?', [[row]], ignore)
      await (promisify(cars.pool.query) as (...args: unknown[]) => unknown)(INSERT, [3])
    })
    Object.assign(core, { query: promisify(core.query) })
    expect(await errorOf(async () => cars.query(INSERT, [4]))).toMatchObject(UNSAFE)
    expect(await ids()).toEqual([1, 2, 3])
  })

  test.each(['BEGIN', 'CALL begins()', 'SET autocommit = 0'])('P10: a connection is refused after %s', async (sql) => {
    const early = await open().hotels.pool.getConnection()
    await early.query(sql)
    await early.query('SELECT * FROM t FOR UPDATE')
    const prepared = await early.prepare(INSERT)
    expect(String(await errorOf(() => early.query(INSERT, [1])))).toContain('not part of the transaction')
    expect(String(await errorOf(() => prepared.execute([2])))).toContain('not part of the transaction')
    await concordat.transaction(() => outside(() => early.query(INSERT, [3])))
    await early.commit()
    expect(await ids()).toEqual([3])
  })

  test('the original pool cannot write', anyServer, async () => {
    const { pool } = open()
    expect(await errorOf(() => pool.query(INSERT, [1]))).toMatchObject(UNSAFE)
    expect(await errorOf(() => pool.execute(INSERT, [1]))).toMatchObject(UNSAFE)
    expect(await ids()).toEqual([])
  })

  test.each([
    'BEGIN',
    'CALL begins()',
    'BEGIN; SELECT nonsense; COMMIT',
    'SET completion_type = 1; BEGIN',
    'SET autocommit = 0',
    'SET autocommit = 0; LOCK TABLES t WRITE',
    "XA START 'abandoned'",
  ])('P10: work that was abandoned after %s is rolled back', async (sql) => {
    const { pool, hotels } = open()
    await concordat.transaction(() => hotels.query(INSERT, [1]))
    await pool.query(sql).catch(ignore)
    await pool.query(INSERT, [2])
    await concordat.transaction(() => hotels.query(INSERT, [3]))
    expect(await ids()).toEqual([1, 3])
  })

  test.each(['BEGIN', 'SET autocommit = 0'])('sagas and messages do not join work abandoned after %s', async (sql) => {
    const { pool, hotels } = open()
    const send = (text: string) => PoolWatch.of(hotels)!.autocommit!((client) => mysqlSend(client)(text))
    await send('SELECT 1')
    await pool.query(`${sql}; ${INSERT}`, [1])
    await send('INSERT INTO t (id) VALUES (2)')
    expect(await ids()).toEqual([2])
  })

  test('the checks add no statement to a transaction, also after other uses of the pool', async () => {
    const clock = vi.spyOn(systemClock, 'monotonicMs').mockReturnValue(systemClock.monotonicMs())
    onTestFinished(() => clock.mockRestore())
    const { pool, hotels } = open()
    const write = async (id: number): Promise<void> => {
      const branch = await hotels.begin(newIdentity())
      await branch.session.query(INSERT, [id])
      await branch.abort()
    }
    const sent = async (): Promise<number> =>
      Number((await pool.query<RowDataPacket[]>("SHOW SESSION STATUS LIKE 'Questions'"))[0][0]!.Value)
    await write(1)
    await pool.query('CALL commits()')
    const before = await sent()
    await write(2)
    // The opening's SET and XA START share one request here. INSERT, XA END, XA ROLLBACK and SHOW follow.
    expect((await sent()) - before).toBe(6)
  })

  test.each([
    ['', 'SELECT 1; COMMIT'],
    ['', 'SELECT 1; /*!50000 COMMIT */'],
    ['NO_BACKSLASH_ESCAPES', "SELECT 'a\\'; COMMIT; -- '"],
    ['ANSI_QUOTES', 'SELECT 1 AS "a\\"; COMMIT'],
  ])('P10: in the SQL mode "%s", %s is refused', async (mode, sql) => {
    const work = async (client: Connection): Promise<void> => {
      await client.query(`SET sql_mode = '${mode}'`)
      await client.query("INSERT INTO t VALUES (1, LENGTH('; COMMIT'))")
      await client.query(sql)
    }
    const { hotels } = open()
    const refused = { code: 'BRANCH_STATEMENT_REFUSED' }
    expect(await errorOf(async (tx) => work(await tx.enlist(hotels)))).toMatchObject(refused)
    expect(await locally(work)).toMatchObject(refused)
    expect(await ids()).toEqual([])
  })

  test.each(['CALL commits()', 'CALL commits_and_fails()'])('P10: nothing is sent after %s', async (sql) => {
    const error = await locally((client) => Promise.allSettled([client.query(sql), client.query(INSERT, [1])]))
    expect(error).toMatchObject(ESCAPED)
    expect(await ids()).toEqual([])
  })

  test("P10: a branch aborts if a procedure's handler has hidden the refusal of its ROLLBACK", async () => {
    const { hotels } = open()
    expect(await errorOf(() => hotels.execute('CALL books(?)', [true]))).toMatchObject({ cause: UNSAFE })
    const branch = await hotels.begin(newIdentity())
    await branch.session.query('CALL books(true)')
    expect(await branch.prepare().finally(() => branch.abort())).toMatchObject({ kind: 'abort', cause: UNSAFE })
    expect(await ids()).toEqual([])
    expect(await errorOf(() => hotels.query('CALL books(false); SAVEPOINT s; ROLLBACK TO s'))).toBeUndefined()
    expect(await ids()).toEqual([1])
  })

  test('P10: nothing is sent behind a stream that ends the XA transaction', async () => {
    const identity = newIdentity()
    const xid = `'cdt_${identity.cluster}_${identity.txid}','${identity.branch}'`
    await admin.query(`CREATE PROCEDURE leaves() BEGIN XA END ${xid}; XA COMMIT ${xid} ONE PHASE; END`)
    const branch = await mysql(open().core, { name: 'hotels' }).begin(identity)
    branch.session.query('CALL leaves()').on('error', ignore)
    await expect(branch.session.promise().query(INSERT, [1])).rejects.toMatchObject(ESCAPED)
    await branch.abort().catch(ignore)
    expect(await ids()).toEqual([])
  })

  test('P10: a deadlock is an abort, after which nothing is sent', async () => {
    const { hotels } = open()
    const work = (client: Connection, last?: string) => loseDeadlock(client, last).then(() => client.query(INSERT, [1]))
    expect(await errorOf(async (tx) => work(await tx.enlist(hotels)))).toMatchObject({ errno: 1213 })
    expect(await locally(work)).toMatchObject({ errno: 1213 })
    expect(String(await errorOf(async (tx) => work(await tx.enlist(hotels), 'CALL hides()')))).toContain(
      'hid the error',
    )
    expect(await ids()).toEqual([])
  })

  test.each([
    'INSERT INTO legacy VALUES (1, 1)',
    'insert low_priority ignore`app` . `legacy`set id = 1',
    'REPLACE /* why */ ?? VALUES (1, 1)',
    'SELECT 1; /*!50000 INSERT INTO `in memory` VALUES (1) */',
    'UPDATE "legacy" SET id = 2',
    'UPDATE legacy AS l SET id = 2 ORDER BY id, old',
    'UPDATE t JOIN (rivals, legacy l) ON l.id = t.id SET t.n = IF(1, 2, 3), l.old = 1',
    'UPDATE t, legacy SET old = 1',
    'WITH one AS (SELECT 1) UPDATE legacy SET old = 1',
    'DELETE QUICK FROM legacy LIMIT 1',
    'DELETE t, l.* FROM t JOIN app.legacy AS l USING (id)',
    'DELETE FROM l USING t LEFT JOIN legacy l USING (id)',
    "LOAD DATA LOCAL INFILE 'rows' REPLACE INTO TABLE legacy",
    'SET STATEMENT max_statement_time = 9 FOR DELETE FROM legacy',
    'INSERT INTO legacy VALUES (1, ROW_COUNT())',
    'UPDATE "legacy" SET old = FOUND_ROWS()',
    'SELECT @@warning_count; INSERT INTO legacy VALUES (1, 1)',
    'USE archive; INSERT INTO t VALUES (1)',
    'use`archive`; INSERT INTO app.legacy VALUES (1, 1)',
    'USE archive; USE app; INSERT INTO legacy VALUES (1, 1)',
    'UPDATE legacy JOIN t USING (id) SET n = old',
    'INSERT INTO audited VALUES (1)',
    'DELETE FROM purged',
    'INSERT INTO front VALUES (1, 1)',
    'CALL records()',
    'CALL archive.moves()',
    'SELECT forwards()',
    'SELECT * FROM report',
  ])('P10: %s is refused', async (sql) => {
    const { hotels } = open()
    if (sql.includes('"')) await hotels.query("SET sql_mode = 'ANSI'")
    expect(await errorOf(() => hotels.query(sql, ['legacy']))).toMatchObject(UNSAFE)
    expect(await ids('legacy')).toEqual([])
  })

  test.each([
    'INSERT INTO t SELECT * FROM legacy',
    'UPDATE t JOIN (SELECT * FROM legacy) l USING (id) SET n = old',
    'DELETE x FROM t AS x WHERE id IN (SELECT id FROM legacy)',
    'INSERT INTO purged VALUES (1) | UPDATE audited SET id = 2',
    'SELECT totals() AS counts FROM total',
    'WITH one AS (SELECT 1) SELECT * FROM legacy FOR UPDATE',
    "SELECT CONVERT_TZ(NOW(), 'UTC', 'MET'), COUNT(*) FROM mysql.db",
    'CREATE TEMPORARY TABLE brief (id int) ENGINE = MEMORY | INSERT INTO brief VALUES (1)',
    'CREATE TEMPORARY TABLE copy ENGINE = MyISAM SELECT * FROM legacy; INSERT INTO copy VALUES (1, 1)',
    'SAVEPOINT a | CALL computes() | ROLLBACK TO a | SAVEPOINT b',
    'USE archive; INSERT INTO legacy VALUES (1)',
    'USE archive | INSERT INTO legacy VALUES (ROW_COUNT())',
    'CREATE TEMPORARY TABLE copy (n int) | INSERT INTO copy VALUES (ROW_COUNT()) | INSERT t SET id = ROW_COUNT()',
  ])('%s causes no false alarm', async (script) => {
    const { hotels } = open()
    expect(await abort(() => Promise.all(script.split('|').map((sql) => hotels.query(sql))))).toBe(BREAK)
  })

  test.each(['', 'ANSI'])('in the SQL mode "%s", the lookup of a table changes no result', async (mode) => {
    const { hotels } = open()
    await hotels.query('SET sql_mode = ?', [mode])
    await concordat.transaction(async () => {
      await hotels.query('UPDATE rivals SET n = n + 1')
      await hotels.query('INSERT INTO t (id) VALUES (ROW_COUNT())')
      await rival(INSERT, [3])
      expect((await hotels.query('SELECT id FROM t'))[0]).toEqual([{ id: 2 }, { id: 3 }])
    })
  })

  test('P10: a write that reads ROW_COUNT() is looked up in the database of its session', async () => {
    const { hotels } = open()
    await hotels.query('USE archive')
    expect(await abort(() => hotels.query('INSERT INTO t VALUES (ROW_COUNT())'))).toMatchObject(UNSAFE)
    expect(await abort(() => hotels.query('USE nowhere; DELETE FROM t'))).toMatchObject({ errno: 1049 })
    expect(await ids('archive.t')).toEqual([])
  })

  test('P10: such a write is refused also if a temporary table might have the same name', async () => {
    const { hotels } = open()
    await hotels.query('CREATE TEMPORARY TABLE copy (n int)')
    expect(await abort(() => hotels.query('INSERT legacy SET id = ROW_COUNT()'))).toMatchObject(UNSAFE)
    expect(await ids('legacy')).toEqual([])
  })

  test('P10: such a lookup is repeated after the pool has changed a table', async () => {
    const { hotels } = open()
    onTestFinished(async () => void (await admin.query('DROP TABLE converted')))
    const write = () => abort(() => hotels.query('INSERT converted SET id = ROW_COUNT()'))
    await hotels.query('CREATE TABLE converted (id int)')
    expect(await write()).toBe(BREAK)
    await hotels.query('ALTER TABLE converted ENGINE = MyISAM')
    expect(await write()).toMatchObject(UNSAFE)
  })

  test('P10: databases that USE selects by a placeholder are not confused', async () => {
    const { hotels } = open()
    await hotels.query('USE ??', ['app'])
    expect(await abort(() => hotels.query(INSERT, [1]))).toBe(BREAK)
    await hotels.query('USE ??', ['archive'])
    expect(await abort(() => hotels.query(INSERT, [1]))).toMatchObject(UNSAFE)
    expect(await abort(() => hotels.query('INSERT INTO t VALUES (ROW_COUNT())'))).toMatchObject(UNSAFE)
    expect(await abort(() => hotels.query('USE ??; INSERT INTO t (id) VALUES (1)', ['app']))).toBe(BREAK)
  })

  /** Such a user may not run SHOW CREATE TABLE. */
  async function openWithColumnPrivileges(holder: 'a user' | 'a role', connectionsMax = 0, connectionLimit = 1) {
    // The server may still count the connections of an earlier test's user.
    const user = `clerk${connectionsMax}`
    const grantee = holder === 'a user' ? user : 'clerks'
    await admin.query(`CREATE USER ${user} WITH MAX_USER_CONNECTIONS ${connectionsMax};
        CREATE ROLE clerks; GRANT clerks TO ${user}; GRANT INSERT ON front TO ${user};
        GRANT INSERT ON archive.t TO ${user}; GRANT INSERT ON archive.legacy TO ${user};
        GRANT SELECT (id), INSERT (id), UPDATE (n) ON t TO ${grantee};
        GRANT SELECT (id), INSERT (id), UPDATE (old) ON legacy TO ${grantee}`)
    onTestFinished(async () => void (await admin.query(`DROP USER ${user}; DROP ROLE clerks`)))
    const { core, pool } = open({ uri: uri.replace(/\/\/[^@]*@/, `//${user}@`), connectionLimit })
    if (holder === 'a role') core.on('connection', (connection) => connection.query('SET ROLE clerks'))
    return mysql(pool, { name: 'hotels', witness: false })
  }

  test.each(['a user', 'a role'] as const)('P10: the engine is found if %s has only column privileges', async (who) => {
    const hotels = await openWithColumnPrivileges(who)
    const refused = { ...UNSAFE, message: expect.stringContaining('MyISAM') }
    expect(await abort(() => hotels.query('INSERT legacy SET id = ROW_COUNT()'))).toMatchObject(UNSAFE)
    expect(await abort(() => hotels.query('INSERT t SET id = ROW_COUNT()'))).toBe(BREAK)
    const error = await abort(async () => {
      await hotels.query(INSERT, [1])
      await rival(INSERT, [2])
      expect((await hotels.query('SELECT id FROM t'))[0], 'no early snapshot').toEqual([{ id: 1 }, { id: 2 }])
    })
    expect(error).toBe(BREAK)
    for (const sql of ['INSERT legacy SET id = 1', 'INSERT `app`.legacy SET id = 1', 'UPDATE t, legacy SET OLD = 1'])
      expect(await abort(() => hotels.query(sql)), sql).toMatchObject(refused)
    expect(await abort(() => hotels.query('INSERT front SET id = 1')), 'a view').toMatchObject(ESCAPED)
    await admin.query('DELETE FROM legacy LIMIT 1')
    expect(await abort(() => hotels.query('DELETE FROM ballast'))).toMatchObject({ errno: 1142 })
    expect(await ids('legacy')).toEqual([])
  })

  test('P10: a write to a name that no other connection can look up is refused until the next transaction', async () => {
    const hotels = await openWithColumnPrivileges('a user', 1)
    await abort(() => hotels.query('DO 0'))
    // MySQL denied XA RECOVER, so that session was closed. The server may count it for a moment longer.
    await expect.poll(() => hotels.query('DO 0')).toBeDefined()
    const write = () => abort(() => hotels.query('INSERT archive.legacy SET id = 1'))
    expect(await write()).toMatchObject({ ...UNSAFE, message: expect.stringContaining('again') })
    expect(await write()).toBe(BREAK)
    expect(await abort(() => hotels.query('INSERT legacy SET id = 1'))).toMatchObject(UNSAFE)
    expect(await ids('legacy')).toEqual([])
  })

  test('parallel transactions of such a user need only one more connection', async () => {
    const hotels = await openWithColumnPrivileges('a user', 5, 4)
    const branches = await Promise.all([1, 2, 3, 4].map(() => hotels.begin(newIdentity())))
    const writes = branches.map(({ session }) => session.query('INSERT archive.t SET id = 1').catch(String))
    const errors = await Promise.all(writes)
    await Promise.all(branches.map((branch) => branch.abort()))
    for (const error of errors) expect(error).toContain('MyISAM')
  })

  test('a write is not sent if its branch was aborted during the lookup', async () => {
    const [asked, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const stream = () =>
      delayWrites(connect(Number(new URL(uri).port), '127.0.0.1'), Buffer.from('archive').toString('hex'), () => {
        asked.resolve()
        return resumed.promise
      })
    const { core, pool } = open({ stream })
    const sent: unknown[] = []
    core.on('connection', (connection) => {
      const query = connection.query.bind(connection) as (...args: unknown[]) => unknown
      Reflect.set(connection, 'query', (given: { sql?: string }, ...rest: unknown[]) => {
        sent.push(given.sql ?? given)
        return query(given, ...rest)
      })
    })
    const branch = await mysql(pool, { name: 'hotels', clock: PATIENT }).begin(newIdentity())
    const kills = async () => (await admin.query("SHOW GLOBAL STATUS LIKE 'Com_kill'"))[0]
    const before = await kills()
    branch.session.query('DELETE FROM archive.legacy').catch(ignore)
    await asked.promise
    const aborting = branch.abort()
    await expect.poll(kills).not.toEqual(before)
    resumed.resolve()
    await aborting
    expect(sent).not.toContain('DELETE FROM archive.legacy')
  })

  test('P10: a table that is created or altered later is noticed', async () => {
    const { hotels } = open()
    const write = () => abort(() => hotels.execute('INSERT INTO later VALUES (1)'))
    expect(await write()).toMatchObject({ code: 'ER_NO_SUCH_TABLE' })
    await admin.query('CREATE TABLE later (id int NOT NULL) ENGINE = CSV')
    expect(await write()).toMatchObject(UNSAFE)
    await admin.query('ALTER TABLE later ENGINE = InnoDB')
    expect(await write()).toBe(BREAK)
    await hotels.query(`ALTER TABLE later ENGINE = ${product.name === 'MySQL' ? 'MyISAM' : 'Aria'}`)
    expect(await write()).toMatchObject(UNSAFE)
  })

  test.each([
    ['a rollback', 'CALL computes()'],
    ['a lost connection', 'KILL CONNECTION_ID()'],
  ])('P10: %s reveals a change that another pool has made since the survey', async (_, last) => {
    const clock = vi.spyOn(systemClock, 'monotonicMs').mockReturnValue(systemClock.monotonicMs())
    onTestFinished(() => clock.mockRestore())
    onTestFinished(async () => void (await admin.query('DROP TABLE changed')))
    const { hotels } = open()
    await admin.query('CREATE TABLE changed (id int)')
    const write = () => hotels.query('INSERT INTO changed VALUES (1)')
    expect(await abort(write)).toBe(BREAK)
    await admin.query('ALTER TABLE changed ENGINE = MyISAM')
    expect(await abort(() => write().then(() => hotels.query(last)))).toMatchObject(ESCAPED)
  })

  test.each(['CALL writes()', 'CALL computes(); CALL writes()'])(
    'P10: the rollback of %s is an escape',
    async (sql) => {
      const { hotels } = open()
      const expected = { ...ESCAPED, message: expect.stringContaining('non-transactional') }
      expect(await abort(() => hotels.query(sql))).toMatchObject(expected)
      expect(await locally((client) => client.query(sql).then(() => Promise.reject(BREAK)))).toMatchObject(expected)
    },
  )

  test("Drizzle's iterator() returns its connection, and the transaction commits", anyServer, async () => {
    const { hotels } = open()
    const table = mysqlTable('rivals', { id: int() })
    await concordat.transaction(async () => {
      const found: unknown[] = []
      for await (const { id } of drizzle(hotels.pool).select().from(table).iterator()) found.push(id)
      for (const id of found) await hotels.query(INSERT, [id])
    })
    expect(await ids()).toEqual([1, 2])
  })

  test('a statement is refused whose connection has lost its setting to another one', anyServer, async () => {
    const { hotels } = open()
    const using = (...names: string[]) =>
      errorOf(async () => {
        const connections = await Promise.all(names.map(() => hotels.pool.getConnection()))
        for (const [index, name] of names.entries()) await connections[index]!.query('USE ??', [name])
        await connections[0]!.query('SELECT * FROM t')
      })
    expect(await using('archive', 'archive')).toBeUndefined()
    expect(await using('archive', 'mysql')).toMatchObject(UNSAFE)
  })

  const losingAfter = (sql: string) => async (client: Pick<Connection, 'query'>) => {
    await client.query(sql)
    await client.query('KILL CONNECTION_ID()')
  }

  test('P10: a lost connection does not hide the escape of a procedure', async () => {
    const { hotels } = open()
    const expected = { ...ESCAPED, message: expect.stringContaining('connection was lost') }
    const losing = losingAfter('CALL writes()')
    expect(await errorOf(async (tx) => losing(await tx.enlist(hotels)))).toMatchObject(expected)
    expect(await locally(losing)).toMatchObject(expected)
    expect(await ids('legacy')).toEqual([1, 1])
  })

  test('the check for a hidden ROLLBACK leaves ROW_COUNT() alone', async () => {
    const { hotels } = open()
    await concordat.transaction(async () => {
      await hotels.query(INSERT, [1])
      await hotels.query("SET @rows = ROW_COUNT(), @note = 'call back'")
      expect((await hotels.query('SELECT @rows AS n'))[0]).toEqual([{ n: 1 }])
    })
  })

  test('an EXECUTE is suspect after a lost connection', async () => {
    const { hotels } = open()
    const losing = losingAfter("PREPARE s FROM 'DO 0'; EXECUTE s")
    expect(await errorOf(async (tx) => losing(await tx.enlist(hotels)))).toMatchObject(ESCAPED)
  })

  test.each([
    'INSERT INTO ballast SELECT id FROM legacy',
    'SELECT * FROM front JOIN audited',
    'SELECT id AS counts, id AS writes FROM front',
    'SELECT * FROM total',
    'CALL hides()',
    'USE archive; DELETE FROM legacy',
    'INSERT INTO t (id) VALUES (1)',
    "UPDATE rivals SET n = LENGTH('execute the audited plan') WHERE id = 0",
  ])('a lost connection after %s is no escape', async (sql) => {
    const { hotels } = open()
    const error = await errorOf(async (tx) => losingAfter(sql)(await tx.enlist(hotels)))
    expect(error).toBeInstanceOf(Error)
    expect(error).not.toMatchObject(ESCAPED)
  })

  test('P10: a rollback to a savepoint is an escape too, also after a deadlock, or after PREPARE', async () => {
    const { hotels } = open()
    const nested = async (): Promise<void> => {
      const connection = await hotels.pool.getConnection()
      for (const sql of ['BEGIN', 'CALL writes()', 'ROLLBACK']) await connection.query(sql).catch(ignore)
    }
    expect(await errorOf(nested)).toMatchObject(ESCAPED)
    const inString = 'SAVEPOINT a; CALL writes(); ROLLBACK TO a; SELECT * FROM t'
    expect(await errorOf(() => hotels.query(inString))).toMatchObject(ESCAPED)
    const deadlock = (tx: Transaction) =>
      hotels.query('CALL writes()').then(async () => loseDeadlock(await tx.enlist(hotels)))
    expect(await errorOf(deadlock)).toMatchObject(ESCAPED)
    if (product.detaches) await hotels.query('SET xa_detach_on_prepare = ON')
    const branch = await hotels.begin(newIdentity())
    await branch.session.query('CALL writes()')
    await branch.prepare()
    await branch.abort()
    expect(branch.poisonedBy).toMatchObject(ESCAPED)
  })

  test.each(['closed', 'closed before PREPARE', 'not read any more'])(
    'P10: so is a rollback behind a stream that is %s',
    async (way) => {
      const branch = await mysql(open().core, { name: 'hotels', clock: PATIENT }).begin(newIdentity())
      await branch.session.promise().query('CALL writes()')
      const rows = branch.session.query(ENDLESS).stream({ highWaterMark: 1 }).on('error', ignore)
      await once(rows, 'readable')
      if (way.startsWith('closed')) rows.destroy()
      if (way.endsWith('PREPARE')) void branch.prepare()
      await branch.abort()
      expect(branch.poisonedBy).toMatchObject(ESCAPED)
      await expect(rows.toArray()).rejects.toThrow()
    },
  )

  test.each(['a stream', 'a statement', 'a statement after its timeout'])(
    'P10: so is a rollback behind %s, if the server is slow to answer KILL',
    async (what) => {
      const reported = Promise.withResolvers<void>()
      let isAnswered = false
      const stream = () => {
        const socket = connect(Number(new URL(uri).port), '127.0.0.1')
        return delayWrites(socket, 'KILL QUERY', async () => {
          await reported.promise.then(() => sleep(100))
          isAnswered = true
        })
      }
      // Until the answer, every wait of a few seconds is over at once.
      const clock: Clock = {
        ...systemClock,
        after: (ms, task) => systemClock.after(ms < 5_000 && !isAnswered ? 1 : NEVER_MS, task),
      }
      const branch = await mysql(open({ stream }).core, { name: 'hotels', clock }).begin(newIdentity())
      const session = branch.session.promise()
      await session.query('CALL writes()')
      if (what === 'a stream') await once(branch.session.query(ENDLESS).stream().on('error', ignore), 'readable')
      else if (what === 'a statement') await once(branch.session.query(ENDLESS, ignore), 'fields')
      else await expect(session.query({ sql: ENDLESS, timeout: 500 })).rejects.toThrow('timeout')
      reported.resolve()
      await branch.abort()
      expect(branch.poisonedBy).toMatchObject(ESCAPED)
    },
  )

  /** @param onKill gets the socket of each KILL QUERY, which is never sent */
  function openWithoutKill(onKill: (socket: Socket) => unknown) {
    const stream = (): Socket => {
      const socket = connect(Number(new URL(uri).port), '127.0.0.1')
      onTestFinished(() => void socket.destroy())
      return delayWrites(socket, 'KILL QUERY', () => new Promise(() => onKill(socket)))
    }
    return open({ stream }).core
  }

  test.each(['is never answered', 'fails'])(
    'P10: so is a rollback behind a statement that ends by itself, if KILL %s',
    async (fate) => {
      await admin.query("DO GET_LOCK('gate', 0)")
      const core = openWithoutKill(async (socket) => {
        if (fate === 'fails') await once(socket.destroy(new Error('reset')), 'close').catch(ignore)
        await admin.query("DO RELEASE_LOCK('gate')")
      })
      // Only the wait for the answer to KILL needs the timer of two seconds.
      const longMs = fate === 'fails' ? 1_000 : 5_000
      const clock: Clock = {
        ...systemClock,
        after: (ms, task) => systemClock.after(ms < longMs ? ms : NEVER_MS, task),
      }
      const branch = await mysql(core, { name: 'hotels', clock }).begin(newIdentity())
      await branch.session.promise().query('CALL writes()')
      branch.session.query("DO GET_LOCK('gate', 100000), RELEASE_LOCK('gate')", ignore)
      await branch.abort()
      expect(branch.poisonedBy).toMatchObject(ESCAPED)
    },
  )

  test.each(['a promise', 'a stream'])(
    'the timeout of %s does not wait for KILL, nor does the next statement',
    async (what) => {
      const asked = Promise.withResolvers<Socket>()
      const branch = await mysql(openWithoutKill(asked.resolve), { name: 'hotels', clock: PATIENT }).begin(
        newIdentity(),
      )
      const [session, slow] = [branch.session.promise(), { sql: 'SELECT SLEEP(1)', timeout: 1 }]
      const answer = what === 'a stream' ? branch.session.query(slow).stream().toArray() : session.query(slow)
      await expect(answer).rejects.toThrow('timeout')
      await expect(session.query('SELECT 1')).rejects.toThrow('timeout')
      ;(await asked.promise).destroy(new Error('reset'))
      await branch.abort()
    },
  )

  test("P10: a participant's rollback waits for a KILL, which could stop it", async () => {
    await admin.query("DO GET_LOCK('gate', 0)")
    const sent: string[] = []
    const stream = () =>
      delayWrites(connect(Number(new URL(uri).port), '127.0.0.1'), /KILL QUERY|ROLLBACK/, async (written) => {
        // The statement ends by itself before the KILL arrives.
        if (written.includes('KILL')) await admin.query("DO RELEASE_LOCK('gate')").then(() => sleep(200))
        sent.push(written.includes('KILL') ? 'KILL' : 'ROLLBACK')
      })
    const work = async (client: Connection): Promise<void> => {
      await client.query('CALL writes()')
      await client.query({ sql: "DO GET_LOCK('gate', 100000), RELEASE_LOCK('gate')", timeout: 1 })
    }
    expect(await locally(work, { stream })).toMatchObject({ ...ESCAPED, message: expect.stringContaining('1196') })
    expect(sent.slice(0, 2)).toEqual(['KILL', 'ROLLBACK'])
  })

  test('requests that time out behind a slow KILL QUERY open no further connections', async () => {
    const asked = Promise.withResolvers<Socket>()
    const core = openWithoutKill(asked.resolve)
    const target = await promisify(core.getConnection.bind(core))()
    const opened = vi.spyOn(target.config, 'stream' as never)
    const clock: Clock = { ...systemClock, after: (ms, task) => systemClock.after(ms < 5_000 ? 1 : NEVER_MS, task) }
    const [killer, session] = [new Killer(), { id: target.threadId, server: '00' }]
    const slow = killer.kill('QUERY', session, target as never, clock)
    const socket = await asked.promise
    for (let count = 0; count < 3; count++)
      expect(await killer.kill('CONNECTION', session, target as never, clock)).toBe(false)
    expect(opened).toHaveBeenCalledOnce()
    socket.destroy(new Error('reset'))
    expect(await slow).toBe(false)
  })
})
