import mysql, { type Pool, type PoolConnection } from 'mysql2/promise'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { CuttingProxy } from '../../../lab/contracts/cutting-proxy.contract.ts'
import { ContractInstance, gidOf, journalContract, newTxid } from '../../../lab/contracts/journal.contract.ts'
import { type SharedWorld, sharedJournalContract } from '../../../lab/contracts/shared-journal.contract.ts'
import { eachProduct } from '../../../lab/support/databases/products.ts'
import { type Send, SqlWorld, WORK_TABLE } from '../../../lab/support/participant/sql-world.ts'
import { type LocalServer, LocalServers } from '../../demo/local-databases/index.ts'
import { mysqlJournal } from './open-journal.ts'

eachProduct(
  (product) => {
    const servers = new LocalServers()
    let server: LocalServer
    let proxy: CuttingProxy
    let admin: Pool

    const look: Send = async (text, ...values) => {
      const [rows] = await admin.query(text, [...values])
      return Array.isArray(rows) ? (rows as Record<string, unknown>[]) : []
    }

    const world: SharedWorld<Pool, PoolConnection> = {
      makePool: (connectionLimit) =>
        mysql.createPool({ uri: server.url().replace(`:${server.port}/`, `:${proxy.port}/`), connectionLimit }),
      journal: (pool, options) => mysqlJournal(pool, options),
      send:
        (sql) =>
        async (text, ...values) => {
          const [rows] = await sql.query(text, [...values])
          return Array.isArray(rows) ? (rows as Record<string, unknown>[]) : []
        },
      look: (...given) => look(...given),
      proxy: () => proxy,
      // With the preceding bytes, because the isolation level contains the same word. For MySQL they also say that the
      // query has no attributes.
      commit: product.name === 'MySQL' ? '\x03\x00\x01COMMIT' : '\x03COMMIT',
      ending: 'COMMIT',
      // The server commits implicitly before this statement.
      disguised: '/*! ALTER TABLE seats COMMENT = "x" */',
    }

    beforeAll(async () => {
      server = await product.start(servers)
      proxy = await CuttingProxy.start(server.port)
      admin = mysql.createPool({ uri: server.url(), connectionLimit: 4 })
      await admin.query(`${WORK_TABLE} ENGINE=InnoDB`)
      const statements = mysqlJournal(admin)
        .schema.split(';\n')
        .filter((text) => text !== '')
      for (const statement of statements) await admin.query(statement)
    })
    afterAll(async () => {
      await admin?.end()
      await proxy?.close()
      await servers.close()
    })

    let made: SqlWorld<PoolConnection> | undefined
    journalContract(() => {
      made ??= new SqlWorld(mysqlJournal(world.makePool(8)), world.send, look)
      return made
    })
    sharedJournalContract(world)

    test('kill -9 of the server between work, vote and commit: it all goes on, and work is real once', async () => {
      const pool = world.makePool(8)
      onTestFinished(() => void pool.end())
      const mail = await ContractInstance.start(new SqlWorld(mysqlJournal(pool), world.send, look))
      const txid = newTxid()
      await mail.work(txid)
      await server.kill()
      await server.restart()
      expect(await mail.prepare(txid)).toBe('commit')
      await server.kill()
      const told = mail.decide(txid, 'commit')
      await server.restart()
      await told
      expect(await look('SELECT state, n FROM seats WHERE gid = ?', gidOf(txid))).toEqual([{ state: 'real', n: 1 }])
    })

    test('a session of the pool has the limits that it had before', async () => {
      const pool = world.makePool(1)
      onTestFinished(() => void pool.end())
      // MySQL has no timeout for idle transactions.
      const idle = product.name === 'MySQL' ? '7' : '@@idle_transaction_timeout'
      const all = `SELECT @@innodb_lock_wait_timeout AS a, ${idle} AS b, @@autocommit AS c`
      const limits = async () => (await pool.query(all))[0]
      const before = await limits()
      const mail = await ContractInstance.start(new SqlWorld(mysqlJournal(pool), world.send, look))
      const txid = newTxid()
      let inside: unknown
      mail.onPrepare = async (sql: PoolConnection) => {
        inside = (await sql.query(`SELECT @@innodb_lock_wait_timeout AS a, ${idle} AS b`))[0]
        throw new Error('no')
      }
      await mail.work(txid)
      expect(await limits()).toEqual(before)
      await mail.prepare(txid, 7_000)
      expect(inside).toEqual([{ a: 7, b: 7 }])
      expect(await limits()).toEqual(before)
    })

    function startWithStatementFormat() {
      const pool = world.makePool(2)
      onTestFinished(() => void pool.end())
      pool.on('connection', (connection) => void connection.query("SET SESSION binlog_format = 'STATEMENT'"))
      return ContractInstance.start(new SqlWorld(mysqlJournal(pool), world.send, look))
    }

    // Only MySQL has a binary log by default.
    if (product.name === 'MySQL')
      test('a binary log of statements is refused at the start, with what to do', async () => {
        await expect(startWithStatementFormat()).rejects.toMatchObject({
          code: 'JOURNAL_UNUSABLE',
          message: expect.stringContaining('Set binlog_format to ROW'),
        })
      })
    else
      test('without a binary log, its format does not matter', async () => {
        await expect(startWithStatementFormat()).resolves.toBeInstanceOf(ContractInstance)
      })

    test('a server that does not flush each commit is refused, unless that is allowed', async () => {
      await admin.query('SET GLOBAL innodb_flush_log_at_trx_commit = 2')
      const pool = world.makePool(2)
      onTestFinished(async () => {
        await Promise.all([pool.end(), admin.query('SET GLOBAL innodb_flush_log_at_trx_commit = 1')])
      })
      const start = (options?: object) =>
        ContractInstance.start(new SqlWorld(mysqlJournal(pool, options), world.send, look))
      await expect(start()).rejects.toMatchObject({
        code: 'JOURNAL_UNUSABLE',
        message: expect.stringContaining('innodb_flush_log_at_trx_commit'),
      })
      await start({ allowUnflushed: true })
    })

    test('a table that is not of InnoDB is refused', async () => {
      await admin.query('CREATE TABLE quick_journal LIKE concordat_journal')
      await admin.query('ALTER TABLE quick_journal ENGINE=MyISAM')
      await admin.query('CREATE TABLE quick_journal_meta AS SELECT * FROM concordat_journal_meta')
      const pool = world.makePool(2)
      onTestFinished(() => void pool.end())
      const other = new SqlWorld(mysqlJournal(pool, { table: 'quick_journal' }), world.send, look)
      await expect(ContractInstance.start(other)).rejects.toMatchObject({
        code: 'JOURNAL_UNUSABLE',
        message: expect.stringContaining('quick_journal'),
      })
    })
  },
  ['MariaDB'],
)
