// @module-tag slow
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest'
import { freePorts, LocalServers } from '../../src/demo/local-databases/index.ts'
import { Fleet } from '../support/fleet.support.ts'
import { until } from '../support/waiting.support.ts'
import { get, listening, post } from './gateway.support.ts'
import { OpenApiJudge, type OpenApiRequest } from './openapi.support.ts'

interface Begun {
  readonly txid: string
  readonly branches: readonly { readonly participant: string; readonly begin: string[]; readonly prepare: string[] }[]
}

const NAMES = ['north', 'south'] as const
type Name = (typeof NAMES)[number]

const servers = new LocalServers()
const urls = new Map<Name, string>()
let listen: string
let clients: Record<Name, pg.Client>

beforeAll(async () => {
  for (const name of NAMES) {
    const url = (await servers.startPostgres()).url()
    urls.set(name, url)
    const client = await connect(url)
    await client.query('create table accounts (id int primary key, balance int not null)')
    await client.end()
  }
  listen = `127.0.0.1:${(await freePorts(1))[0]}`
})
afterAll(() => servers.close())

beforeEach(async () => {
  const resources = [...urls].map(([name, url]) => ({ name, kind: 'postgres' as const, url }))
  await Fleet.start({ size: 1, config: { resources, participants: ['payments'], http: { listen } } })
  await listening(`http://${listen}`)
  clients = { north: await connect(urls.get('north')!), south: await connect(urls.get('south')!) }
  onTestFinished(async () => {
    await Promise.all(Object.values(clients).map((client) => client.end()))
  })
  for (const client of Object.values(clients))
    await client.query('truncate accounts; insert into accounts values (1, 100)')
})

async function connect(url: string): Promise<pg.Client> {
  const client = new pg.Client(url)
  client.on('error', () => {})
  await client.connect()
  return client
}

const url = (path: string): string => `http://${listen}${path}`

async function balances(): Promise<readonly number[]> {
  const rows = await Promise.all(NAMES.map((name) => clients[name].query('select balance from accounts where id = 1')))
  return rows.map(({ rows: [row] }) => row.balance as number)
}

async function begin(body: object = { participants: NAMES }): Promise<Begun> {
  const { status, body: begun } = await post(url('/v1/transactions'), body)
  expect(status).toBe(201)
  return begun as unknown as Begun
}

/** Moves 10 from north to south, up to the votes. */
async function moveAndPrepare({ branches }: Begun, prepared: readonly Name[] = NAMES): Promise<void> {
  for (const { participant, begin: statements, prepare } of branches) {
    const client = clients[participant as Name]
    for (const sql of statements) await client.query(sql)
    await client.query(`update accounts set balance = balance + ${participant === 'south' ? 10 : -10} where id = 1`)
    if (prepared.includes(participant as Name)) for (const sql of prepare) await client.query(sql)
  }
}

const commit = ({ txid, branches }: Begun) => post(url(`/v1/transactions/${txid}/commit`), { branches })
const abort = ({ txid, branches }: Begun) => post(url(`/v1/transactions/${txid}/abort`), { branches })

test('a program without our client moves money between two databases, and reads it back at once', async () => {
  const tx = await begin()
  await moveAndPrepare(tx)
  expect(await commit(tx)).toEqual({ status: 200, body: { txid: tx.txid, outcome: 'committed' } })
  expect(await balances()).toEqual([90, 110])
  const witness = await clients.south.query('select from concordat_witness where gid = $1', [`cdt_test_${tx.txid}_1`])
  expect(witness.rowCount).toBe(1)

  // A repeat gets the same answer, and an abort can't undo it.
  expect(await commit(tx)).toMatchObject({ status: 200 })
  expect(await abort(tx)).toMatchObject({ status: 409, body: { outcome: 'committed' } })
  expect(await get(url(`/v1/transactions/${tx.txid}`))).toMatchObject({ status: 200, body: { outcome: 'committed' } })
  expect(await post(url(`/v1/transactions/${tx.txid}/outcome`), {})).toMatchObject({ body: { outcome: 'committed' } })
})

test('PREPARE TRANSACTION in a failed transaction rolls back without an error, and the coordinators notice', async () => {
  const tx = await begin()
  await moveAndPrepare(tx, ['south'])
  await clients.north.query('select 1 / 0').catch(() => {})
  const answered = await clients.north.query(tx.branches[0]!.prepare.at(-1)!)
  expect(answered.command, 'the trap').toBe('ROLLBACK')
  expect(await commit(tx)).toMatchObject({
    status: 409,
    body: { outcome: 'aborted', code: 'TXN_ABORTED', reason: 'votedAbort', participant: 'north', retryable: false },
  })
  await until('south is rolled back', async () => (await balances()).join() === '100,100')
})

test('an abort rolls prepared branches back', async () => {
  const tx = await begin()
  await moveAndPrepare(tx)
  expect(await abort(tx)).toMatchObject({ status: 200, body: { outcome: 'aborted', reason: 'requested' } })
  expect(await commit(tx)).toMatchObject({ status: 409, body: { outcome: 'aborted' } })
  await until('both are rolled back', async () => {
    const { rows } = await clients.north.query('select 1 from pg_prepared_xacts')
    return rows.length === 0
  })
  expect(await balances()).toEqual([100, 100])
})

test('prepared branches wait for a slow commit, and not for one that never comes', async () => {
  const slow = await begin()
  await moveAndPrepare(slow)
  // Longer than the coordinators leave branches of dead applications alone (resolver.graceMs is 500 here).
  await new Promise((resolve) => setTimeout(resolve, 2_500))
  expect(await commit(slow)).toMatchObject({ status: 200 })

  const dead = await begin({ participants: NAMES, timeoutMs: 1_000 })
  await moveAndPrepare(dead)
  await until('the coordinators roll it back', async () => {
    return (await get(url(`/v1/transactions/${dead.txid}?waitMs=5000`))).body.outcome === 'aborted'
  })
  expect(await commit(dead)).toMatchObject({ status: 409, body: { reason: 'presumed', retryable: true } })
  await until('its locks are free', async () => (await balances()).join() === '90,110')
})

test('a service gets a ticket, and ordinary mistakes get an answer that says what to do', async () => {
  const { branches } = await begin({ participants: ['north', 'payments'] })
  expect(branches[1]).toMatchObject({ branch: 1, ticket: expect.stringMatching(/^cdt_test_.*_1;payments;30000$/) })

  const { txid } = await begin()
  const mistakes = [
    ['/v1/transactions', { participants: ['nroth'] }, /"nroth" is not in this coordinator's configuration/],
    ['/v1/transactions', { participants: [] }, /participants: /],
    ['/v1/transactions', { participants: ['north'], timeoutMs: 90_000 }, /timeoutMs: /],
    [`/v1/transactions/${txid}/commit`, {}, /branches: /],
    ['/v1/transactions/one/commit', { branches: [] }, /expected a txid/],
    [`/v1/transactions/${txid}/branches/0/settle`, { action: 'abort', reason: ' ' }, /reason: say why/],
    [`/v1/transactions/${txid}/acknowledge`, {}, /reason: /],
  ] as const
  for (const [path, body, words] of mistakes) {
    const answer = await post(url(path), body)
    expect(answer).toMatchObject({ status: 400, body: { code: 'HTTP_BODY_INVALID', retryable: false } })
    expect(answer.body.message).toMatch(words)
  }
  const impatient = await get(url(`/v1/transactions/${txid}?waitMs=soon`))
  expect(impatient).toMatchObject({ status: 400, body: { message: 'waitMs: expected a number from 0 to 30000' } })
  const large = await post(url('/v1/transactions'), { participants: ['x'.repeat(70_000)] })
  expect(large).toMatchObject({ status: 413, body: { message: 'a body has at most 65536 bytes' } })
})

test('the gateway refuses a request as invalid if and only if its OpenAPI document does, and answers as documented', async () => {
  const judge = new OpenApiJudge((await get(url('/v1/openapi.json'))).body)
  const { txid } = await begin()
  const at = (path: string, body: object | undefined, parameters: OpenApiRequest['parameters'] = {}) => ({
    path: `/v1/transactions${path}`,
    parameters: path === '' ? {} : { txid, ...parameters },
    body,
  })
  const txids = [txid, txid.toUpperCase(), `${txid.slice(0, 14)}4${txid.slice(15)}`, 'one']
  const reasons = ['why', 'why\n', ' ', 'a\nb', '\u001b[2J', 'a\u009b', 'x'.repeat(500), 'x'.repeat(501), 'ü 😀']
  const settle = '/{txid}/branches/{branch}/settle'
  const requests: OpenApiRequest[] = [
    ...['north', '', 'no rth', 'x'.repeat(65)].map((name) => at('', { participants: [name] })),
    ...[0, 64, 65].map((count) => at('', { participants: Array(count).fill('north') })),
    ...[0, 1, 1.5, 60_000, 60_001].map((timeoutMs) => at('', { participants: NAMES, timeoutMs })),
    ...[-1, 63, 64].map((branch) => at('/{txid}/abort', { branches: [{ branch, participant: 'north' }] })),
    at('/{txid}/commit', { branches: [{ branch: 63, participant: 'north' }] }),
    ...txids.flatMap((each) =>
      [undefined, {}].map((body) => at(`/{txid}${body ? '/outcome' : ''}`, body, { txid: each })),
    ),
    ...[-1, 0, 30_000, 30_001].map((waitMs) => at('/{txid}', undefined, { waitMs })),
    ...[-1, 0, 0.5, 63, 64].map((branch) => at(settle, { action: 'abort', reason: 'why' }, { branch })),
    ...reasons.map((reason) => at('/{txid}/acknowledge', { reason })),
    at('/{txid}/acknowledge', { reason: 'why', more: 1 }),
    at('', { participants: NAMES, padding: 'x'.repeat(70_000) }),
    { path: '/v1/approvals/{code}', parameters: { code: 'ABCD' }, body: {} },
  ]
  for (const request of requests) {
    const target = url(judge.targetOf(request))
    const { status, body } = await (request.body === undefined ? get(target) : post(target, request.body))
    const about = JSON.stringify([target, request.body, status, body]).slice(0, 900)
    expect.soft(judge.allowsRequest(request), about).toBe(status !== 400)
    expect.soft(judge.allowsAnswer(request, status, body), about).toBe(true)
  }
})

test('a commit in MariaDB is confirmed only when it is visible and durable', { tags: ['mariadb'] }, async () => {
  const server = await servers.startMariadb()
  const [port = 0] = await freePorts(1)
  const resources = [
    { name: 'north', kind: 'postgres' as const, url: urls.get('north')! },
    { name: 'east', kind: 'mysql' as const, url: server.url() },
  ]
  await Fleet.start({ size: 1, config: { resources, http: { listen: `127.0.0.1:${port}` } } })
  await listening(`http://127.0.0.1:${port}`)
  const api = `http://127.0.0.1:${port}/v1/transactions`
  const east = await mysql2.createConnection(server.url())
  await east.query('create table notes (id int primary key) engine = InnoDB')
  const tx = (await post(api, { participants: ['east', 'north'] })).body as unknown as Begun
  const [inEast, inNorth] = tx.branches
  for (const sql of [...inEast!.begin, 'insert into notes values (1)', ...inEast!.prepare]) await east.query(sql)
  for (const sql of [...inNorth!.begin, 'update accounts set balance = 0', ...inNorth!.prepare])
    await clients.north.query(sql)
  await east.end()
  expect(await post(`${api}/${tx.txid}/commit`, { branches: tx.branches })).toMatchObject({ status: 200 })
  const reader = await mysql2.createConnection(server.url())
  const [rows] = await reader.query('select id from notes')
  const [witnesses] = await reader.query('select gid from concordat_witness')
  expect(rows).toEqual([{ id: 1 }])
  expect(witnesses).toEqual([{ gid: `cdt_test_${tx.txid}_0` }])

  const commitAfter = async (id: number, letGo: 'end' | 'reset') => {
    const { txid, branches } = (await post(api, { participants: ['east'] })).body as unknown as Begun
    const session = await mysql2.createConnection(server.url())
    onTestFinished(() => session.destroy())
    for (const sql of [...branches[0]!.begin, `insert into notes values (${id})`, ...branches[0]!.prepare])
      await session.query(sql)
    await session[letGo]()
    return post(`${api}/${txid}/commit`, { branches })
  }
  // A reset is the first step of closing, after which MariaDB ignores an XA COMMIT.
  expect(await commitAfter(2, 'reset')).toMatchObject({ status: 503, body: { outcome: 'unknown', retryable: true } })
  await reader.query('set global innodb_flush_log_at_trx_commit = 0')
  expect(await commitAfter(3, 'end')).toMatchObject({ status: 409, body: { outcome: 'aborted' } })
  await reader.end()
})
