import { createHash } from 'node:crypto'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { MemoryDisk } from '../../../lab/fakes/memory-disk.ts'
import { pemFile } from '../../../lab/support/certificates/index.ts'
import { sleep, systemClock } from '../../base/index.ts'
import {
  type Connection,
  dial,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type TlsOptions,
  tcpNetwork,
} from '../../protocol/wire/index.ts'
import { AdminRefusedError, type AskOptions, answerOf, askLeader, connect } from '../admin-api/admin-client.ts'
import { type CallerRole, ROLES } from '../config/access-config.ts'
import { configSchema } from '../config/config.ts'
import { CoordinatorServer } from '../server/server.ts'
import { Authorizer, type Caller } from './authorization.ts'
import { tlsOptionsOf } from './tls-options.ts'

const TOKEN = 'a-token-for-dashboards'
const sha256 = createHash('sha256').update(TOKEN).digest('hex')
const ca = pemFile('authority')
const application = { ca, cert: pemFile('client'), key: pemFile('client-key') }
const node = { ca, cert: pemFile('node'), key: pemFile('node-key') }

const lines: string[] = []
const say = (_: object, message: string): void => void lines.push(message)
const logger = { debug: say, info: say, warn: say, error: say }
let server: CoordinatorServer
beforeAll(async () => {
  const config = configSchema.parse({
    cluster: 'trips',
    node: 1,
    data: '/data',
    members: [{ id: 1, address: '127.0.0.1:7400' }],
    listen: '127.0.0.1:0',
    tls: { key: pemFile('node-key'), cert: pemFile('node'), ca },
    access: { operator: 'node-*', application: 'app-1', tokens: [{ name: 'grafana', role: 'viewer', sha256 }] },
  })
  server = await CoordinatorServer.start(config, logger, { disk: new MemoryDisk() })
  while (!server.status().serving) await sleep(systemClock, 5)
})
afterAll(() => server?.stop())

/** `done`, or the code of the refusal. */
async function ask(method: string, question: object, options: Omit<AskOptions, 'timeoutMs'>): Promise<string> {
  const connection = await connect(`127.0.0.1:${server.port}`, { ...options, timeoutMs: 60_000 }, systemClock)
  try {
    await answerOf(connection, method, question, 60_000, systemClock)
    return 'done'
  } catch (error) {
    return error instanceof AdminRefusedError ? error.refusal : String(error)
  } finally {
    connection.close()
  }
}

const ADD = { node: 9, address: '127.0.0.1:7409' }

test('a certificate has only the roles that list its name', async () => {
  expect(await ask('status', {}, { tls: application })).toBe('ACCESS_DENIED')
  expect(await ask('members.list', {}, { tls: application })).toBe('ACCESS_DENIED')
  expect(await ask('leader.missed', { node: 2 }, { tls: application })).toBe('done')
  expect(await ask('tenants.servers', {}, { tls: application })).toBe('done')
  expect(await ask('databases', {}, { tls: application })).toBe('done')
  for (const method of ['backup.begin', 'members.add', 'guard.lift', 'transfer', 'settle.force', 'unheard.of'])
    expect(await ask(method, ADD, { tls: application }), method).toBe('ACCESS_DENIED')
  expect(await ask('members.add', ADD, { tls: node })).toBe('done')
  expect(lines.filter((line) => line.startsWith('members.add'))).toEqual([
    expect.stringMatching(/requested by app-1 at 127\.0\.0\.1:\d+: refused with ACCESS_DENIED/),
    expect.stringMatching(
      /^members\.add \{.*"address":"127\.0\.0\.1:7409".*\}, requested by node-1 at 127\.0\.0\.1:\d+: done$/,
    ),
  ])
})

test('a token gives its own role and no other, without a certificate, and stands in no line of the log', async () => {
  const tls = { ca }
  expect(await ask('status', {}, { tls, token: TOKEN })).toBe('done')
  expect(await ask('members.remove', { node: 9 }, { tls, token: TOKEN })).toBe('ACCESS_DENIED')
  expect(await ask('status', {}, { tls }).catch(String)).toMatch(/neither a token nor a certificate/)
  const wrong = { tls, token: 'another one', timeoutMs: 60_000 }
  const refusal = await askLeader([`127.0.0.1:${server.port}`], { method: 'guard' }, wrong).catch(String)
  expect(refusal).toMatch(/ACCESS_DENIED.*token that is not in access\.tokens/)
  expect(refusal, 'neither helps').not.toMatch(/access\.coordinator|majority/)
  expect(lines.join('\n')).not.toMatch(/another one|a-token-for/)
})

test('a peer needs a certificate that access.coordinator lists, even if it is valid for a member’s address', async () => {
  const hello = { ...HELLO, role: 'peer', node: { nodeId: 2, storeId: 's', durableIndex: 0 } } as never
  const remote = { address: '127.0.0.1:5000', certificate: (await connectAs(application)).certificate! }
  const denialWith = (coordinator?: string[]) =>
    new Authorizer({ access: { coordinator, tokens: [] }, tls: { ca } }).denialOfHello(hello, remote)?.code
  expect([undefined, ['node2'], ['node-1']].map(denialWith)).toEqual(['ACCESS_DENIED', 'ACCESS_DENIED', undefined])
})

test('without TLS, an omitted role is granted to no one, except that coordinators recognize each other', () => {
  const access = new Authorizer({ access: { tokens: [{ name: 'shop', role: 'application', sha256 }] } })
  const rolesOf = (token?: string) => [...access.callerOf({ address: '127.0.0.1:5000' }, token).roles]
  expect([rolesOf(), rolesOf(TOKEN)]).toEqual([['coordinator'], ['coordinator', 'application']])
})

test('TLS without an authority does not let a coordinator listen beyond loopback', async () => {
  const tls = { key: pemFile('node-key'), cert: pemFile('node') }
  const members = [{ id: 1, address: '0.0.0.0:0' }]
  const config = configSchema.parse({ cluster: 'trips', node: 1, data: '/data', members, tls })
  const started = CoordinatorServer.start(config, logger, { disk: new MemoryDisk() })
  await expect(started.then((open) => open.stop())).rejects.toThrow(/loopback only.*tls\.ca/)
})

test("an operator's certificate keeps its name beside a token of another role", async () => {
  const tokens = [{ name: 'grafana', role: 'viewer' as const, sha256 }]
  const remote = { address: '10.0.0.9:5000', certificate: (await connectAs(application)).certificate! }
  const nameWith = (operator: string) =>
    new Authorizer({ access: { operator: [operator], tokens }, tls: { ca } }).callerOf(remote, TOKEN).name
  expect([nameWith('node-1'), nameWith('anna')]).toEqual(['node-1', 'grafana'])
})

const HELLO = {
  kind: 'hello',
  protocolMajor: PROTOCOL_MAJOR,
  protocolMinor: PROTOCOL_MINOR,
  role: 'client',
  clusterId: undefined,
  node: undefined,
  name: 'a test',
} as const

async function connectAs(tls: TlsOptions): Promise<Connection> {
  const { port } = server
  const connection = await dial({
    network: tcpNetwork(),
    host: '127.0.0.1',
    port,
    tls,
    clock: systemClock,
    hello: HELLO,
  })
  return connection
}

test('a coordinator that its own configuration would keep out does not start', () => {
  const config = {
    tls: { key: pemFile('node-key'), cert: pemFile('node'), ca },
    access: { coordinator: ['node2'], tokens: [] },
  }
  expect(() => tlsOptionsOf(config, logger)).toThrow(/own certificate \(node-1, localhost\)/)
  expect(() => tlsOptionsOf({ ...config, access: { coordinator: ['node-1'], tokens: [] } }, logger)).not.toThrow()
})

test('each role may do what is its own', () => {
  const access = new Authorizer({ access: { tokens: [] } })
  const may = (role: CallerRole): string => {
    const caller: Caller = { address: 'a:1', name: 'x', credentials: {}, roles: new Set([role]), isCoordinator: false }
    return ACTIONS.filter((action) => access.denialOf(caller, action) === undefined).join(' ')
  }
  expect(Object.fromEntries(ROLES.map((role) => [role, may(role)]))).toEqual({
    coordinator: `as peer, as client, ${READING}`.replaceAll(',', ''),
    application: 'as joined participant as client commit abort inquire ack outcome outcome with settle',
    participant: 'as participant as joined participant as client status',
    viewer: `as client ${READING}`,
    operator: `as client ${READING.replace('outcome', 'outcome outcome with settle')} ${ORDERS}`,
  })
})

const READING = 'status outcome list in-doubt members.list guard settle settle.list approvals'
const ORDERS =
  'approve settle.force settle.acknowledge members.add members.promote members.demote members.remove transfer guard.lift backup.begin backup.next'
const ACTIONS = [
  ...['as peer', 'as participant', 'as joined participant', 'as client', 'commit', 'abort', 'inquire', 'ack'],
  ...['status', 'outcome', 'outcome with settle', 'list', 'in-doubt', 'members.list', 'guard', 'settle', 'settle.list'],
  'approvals',
  ...ORDERS.split(' '),
]
