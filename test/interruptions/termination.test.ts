// @module-tag search
// @module-tag slow
// P8: a terminated session proves an abort only if the server's error precedes the tag COMMIT.
import { once } from 'node:events'
import { type AddressInfo, createServer, connect as dial } from 'node:net'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { newIdentity } from '../../lab/contracts/resource.contract.ts'
import { amount } from '../../lab/support/base/extent.ts'
import type { DecidingSession } from '../../src/databases/sql/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { Relay } from '../deciding-database/relay.support.ts'
import { failure } from '../support/fixtures.support.ts'
import { connect, type Database, eachOf, POSTGRES_DRIVERS } from './drivers.support.ts'

const servers = new LocalServers()
let server: LocalServer
let ids = 0

beforeAll(async () => {
  // With this setting a backend checks for a termination between the tag of a command and ReadyForQuery.
  server = await servers.startPostgres({ settings: { log_min_duration_statement: '0' } })
})
afterAll(() => servers.close())

const TAG = 'COMMIT\0'
const TERMINATE = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'`

const url = (): string => server.url().replace('postgres@', 'app@')

async function administrator(): Promise<Database> {
  const admin = connect('pg', server.url())
  if (ids++ === 0) await admin.query('CREATE ROLE app LOGIN SUPERUSER; CREATE TABLE items (id int)')
  return admin
}

/** A deciding branch that is ready for its COMMIT. Every other one defers its row, where the driver can. */
async function branchWith(database: Database, id: number) {
  const [identity, store] = [newIdentity(), database.resource.decisionStore!({ table: 'decision', create: true })]
  const { server } = await store.transact((tables) => tables.state())
  const branch = await database.resource.begin(identity, { mayDeferBegin: true })
  await database.send(branch, 'INSERT INTO items VALUES ($1)', id)
  const row = { txid: identity.txid, others: [], server, idleMsMax: 600_000 }
  const deferred = id % 2 === 0 ? store.deferCommitRow?.(branch as DecidingSession, row) : undefined
  if (deferred === undefined) await store.insertCommitRow(branch as DecidingSession, row)
  return branch
}

/** Passes the server's bytes on through `edit`. */
async function proxy(edit: (chunk: Buffer) => Buffer | 'cut'): Promise<string> {
  const listener = createServer((client) => {
    const upstream = dial(server.port, '127.0.0.1')
    client.on('error', () => {}).pipe(upstream)
    upstream.on('error', () => {}).on('close', () => client.end())
    upstream.on('data', (chunk: Buffer) => {
      const edited = edit(chunk)
      return edited === 'cut' ? upstream.destroy() : client.write(edited)
    })
  })
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void listener.close())
  return `postgres://app@127.0.0.1:${(listener.address() as AddressInfo).port}/postgres`
}

eachOf(POSTGRES_DRIVERS)('%s', (driver) => {
  test.each(['on', 'off'])(
    'a termination before the commit is recognized only with internals (%s)',
    async (internals) => {
      vi.stubEnv('CONCORDAT_DRIVER_INTERNALS', internals === 'on' ? undefined : internals)
      onTestFinished(() => void vi.unstubAllEnvs())
      const seesOrder = driver !== 'pg.native' && internals === 'on'
      const [admin, relay] = [await administrator(), await Relay.before(url())]
      for (const id of [++ids, ++ids]) {
        const branch = await branchWith(connect(driver, relay.url), id)
        const [holding, committing] = [relay.hold(TAG), failure(branch.commitOnePhase())]
        await holding
        await admin.query(TERMINATE)
        expect([(await committing).code, branch.wasTerminated]).toEqual(['BRANCH_OUTCOME_UNKNOWN', seesOrder])
      }
    },
  )

  test.each(['terminated after the tag', 'cut before the tag'])('a commit proves nothing if %s', async (how) => {
    const admin = await administrator()
    for (const id of [++ids, ++ids]) {
      let isArmed = false
      let terminating: Promise<unknown> | undefined
      const withoutEnd = (chunk: Buffer): Buffer | 'cut' => {
        if (!isArmed) return chunk
        // ReadyForQuery may have a chunk of its own.
        const rest = chunk.at(-6) === 'Z'.charCodeAt(0) ? chunk.subarray(0, -6) : chunk
        if (!chunk.includes(TAG)) return rest
        if (how.startsWith('cut')) return 'cut'
        terminating = admin.query(TERMINATE)
        return rest
      }
      const branch = await branchWith(connect(driver, await proxy(withoutEnd)), id)
      isArmed = true
      expect([(await failure(branch.commitOnePhase())).code, branch.wasTerminated]).toEqual([
        'BRANCH_OUTCOME_UNKNOWN',
        false,
      ])
      await terminating
      expect(await admin.query(`SELECT id FROM items WHERE id = ${id}`)).toEqual([{ id }])
    }
  })
})

eachOf(['pg', 'postgres.js'])('%s', (driver) => {
  test('while terminations race with commits, no recognized one has committed', async () => {
    const admin = await administrator()
    const terminated = [0]
    for (let round = 0; round < amount(4, 40); round++) {
      const [database, id] = [connect(driver, url(), { max: 1 }), ++ids]
      const branch = await branchWith(database, id)
      const terminating = admin.query(`${TERMINATE} AND backend_xid IS NOT NULL`)
      for (const dueMs = performance.now() + (round % 20) / 10; performance.now() < dueMs;);
      await Promise.allSettled([branch.commitOnePhase(), terminating])
      if (branch.wasTerminated === true) terminated.push(id)
      await database.end()
    }
    expect(await admin.query(`SELECT id FROM items WHERE id IN (${terminated.join()})`)).toEqual([])
  })
})
