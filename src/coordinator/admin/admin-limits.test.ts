import { createHash } from 'node:crypto'
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest'
import { MemoryDisk } from '../../../lab/fakes/memory-disk.ts'
import { systemClock } from '../../base/index.ts'
import {
  type Connection,
  dial,
  helloOf,
  type Message,
  type ServerMessage,
  tcpNetwork,
} from '../../protocol/wire/index.ts'
import { configSchema } from '../config/config.ts'
import { CoordinatorServer } from '../server/server.ts'

const lines: string[] = []
const write = (fields: object, message: string): void => void lines.push(JSON.stringify({ ...fields, message }))
let server: CoordinatorServer

beforeAll(async () => {
  const tokens = Object.entries({ anna: 'operator', grafana: 'viewer', wall: 'viewer', shop: 'application' }).map(
    ([name, role]) => ({ name, role, sha256: createHash('sha256').update(name).digest('hex') }),
  )
  const members = [{ id: 1, address: '127.0.0.1:0' }]
  const config = configSchema.parse({ cluster: 'trips', node: 1, data: '/data', members, access: { tokens } })
  const logger = { debug() {}, info: write, warn: write, error: write }
  server = await CoordinatorServer.start(config, logger, { disk: new MemoryDisk() })
  while (!server.isLeading) await new Promise((resolve) => setTimeout(resolve, 5))
})
afterAll(() => server.stop())
beforeEach(() => void lines.splice(0))

async function connect(token: string): Promise<Connection> {
  const hello = helloOf({ role: 'client', name: 'test', token })
  const connection = await dial({
    network: tcpNetwork(),
    host: '127.0.0.1',
    port: server.port,
    clock: systemClock,
    hello,
  })
  connection.onMessage = () => {}
  onTestFinished(() => connection.close())
  return connection
}

function ask(connection: Connection, method: string, json: string): Promise<ServerMessage> {
  connection.send({ kind: 'admin', requestId: 1, method, json })
  return new Promise((resolve) => {
    connection.onMessage = (message) => message.kind !== 'leader' && resolve(message as ServerMessage)
  })
}

test.each([
  ['large', `{"x":[${'{},'.repeat(100_000)}1]}`, /longer than/],
  ['deeply nested', `{"x":${'['.repeat(5_000)}${']'.repeat(5_000)}}`, /nested/],
])('a %s request is refused', async (_, json, message) => {
  expect(await ask(await connect('grafana'), 'list', json)).toMatchObject({
    code: 'ADMIN_BAD_QUESTION',
    message: expect.stringMatching(message),
  })
})

test('the role is checked before the request is parsed', async () => {
  expect(await ask(await connect('grafana'), 'guard.lift', 'not JSON')).toMatchObject({ code: 'ACCESS_DENIED' })
})

test.each(['grafana', 'anna'])('large requests of %s leave short lines in the log', async (token) => {
  const connection = await connect(token)
  await ask(connection, 'guard.lift', JSON.stringify({ reason: 'x'.repeat(100_000) }))
  await ask(connection, 'guard.lift', JSON.stringify({ ['x'.repeat(15_000)]: 1 }))
  await ask(connection, `members.${'x'.repeat(60_000)}`, '{}')
  expect(lines.length).toBeGreaterThanOrEqual(2)
  expect(Math.max(...lines.map(({ length }) => length))).toBeLessThan(3_000)
})

test('repeated refusals of one caller are counted, and do not hide those of another', async () => {
  const connection = await connect('wall')
  for (let count = 0; count < 200; count++) await ask(connection, 'transfer', '{}')
  expect(lines.length).toBeLessThan(50)
  await ask(await connect('shop'), 'transfer', '{}')
  expect(lines.at(-1)).toContain('requested by shop')
})

test.each<Message>([
  { kind: 'admin', requestId: 1, method: 'status', json: '{}' },
  { kind: 'running', txids: [] },
  { kind: 'ping', nonce: 1 },
])('a viewer’s connection that sends a flood of $kind messages is closed', async (message) => {
  const connection = await connect('grafana')
  await expect
    .poll(() => {
      for (let count = 0; count < 5_000; count++) connection.send(message)
      return connection.isOpen
    })
    .toBe(false)
})

test('one viewer cannot take the connections of other callers', async () => {
  for (let count = 0; count < 64; count++) await connect('wall')
  await expect(connect('wall')).rejects.toMatchObject({ peerCode: 'TOO_MANY_CONNECTIONS' })
  await connect('grafana')
  for (let count = 0; count < 65; count++) await connect('shop')
})
