// @module-tag slow
import pg from 'pg'
import postgresJs from 'postgres'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { newIdentity } from '../../../lab/contracts/resource.contract.ts'
import { standbyOf } from '../../../lab/support/databases/standby.ts'
import { makeGid } from '../../base/index.ts'
import { type LocalServer, LocalServers } from '../../demo/local-databases/index.ts'
import type { BranchIdentity } from '../sql/prepared-branches.ts'
import { postgres, postgresFromUrl } from './index.ts'

const servers = new LocalServers()
let server: LocalServer

beforeAll(async () => {
  server = await servers.startPostgres()
})
afterAll(() => servers.close())

async function sql(text: string): Promise<pg.QueryResult> {
  const client = new pg.Client(server.url())
  client.on('error', () => {})
  await client.connect()
  return client.query(text).finally(() => client.end())
}

interface Done {
  readonly identity: BranchIdentity
  readonly token: string | undefined
}

async function commitOne(user = 'postgres', witness = true): Promise<Done> {
  const pool = new pg.Pool({ connectionString: server.url().replace('postgres@', `${user}@`), max: 1 })
  const flights = postgres(pool, { name: 'flights', witness })
  // The first branch of a session asks for the server's place in another way than the later ones.
  const [first, second] = [await commitIn(flights), await commitIn(flights)]
  await pool.end()
  expect(first.token?.replace(/^\d+|[0-9A-F]+\/[0-9A-F]+/g, '')).toBe(
    second.token?.replace(/^\d+|[0-9A-F]+\/[0-9A-F]+/g, ''),
  )
  return second
}

async function commitIn(flights: ReturnType<typeof postgres<pg.Pool>>): Promise<Done> {
  const identity = newIdentity()
  const branch = await flights.begin(identity)
  await branch.session[('unsafe' in branch.session ? 'unsafe' : 'query') as 'query']('INSERT INTO t VALUES (1)')
  const vote = await branch.prepare()
  expect(await branch.commit()).toEqual({ kind: 'done' })
  return { identity, token: vote.kind === 'commit' ? vote.evidence : undefined }
}

async function evidenceOf({ identity, token }: Done, user: string): Promise<string> {
  const { inDoubt } = await postgresFromUrl(server.url().replace('postgres@', `${user}@`), { name: 'flights' })
  onTestFinished(() => inDoubt.close())
  return inDoubt.evidence(identity, token)
}

test.each([
  ['a standby that takes over', 'takesOver'],
  ['a data directory that was put back', 'putBack'],
] as const)('%s proves what it has; numbers that it gives out again prove nothing', async (_what, how) => {
  await sql('DROP TABLE IF EXISTS t; CREATE TABLE t (n int); DROP ROLE IF EXISTS app; CREATE ROLE app LOGIN')
  const kept = await commitOne()
  const data = (await sql("SELECT current_setting('data_directory') AS data")).rows[0].data
  const goOnWithCopy = await standbyOf(server, data)
  const lost = await commitOne()
  expect(await evidenceOf(kept, 'app'), 'after an ordinary crash').toBe('committed')

  await goOnWithCopy(how)
  for (let n = 0; n < 20; n++) await sql('INSERT INTO t VALUES (2)')
  const number = lost.token!.split('@')[0]
  expect((await sql(`SELECT pg_xact_status('${number}') AS status`)).rows[0].status).toBe('committed')
  for (const user of ['postgres', 'app']) {
    expect(await evidenceOf(lost, user), user).toBe('none')
    expect(await evidenceOf(kept, user), user).toBe('committed')
  }
  const [there, gone] = [kept, lost].map(({ identity: { cluster, txid, branch } }) => makeGid(cluster, txid, branch))
  const { inDoubt } = await postgresFromUrl(server.url(), { name: 'flights', witness: true })
  onTestFinished(() => inDoubt.close())
  expect(await inDoubt.witnesses?.missing([there!, gone!], '')).toEqual([gone])
  await inDoubt.forgetEvidence(kept.identity.cluster, Date.now() + 1_000)
  expect(await inDoubt.witnesses?.missing([there!], ''), 'old rows go').toEqual([there])
})

test.each([
  ['pg', () => new pg.Pool({ connectionString: server.url(), max: 1 }).on('error', () => {})],
  ['postgres.js', () => postgresJs(server.url(), { max: 1 })],
])('a pool of %s that outlives a failover records the position of the new server', async (_driver, open) => {
  await sql('DROP TABLE IF EXISTS t; CREATE TABLE t (n int)')
  const data = (await sql("SELECT current_setting('data_directory') AS data")).rows[0].data
  const goOnWithCopy = await standbyOf(server, data)
  const pool = open()
  onTestFinished(() => pool.end())
  const flights = postgres(pool as pg.Pool, { name: 'flights', witness: false })
  const lost = [await commitIn(flights), await commitIn(flights)]
  await goOnWithCopy('takesOver')
  const kept = [await commitIn(flights), await commitIn(flights)]
  for (const branch of lost) expect(await evidenceOf(branch, 'postgres')).toBe('none')
  for (const branch of kept) expect(await evidenceOf(branch, 'postgres')).toBe('committed')
})

test('where the server hides its place, a number proves something only while the server runs', async () => {
  await sql('DROP TABLE IF EXISTS t; CREATE TABLE t (n int); DROP ROLE IF EXISTS app; CREATE ROLE app LOGIN')
  await sql('GRANT INSERT ON t TO app; REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC')
  const data = (await sql("SELECT current_setting('data_directory') AS data")).rows[0].data
  const goOnWithCopy = await standbyOf(server, data)
  const lost = await commitOne('app', false)
  expect(await evidenceOf(lost, 'app')).toBe('committed')
  await goOnWithCopy('takesOver')
  for (let n = 0; n < 20; n++) await sql('INSERT INTO t VALUES (2)')
  for (const user of ['postgres', 'app']) expect(await evidenceOf(lost, user), user).toBe('none')
})
