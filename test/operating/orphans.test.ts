// @module-tag slow
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { has } from '../../lab/support/base/tags.ts'
import { type IssuerId, issueTxid, silentLogger, type Txid } from '../../src/base/index.ts'
import { Concordat } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { asCluster, claim, newTxid, votedBranch } from '../support/decisions.support.ts'
import { failure, testFolder, testPool } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { concordat as command } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'
import { operate } from './operating.support.ts'

const NAMES = ['flights', 'hotels'] as const
const ORDER = ['--reason', 'the customer has paid', '--yes']

let servers: LocalServers
let server: LocalServer
let mariadb: LocalServer | undefined
beforeAll(async () => {
  servers = new LocalServers()
  ;[server, mariadb] = await Promise.all([servers.startPostgres(), has('mariadb') ? servers.startMariadb() : undefined])
  for (const name of NAMES) {
    await sql(undefined, `create database ${name}`)
    await sql(
      name,
      'create table bookings (who text); create table concordat_witness (gid text collate "C" primary key)',
    )
    await sql(name, `create function book(who text) returns void language sql as 'insert into bookings values (who)'`)
  }
})
afterAll(() => servers?.close())

async function sql(database: string | undefined, text: string): Promise<readonly Record<string, unknown>[]> {
  const client = new pg.Client({ connectionString: server.url(database) })
  await client.connect()
  return (await client.query(text).finally(() => client.end())).rows
}

const prepared = async () => (await sql(undefined, 'select gid from pg_prepared_xacts')).map(({ gid }) => gid)
const bookings = (who: string) =>
  Promise.all(NAMES.map(async (name) => (await sql(name, `select 1 from bookings where who = '${who}'`)).length))
const configured = () =>
  NAMES.map((name) => ({ name, kind: 'postgres' as const, url: server.url(name), witness: true }))
const twoMinutesAgo = () => Date.now() - 120_000

function databases() {
  const all = NAMES.map((name) => postgres(testPool({ connectionString: server.url(name) }), { name }))
  const book = (concordat: Concordat, who: string) =>
    concordat.transaction(async ({ txid }) => {
      for (const database of all) await database.query('select book($1)', [who])
      return txid
    })
  return { all, book }
}

/** Leaves a transaction as a crash in phase two does: committed in flights, and prepared in hotels. */
async function leaveHalf(cluster: string, txid: Txid): Promise<string> {
  const [first, second] = [0, 1].map((branch) => `cdt_${cluster}_${txid}_${branch}`)
  await sql('flights', `insert into bookings values ('${txid}'); insert into concordat_witness values ('${first}')`)
  await sql('hotels', `begin; insert into bookings values ('${txid}'); prepare transaction '${second}'`)
  onTestFinished(() =>
    sql('hotels', `rollback prepared '${second}'`).then(
      () => {},
      () => {},
    ),
  )
  return second!
}

test('P9: a fleet that lost its directory leaves the old log’s branch alone, reports it, and lets an operator end it', async () => {
  const fleet = await Fleet.start({ size: 1, config: { resources: configured() } })
  const { book } = databases()
  const concordat = new Concordat({ coordinators: fleet.addresses, logger: { ...silentLogger } })
  onTestFinished(() => concordat.close())
  const earlier = await book(concordat, 'Ann')
  const [issuer, madeMs, port] = [7 as IssuerId, twoMinutesAgo(), fleet.port()]
  const txid = issueTxid(madeMs, issuer, 0)
  await claim(port, { issuer, fromMs: madeMs, beforeMs: madeMs + 1 })
  const branches = NAMES.map((name, at) => votedBranch(at, name))
  const reply = await port.commit({ clusterId: asCluster('test'), txid, timeoutMs: 30_000, branches })
  expect(reply).toMatchObject({ outcome: { kind: 'committed' } })

  await fleet.kill(1)
  const gid = await leaveHalf('test', txid)
  rmSync(fleet.dataOf(1), { recursive: true })
  fleet.start(1)
  await until('the leader warns', () => fleet.logOf(1).includes(`1 prepared branch is orphaned. ${gid} in hotels`))
  expect([
    await concordat.outcome(txid, { presumeAbort: 'always' }),
    await concordat.outcome(earlier, { presumeAbort: 'always' }),
  ]).toEqual(['unknown', 'unknown'])
  expect((await fleet.operator('outcome', txid, '--settle')).stdout).toMatch(
    /unknown\. It was not begun against this log/,
  )
  expect(await operate(fleet, 'status')).toMatch(/1 orphaned branch keeps its locks in hotels/)
  const inDoubt = await operate(fleet, 'in-doubt')
  expect(inDoubt).toMatch(new RegExp(`^${txid} +1 +hotels .* unknown \\(orphan\\)`, 'm'))
  expect(inDoubt).toContain('The transaction was committed: a witness row proves it for branch 0 in flights.')
  expect((await command(['doctor', '--config', fleet.configOf(1)])).stdout).toContain('only an operator can end: 1')

  // The application survived. At most one transaction was claimed in the old log, and is rolled back.
  await book(concordat, 'Bob').catch((error) => {
    expect(error).toMatchObject({ code: 'TXN_ABORTED', retryable: true })
    return book(concordat, 'Bob')
  })
  expect([await bookings('Bob'), await prepared()]).toEqual([[1, 1], [gid]])

  expect((await fleet.operator('settle', gid, '--commit', ...ORDER)).stderr).toMatch(/add --without-decision/)
  const against = await fleet.operator('settle', gid, '--abort', '--without-decision', ...ORDER)
  expect(against.stderr).toMatch(/another branch of the transaction was committed/)
  expect(await operate(fleet, 'settle', gid, '--commit', '--without-decision', ...ORDER)).toMatch(
    /committed, without a decision/,
  )
  expect([await bookings(txid), await prepared()]).toEqual([[1, 1], []])
  await until('the orphan is gone', async () => (await fleet.status(1))?.orphans?.length === 0)
})

test('P9: an old branch of another cluster is an orphan that a fleet can end, and a young one is not even listed', async () => {
  const fleet = await Fleet.start({ size: 1, config: { resources: configured() } })
  const [old, young] = [newTxid(twoMinutesAgo()), newTxid(Date.now() + 3_600_000)]
  const [gid, youngGid] = [await leaveHalf('e5478e3ca1eb', old), await leaveHalf('neighbour', young)]
  const { branches } = JSON.parse(await operate(fleet, 'in-doubt', '--json'))
  expect(branches).toMatchObject([{ gid, orphan: true, committedSiblings: [{ branch: 0, resource: 'flights' }] }])
  expect((await fleet.operator('settle', youngGid, '--abort', '--without-decision', ...ORDER)).stderr).toMatch(
    /belongs to cluster neighbour/,
  )
  const doctor = (await command(['doctor', '--config', fleet.configOf(1)])).stdout
  expect([doctor.includes(gid), doctor.includes(youngGid)]).toEqual([true, false])
  for (const _repeat of [1, 2]) await operate(fleet, 'settle', gid, '--commit', '--without-decision', ...ORDER)
  expect([await bookings(old), await prepared()]).toEqual([[1, 1], [youngGid]])
  expect((await fleet.status(1))?.transactions).toMatchObject({ aborted: 0, heuristics: 0, settlements: 1 })
})

test('without a fleet, in-doubt and settle work on the databases, and take the same care', {
  tags: ['mariadb'],
}, async () => {
  const txid = newTxid(twoMinutesAgo())
  const gid = await leaveHalf('gone', txid)
  const session = await mysql2.createConnection(mariadb!.url())
  const xid = `'cdt_gone_${txid}','2',1`
  await session.query('create table cars (who text) engine=InnoDB')
  for (const statement of [`xa start ${xid}`, `insert into cars values ('Ann')`, `xa end ${xid}`, `xa prepare ${xid}`])
    await session.query(statement)
  const urls = [...NAMES.map((name) => server.url(name)), mariadb!.url()].flatMap((url) => ['--database', url])
  const run = (...args: readonly string[]) => command([...args, ...urls, '--timeout', '60000'])

  expect((await run('in-doubt')).stdout).toMatch(
    /Also prepared: branch \d in 127\.0\.0\.1:\d+\/\w+\. The transaction was committed/,
  )
  const commit = (target: string) => run('settle', target, '--commit', '--without-decision', ...ORDER)
  expect((await run('settle', gid, '--abort', '--without-decision', ...ORDER)).stderr).toMatch(/--against-decision/)
  expect((await run('settle', gid, '--commit', '--without-decision', '--reason', 'paid')).stderr).toMatch(/add --yes/)
  expect((await commit(`cdt_gone_${txid}_2`)).stderr).toMatch(/still connected/)
  expect(await commit(gid)).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/committed by .*: the customer has paid/),
  })
  await session.end()
  await until('the session is gone', async () => (await commit(`cdt_gone_${txid}_2`)).code === 0)
  expect([await bookings(txid), (await run('in-doubt')).stdout]).toEqual([
    [1, 1],
    expect.stringContaining('No branch is in doubt'),
  ])
})

test('P9: a copy of an embedded directory does not judge what the original began later, and warns without a logger', async () => {
  const [original, copy] = [join(testFolder(), 'data'), join(testFolder(), 'data')]
  const { all: resources, book } = databases()
  await using first = await Concordat.embedded({ data: original, cluster: 'shop', resources })
  const before = await book(first, 'Cy')
  // The claim that covers this transaction reaches a little into the future, and the copy owns that span too.
  await new Promise((resolve) => setTimeout(resolve, 250))
  cpSync(original, copy, { recursive: true, filter: (path) => !path.includes('lock.') })
  const after = await book(first, 'Di')
  const gid = await leaveHalf('shop', issueTxid(twoMinutesAgo(), 7 as IssuerId, 0))

  const warnings: string[] = []
  const listener = ({ message }: Error) => warnings.push(message)
  process.on('warning', listener)
  onTestFinished(() => void process.off('warning', listener))
  await using second = await Concordat.embedded({ data: copy, cluster: 'shop', resources })
  expect([await second.outcome(before), await second.outcome(after)]).toEqual(['committed', 'unknown'])
  await until('it warns', () => warnings.some((message) => message.includes(`orphaned. ${gid} in hotels`)))
  expect(await prepared()).toEqual([gid])
})

test('an embedded directory can be recovered, and its coordinator then works without an operator', async () => {
  const { all: resources, book } = databases()
  const options = { data: join(testFolder(), 'data'), cluster: 'shop', resources }
  const original = await Concordat.embedded(options)
  await book(original, 'Gus').finally(() => original.close())
  const recover = ['recover', '--data', options.data, '--force-new-cluster', '--yes-lose-data', 'shop']
  expect(await command(recover)).toMatchObject({ code: 0 })
  await using recovered = await Concordat.embedded(options)
  const txid = await book(recovered, 'Gil')
  const lost = newTxid(twoMinutesAgo())
  await until('the guard is lifted', () =>
    recovered.outcome(lost, { presumeAbort: 'always' }).then(
      (outcome) => outcome === 'unknown',
      () => false,
    ),
  )
  expect(await recovered.outcome(txid, { presumeAbort: 'always' })).toBe('committed')
})

test('P7: while no log confirms its claim, a transaction prepares nothing; one that only reads needs no claim', async () => {
  const fleet = await Fleet.prepare({ size: 1, config: { resources: configured() } })
  const { all } = databases()
  const concordat = new Concordat({ coordinators: fleet.addresses, cluster: 'test', decisionTimeoutMs: 1 })
  onTestFinished(() => concordat.close())
  const run = (statement: string, timeoutMs: number) =>
    concordat.transaction({ timeoutMs }, async () => {
      for (const database of all) await database.query(statement)
    })
  await run('select count(*) from bookings', 60_000)
  const waiting = run(`select book('Eve')`, 600_000)
  const idle = `select 1 from pg_stat_activity where state = 'idle in transaction' and query like '%pg_current_xact_id_if%'`
  await until('it has found out that it wrote', async () => (await sql(undefined, idle)).length > 0)
  expect(await failure(run(`select book('Flo')`, 2_000))).toMatchObject({ code: 'TXN_ABORTED', retryable: true })
  expect(await prepared()).toEqual([])
  fleet.start(1)
  await waiting
  expect([await bookings('Eve'), await bookings('Flo')]).toEqual([
    [1, 1],
    [0, 0],
  ])
})
