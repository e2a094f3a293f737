// @module-tag slow
import mysql2 from 'mysql2/promise'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { eachProduct } from '../../../lab/support/databases/products.ts'
import { systemClock } from '../../base/index.ts'
import { type LocalServer, LocalServers } from '../../demo/local-databases/index.ts'
import type { Observation } from '../sql/inspection.ts'
import { examineMysql } from './doctor-checks.ts'
import { mysqlFromUrl } from './index.ts'

const worse = (found: readonly Observation[]) =>
  found.filter(({ level }) => level !== 'ok').map(({ level, what }) => `${level} ${what}`)

/** The two products have different words for the same. */
const REPLICATION = {
  MariaDB: {
    follow: (port: number) =>
      `change master to master_host='127.0.0.1', master_user='root', master_log_file='binlog.000001', master_log_pos=4, master_port=${port}`,
    start: 'start slave',
    stop: 'stop slave',
    semiSync: {
      replica: ['set global rpl_semi_sync_slave_enabled = 1'],
      primary: ['set global rpl_semi_sync_master_enabled = 1'],
      off: 'set global rpl_semi_sync_master_enabled = 0',
    },
  },
  MySQL: {
    follow: (port: number) =>
      `change replication source to source_host='127.0.0.1', source_user='root', source_log_file='binlog.000001', source_log_pos=4, source_port=${port}, get_source_public_key=1`,
    start: 'start replica',
    stop: 'stop replica',
    semiSync: {
      replica: [
        "install plugin rpl_semi_sync_replica soname 'semisync_replica.so'",
        'set global rpl_semi_sync_replica_enabled = 1',
      ],
      primary: [
        "install plugin rpl_semi_sync_source soname 'semisync_source.so'",
        'set global rpl_semi_sync_source_enabled = 1',
      ],
      off: 'set global rpl_semi_sync_source_enabled = 0',
    },
  },
} as const
const POLL = { timeout: 240_000 }

eachProduct((product) => {
  const servers = new LocalServers()
  let good: LocalServer
  let bad: LocalServer
  beforeAll(async () => {
    ;[good, bad] = await Promise.all([
      product.start(servers),
      product.start(servers, {
        settings: {
          innodb_flush_log_at_trx_commit: '2',
          log_bin: 'binlog',
          server_id: '7',
          sync_binlog: '0',
          innodb_doublewrite: '0',
          binlog_do_db: 'app',
          default_storage_engine: 'MyISAM',
        },
      }),
    ])
    const admin = await mysql2.createConnection(good.url())
    await admin.query('create table nights (id int primary key) engine=InnoDB')
    await admin.query("create user poor identified by 'x'")
    await admin.query('grant all on app.* to poor')
    if (product.name === 'MySQL') await admin.query('grant xa_recover_admin on *.* to poor')
    await admin.end()
  })
  afterAll(() => servers.close())

  async function examine(server: LocalServer, user = 'root', witness = true): Promise<readonly Observation[]> {
    const url = new URL(server.url())
    if (user !== 'root') Object.assign(url, { username: user, password: 'x', search: 'allowPublicKeyRetrieval=true' })
    const resource = await mysqlFromUrl(url.href, { name: 'hotels', witness })
    try {
      return await resource.inspection!.examine()
    } finally {
      await resource.inDoubt.close()
    }
  }

  test('a server that is well set up has nothing but ok, and nothing is made in it', async () => {
    const found = await examine(good)
    expect(worse(found)).toEqual([])
    expect(found.map(({ what }) => what)).toEqual([
      'version',
      'xaRecover',
      'seesTransactions',
      'engine',
      'durability',
      // MySQL writes one unless it is told not to.
      ...(product.name === 'MySQL' ? ['binlog'] : []),
      'clock',
      'witness',
    ])
    const admin = await mysql2.createConnection(good.url())
    const [tables] = await admin.query("show tables like 'concordat%'")
    expect(tables, 'no witness table').toEqual([])
    await admin.end()
  })

  test('settings that lose votes are named, each with what to do', async () => {
    const found = await examine(bad)
    expect(worse(found)).toEqual([
      'warning notInnodb',
      'error flushOff',
      'warning syncBinlog',
      'warning replicationFilters',
    ])
    for (const { level, advice } of found) if (level !== 'ok') expect(advice).toMatch(/\.$/)
    expect(found.find(({ what }) => what === 'flushOff')?.message).toMatch(/is 2: a crash of the machine loses votes/)
  })

  test('a replica that commits do not wait for is found', async () => {
    const copy = await product.start(servers, { settings: { server_id: '8' } })
    const [replica, primary] = await Promise.all([
      mysql2.createConnection(copy.url()),
      mysql2.createConnection(bad.url()),
    ])
    const words = REPLICATION[product.name]
    await replica.query(words.follow(bad.port))
    await replica.query(words.start)
    await expect.poll(async () => worse(await examine(bad)), POLL).toContain('warning asynchronousReplicas')

    await replica.query(words.stop)
    for (const sql of words.semiSync.replica) await replica.query(sql)
    for (const sql of words.semiSync.primary) await primary.query(sql)
    await replica.query(words.start)
    const clients = async () => (await primary.query("show status like 'Rpl_semi_sync_%_clients'"))[0]
    await expect.poll(clients, POLL).toMatchObject([{ Value: '1' }])
    expect(worse(await examine(bad))).not.toContain('warning asynchronousReplicas')
    await primary.query(words.semiSync.off)
    await Promise.all([replica.end(), primary.end()])
    await copy.stop()
  })

  test('tables of another engine are named', async () => {
    const admin = await mysql2.createConnection(good.url())
    await admin.query('create table loose (id int) engine=MyISAM')
    const found = await examine(good)
    expect(worse(found)).toEqual(['warning notInnodb'])
    expect(found.find(({ what }) => what === 'notInnodb')?.message).toMatch(/^1 table is not InnoDB: loose \(MyISAM\)/)
    await admin.query('drop table loose')
    await admin.end()
  })

  if (product.name === 'MySQL')
    test('tables without a primary key are named where there is a binary log', async () => {
      const admin = await mysql2.createConnection(good.url())
      await admin.query('create table keyless (id int, n int, unique (n))')
      await admin.query('create table unique_only (id int not null unique)')
      const found = await examine(good)
      expect(worse(found)).toEqual(['warning noPrimaryKey'])
      expect(found.find(({ what }) => what === 'noPrimaryKey')?.message).toMatch(
        /^1 table has no primary key: keyless\./,
      )
      await admin.query('drop table keyless, unique_only')
      await admin.end()
    })

  test('a replica that is read-only is an error', async () => {
    const admin = await mysql2.createConnection(good.url())
    await admin.query('set global read_only = 1')
    expect(worse(await examine(good))).toEqual(['error readOnly'])
    await admin.query('set global read_only = 0')
    await admin.end()
  })

  test('a user without PROCESS is warned: deadlocks are not found, and in-doubt shows less', async () => {
    const found = await examine(good, 'poor')
    expect(worse(found)).toEqual(['warning transactionsHidden'])
    expect(found.find(({ what }) => what === 'transactionsHidden')?.advice).toMatch(/GRANT PROCESS/)
  })

  test('a user that may not end statements of others is told that deadlock victims keep their locks', async () => {
    const admin = await mysql2.createConnection(good.url())
    await admin.query("create user seeing identified by 'x'")
    await admin.query('grant all on app.* to seeing')
    await admin.query('grant process on *.* to seeing')
    if (product.name === 'MySQL') {
      await admin.query('grant xa_recover_admin on *.* to seeing')
      expect(worse(await examine(good, 'seeing'))).toEqual(['warning lockWaitsHidden', 'warning victimsLinger'])
      await admin.query('grant select on performance_schema.* to seeing')
    }
    const found = await examine(good, 'seeing')
    expect(worse(found)).toEqual(['warning victimsLinger'])
    expect(found.find(({ what }) => what === 'victimsLinger')?.message).toMatch(/may not end statements of root:/)
    await admin.query(`grant ${product.name === 'MySQL' ? 'connection_admin' : 'connection admin'} on *.* to seeing`)
    expect(worse(await examine(good, 'seeing'))).toEqual([])
    await admin.end()
  })

  test('witness rows that are off are a warning, and a table of theirs that can not be used is an error', async () => {
    expect(worse(await examine(good, 'root', false))).toEqual(['warning witnessOff'])
    const admin = await mysql2.createConnection(good.url())
    await admin.query("create user reader identified by 'x'")
    await admin.query('grant process on *.* to reader')
    if (product.name === 'MySQL') {
      await admin.query('grant xa_recover_admin, connection_admin on *.* to reader')
      await admin.query('grant select on performance_schema.* to reader')
    } else await admin.query('grant connection admin on *.* to reader')
    await admin.query('create table concordat_witness (gid varchar(64) primary key, made_ms bigint) engine=InnoDB')
    for (const right of ['select', 'create', 'insert', 'update', 'delete']) {
      await admin.query(`grant ${right} on app.concordat_witness to reader`)
      const found = worse(await examine(good, 'reader'))
      expect({ right, found }).toEqual({ right, found: right === 'delete' ? [] : ['error witnessUnusable'] })
    }
    expect((await admin.query('select * from concordat_witness'))[0], 'nothing was written').toEqual([])
    await admin.query('drop table concordat_witness')
    expect(worse(await examine(good, 'reader')), 'it may create the table').toEqual([])
    await admin.query('revoke create on app.concordat_witness from reader')
    expect(worse(await examine(good, 'reader'))).toEqual(['warning witnessOff'])
    await admin.end()
  })

  test('a user that is refused is an error that says so', async () => {
    expect(await examine(good, 'stranger')).toMatchObject([{ level: 'error', what: 'refused' }])
  })
})

describe('MySQL, by its answers', () => {
  const server = {
    version: '8.0.36',
    binlog: 1,
    sync_binlog: 1,
    flush: 1,
    doublewrite: 'ON',
    read_only: 0,
    engine: 'InnoDB',
  }
  const refusal = (errno: number) => Object.assign(new Error('denied'), { errno, sqlState: '42000' })

  function answering(answers: Readonly<Record<string, unknown>>) {
    return async (sql: string): Promise<readonly Record<string, unknown>[]> => {
      const answer = Object.entries(answers).find(([part]) => sql.includes(part))?.[1]
      if (answer instanceof Error) throw answer
      return (answer ?? []) as readonly Record<string, unknown>[]
    }
  }
  const row = () => ({ ...server, username: 'app@%', clock_ms: Date.now() })

  test('without XA_RECOVER_ADMIN the coordinators find no branches: an error', async () => {
    const run = answering({ 'VERSION()': [row()], 'XA RECOVER': refusal(1401) })
    expect(worse(await examineMysql(run, systemClock))).toEqual(['error xaRecoverRefused'])
  })

  test('replicas without semi-synchronous replication are a warning, with it they are not', async () => {
    const dump = [{ id: 9 }]
    const answers = { 'VERSION()': [row()], 'Binlog Dump': dump }
    expect(worse(await examineMysql(answering(answers), systemClock))).toEqual(['warning asynchronousReplicas'])
    const semi = { ...answers, 'SHOW GLOBAL STATUS': [{ Value: 'ON' }] }
    expect(worse(await examineMysql(answering(semi), systemClock))).toEqual([])
  })

  test('a binary log that may disagree with XA is a warning, a server that is too old an error', async () => {
    const of = (version: string) => answering({ 'VERSION()': [{ ...row(), version }] })
    expect(worse(await examineMysql(of('8.0.29'), systemClock))).toEqual(['warning binlogUnsafeXa'])
    expect(worse(await examineMysql(of('8.0.28'), systemClock))).toEqual(['error serverTooOld'])
  })

  test('a replica is an error also if read_only is a word, as from MariaDB 12 on', async () => {
    const of = (read_only: string) => answering({ 'VERSION()': [{ ...row(), read_only }] })
    expect(worse(await examineMysql(of('OFF'), systemClock))).toEqual([])
    expect(worse(await examineMysql(of('NO_LOCK'), systemClock))).toEqual(['error readOnly'])
  })

  test('MySQL 8.4 names its binary log with other words', async () => {
    const run = answering({
      'VERSION()': [{ ...row(), version: '8.4.0' }],
      'SHOW MASTER STATUS': refusal(1064),
      'SHOW BINARY LOG STATUS': [{ Binlog_Do_DB: '', Binlog_Ignore_DB: 'app' }],
    })
    expect(worse(await examineMysql(run, systemClock))).toEqual(['warning replicationFilters'])
  })
})
