// @module-tag slow
import mysql2, { type Pool, type PoolConnection } from 'mysql2'
import promiseMysql, { type PoolConnection as PromiseConnection, type Pool as PromisePool } from 'mysql2/promise'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { CuttingProxy } from '../../../lab/contracts/cutting-proxy.contract.ts'
import {
  CONTRACT_CLUSTER,
  type ContractWorld,
  newIdentity,
  resourceContract,
} from '../../../lab/contracts/resource.contract.ts'
import { eachProduct } from '../../../lab/support/databases/products.ts'
import { parseBranchId, parseClusterId, systemClock } from '../../base/index.ts'
import { type LocalServer, LocalServers } from '../../demo/local-databases/index.ts'
import { ResourceMisconfiguredError, ResourceUnavailableError } from '../sql/errors.ts'
import type { Resource } from '../sql/resource.ts'
import { mysqlDriver } from './driver.ts'
import { MYSQL_ERRORS } from './errors.ts'
import { MysqlInDoubt } from './in-doubt.ts'
import { mysql, mysqlFromUrl } from './index.ts'
import { versionFindings } from './setup-check.ts'

eachProduct((product) => {
  const servers = new LocalServers()
  let server: LocalServer
  let admin: PromisePool

  async function count(key: string): Promise<number> {
    const [rows] = await admin.query('SELECT count(*) AS n FROM t WHERE k = ?', [key])
    return (rows as { n: number }[])[0]!.n
  }

  async function crash(): Promise<void> {
    await server.kill()
    await server.restart()
  }

  beforeAll(async () => {
    server = await product.start(servers, { settings: { innodb_lock_wait_timeout: '1' } })
    admin = promiseMysql.createPool({ uri: server.url(), connectionLimit: 2 })
    await admin.query('CREATE TABLE t (k varchar(80)) ENGINE=InnoDB')
    await admin.query('CREATE TABLE rivals (id int PRIMARY KEY, n int) ENGINE=InnoDB')
    await admin.query('INSERT INTO rivals VALUES (1, 0), (2, 0)')
  })
  afterAll(async () => {
    await admin?.end()
    await servers.close()
  })

  const promiseWorld = async (witness: boolean, many: boolean): Promise<ContractWorld<PromiseConnection>> => {
    const pool = promiseMysql.createPool({ uri: server.url(), connectionLimit: 5, multipleStatements: many })
    const { inDoubt: resolver } = await mysqlFromUrl(server.url(), { name: 'resolver', witness })
    return {
      resource: mysql(pool, { name: 'test', witness }),
      resolver,
      write: (session, key) => session.query('INSERT INTO t VALUES (?)', [key]),
      fail: (session) => session.query('SELECT nonsense'),
      send: (session, sql) => session.query(sql),
      count,
      crash,
      slow: 'SELECT SLEEP(30)',
      hasEvidence: witness,
      detaches: product.detaches,
      close: async () => {
        await resolver.close()
        await pool.end()
      },
    }
  }

  test('with preparedMax branches are refused when so many are prepared on the server', async () => {
    const pool = promiseMysql.createPool({ uri: server.url(), connectionLimit: 4 })
    const resource = mysql(pool, { name: 'capped', preparedMax: 1 })
    const branch = await resource.begin(newIdentity())
    await branch.session.query("INSERT INTO t VALUES ('capped')")
    expect(await branch.prepare()).toMatchObject({ kind: 'commit' })
    const refused = { code: 'RESOURCE_EXHAUSTED', retryable: true }
    await expect(resource.begin(newIdentity())).rejects.toMatchObject(refused)
    const other = mysql(pool, { name: 'capped', preparedMax: 1 })
    await expect(other.begin(newIdentity()), 'another process looks at the server').rejects.toMatchObject(refused)
    await branch.abort()
    await (await resource.begin(newIdentity())).abort()
    expect(() => mysql(pool, { name: 'capped', preparedMax: 0 })).toThrow(ResourceMisconfiguredError)
    await pool.end()
  })

  test('a branch has the isolation level that is asked for, and the next one in its session has not', async () => {
    const pool = promiseMysql.createPool({ uri: server.url(), connectionLimit: 1 })
    const resource = mysql(pool, { name: 'levels' })
    for (const isolation of ['serializable', undefined] as const) {
      const branch = await resource.begin(newIdentity(), { isolation })
      const id = branch.session.threadId
      await branch.session.query("INSERT INTO t VALUES ('level')")
      const level = async (): Promise<unknown> => {
        const sql =
          'SELECT LOWER(trx_isolation_level) AS level FROM information_schema.innodb_trx WHERE trx_mysql_thread_id = ?'
        const [rows] = await admin.query(sql, [id])
        return (rows as { level: string }[])[0]?.level
      }
      // MariaDB gathers this table anew only when it was not read for a while.
      await expect.poll(level, { interval: 200 }).toBe(isolation ?? 'repeatable read')
      await branch.abort()
    }
    await pool.end()
  })

  resourceContract('mysql over mysql2 promises, with multipleStatements', () => promiseWorld(false, true))
  describe('in other configurations', () => {
    resourceContract('mysql over mysql2 promises, with a witness', () => promiseWorld(true, false))
    resourceContract('mysql over mysql2', callbackWorld)
  })

  async function callbackWorld(): Promise<ContractWorld<PoolConnection>> {
    const pool: Pool = mysql2.createPool({ uri: server.url(), connectionLimit: 5 })
    const { inDoubt: resolver } = await mysqlFromUrl(server.url(), { name: 'resolver', witness: false })
    const query = (session: PoolConnection, sql: string, values: string[] = []): Promise<unknown> =>
      new Promise((resolve, reject) => {
        session.query(sql, values, (error, result) => (error ? reject(error) : resolve(result)))
      })
    return {
      resource: mysql(pool, { name: 'test', witness: false }),
      resolver,
      write: (session, key) => query(session, 'INSERT INTO t VALUES (?)', [key]),
      fail: (session) => query(session, 'SELECT nonsense'),
      send: (session, sql) => query(session, sql),
      count,
      crash,
      slow: 'SELECT SLEEP(30)',
      hasEvidence: false,
      detaches: product.detaches,
      close: async () => {
        await resolver.close()
        await new Promise<void>((resolve) => pool.end(() => resolve()))
      },
    }
  }

  describe('traps', () => {
    let pool: PromisePool
    let resource: Resource<PromiseConnection>
    beforeAll(() => {
      pool = promiseMysql.createPool({ uri: server.url(), connectionLimit: 5 })
      resource = mysql(pool, { name: 'hotels' })
    })
    afterAll(async () => pool.end())

    test('after a lock wait timeout (1205) XA PREPARE would succeed, but the branch aborts', async () => {
      const [first, second] = [await resource.begin(newIdentity()), await resource.begin(newIdentity())]
      await first.session.query('UPDATE rivals SET n = n + 1 WHERE id = 1')
      await second.session.query('INSERT INTO t VALUES (1)')
      await expect(second.session.query('UPDATE rivals SET n = n + 1 WHERE id = 1')).rejects.toMatchObject({
        errno: 1205,
      })
      expect(await second.prepare()).toMatchObject({ kind: 'abort', cause: { errno: 1205 } })
      await first.abort()
    })

    test('a deadlock’s victim (1213) is rolled back, and its session is fit for use again', async () => {
      const [first, second] = [await resource.begin(newIdentity()), await resource.begin(newIdentity())]
      await first.session.query('UPDATE rivals SET n = n + 1 WHERE id = 1')
      await second.session.query('UPDATE rivals SET n = n + 1 WHERE id = 2')
      const results = await Promise.allSettled([
        first.session.query('UPDATE rivals SET n = n + 1 WHERE id = 2'),
        second.session.query('UPDATE rivals SET n = n + 1 WHERE id = 1'),
      ])
      const victims = results.flatMap((result) => (result.status === 'rejected' ? [result.reason.errno] : []))
      expect(victims).toEqual([1213])
      const votes = await Promise.all([first.prepare(), second.prepare()])
      expect(votes.map(({ kind }) => kind).sort()).toEqual(['abort', 'commit'])
      await Promise.all([first.abort(), second.abort()])
      for (let n = 0; n < 5; n += 1) await (await resource.begin(newIdentity())).abort()
    })

    test('execute, prepared statements and beginTransaction are guarded too', async () => {
      const branch = await resource.begin(newIdentity())
      const statement = await branch.session.prepare('INSERT INTO t VALUES (?)')
      await statement.execute(['prepared'])
      await expect(branch.session.execute('SELECT nonsense')).rejects.toThrow()
      await expect(branch.session.beginTransaction()).rejects.toMatchObject({ code: 'BRANCH_STATEMENT_REFUSED' })
      expect(await branch.prepare()).toMatchObject({ kind: 'abort' })
      expect(await count('prepared')).toBe(0)
    })

    test('P1: work through the raw connection inside a promise connection is part of the branch', async () => {
      const branch = await resource.begin(newIdentity())
      const raw = branch.session.connection as unknown as PoolConnection
      await raw.promise().query("INSERT INTO t VALUES ('raw')")
      expect(await branch.prepare()).toMatchObject({ kind: 'commit' })
      await branch.commit()
      expect(await count('raw')).toBe(1)
    })

    test('an error of a statement that was prepared with a callback poisons the branch', async () => {
      const callbacks = mysql2.createPool({ uri: server.url(), connectionLimit: 1 })
      const branch = await mysql(callbacks, { name: 'callbacks' }).begin(newIdentity())
      await new Promise<void>((resolve, reject) =>
        branch.session.prepare('INSERT INTO rivals VALUES (?, 0)', (error, statement) => {
          if (error) return reject(error)
          statement.execute([1], () => resolve())
        }),
      )
      expect(branch.poisonedBy).toMatchObject({ errno: 1062 })
      expect(await branch.prepare()).toMatchObject({ kind: 'abort' })
      await new Promise((resolve) => callbacks.end(resolve))
    })

    test('a statement that would commit by itself (DDL) is refused by the server and poisons the branch (1399)', async () => {
      const branch = await resource.begin(newIdentity())
      await expect(branch.session.query('CREATE TABLE gone (k int)')).rejects.toMatchObject({ errno: 1399 })
      expect(await branch.prepare()).toMatchObject({ kind: 'abort' })
    })

    test('an xid that is in use already is refused at begin (1440)', async () => {
      const identity = newIdentity()
      const branch = await resource.begin(identity)
      await expect(resource.begin(identity)).rejects.toMatchObject({ cause: { errno: 1440 } })
      await branch.abort()
    })

    test('foreign XA branches are not listed', async () => {
      const connection = await pool.getConnection()
      await connection.query("XA START 'stranger'")
      await connection.query('INSERT INTO t VALUES (1)')
      await connection.query("XA END 'stranger'")
      await connection.query("XA PREPARE 'stranger'")
      expect(await resource.inDoubt.list(CONTRACT_CLUSTER)).toEqual([])
      await connection.query("XA ROLLBACK 'stranger'")
      connection.release()
    })

    test('old evidence is forgotten, of the asked cluster only', async () => {
      const witnessed = mysql(pool, { name: 'witnessed', witness: 'proofs' })
      const identity = newIdentity(parseBranchId(3))
      const branch = await witnessed.begin(identity)
      await branch.session.query('INSERT INTO t VALUES (1)')
      const vote = await branch.prepare()
      const token = vote.kind === 'commit' ? vote.evidence : undefined
      await branch.commit()
      expect(await witnessed.inDoubt.evidence(identity, token)).toBe('committed')
      const other = { ...newIdentity(), cluster: parseClusterId('other') }
      await witnessed.inDoubt.forgetEvidence(identity.cluster, Date.now() + 1_000)
      // A row that is gone proves nothing: this branch was committed.
      expect(await witnessed.inDoubt.evidence(identity, token)).toBe('none')
      expect(await witnessed.inDoubt.evidence(other, token)).toBe('aborted')
    })

    test('a witness table’s name that is no plain one is refused', () => {
      expect(() => mysql(pool, { name: 'x', witness: 't; DROP TABLE t' })).toThrow(ResourceMisconfiguredError)
    })

    test('a server that is down is unavailable; a user that is refused is misconfigured', async () => {
      const down = mysql(promiseMysql.createPool('mysql://root@127.0.0.1:1/app'), { name: 'down' })
      await expect(down.begin(newIdentity())).rejects.toThrow(ResourceUnavailableError)
      expect(await down.check()).toMatchObject([{ severity: 'fatal', what: 'unreachable' }])
      const refused = mysql(promiseMysql.createPool(server.url().replace('root@', 'stranger:x@')), { name: 'refused' })
      await expect(refused.begin(newIdentity())).rejects.toThrow(ResourceMisconfiguredError)
      expect(await refused.check()).toMatchObject([{ severity: 'fatal', what: 'refused' }])
    })
  })

  describe('a connection lost', () => {
    let proxy: CuttingProxy
    let pool: PromisePool
    let resource: Resource<PromiseConnection>
    beforeAll(async () => {
      proxy = await CuttingProxy.start(server.port)
      pool = promiseMysql.createPool(server.url().replace(String(server.port), String(proxy.port)))
      resource = mysql(pool, { name: 'far', witness: true })
    })
    afterAll(async () => {
      await pool.end().catch(() => {})
      await proxy.close()
    })
    test('P7: a database that takes questions and never answers does not use up a resolver’s sessions', async () => {
      const small = promiseMysql.createPool({
        uri: server.url().replace(String(server.port), String(proxy.port)),
        connectionLimit: 1,
      })
      const access = { resource: 'far', driver: mysqlDriver(small), errors: MYSQL_ERRORS, clock: systemClock }
      const inDoubt = new MysqlInDoubt(access, undefined, () => small.end(), 2_000)
      proxy.stallAt('XA RECOVER')
      await expect(inDoubt.list(CONTRACT_CLUSTER)).rejects.toThrow(ResourceUnavailableError)
      expect(await inDoubt.list(parseClusterId('other'))).toEqual([])
      await inDoubt.close()
    })

    const beginWriting = async () => {
      const identity = newIdentity()
      const branch = await resource.begin(identity)
      await branch.session.query('INSERT INTO t VALUES (?)', [identity.txid])
      return { identity, branch }
    }

    test('or led through a proxy that numbers sessions itself, tells no number: it may belong to another client', async () => {
      const { branch } = await beginWriting()
      expect(branch.sessionId).toMatch(/^\d+$/)
      await branch.abort()
      proxy.renumbers = true
      const shared = promiseMysql.createPool(server.url().replace(String(server.port), String(proxy.port)))
      const renumbered = await mysql(shared, { name: 'shared' }).begin(newIdentity())
      expect(renumbered.sessionId).toBeUndefined()
      await renumbered.abort()
      await shared.end()
      proxy.renumbers = false
    })

    test('P7: amid XA PREPARE, without a sign, does not keep an abort waiting, nor the session', async () => {
      const { branch } = await beginWriting()
      proxy.stallAt('XA PREPARE')
      const vote = branch.prepare()
      expect(await branch.abort()).toEqual({ kind: 'unknownGid' })
      expect(await vote).toMatchObject({ kind: 'unknown' })
    })

    test('after XA PREPARE arrived votes commit, because the branch is listed', async () => {
      const { identity, branch } = await beginWriting()
      proxy.cutAt('XA PREPARE', 'answer')
      expect(await branch.prepare()).toMatchObject({ kind: 'commit' })
      await expect.poll(() => branch.commit()).toEqual({ kind: 'done' })
      expect(await count(identity.txid)).toBe(1)
    })

    test('before XA PREPARE arrived is unknown, and the branch is gone', async () => {
      const { identity, branch } = await beginWriting()
      proxy.cutAt('XA PREPARE', 'request')
      expect(await branch.prepare()).toMatchObject({ kind: 'unknown' })
      expect(await branch.abort()).toEqual({ kind: 'unknownGid' })
      expect(await count(identity.txid)).toBe(0)
    })

    test('in phase two is unavailable; the retry finds the gid unknown, and the evidence says committed', async () => {
      const { identity, branch } = await beginWriting()
      const vote = await branch.prepare()
      proxy.cutAt('XA COMMIT', 'answer')
      await expect(branch.commit()).rejects.toThrow(ResourceUnavailableError)
      expect(await branch.commit()).toEqual({ kind: 'unknownGid' })
      const token = vote.kind === 'commit' ? vote.evidence : undefined
      expect(await resource.inDoubt.evidence(identity, token)).toBe('committed')
    })

    test('while it commits in one phase leaves the outcome to the witness row', async () => {
      const committed = await beginWriting()
      proxy.cutAt('XA COMMIT', 'answer')
      await committed.branch.commitOnePhase()
      expect(await count(committed.identity.txid)).toBe(1)
      const lost = await beginWriting()
      proxy.cutAt('XA COMMIT', 'request')
      await expect(lost.branch.commitOnePhase()).rejects.toMatchObject({ code: 'BRANCH_ABORTED' })
      expect(await count(lost.identity.txid)).toBe(0)
    })

    test.each([1401, 1402, 1180])(
      'or a one-phase commit that is answered %i proves nothing: the row does',
      async (errno) => {
        const { identity, branch } = await beginWriting()
        proxy.lieAt('XA COMMIT', errno)
        await branch.commitOnePhase()
        expect(await count(identity.txid)).toBe(1)
        const bare = await mysql(pool, { name: 'bare', witness: false }).begin(newIdentity())
        await bare.session.query('INSERT INTO t VALUES (1)')
        proxy.lieAt('XA COMMIT', errno)
        await expect(bare.commitOnePhase()).rejects.toMatchObject({ code: 'BRANCH_OUTCOME_UNKNOWN' })
      },
    )
  })
})

test('versions where XA is not safe are refused', () => {
  const what = (version: string, binlog = false) => versionFindings(version, binlog).map((finding) => finding.what)
  expect(what('10.5.1-MariaDB')).toEqual(['serverTooOld'])
  expect(what('5.5.5-10.4.34-MariaDB-log')).toEqual(['serverTooOld'])
  expect(what('10.5.2-MariaDB')).toEqual([])
  expect(what('11.4.2-MariaDB', true)).toEqual([])
  expect(what('8.0.28')).toEqual(['serverTooOld'])
  expect(what('8.0.29', true)).toEqual(['binlogUnsafeXa'])
  expect(what('8.0.29')).toEqual([])
  expect(what('8.0.30', true)).toEqual([])
  expect(what('9.1.0', true)).toEqual([])
})
