// @module-tag slow
import pg from 'pg'
import Cursor from 'pg-cursor'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { newIdentity } from '../../../../lab/contracts/resource.contract.ts'
import { sendUnguarded } from '../../../../lab/support/databases/unguarded.ts'
import { type LocalServer, LocalServers } from '../../../demo/local-databases/index.ts'
import { postgres } from '../index.ts'

const servers = new LocalServers()
let server: LocalServer
let admin: pg.Pool

beforeAll(async () => {
  server = await servers.startPostgres()
  admin = new pg.Pool({ connectionString: server.url() })
  await admin.query('CREATE TABLE t (k text); CREATE TABLE once (k text UNIQUE DEFERRABLE INITIALLY DEFERRED)')
  await admin.query('CREATE ROLE sandbox; REVOKE EXECUTE ON FUNCTION set_config FROM PUBLIC')
})
afterAll(async () => {
  await admin?.end()
  await servers.close()
})

const INSERT = 'INSERT INTO t VALUES ($1)'

/** A branch that has written a row, and began with that statement. `raw` bypasses all guards, as a plug-in of the driver can. */
async function begun() {
  const pool = new pg.Pool({ connectionString: server.url(), max: 1 })
  onTestFinished(() => pool.end())
  const database = postgres(pool, { name: 'shop' })
  const acquired = new Promise<pg.PoolClient>((resolve) => pool.once('acquire', resolve))
  const identity = newIdentity()
  const branch = await database.begin(identity, { mayDeferBegin: true })
  onTestFinished(() => branch.handOver())
  await branch.session.query(INSERT, [identity.txid])
  const raw = { query: sendUnguarded.bind(undefined, await acquired) }
  const count = async () => (await admin.query('SELECT FROM t WHERE k = $1', [identity.txid])).rowCount
  const listPrepared = () => database.inDoubt.list(identity.cluster)
  return { database, branch, session: branch.session, raw, txid: identity.txid, count, listPrepared }
}

type Begun = Awaited<ReturnType<typeof begun>>

const AGAIN = `INSERT INTO t VALUES ('again')`
const ESCAPES: Record<string, (begun: Begun) => Promise<unknown>> = {
  'COMMIT AND CHAIN': ({ raw }) => raw.query(`SELECT 1; COMMIT AND CHAIN; ${AGAIN}`),
  'ROLLBACK AND CHAIN': ({ raw }) => raw.query(`SELECT 1; ROLLBACK AND CHAIN; ${AGAIN}`),
  'a plain ROLLBACK': ({ raw }) => raw.query('SELECT 1; ROLLBACK'),
  'ABORT and BEGIN': ({ raw }) => raw.query(`SELECT 1; ABORT; BEGIN; ${AGAIN}`),
  'a PREPARE of its own': async ({ raw }) => {
    await raw.query(`SELECT 1; PREPARE TRANSACTION 'own'; BEGIN; ${AGAIN}`)
    await admin.query(`ROLLBACK PREPARED 'own'`)
  },
  'a COMMIT that fails unseen': async ({ raw }) => {
    await raw.query(`INSERT INTO once VALUES ('a'), ('a'); COMMIT`).catch(() => {})
    await raw.query(`BEGIN; ${AGAIN}`)
  },
  'ROLLBACK AND CHAIN before a savepoint': async ({ raw }) => {
    await raw.query('SELECT 1; ROLLBACK AND CHAIN')
    await raw.query(`SAVEPOINT s; ${AGAIN}`)
  },
  'ROLLBACK AND CHAIN after a savepoint': async ({ raw }) => {
    await raw.query('SAVEPOINT s')
    await raw.query(`SELECT 1; ROLLBACK AND CHAIN; ${AGAIN}`)
  },
  'a ROLLBACK AND CHAIN that is still unanswered': async ({ raw }) => void raw.query(`ROLLBACK AND CHAIN; ${AGAIN}`),
}

describe.each(Object.entries(ESCAPES))('P1: a transaction that was replaced by %s', (_name, replace) => {
  test('is not prepared', async () => {
    const own = await begun()
    await replace(own)
    expect(await own.branch.prepare()).toMatchObject({ cause: { code: 'BRANCH_ESCAPED' } })
    expect(await own.listPrepared()).toEqual([])
  })

  test('is not reported as committed', async () => {
    const own = await begun()
    await replace(own)
    await expect(own.branch.commitOnePhase()).rejects.toMatchObject({ cause: { code: 'BRANCH_ESCAPED' } })
  })
})

const HARMLESS: Record<string, (begun: Begun) => Promise<unknown>> = {
  'rolls back to a savepoint': async ({ session }) => {
    await session.query('SAVEPOINT s')
    await session.query('SELECT nonsense').catch(() => {})
    await session.query('ROLLBACK TO s')
  },
  'sets a savepoint and rolls back to it in one string': ({ session }) =>
    session.query('SELECT 1; SavePoint s; ROLLBACK TO s'),
  'has a plug-in that rolls back to a savepoint': ({ raw }) => raw.query('SAVEPOINT s; SELECT 1; ROLLBACK TO s'),
  'has a savepoint with the name of a keyword': async ({ session }) => {
    await session.query('SAVEPOINT start')
    await session.query('ROLLBACK TO start')
  },
  'may not call set_config': ({ session }) => session.query('SET LOCAL ROLE sandbox'),
  'reads a cursor': ({ session }) => session.query(new Cursor('SELECT 1')).read(2),
  'has an unanswered query of a plug-in': async ({ raw }) => void raw.query('SELECT pg_sleep(0.02)'),
}

test.each(Object.entries(HARMLESS))('a branch that %s commits', async (_name, work) => {
  const own = await begun()
  await work(own)
  expect(await own.branch.prepare()).toMatchObject({ kind: 'commit' })
  await own.branch.commit()
  expect(await own.count()).toBe(1)
})
