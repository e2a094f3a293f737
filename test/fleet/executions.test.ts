// The branches that joined calls prepare, with real databases. The tests prepare them, and take the caller's part.
import { randomBytes } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { standbyOf } from '../../lab/support/databases/standby.ts'
import {
  type BranchId,
  makeTxid,
  parseClusterId,
  silentLogger,
  slotOf,
  systemClock,
  type Txid,
} from '../../src/base/index.ts'
import { RemoteCoordinators } from '../../src/client/connection/remote-coordinators.ts'
import { configSchema } from '../../src/coordinator/config/config.ts'
import { resourceFromUrl } from '../../src/databases/from-url.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { committedSiblings, type PreparedBranches } from '../../src/databases/sql/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { CoordinatorServer } from '../../src/exports/server.ts'
import { type BranchRecord, executionName } from '../../src/protocol/index.ts'
import { tcpNetwork } from '../../src/protocol/wire/index.ts'
import { testFolder } from '../support/fixtures.support.ts'

const clusterId = parseClusterId('shop')
const POLL = { timeout: 120_000 }
/** Two executions in slot 3. */
const [LISTED, STRAY] = [9_999_999_939, 67] as [BranchId, BranchId]
const COMMITTED = { kind: 'outcome', outcome: { kind: 'committed' } }

describe('PostgreSQL', () => suite('postgres'))
describe('MariaDB', { tags: ['mariadb'] }, () => suite('mysql'))

function suite(kind: 'postgres' | 'mysql'): void {
  const servers = new LocalServers()
  let server: LocalServer
  let inDoubt: PreparedBranches

  beforeAll(async () => {
    server = await (kind === 'postgres' ? servers.startPostgres() : servers.startMariadb())
    inDoubt = (await resourceFromUrl(server.url(), { name: 'stock', witness: true })).inDoubt
    await query('CREATE TABLE taken (txid varchar(36), branch varchar(10))')
  })
  afterAll(async () => {
    await inDoubt?.close()
    await servers.close()
  })

  async function query(sql: string): Promise<Record<string, string>[]> {
    if (kind === 'mysql') {
      const connection = await mysql2.createConnection(server.url())
      return (await connection.query(sql).finally(() => connection.end()))[0] as Record<string, string>[]
    }
    const client = new pg.Client(server.url())
    await client.connect()
    return (await client.query(sql).finally(() => client.end())).rows
  }

  const taken = async (txid: Txid) =>
    (await query(`SELECT branch FROM taken WHERE txid = '${txid}'`)).map(({ branch }) => Number(branch))
  const prepared = async () => (await inDoubt.list()).map(({ branch }) => branch)

  /** Does what a joined call does, and returns how its caller names the branch. */
  async function prepare(txid: Txid, number: BranchId): Promise<BranchRecord> {
    const options = { name: 'stock', witness: true }
    const pool = kind === 'postgres' ? new pg.Pool({ connectionString: server.url() }) : mysql2.createPool(server.url())
    const resource = pool instanceof pg.Pool ? postgres(pool, options) : mysql(pool, options)
    const branch = await resource.begin({ cluster: clusterId, txid, branch: number })
    await (branch.session as pg.PoolClient).query(`INSERT INTO taken VALUES ('${txid}', '${number}')`)
    const { evidence } = (await branch.prepare()) as { evidence?: string }
    await branch.handOver()
    await pool.end()
    const participant = executionName(number, 'stock')
    return { branch: slotOf(number), kind: 'service', participant, vote: undefined, evidence }
  }

  /** A fleet of one. By default it never scans by itself after its start. */
  async function fleet(scanMs = 3_600_000) {
    const config = configSchema.parse({
      cluster: clusterId,
      node: 1,
      data: testFolder(),
      members: [{ id: 1, address: '127.0.0.1:7400' }],
      listen: '127.0.0.1:0',
      resources: [{ name: 'stock', url: server.url(), kind, witness: true }],
      resolver: { scanMs, graceMs: 200 },
    })
    const errors: unknown[] = []
    const logger = { ...silentLogger, error: (_: unknown, message?: string) => void errors.push(message) }
    const node = await CoordinatorServer.start(config, logger as typeof silentLogger)
    const client = new RemoteCoordinators({
      addresses: [{ host: '127.0.0.1', port: node.port }],
      tls: undefined,
      name: 'caller',
      clusterId,
      network: tcpNetwork(),
      clock: systemClock,
      random: Math.random,
      logger: silentLogger,
    })
    onTestFinished(async () => {
      await client.close()
      await node.stop()
    })
    const commit = (txid: Txid, branches: readonly BranchRecord[]) =>
      client.commit({ clusterId, txid, timeoutMs: 60_000, branches })
    const finished = (txid: Txid) =>
      expect.poll(() => node.coordinator.transaction(txid)?.state, POLL).toBe('completed')
    await expect.poll(() => node.isLeading, POLL).toBe(true)
    return { node, client, errors, commit, finished }
  }

  const newTxid = () => makeTxid(Date.now(), randomBytes(10))

  test('the listed execution has committed when the reply comes, and a late one is rolled back quietly', async () => {
    const { client, commit, errors, finished } = await fleet()
    expect(await client.configuredDatabases(60_000)).toContain('stock')
    const txid = newTxid()
    expect(await commit(txid, [await prepare(txid, LISTED)])).toMatchObject(COMMITTED)
    expect(await taken(txid)).toEqual([LISTED])
    await finished(txid)

    await prepare(txid, STRAY)
    expect(await client.abort({ clusterId, txid, participant: undefined, branches: [] }, 60_000)).toMatchObject(
      COMMITTED,
    )
    await expect.poll(prepared, POLL).toEqual([])
    expect([await taken(txid), errors]).toEqual([[LISTED], []])
    expect(
      await committedSiblings([{ name: 'stock', inDoubt }], { cluster: clusterId, txid }, systemClock, 60_000),
    ).toEqual({
      committed: [{ branch: LISTED, resource: 'stock' }],
      unread: [],
    })
  })

  test('a reported token does not replace the branch: one that is not prepared aborts the transaction', async () => {
    const { commit } = await fleet()
    const txid = newTxid()
    const record = await prepare(txid, LISTED)
    await inDoubt.abort({ cluster: clusterId, txid, branch: LISTED })
    expect(await commit(txid, [record])).toMatchObject({ outcome: { kind: 'aborted', reason: 'votedAbort' } })
  })

  test('after a failover, a commit that is prepared again is repeated, and a lost one is reported', async () => {
    const { node, commit, finished } = await fleet(100)
    const sql =
      kind === 'postgres' ? "SELECT current_setting('data_directory') AS folder" : 'SELECT @@datadir AS folder'
    const folder = (await query(sql))[0]!.folder!.replace(/\/$/, '')
    const [kept, again, lost] = [newTxid(), newTxid(), newTxid()]
    node.coordinator.running.tell({}, [kept, again, lost])
    await commit(kept, [await prepare(kept, LISTED)])
    const record = await prepare(again, LISTED)
    const failOver = await standbyOf(server, folder)
    expect(await commit(again, [record])).toMatchObject(COMMITTED)
    expect(await commit(lost, [await prepare(lost, LISTED)])).toMatchObject(COMMITTED)
    for (const txid of [kept, again, lost]) await finished(txid)
    // MariaDB tells the time of its start in whole seconds.
    await pause(1_100)
    await failOver(kind === 'mysql' ? 'putBack' : 'takesOver')

    const findings = (txid: Txid) => node.coordinator.transaction(txid)?.heuristics
    await expect.poll(() => findings(lost), POLL).toEqual([{ branch: 3, found: 'none' }])
    await expect.poll(() => taken(again), POLL).toEqual([LISTED])
    expect([findings(kept), findings(again)]).toEqual([[], []])
  })
}
