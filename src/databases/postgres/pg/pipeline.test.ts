// @module-tag slow
import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'
import pg from 'pg'
import Cursor from 'pg-cursor'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { newIdentity } from '../../../../lab/contracts/resource.contract.ts'
import { VirtualClock } from '../../../../lab/support/base/virtual-clock.ts'
import { sendUnguarded } from '../../../../lab/support/databases/unguarded.ts'
import { systemClock } from '../../../base/index.ts'
import { type LocalServer, LocalServers } from '../../../demo/local-databases/index.ts'
import { postgres } from '../index.ts'

const servers = new LocalServers()
let server: LocalServer
let admin: pg.Pool

beforeAll(async () => {
  server = await servers.startPostgres()
  admin = new pg.Pool({ connectionString: server.url() })
  await admin.query('CREATE TABLE t (k text)')
})
afterAll(async () => {
  await admin?.end()
  await servers.close()
})

const INSERT = 'INSERT INTO t VALUES ($1)'
/** A session loses its prepared statements, and no command tag says so. */
const HIDDEN_DEALLOCATE = `DO $$ BEGIN EXECUTE 'DEALLOCATE ALL'; END $$`

const count = async (key: string) => (await admin.query('SELECT FROM t WHERE k = $1', [key])).rowCount

/** A database whose branches all use the same connection. */
function open(clock = systemClock) {
  const pool = new pg.Pool({ connectionString: server.url(), max: 1 })
  pool.on('error', () => {})
  onTestFinished(() => pool.end())
  const database = postgres(pool, { name: 'shop', clock })
  const begin = () => database.begin(newIdentity(), { mayDeferBegin: true })
  const book = async (key: string) => {
    const branch = await begin()
    await branch.session.query(INSERT, [key])
    expect(await branch.prepare()).toMatchObject({ kind: 'commit' })
    await branch.commit()
  }
  return { pool, begin, book }
}

const FIRST_STATEMENTS: Record<string, (session: pg.PoolClient, key: string) => Promise<unknown>> = {
  'has parameters': (session, key) => session.query(INSERT, [key]),
  'has a name': (session, key) => session.query({ name: 'first', text: `INSERT INTO t VALUES ('${key}')` }),
  'has no parameters': (session, key) => session.query(`INSERT INTO t VALUES ('${key}')`),
  'is a cursor': (session, key) => session.query(new Cursor(`${INSERT} RETURNING k`, [key])).read(2),
}

test.each(Object.entries(FIRST_STATEMENTS))('a first statement that %s runs in the transaction', async (key, send) => {
  const branch = await open().begin()
  await send(branch.session, key)
  expect((await branch.session.query('SELECT FROM t WHERE k = $1', [key])).rowCount).toBe(1)
  await branch.abort()
  expect(await count(key)).toBe(0)
})

test('the first statement gets its own result, without that of BEGIN', async () => {
  const branch = await open().begin()
  expect(await branch.session.query('SELECT $1::int AS n', [7])).toMatchObject({ command: 'SELECT', rows: [{ n: 7 }] })
  await branch.abort()
})

test('P1: if BEGIN fails, neither the statement that was sent with it nor a later one commits by itself', async () => {
  const { pool, begin, book } = open()
  await book('before')
  await pool.query(HIDDEN_DEALLOCATE)
  const branch = await begin()
  const results = await Promise.allSettled([1, 2].map(() => branch.session.query(INSERT, ['unbegun'])))
  const unavailable = { status: 'rejected', reason: { code: 'RESOURCE_UNAVAILABLE', cause: { code: '26000' } } }
  expect(results).toMatchObject([unavailable, unavailable])
  expect(await branch.prepare()).toMatchObject({ kind: 'abort' })
  await book('after')
  expect([await count('unbegun'), await count('after')]).toEqual([0, 1])
})

test('P1: nor does a statement that waits for a BEGIN of its own', async () => {
  const { pool, begin, book } = open()
  await book('before')
  const unguarded = new Promise<pg.PoolClient>((resolve) => pool.once('acquire', resolve))
  const branch = await begin()
  // BEGIN fails in a transaction that a plug-in of the driver left failed. ROLLBACK TO would end that state.
  const failing = sendUnguarded(await unguarded, 'BEGIN; SAVEPOINT s; SELECT 1 / 0')
  await expect(failing).rejects.toThrow('division by zero')
  const sent = ['SELECT 1', 'ROLLBACK TO s'].map((text) => branch.session.query(text))
  const unavailable = { status: 'rejected', reason: { code: 'RESOURCE_UNAVAILABLE' } }
  expect(await Promise.allSettled(sent)).toMatchObject([unavailable, unavailable])
  await branch.abort()
  await book('after a failed BEGIN')
})

test('a session that the server ended while it was idle is reported as unavailable', async () => {
  const { pool, begin } = open()
  const { pid } = (await pool.query('SELECT pg_backend_pid() AS pid')).rows[0]
  const branch = await begin()
  await admin.query('SELECT pg_terminate_backend($1)', [pid])
  await expect(branch.session.query(INSERT, ['ended'])).rejects.toMatchObject({ code: 'RESOURCE_UNAVAILABLE' })
  await branch.abort()
})

test.each([
  ['a value that the driver refuses', { text: INSERT, values: [{ toPostgres: () => expect.fail('no value') }] }],
  ['the option `rows`', { text: 'SELECT 1 / $1::int', values: [0], rows: 100 }],
])('after a statement with %s has failed, the pool serves the next branch', async (key, statement) => {
  // No timeout ever expires.
  const { begin, book } = open(new VirtualClock())
  for (const isFirst of [true, false]) {
    const branch = await begin()
    if (!isFirst) await branch.session.query(INSERT, [key])
    await expect(branch.session.query(statement as pg.QueryConfig)).rejects.toThrow(/no value|division by zero/)
    await branch.abort()
    await book(key)
  }
  expect(await count(key)).toBe(2)
})

test('a query that is still in flight when the pool hands out its client keeps its own answer', async () => {
  const { pool, book } = open()
  await book('before')
  const answers: Promise<pg.QueryResult>[] = []
  pool.on('acquire', (client) => answers.push(client.query('SELECT 1 AS n FROM pg_sleep(0.02)')))
  await book('behind a query')
  expect(await Promise.all(answers)).toMatchObject([{ rows: [{ n: 1 }] }])
  expect(await count('behind a query')).toBe(1)
})

test.each(['DISCARD ALL', 'DEALLOCATE ALL'])('%s between two branches is harmless', async (text) => {
  const { pool, book } = open()
  await book(text)
  await pool.query(text)
  await book(text)
  expect(await count(text)).toBe(2)
})

test('a branch that loses the prepared statements unnoticed aborts, and the session then does without them', async () => {
  const { begin, book } = open()
  await book('before')
  const lose = async () => {
    const branch = await begin()
    await branch.session.query(INSERT, ['deallocated'])
    await branch.session.query(HIDDEN_DEALLOCATE)
    const { kind } = await branch.prepare()
    await (kind === 'commit' ? branch.commit() : branch.abort())
    return kind
  }
  expect([await lose(), await lose()]).toEqual(['abort', 'commit'])
  expect(await count('deallocated')).toBe(1)
})

test('a branch without statements sends nothing', async () => {
  const { pool, begin, book } = open()
  await book('before')
  const client = await pool.connect()
  client.release()
  const { stream } = client.connection as unknown as { stream: { bytesWritten: number } }
  const before = stream.bytesWritten
  await (await begin()).commitOnePhase()
  await (await begin()).abort()
  expect(stream.bytesWritten).toBe(before)
})

if ('getTransactionStatus' in pg.Client.prototype) {
  test('the driver knows that a committed session is idle', async () => {
    const branch = await open().begin()
    await branch.session.query(INSERT, ['one phase'])
    await branch.commitOnePhase()
    expect([branch.session.getTransactionStatus(), await count('one phase')]).toEqual(['I', 1])
  })
}

test('a pool whose sessions keep losing their prepared statements fails only once', async () => {
  const { pool, begin } = open()
  let failures = 0
  for (let round = 0; round < 6; round++) {
    const branch = await begin()
    await branch.session.query(INSERT, ['kept losing']).catch(() => {})
    await branch.commitOnePhase().catch(() => failures++)
    await pool.query(HIDDEN_DEALLOCATE)
  }
  expect([failures, await count('kept losing')]).toEqual([1, 5])
})

test('P1: PREPARE does not overtake a query object that a wrapper of query() delays', async () => {
  const { pool, begin } = open()
  let delayed: Promise<unknown> = Promise.resolve()
  pool.on('connect', (client) => {
    const query = client.query.bind(client) as (...args: unknown[]) => unknown
    const delay = (...args: unknown[]) => {
      delayed = delayed.then(() => setTimeout(5)).then(() => void query(...args))
    }
    Object.assign(client, { query: delay })
  })
  const branch = await begin()
  const inserted = once(branch.session.query(new pg.Query(INSERT, ['overtaken'])), 'end')
  await branch.prepare()
  await Promise.all([inserted, branch.abort()])
  expect(await count('overtaken')).toBe(0)
})

test('query_timeout ends the wait for PREPARE', async () => {
  const { begin, book } = open()
  await admin.query('CREATE TABLE once (k text UNIQUE DEFERRABLE INITIALLY DEFERRED)')
  const rival = await admin.connect()
  onTestFinished(() => rival.release(true))
  await rival.query(`BEGIN; INSERT INTO once VALUES ('taken')`)
  const branch = await begin()
  await branch.session.query('INSERT INTO once VALUES ($1)', ['taken'])
  // Only now, so that it can't end an earlier statement on a busy machine.
  const { connectionParameters } = branch.session as unknown as { connectionParameters: object }
  Object.assign(connectionParameters, { query_timeout: 50 })
  expect(await branch.prepare()).toMatchObject({ kind: 'unknown', cause: { message: 'Query read timeout' } })
  await book('after a timeout')
})

test.each([
  ['PREPARE', 'SELECT $1::text', 'readOnly'],
  ['COMMIT PREPARED', INSERT, 'done'],
])('a listener of the pool that throws after %s does not change the result', async (key, text, kind) => {
  const pool = new pg.Pool({ connectionString: server.url() })
  pool.on('error', () => {})
  const branch = await postgres(pool, { name: 'shop' }).begin(newIdentity())
  await branch.session.query(text, [key])
  pool.once('release', (_error, client) => {
    // The pool never gets this client back.
    void (client as unknown as pg.Client).end()
    throw new Error('a faulty listener')
  })
  const vote = await branch.prepare()
  expect(vote.kind === 'commit' ? await branch.commit() : vote).toEqual({ kind })
})
