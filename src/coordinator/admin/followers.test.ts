import { createHash } from 'node:crypto'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type * as z from 'zod'
import { MemoryDisk } from '../../../lab/fakes/memory-disk.ts'
import { makeTxid, silentLogger, systemClock } from '../../base/index.ts'
import { freePorts } from '../../demo/local-databases/index.ts'
import { answerOf, connect } from '../admin-api/admin-client.ts'
import type { AdminMethod, REQUEST_SCHEMAS } from '../admin-api/schemas/request-schemas.ts'
import { configSchema } from '../config/config.ts'
import { CoordinatorServer } from '../server/server.ts'

const members = (await freePorts(3)).map((port, index) => ({ id: index + 1, address: `127.0.0.1:${port}` }))
const tokens = Object.entries({ anna: 'operator', ben: 'operator', shop: 'application' }).map(([name, role]) => {
  return { name, role, sha256: createHash('sha256').update(name).digest('hex') }
})
const servers: CoordinatorServer[] = []

beforeAll(async () => {
  for (const { id } of members) {
    const config = { cluster: 'trips', node: id, data: '/data', members, raft: { electionTimeoutMs: 1_000 } }
    const parsed = configSchema.parse({ ...config, access: { tokens, approvals: 'againstDecision' } })
    servers.push(await CoordinatorServer.start(parsed, silentLogger, { disk: new MemoryDisk() }))
  }
})
afterAll(() => Promise.all(servers.map((server) => server.stop())))

async function ask(address: string, token: string, method: AdminMethod, parameters: unknown): Promise<unknown> {
  const connection = await connect(address, { token, timeoutMs: 60_000 }, systemClock)
  return answerOf(connection, method, parameters as object, 60_000, systemClock)
    .catch((refusal: unknown) => refusal)
    .finally(() => connection.close())
}

/** The addresses of the leader and of a follower, once all coordinators agree on the leader. */
async function roles(): Promise<{ readonly leader: string; readonly follower: string }> {
  const isFollowed = (leader: CoordinatorServer): boolean =>
    leader.isLeading && servers.every((each) => each.status().leader === leader.status().node)
  await expect.poll(() => servers.some(isFollowed)).toBe(true)
  const index = servers.findIndex(isFollowed)
  return { leader: members[index]!.address, follower: members[(index + 1) % 3]!.address }
}

const txid = makeTxid(Date.now(), new Uint8Array(10))
const who = { by: 'anna', reason: 'a test' }

/** A request that is added to REQUEST_SCHEMAS does not compile until it is listed here. */
const REQUESTS: {
  readonly [M in AdminMethod]: readonly ['redirects' | 'answers', z.input<(typeof REQUEST_SCHEMAS)[M]>]
} = {
  // About the node itself.
  status: ['answers', {}],
  recent: ['answers', { kind: 'slow' }],
  'leader.missed': ['answers', { node: 9 }],
  'tenants.servers': ['answers', {}],
  // From the replicated state, after a read barrier.
  list: ['answers', {}],
  guard: ['answers', {}],
  'backup.begin': ['answers', {}],
  'backup.next': ['answers', { id: '1' }],
  'backup.end': ['answers', { id: '1' }],

  outcome: ['redirects', { txid }],
  'in-doubt': ['redirects', {}],
  databases: ['redirects', {}],
  'recovery.oldest': ['redirects', {}],
  'recovery.resolve': ['redirects', {}],
  'members.list': ['redirects', {}],
  'members.add': ['redirects', { node: 9, address: '127.0.0.1:9' }],
  'members.promote': ['redirects', { node: 9 }],
  'members.demote': ['redirects', { node: 9 }],
  'members.remove': ['redirects', { node: 9, force: { reason: 'a test' } }],
  transfer: ['redirects', {}],
  'guard.lift': ['redirects', { reason: 'a test' }],
  settle: ['redirects', { txid }],
  'settle.force': ['redirects', { txid, branch: 0, action: 'abort', ...who }],
  'settle.acknowledge': ['redirects', { txid, ...who }],
  'settle.list': ['redirects', {}],
  approvals: ['redirects', {}],
  approve: ['redirects', { code: '7KQ2' }],
}

test.each(Object.entries(REQUESTS).map(([method, row]) => [row[0], method as AdminMethod, row[1]] as const))(
  'a follower %s %s',
  async (behaviour, method, parameters) => {
    const { leader, follower } = await roles()
    const caller = ['leader.missed', 'tenants.servers', 'databases'].includes(method) ? 'shop' : 'anna'
    const answer = await ask(follower, caller, method, parameters)
    if (behaviour === 'answers') expect(answer).not.toBeInstanceOf(Error)
    else expect(answer).toMatchObject({ refusal: 'NOT_LEADER', leader })
  },
)

test('a reason with control characters is refused by every request that has one', async () => {
  const { leader } = await roles()
  const reason = 'x\r\u001b[2K'
  expect([
    await ask(leader, 'anna', 'members.remove', { node: 9, force: { reason } }),
    await ask(leader, 'anna', 'guard.lift', { reason }),
    await ask(leader, 'anna', 'settle.acknowledge', { txid, by: 'anna', reason }),
  ]).toMatchObject(Array(3).fill({ refusal: 'ADMIN_BAD_QUESTION' }))
})
