// @module-tag slow
import pg from 'pg'
import postgresJs from 'postgres'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { CONTRACT_CLUSTER, newIdentity } from '../../../lab/contracts/resource.contract.ts'
import { type LocalServer, LocalServers } from '../../demo/local-databases/index.ts'
import { type PostgresPool, postgres } from './index.ts'
import { postgresDriver } from './postgres.ts'

const servers = new LocalServers()
let server: LocalServer
beforeAll(async () => {
  server = await servers.startPostgres()
  const admin = new pg.Client(server.url())
  await admin.connect()
  await admin.query('create table seats (k int)')
  await admin.end()
})
afterAll(() => servers.close())

const shout = (value: unknown) => (typeof value === 'string' ? `<${value}>` : value)
const shouted = { getTypeParser: () => (text: string) => `<${text}>` }
const renamed = (row: object) =>
  Array.isArray(row)
    ? row.map((value) => (value instanceof Uint8Array ? { ...value } : value))
    : Object.fromEntries(Object.entries(row).map(([name, value]) => [name.toUpperCase(), value]))
const bigints = { bigint: { ...postgresJs.BigInt }, float: { to: 701, from: [701], parse: shout, serialize: String } }

/** What applications set for their own statements. */
const POOLS: Readonly<Record<string, () => PostgresPool>> = {
  'pg with types of its own': () => new pg.Pool({ connectionString: server.url(), types: shouted }),
  'postgres.js with transform: postgres.camel': () => postgresJs(server.url(), { transform: postgresJs.camel }),
  'postgres.js with transform of values': () => postgresJs(server.url(), { transform: { value: shout } }),
  'postgres.js with transform of rows': () => postgresJs(server.url(), { transform: { row: renamed } }),
  'postgres.js with types of its own': () => postgresJs(server.url(), { types: bigints }),
}

describe.each(Object.entries(POOLS))('over %s', (_, make) => {
  test('a branch is prepared, listed with its age, and its evidence is right', async () => {
    const pool = make()
    onTestFinished(() => void pool.end())
    const resource = postgres(pool, { name: 'flights' })
    expect(await resource.check()).toEqual([])
    const identity = newIdentity()
    const branch = await resource.begin(identity)
    const session = branch.session as { unsafe?(sql: string): Promise<unknown>; query(sql: string): Promise<unknown> }
    await (session.unsafe ?? session.query).call(session, 'insert into seats values (1)')
    const vote = await branch.prepare()
    expect(vote).toMatchObject({ kind: 'commit', evidence: expect.stringMatching(/^\d+@/) })
    const [listed] = await resource.inDoubt.list(CONTRACT_CLUSTER)
    expect(listed).toMatchObject(identity)
    expect(listed?.ageMs).toBeGreaterThanOrEqual(0)
    const report = await resource.inspection!.inDoubt(CONTRACT_CLUSTER)
    expect(report).toMatchObject({ branches: [{ ...identity, tableCount: 1 }], foreign: { here: 0, elsewhere: 0 } })
    await branch.commit()
    expect(await resource.inDoubt.evidence(identity, vote.kind === 'commit' ? vote.evidence : '')).toBe('committed')
  })
})

test.each([
  ['hides their columns', (row: object) => ({ all: row })],
  ['expects their names', (row: { k?: number }) => ({ k: row.k!.toFixed() })],
])('a transform of rows in postgres.js that %s is refused, and named: lists have neither', (_, row) => {
  const sql = postgresJs(server.url(), { transform: { row } })
  expect(() => postgres(sql, { name: 'flights' })).toThrow(/transform\.row/)
})

test('a session that was closed leaves nothing in the first result of the next one over postgres.js', async () => {
  const sql = postgresJs(server.url(), { max: 1 })
  onTestFinished(() => sql.end())
  for (let n = 0; n < 20; n++) {
    const held = await postgresDriver(sql).acquire()
    await held.run('select 1')
    held.discard()
    expect(await sql`select 7 as n`.catch(() => sql`select 7 as n`)).toEqual([{ n: 7 }])
  }
})

test.each(['pg', 'postgres.js'])(
  'a session that takes no writes does not go back to its pool, over %s',
  async (driver) => {
    const pool =
      driver === 'pg' ? new pg.Pool({ connectionString: server.url(), max: 1 }) : postgresJs(server.url(), { max: 1 })
    onTestFinished(() => void pool.end())
    const send = async (client: object, text: string) => {
      const { unsafe, query } = client as {
        unsafe?(sql: string): Promise<unknown>
        query(sql: string): Promise<unknown>
      }
      return (unsafe ?? query).call(client, text)
    }
    await send(pool, 'set default_transaction_read_only = on')
    const resource = postgres(pool as PostgresPool, { name: 'flights' })
    const refused = await resource.begin(newIdentity())
    await expect(send(refused.session as object, 'insert into seats values (1)')).rejects.toMatchObject({
      code: '25006',
    })
    expect(await refused.prepare()).toMatchObject({ kind: 'abort' })
    const next = await resource.begin(newIdentity())
    await send(next.session as object, 'insert into seats values (1)')
    await next.commitOnePhase()
  },
)
