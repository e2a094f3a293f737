// `resolve()`, `oldestInDoubtMs` and `schema` with coordinators. test/deciding-database has those of a deciding database.
import { createHash, randomBytes } from 'node:crypto'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { type BranchId, type ClusterId, makeGid, makeTxid, silentLogger, type Txid } from '../../src/base/index.ts'
import { configSchema } from '../../src/coordinator/config/config.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { Concordat } from '../../src/exports/concordat.ts'
import { CoordinatorServer } from '../../src/exports/server.ts'
import { failure, testFolder, testPool } from '../support/fixtures.support.ts'

const CLUSTER = 'trips'
const NOTHING = { committed: 0, rolledBack: 0, inDoubt: [], unavailable: [], deleted: 0, problems: [] }
const tokens = ['application', 'viewer'].map((role) => ({
  name: role,
  role,
  sha256: createHash('sha256').update(role).digest('hex'),
}))
/** Reserves every role that may read the coordinators' state, so that an application has only its own. */
const ACCESS = { tokens: [...tokens, { name: 'anna', role: 'operator', sha256: '0'.repeat(64) }] }

const servers = new LocalServers()
let server: LocalServer
let databases = 0
beforeAll(async () => {
  server = await servers.startPostgres()
})
afterAll(() => servers.close())

async function newDatabase(name: string) {
  const [admin, database] = [testPool({ connectionString: server.url() }), `${name}${++databases}`]
  await admin.query(`CREATE DATABASE ${database}`)
  const url = server.url().replace(/[^/]*$/, database)
  const pool = testPool({ connectionString: url })
  await pool.query('CREATE TABLE seats (id int)')
  return {
    name,
    url,
    resource: postgres(testPool({ connectionString: url }), { name, admission: false }),
    /** Prepares a branch, as an application does before it dies. */
    async leave(cluster: string, txid: Txid): Promise<() => Promise<unknown>> {
      const gid = makeGid(cluster as ClusterId, txid, 0 as BranchId)
      await pool.query(`BEGIN; INSERT INTO seats VALUES (1); PREPARE TRANSACTION '${gid}'`)
      return () => pool.query(`ROLLBACK PREPARED '${gid}'`)
    },
    prepared: async () => (await admin.query('SELECT gid FROM pg_prepared_xacts WHERE database = $1', [database])).rows,
    async setReachable(isReachable: boolean): Promise<void> {
      await admin.query(`ALTER DATABASE ${database} ALLOW_CONNECTIONS ${isReachable}`)
      if (!isReachable)
        await admin.query('SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = $1', [
          database,
        ])
    },
  }
}

type Database = Awaited<ReturnType<typeof newDatabase>>

function closedLater(concordat: Concordat): Concordat {
  onTestFinished(() => concordat.close())
  return concordat
}

async function embedded(all: readonly Database[]): Promise<Concordat> {
  const resources = all.map(({ resource }) => resource)
  return closedLater(
    await Concordat.embedded({ data: testFolder(), cluster: CLUSTER, resources, logger: silentLogger }),
  )
}

/** A fleet of one that never scans by itself after its start. */
async function fleet(all: readonly Database[], token = 'application'): Promise<Concordat> {
  const config = configSchema.parse({
    cluster: CLUSTER,
    node: 1,
    data: testFolder(),
    members: [{ id: 1, address: '127.0.0.1:7400' }],
    listen: '127.0.0.1:0',
    resources: all.map(({ name, url }) => ({ name, url, kind: 'postgres' })),
    resolver: { scanMs: 3_600_000, graceMs: 200 },
    access: ACCESS,
  })
  const coordinator = await CoordinatorServer.start(config, silentLogger)
  onTestFinished(() => coordinator.stop())
  return closedLater(new Concordat({ coordinators: [`127.0.0.1:${coordinator.port}`], token, logger: silentLogger }))
}

describe.each([
  ['an embedded coordinator', embedded],
  ['a fleet', fleet],
])('with %s', { tags: ['slow'] }, (_, start) => {
  test('no schema is needed, and resolve() has ended an abandoned branch when it returns', async () => {
    const [flights, hotels] = [await newDatabase('flights'), await newDatabase('hotels')]
    const concordat = await start([flights, hotels])
    expect(concordat.schema).toBe('')
    expect([await concordat.resolve(), concordat.oldestInDoubtMs]).toEqual([NOTHING, 0])

    // The log has claimed this txid, and has no record of it.
    const txid = await concordat.transaction(async (tx) => {
      for (const { resource } of [flights, hotels]) await resource.query('INSERT INTO seats VALUES (0)')
      return tx.txid
    })
    await flights.leave(CLUSTER, `${txid.slice(0, -2)}ff` as Txid)
    expect(await concordat.resolve()).toMatchObject({ inDoubt: [], unavailable: [], problems: [] })
    expect([await flights.prepared(), concordat.oldestInDoubtMs]).toEqual([[], 0])
  })

  test('an orphan is reported until an operator ends it', async () => {
    const flights = await newDatabase('flights')
    const txid = makeTxid(Date.now() - 3_600_000, randomBytes(10))
    const rollBack = await flights.leave('lost', txid)
    const concordat = await start([flights])
    expect(await concordat.resolve()).toMatchObject({
      inDoubt: [{ resource: 'flights', txid, branch: 0, reason: 'foreign' }],
      problems: [{ kind: 'undecidable', resource: 'flights', txid }],
    })
    expect(concordat.oldestInDoubtMs).toBeGreaterThan(0)
    await rollBack()
    expect([await concordat.resolve(), concordat.oldestInDoubtMs]).toEqual([NOTHING, 0])
  })

  test('a database that can not be listed does not count as empty', async () => {
    const [flights, hotels] = [await newDatabase('flights'), await newDatabase('hotels')]
    await hotels.setReachable(false)
    const concordat = await start([flights, hotels])
    expect(concordat.oldestInDoubtMs).not.toBe(0)
    expect(await concordat.resolve()).toMatchObject({
      unavailable: ['hotels'],
      problems: [{ kind: 'listing', resource: 'hotels' }],
    })
    expect(concordat.oldestInDoubtMs).toBeGreaterThan(0)
    await hotels.setReachable(true)
    await expect.poll(() => concordat.resolve()).toEqual(NOTHING)
    expect(concordat.oldestInDoubtMs).toBe(0)
  })
})

test('a viewer may read the age, but may not start a scan', { tags: ['slow'] }, async () => {
  const concordat = await fleet([], 'viewer')
  expect(await failure(concordat.resolve())).toMatchObject({ code: 'REQUEST_REFUSED', refusal: 'ACCESS_DENIED' })
  await expect.poll(() => concordat.oldestInDoubtMs).toBe(0)
})
