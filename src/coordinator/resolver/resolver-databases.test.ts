import { randomBytes } from 'node:crypto'
import promiseMysql from 'mysql2/promise'
import pg from 'pg'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { MemoryDisk } from '../../../lab/fakes/memory-disk.ts'
import { CLUSTER } from '../../../lab/support/coordinator/coordinator.ts'
import { type BranchId, makeTxid, type NodeId, silentLogger, sleep, systemClock, type Txid } from '../../base/index.ts'
import { Replica } from '../../consensus/replica/index.ts'
import { mysql, mysqlFromUrl } from '../../databases/mysql/index.ts'
import { DETACH_MS } from '../../databases/mysql/xa.ts'
import { postgres, postgresFromUrl } from '../../databases/postgres/index.ts'
import type { BranchSession, PreparedBranches, Resource } from '../../databases/sql/index.ts'
import { type LocalServer, LocalServers } from '../../demo/local-databases/index.ts'
import type { BranchRecord } from '../../protocol/index.ts'
import type { CoordinatorClient } from '../../protocol/requests.ts'
import { Coordinator } from '../commit/coordinator.ts'
import { localClient } from '../commit/local-client.ts'
import { remoteDatabase } from '../commit/remote-participant.ts'
import { Resolver } from './resolver.ts'

// These tests use a coordinator with its own log (a group of one), the resolver, and a real database.

/** A database, and an application's connections to it, which can die. */
interface Database {
  readonly server: LocalServer
  /** The resource that an application enlists. `die` cuts its sessions. */
  application(): { readonly resource: Resource<Session>; die(): Promise<void> }
  inDoubt(): Promise<PreparedBranches>
  count(key: string): Promise<number>
  /** An operator's mistake: rolls the branch back by hand. */
  rollBackByHand(branch: BranchSession<Session>, txid: Txid): Promise<void>
  close(): Promise<void>
}

/** The part of both drivers' sessions that these tests use. */
type Session = { query(sql: string): Promise<unknown> }

async function postgresDatabase(servers: LocalServers): Promise<Database> {
  const server = await servers.startPostgres()
  const newPool = () => {
    const pool = new pg.Pool({ connectionString: server.url(), max: 3 })
    pool.on('error', () => {})
    return pool
  }
  const admin = newPool()
  await admin.query('CREATE TABLE t (k text)')
  return {
    server,
    application() {
      const pool = newPool()
      const clients: pg.PoolClient[] = []
      pool.on('connect', (client) => clients.push(client))
      return {
        resource: postgres(pool, { name: 'flights' }) as unknown as Resource<Session>,
        async die() {
          // Without `pool.end()`: a dead process does not close its connections, and pg would wait for ever for a lost
          // socket.
          for (const client of clients) (client as unknown as RawClient).connection.stream.destroy()
        },
      }
    },
    inDoubt: async () => (await postgresFromUrl(server.url(), { name: 'flights' })).inDoubt,
    count: async (key) => (await admin.query('SELECT count(*)::int AS n FROM t WHERE k = $1', [key])).rows[0].n,
    async rollBackByHand(branch) {
      await admin.query(`ROLLBACK PREPARED '${branch.gid}'`)
    },
    close: () => admin.end(),
  }
}

type RawClient = { readonly connection: { readonly stream: { destroy(): void } } }

async function mariadbDatabase(servers: LocalServers): Promise<Database> {
  const server = await servers.startMariadb()
  const admin = promiseMysql.createPool({ uri: server.url(), connectionLimit: 2 })
  await admin.query('CREATE TABLE t (k varchar(80)) ENGINE=InnoDB')
  return {
    server,
    application() {
      const pool = promiseMysql.createPool({ uri: server.url(), connectionLimit: 3 })
      const connections: { destroy(): void }[] = []
      pool.pool.on('connection', (connection) => connections.push(connection))
      return {
        resource: mysql(pool, { name: 'flights', witness: true }) as unknown as Resource<Session>,
        async die() {
          for (const connection of connections) connection.destroy()
          await pool.end().catch(() => {})
        },
      }
    },
    inDoubt: async () => (await mysqlFromUrl(server.url(), { name: 'flights', witness: true })).inDoubt,
    async count(key) {
      const [rows] = await admin.query('SELECT count(*) AS n FROM t WHERE k = ?', [key])
      return (rows as { n: number }[])[0]!.n
    },
    async rollBackByHand(_branch, txid) {
      await eventually('the operator can roll back', async () => {
        await sleep(systemClock, DETACH_MS)
        await admin.query(`XA ROLLBACK 'cdt_${CLUSTER}_${txid}','0',1`).catch(() => {})
        const [rows] = await admin.query('XA RECOVER')
        return !JSON.stringify((rows as { data: Buffer }[]).map(({ data }) => `${data}`)).includes(txid)
      })
    },
    close: () => admin.end(),
  }
}

async function eventually(what: string, check: () => Promise<boolean> | boolean): Promise<void> {
  const deadlineMs = systemClock.monotonicMs() + 240_000
  while (!(await check())) {
    if (systemClock.monotonicMs() > deadlineMs) throw new Error(`it did not happen: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
}

describe('the resolver on PostgreSQL', () => resolverSuite(postgresDatabase))
describe('the resolver on MariaDB', { tags: ['mariadb'] }, () => resolverSuite(mariadbDatabase))

function resolverSuite(startDatabase: (servers: LocalServers) => Promise<Database>): void {
  const servers = new LocalServers()
  let database: Database
  let coordinator: Coordinator
  let resolver: Resolver
  let coordinators: CoordinatorClient
  let inDoubt: PreparedBranches

  beforeAll(async () => {
    database = await startDatabase(servers)
  })
  afterAll(async () => {
    await database?.close()
    await servers.close()
  })

  const start = async (): Promise<void> => {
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
    inDoubt = await database.inDoubt()
    coordinator = new Coordinator({ log, clusterId: CLUSTER, clock: systemClock, seed: 1 })
    resolver = new Resolver({
      coordinator,
      clusterId: CLUSTER,
      participants: [remoteDatabase({ name: 'flights', inDoubt })],
      clock: systemClock,
      seed: 1,
      options: { scanMs: 100, graceMs: 150, retryMaxMs: 200 },
    })
    coordinators = localClient(coordinator, systemClock)
    resolver.start()
    await coordinator.start()
    await eventually('the coordinator leads', () => coordinator.isLeading)
  }
  afterEach(async () => {
    await resolver?.close()
    await coordinator?.close()
    await inDoubt?.close()
  })

  /** An application writes a row with its txid as the name, and prepares. */
  const prepared = async () => {
    const txid = makeTxid(Date.now(), randomBytes(10))
    const application = database.application()
    const branch = await application.resource.begin({ cluster: CLUSTER, txid, branch: 0 as BranchId })
    await branch.session.query(`INSERT INTO t VALUES ('${txid}')`)
    const vote = await branch.prepare()
    if (vote.kind !== 'commit') throw new Error(`it voted ${vote.kind}`)
    const record: BranchRecord = {
      branch: 0 as BranchId,
      kind: 'local',
      participant: 'flights',
      vote: 'commit',
      evidence: vote.evidence,
    }
    return { txid, branch, application, request: { clusterId: CLUSTER, txid, timeoutMs: 5_000, branches: [record] } }
  }
  const listed = async (txid: Txid) => (await inDoubt.list(CLUSTER)).some((branch) => branch.txid === txid)
  const completed = (txid: Txid) => coordinator.transaction(txid)?.state === 'completed'

  test('a branch left by an application that died before its commit request is rolled back', async () => {
    await start()
    const { txid, application } = await prepared()
    await application.die()
    coordinator.clientGone()
    await eventually('the branch is gone', async () => !(await listed(txid)))
    expect(await database.count(txid)).toBe(0)
    expect(coordinator.knowledge(txid)).toMatchObject({ kind: 'aborted', reason: 'presumed' })
  })

  test('a committed transaction whose application died before phase two is committed', async () => {
    await start()
    const { txid, application, request } = await prepared()
    expect(await coordinators.commit(request)).toEqual({ kind: 'outcome', outcome: { kind: 'committed' } })
    await application.die()
    await eventually('it is completed', () => completed(txid))
    expect(await database.count(txid)).toBe(1)
    expect(await listed(txid)).toBe(false)
  })

  test('an application that died between phase two and its acknowledgement is settled by evidence', async () => {
    await start()
    const { txid, branch, application, request } = await prepared()
    await coordinators.commit(request)
    expect(await branch.commit()).toEqual({ kind: 'done' })
    await application.die()
    await eventually('it is completed', () => completed(txid))
    expect(coordinator.transaction(txid)?.heuristics).toEqual([])
    expect(await database.count(txid)).toBe(1)
  })

  test('P1: a committed branch that was rolled back by hand is reported', async () => {
    await start()
    const { txid, branch, application, request } = await prepared()
    await resolver.close()
    await coordinators.commit(request)
    await application.die()
    await database.rollBackByHand(branch, txid)
    resolver.start()
    await eventually('it is completed', () => completed(txid))
    expect(coordinator.transaction(txid)).toMatchObject({
      heuristics: [{ branch: 0, found: 'aborted' }],
      heuristicMixed: true,
    })
  })

  test('a live application that is slow keeps its branch until the decision, and the resolver never breaks it', async () => {
    await start()
    const { txid, branch, application, request } = await prepared()
    await coordinators.commit(request)
    await eventually('the resolver has looked', () => (resolver.status().resources[0]?.scanAgeMs ?? 0) > 0)
    // Both commit the branch, so the second one finds it committed or unknown.
    await branch.commit()
    coordinator.ack(txid, [0 as BranchId])
    await eventually('it is completed', () => completed(txid))
    expect(await database.count(txid)).toBe(1)
    expect(coordinator.transaction(txid)?.heuristics).toEqual([])
    await application.die()
  })

  test('a database that was killed is settled when it is back', async () => {
    await start()
    const { txid, application, request } = await prepared()
    await resolver.close()
    await coordinators.commit(request)
    await application.die()
    await database.server.kill()
    resolver.start()
    await eventually('the resolver shows the error', () => resolver.status().resources[0]?.error !== undefined)
    await database.server.restart()
    await eventually('it is completed', () => completed(txid))
    expect(resolver.status().resources[0]?.error).toBeUndefined()
    expect(await database.count(txid)).toBe(1)
  })
}
