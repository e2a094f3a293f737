import { randomBytes } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { expect, onTestFinished } from 'vitest'
import { MemoryDisk } from '../../../lab/fakes/memory-disk.ts'
import { tagsOf, testEach } from '../../../lab/support/base/tags.ts'
import { CLUSTER } from '../../../lab/support/coordinator/coordinator.ts'
import { standbyOf } from '../../../lab/support/databases/standby.ts'
import { type BranchId, makeTxid, type NodeId, silentLogger, systemClock, type Txid } from '../../base/index.ts'
import { Replica } from '../../consensus/replica/index.ts'
import { mysql, mysqlFromUrl } from '../../databases/mysql/index.ts'
import { postgres, postgresFromUrl } from '../../databases/postgres/index.ts'
import type { BranchSession, Resource } from '../../databases/sql/index.ts'
import { type LocalServer, LocalServers } from '../../demo/local-databases/index.ts'
import { Coordinator } from '../commit/coordinator.ts'
import { localClient } from '../commit/local-client.ts'
import { remoteDatabase } from '../commit/remote-participant.ts'
import { Resolver } from './resolver.ts'

const POLL = { timeout: 240_000 }
const BRANCH = 0 as BranchId

/** The differences between the databases. */
interface Kind {
  readonly title: string
  /** The SQL that returns the data directory. */
  readonly folder: string
  start(servers: LocalServers): Promise<LocalServer>
  /** The coordinators' view. */
  open(url: string): Promise<Pick<Resource<unknown>, 'inDoubt'>>
  /** Begins an application's branch. `close` closes its pool. */
  begin(url: string, txid: Txid): Promise<{ readonly branch: BranchSession<Session>; close(): Promise<unknown> }>
}

interface Session {
  query(sql: string): Promise<unknown>
}

const inMysql = {
  folder: 'SELECT @@datadir AS folder',
  open: (url: string) => mysqlFromUrl(url, { name: 'flights' }),
  async begin(url: string, txid: Txid) {
    const pool = mysql2.createPool({ uri: url })
    const branch = await mysql(pool, { name: 'flights' }).begin({ cluster: CLUSTER, txid, branch: BRANCH })
    return { branch, close: () => pool.end() }
  },
}

const KINDS: readonly Kind[] = [
  {
    title: 'PostgreSQL',
    folder: "SELECT current_setting('data_directory') AS folder",
    start: (servers) => servers.startPostgres(),
    open: (url) => postgresFromUrl(url, { name: 'flights', witness: true }),
    async begin(url, txid) {
      const pool = new pg.Pool({ connectionString: url })
      pool.on('error', () => {})
      const resource = postgres(pool, { name: 'flights', witness: true })
      return { branch: await resource.begin({ cluster: CLUSTER, txid, branch: BRANCH }), close: () => pool.end() }
    },
  },
  { title: 'MariaDB', start: (servers) => servers.startMariadb(), ...inMysql },
  { title: 'MySQL', start: (servers) => servers.startMysql(), ...inMysql },
]

async function startCoordinator(kind: Kind, url: string): Promise<Coordinator> {
  const nodeId = 1 as NodeId
  const log = await Replica.open({
    nodeId,
    clusterId: CLUSTER,
    members: [{ nodeId, host: '127.0.0.1', port: 7001 }],
    directory: '/log',
    disk: new MemoryDisk(),
    clock: systemClock,
    seed: 1,
    logger: silentLogger,
    onFatal: (error) => {
      throw error
    },
  })
  const shared = { clusterId: CLUSTER, clock: systemClock, seed: 1 }
  const coordinator = new Coordinator({ ...shared, log })
  const { inDoubt: branches } = await kind.open(url)
  const participants = [remoteDatabase({ name: 'flights', inDoubt: branches })]
  const resolver = new Resolver({ ...shared, coordinator, participants, options: { scanMs: 100, retryMaxMs: 200 } })
  onTestFinished(async () => {
    await resolver.close()
    await coordinator.close()
    await branches.close()
  })
  resolver.start()
  await coordinator.start()
  await expect.poll(() => coordinator.isLeading, POLL).toBe(true)
  return coordinator
}

/** Commits a transaction whose branches have acknowledged and are forgotten by the ledger. */
async function commitOne(coordinator: Coordinator, kind: Kind, url: string): Promise<Txid> {
  const txid = makeTxid(Date.now(), randomBytes(10))
  const { branch, close } = await kind.begin(url, txid)
  await branch.session.query('INSERT INTO t VALUES (1)')
  const vote = await branch.prepare()
  if (vote.kind !== 'commit') throw new Error(`it voted ${vote.kind}`)
  const record = {
    branch: BRANCH,
    kind: 'local',
    participant: 'flights',
    vote: vote.kind,
    evidence: vote.evidence,
  } as const
  const request = { clusterId: CLUSTER, txid, timeoutMs: 60_000, branches: [record] }
  expect(await localClient(coordinator, systemClock).commit(request)).toMatchObject({ kind: 'outcome' })
  await branch.commit()
  coordinator.ack(txid, [BRANCH])
  await expect.poll(() => coordinator.transaction(txid)?.state, POLL).toBe('completed')
  await close()
  return txid
}

testEach(KINDS, ({ title }) => tagsOf(title, title !== 'MySQL'))(
  '$title: an acknowledged branch that a failover lost is reported by its missing witness row',
  async (kind) => {
    const servers = new LocalServers()
    onTestFinished(() => servers.close())
    const server = await kind.start(servers)
    const url = server.url()
    await runSql(url, 'CREATE TABLE t (n int)')
    const coordinator = await startCoordinator(kind, url)
    const kept = await commitOne(coordinator, kind, url)
    const failOver = await standbyOf(server, await folderOf(kind, url))
    const lost = await commitOne(coordinator, kind, url)
    // MySQL and MariaDB tell the time of their start in whole seconds.
    await pause(1_100)
    await failOver(url.startsWith('mysql') ? 'putBack' : 'takesOver')
    const findings = (txid: Txid) => coordinator.transaction(txid)?.heuristics
    await expect.poll(() => findings(lost), POLL).toEqual([{ branch: BRANCH, found: 'none' }])
    expect(findings(kept)).toEqual([])
  },
)

async function runSql(url: string, sql: string): Promise<unknown> {
  if (url.startsWith('mysql')) {
    const connection = await mysql2.createConnection({ uri: url })
    const [rows] = await connection.query(sql)
    await connection.end()
    return rows
  }
  const client = new pg.Client(url)
  await client.connect()
  const { rows } = await client.query(sql)
  await client.end()
  return rows
}

async function folderOf({ folder }: Kind, url: string): Promise<string> {
  const [row] = (await runSql(url, folder)) as { folder: string }[]
  return row!.folder.replace(/\/$/, '')
}
