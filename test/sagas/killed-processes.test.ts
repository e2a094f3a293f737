// @module-tag slow
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { program, root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'

const servers = new LocalServers()
let [flights, hotels]: LocalServer[] = []
beforeAll(async () => {
  // The application imports the built package.
  program()
  ;[flights, hotels] = await Promise.all([servers.startPostgres(), servers.startPostgres()])
})
afterAll(() => servers.close())

/** Databases for one test, and processes that use them. */
async function prepare(name: string) {
  const data = mkdtempSync(join(tmpdir(), 'cdt-test-'))
  const pools = new Map<LocalServer, pg.Pool>()
  onTestFinished(async () => {
    await Promise.all([...pools.values()].map((pool) => pool.end()))
    rmSync(data, { recursive: true, force: true })
  })
  for (const server of [flights!, hotels!]) {
    const admin = new pg.Client(server.url())
    await admin.connect()
    await admin.query(`create database ${name}`)
    await admin.end()
    const pool = new pg.Pool({ connectionString: server.url(name) })
    pool.on('error', () => {})
    pools.set(server, pool)
  }
  const start = (env: NodeJS.ProcessEnv = {}): TestProcess =>
    TestProcess.node([join(root, `test/sagas/${'CONSUMES' in env ? 'message' : 'trip'}-application.mjs`)], {
      env: { FLIGHTS: flights!.url(name), DATA: join(data, 'log'), ...env },
    })
  const booked = async (server: LocalServer): Promise<number> =>
    Number((await pools.get(server)!.query('select count(*) from booked')).rows[0].count)
  /** Branches that voted and do not know the decision. */
  const prepared = async (): Promise<number> => {
    const counts = [...pools.values()].map((pool) => pool.query('select count(*) from pg_prepared_xacts'))
    return (await Promise.all(counts)).reduce((sum, { rows }) => sum + Number(rows[0].count), 0)
  }
  return { start, booked, prepared, data, pool: pools.get(flights!)!, hotelsUrl: hotels!.url(name) }
}

test.each([
  { row: 'S1', dies: 'before COMMIT', times: 2, is: 'before the commit of its step' },
  { row: 'S2', dies: 'after COMMIT', times: 1, is: 'after the commit, before it knew of it' },
])('$row: a process that is killed $is leaves one booking', async ({ row, dies, times }) => {
  const { start, booked } = await prepare(row.toLowerCase())
  expect(await start({ DIES: dies }).ended).toBe('SIGKILL')
  expect(await booked(flights!)).toBe(times === 1 ? 1 : 0)
  const next = start()
  await next.ended
  expect(next.stdout).toBe(times === 1 ? 'booked\n' : 'works in flights\nbooked\n')
  expect(await booked(flights!)).toBe(1)
})

test.each([
  { row: 'S3', dies: 'after PREPARE TRANSACTION', isDecided: false, is: 'between PREPARE and the decision' },
  {
    row: 'S4',
    dies: 'before COMMIT PREPARED',
    isDecided: true,
    is: 'after the decision, before it commits the branches',
  },
])('$row: a process that is killed $is leaves one booking in each database', async ({ row, dies, isDecided }) => {
  const { start, booked, prepared, hotelsUrl } = await prepare(row.toLowerCase())
  expect(await start({ DIES: dies, HOTELS: hotelsUrl }).ended).toBe('SIGKILL')
  expect(await prepared()).toBeGreaterThan(0)
  const next = start({ HOTELS: hotelsUrl })
  await next.ended
  expect(next.stdout).toBe(isDecided ? 'booked\n' : 'works in hotels\nbooked\n')
  expect(await Promise.all([booked(flights!), booked(hotels!)])).toEqual([1, 1])
})

test('on SIGTERM a process commits the step under way, and leaves the next one to another process', async () => {
  const { start, booked, pool, hotelsUrl } = await prepare('sigterm')
  await pool.query('create table booked (what text)')
  const holder = await pool.connect()
  await holder.query('begin; lock table booked')
  const leaving = start({ HOTELS: hotelsUrl })
  const waits = "select 1 from pg_locks where relation = 'booked'::regclass and not granted"
  await until('it is in its step', async () => (await pool.query(waits)).rowCount === 1)
  leaving.child.kill('SIGTERM')
  await leaving.says(/closing/)
  await holder.query('commit')
  holder.release()
  await leaving.ended
  expect((await pool.query("select id from concordat_saga_runner where id not like '#code:%'")).rows).toEqual([])
  const next = start({ HOTELS: hotelsUrl })
  await next.ended
  expect([leaving.stdout, next.stdout]).toEqual(['closing\nworks in flights\n', 'works in hotels\nbooked\n'])
  expect([await booked(flights!), await booked(hotels!)]).toEqual([1, 1])
})

test('S5: a process that stood still in a step commits nothing when another one has taken its saga', async () => {
  const { start, booked, data } = await prepare('s5')
  const frozen = start({ FREEZES: 'yes' })
  await frozen.says(/works/)
  const next = start({ DATA: join(data, 'another') })
  await next.ended
  expect(next.stdout).toBe('works in flights\nbooked\n')
  frozen.child.kill('SIGCONT')
  await frozen.ended
  expect(frozen.stdout).toBe('works in flights\nbooked\n')
  expect(await booked(flights!)).toBe(1)
})

test('S10: when the power fails in a step, for the application and its database, the next start books once', async () => {
  const { start, booked } = await prepare('s10')
  const first = start({ PAUSE_MS: '60000' })
  await first.says(/works/)
  await Promise.all([flights!.kill(), first.kill()])
  await flights!.restart()
  expect(await booked(flights!)).toBe(0)
  const next = start()
  await next.ended
  expect(next.stdout).toBe('works in flights\nbooked\n')
  expect(await booked(flights!)).toBe(1)
})

test('a runner takes the saga of a killed process before the silence alone would let it', async () => {
  const { start, booked, pool } = await prepare('quick')
  await start({ DIES: 'before COMMIT' }).ended
  const { rows } = await pool.query('select runner from concordat_saga')
  // The silence never grows beyond a second.
  const renew = 'update concordat_saga_runner set seen_ms = extract(epoch from now()) * 1000 - 1000 where id = $1'
  const next = start()
  await until('it is booked', () => pool.query(renew, [rows[0].runner]).then(() => next.stdout.includes('booked')))
  expect(await booked(flights!)).toBe(1)
})

test('S15: two processes that begin the same saga book once, and both hear the result', async () => {
  const { start, booked, pool, data } = await prepare('s15')
  await pool.query('create table booked (what text)')
  const both = [start({ PAUSE_MS: '500' }), start({ PAUSE_MS: '500', DATA: join(data, 'another') })]
  await Promise.all(both.map(({ ended }) => ended))
  for (const each of both) expect(each.stdout).toMatch(/booked\n$/)
  expect(await booked(flights!)).toBe(1)
})

test.each([
  { row: 'S18', is: 'before it acknowledges', death: { KILLED_AFTER: 'consumed' } },
  { row: 'S16', is: 'after publishing', death: { KILLED_AFTER: 'published' } },
  { row: 'S17', is: 'after the decision', death: { DIES: 'before COMMIT PREPARED' } },
])(
  '$row: when a process is killed $is, the next one drops the repeat and publishes its message',
  async ({ row, death }) => {
    const { start, booked, prepared, hotelsUrl } = await prepare(row.toLowerCase())
    const order = { CONSUMES: 'order', HOTELS: hotelsUrl }
    const first = start({ ...order, ...(death as object) })
    expect(await first.ended).toBe('SIGKILL')
    const next = start(order)
    await next.ended
    expect(next.stdout).toBe(`dropped\npublished ${/sends (.*)/.exec(first.stdout)?.[1]}\n`)
    expect(await Promise.all([booked(flights!), booked(hotels!), prepared()])).toEqual([1, 1, 0])
  },
)

test('S19: a second consumer of a message waits for the first one, and then drops it', async () => {
  const { start, booked, pool, data } = await prepare('s19')
  const first = start({ CONSUMES: 'order', WAITS: 'yes' })
  await first.says(/sends/)
  const second = start({ CONSUMES: 'order', DATA: join(data, 'another') })
  await until(
    'the second waits',
    async () => (await pool.query('select from pg_locks where not granted')).rowCount === 1,
  )
  first.child.stdin.end()
  await Promise.all([first.ended, second.ended])
  expect(second.stdout).toMatch(/^dropped/)
  expect(await booked(flights!)).toBe(1)
})
