// @module-tag slow
import promiseMysql, { type Pool, type RowDataPacket } from 'mysql2/promise'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { CONTRACT_CLUSTER, newIdentity } from '../../../lab/contracts/resource.contract.ts'
import { type LocalServer, LocalServers } from '../../demo/local-databases/index.ts'
import { mysql, mysqlFromUrl } from './index.ts'

const SETTINGS = [
  "binlog_format = 'ROW'",
  "binlog_format = 'STATEMENT'",
  "sql_mode = 'ORACLE,EMPTY_STRING_IS_NULL'",
  "sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES', completion_type = 'CHAIN', autocommit = 0, max_sp_recursion_depth = 0",
]

describe('MariaDB writes the witness row and prepares in one compound statement', { tags: ['mariadb'] }, () => {
  const servers = new LocalServers()
  let primary: LocalServer
  let replica: LocalServer

  function poolOf(server: LocalServer, options = {}): Pool {
    const pool = promiseMysql.createPool({ uri: server.url(), ...options })
    onTestFinished(() => pool.end().catch(() => {}))
    return pool
  }

  async function rowsOf(server: LocalServer, sql: string): Promise<unknown[]> {
    const session = await promiseMysql.createConnection(server.url())
    return (await session.query<RowDataPacket[]>(sql).finally(() => session.end()))[0]
  }

  async function beginWriting(pool: Pool) {
    const identity = newIdentity()
    const branch = await mysql(pool, { name: 'hotels' }).begin(identity)
    await branch.session.query('INSERT INTO nights VALUES (?)', [identity.txid])
    return { identity, branch }
  }

  beforeAll(async () => {
    ;[primary, replica] = await Promise.all([
      servers.startMariadb({ settings: { log_bin: 'binlog', sync_binlog: '1', server_id: '1' } }),
      servers.startMariadb({ settings: { server_id: '2' } }),
    ])
    await rowsOf(primary, 'RESET MASTER')
    await rowsOf(primary, 'CREATE TABLE nights (txid char(36) PRIMARY KEY)')
    const source = `master_host = '127.0.0.1', master_port = ${primary.port}, master_user = 'root', master_connect_retry = 1`
    await rowsOf(replica, `CHANGE MASTER TO ${source}`)
    await rowsOf(replica, 'START SLAVE')
  })
  afterAll(() => servers.close())

  test.each([false, true])('that is one round trip (multipleStatements: %s)', async (multipleStatements) => {
    const sent: string[] = []
    const queryFormat = (sql: string, values: string[]): string => {
      sent.push(sql)
      return promiseMysql.format(sql, values)
    }
    const { branch } = await beginWriting(poolOf(primary, { multipleStatements, queryFormat }))
    sent.length = 0
    expect(await branch.prepare()).toMatchObject({ kind: 'commit' })
    expect(sent).toHaveLength(1)
    await branch.abort()
  })

  test.each([false, true])('a branch without its row is never prepared (multipleStatements: %s)', async (many) => {
    const { identity, branch } = await beginWriting(poolOf(primary, { multipleStatements: many }))
    const prepares = () => rowsOf(primary, "SHOW GLOBAL STATUS LIKE 'Com_xa_prepare'")
    const before = await prepares()
    await rowsOf(primary, `INSERT INTO concordat_witness VALUES ('${branch.gid}', 0)`)
    expect(await branch.prepare()).toMatchObject({ kind: 'abort', cause: { errno: 1062 } })
    expect(await prepares()).toEqual(before)
    expect(await rowsOf(primary, `SELECT * FROM nights WHERE txid = '${identity.txid}'`)).toEqual([])
  })

  test('the branches survive kill -9 and reach a replica, whatever the settings of their sessions', async () => {
    const branches = []
    for (const setting of SETTINGS) {
      const pool = poolOf(primary)
      pool.pool.on('connection', (session) => session.query(`SET ${setting}`))
      const { identity, branch } = await beginWriting(pool)
      const vote = await branch.prepare()
      expect(vote, setting).toMatchObject({ kind: 'commit' })
      branches.push({ identity, token: vote.kind === 'commit' ? vote.evidence : undefined })
    }
    await expect.poll(() => rowsOf(replica, 'XA RECOVER')).toHaveLength(SETTINGS.length)
    await primary.kill()
    await primary.restart()

    const { inDoubt } = await mysqlFromUrl(primary.url(), { name: 'hotels' })
    onTestFinished(() => inDoubt.close())
    expect(await inDoubt.list(CONTRACT_CLUSTER)).toHaveLength(SETTINGS.length)
    for (const { identity, token } of branches) {
      expect(await inDoubt.commit(identity)).toEqual({ kind: 'done' })
      expect(await inDoubt.evidence(identity, token)).toBe('committed')
    }
    await expect.poll(() => rowsOf(replica, 'SELECT * FROM nights')).toHaveLength(SETTINGS.length)
    expect(await rowsOf(replica, 'XA RECOVER')).toEqual([])
  })
})
