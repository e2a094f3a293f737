// @module-tag slow
import { createHash } from 'node:crypto'
import { appendFileSync, copyFileSync, readFileSync } from 'node:fs'
import { Agent, type RequestOptions, request } from 'node:https'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../src/base/index.ts'
import { answerOf, connect } from '../../src/coordinator/admin-api/admin-client.ts'
import { askLeader } from '../../src/coordinator/admin-api/index.ts'
import type { ServerConfigInput } from '../../src/coordinator/config/index.ts'
import { gatewayFleet } from '../gateway/gateway.support.ts'
import { newTxid } from '../support/decisions.support.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { concordat } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

type Access = NonNullable<ServerConfigInput['access']>

const timeoutMs = 60_000
const tokenOf = (name: string, role: 'viewer' | 'operator') => {
  return { name, role, sha256: createHash('sha256').update(name).digest('hex') }
}

/** A fleet with gateways and mutual TLS. */
async function start(size: number, access: Access) {
  const directory = testFolder()
  await concordat(['certificates', directory, 'node=127.0.0.1', 'anna', 'ben', 'carl'])
  const ca = join(directory, 'fleet-ca.crt')
  const filesOf = (name: string) => ({ ca, cert: join(directory, `${name}.crt`), key: join(directory, `${name}.key`) })
  const { fleet, urls } = await gatewayFleet(size, { tls: filesOf('node'), access, raft: { electionTimeoutMs: 1_500 } })
  fleet.startAll()
  await until('the gateways listen', () => fleet.ids.every((id) => fleet.logOf(id).includes('HTTP gateway listens')))
  const anna = { tls: filesOf('anna'), timeoutMs }
  const leader = async (): Promise<number> =>
    (
      await until('a leader answers', () =>
        askLeader(fleet.addresses, { method: 'settle', txid: newTxid() }, anna).catch(() => undefined),
      )
    ).node

  /** Sends SIGHUP, and returns what the coordinator logs about it. */
  const hangUp = async (id: number): Promise<string> => {
    const before = fleet.logOf(id).length
    process.kill(fleet.pidOf(id)!, 'SIGHUP')
    return until('the reload is logged', () => /.*reload.*/.exec(fleet.logOf(id).slice(before))?.[0])
  }
  const reload = (id: number, changed: Access): Promise<string> => {
    fleet.rewrite(id, { access: changed })
    return hangUp(id)
  }

  /** A caller that keeps its connection to a gateway open. */
  const httpAs = (id: number, name: string | undefined, headers: RequestOptions['headers'] = {}) => {
    const files = name === undefined ? { ca } : filesOf(name)
    const pem = Object.fromEntries(Object.entries(files).map(([key, file]) => [key, readFileSync(file)]))
    const agent = new Agent({ keepAlive: true, ...pem })
    onTestFinished(() => agent.destroy())
    return (path: string, body?: object) =>
      new Promise<{ status: number | undefined; cookie: string | undefined; code?: string }>((resolve, reject) => {
        const all = { accept: 'application/json', 'content-type': 'application/json', ...headers }
        request(urls[id - 1] + path, { method: body ? 'POST' : 'GET', agent, headers: all }, async (answer) => {
          const cookie = answer.headers['set-cookie']?.[0]?.split(';')[0]
          resolve({ ...((await json(answer)) as object), status: answer.statusCode, cookie })
        })
          .on('error', reject)
          .end(JSON.stringify(body))
      })
  }
  const browserOf = async (caller: ReturnType<typeof httpAs>) => {
    const { code } = await caller('/v1/sign-in', {})
    const { cookie } = await httpAs(1, undefined)('/v1/session', { code })
    return httpAs(1, undefined, { cookie: cookie ?? '', 'x-concordat': 'console', 'sec-fetch-site': 'same-origin' })
  }
  return { directory, ca, fleet, filesOf, leader, hangUp, reload, httpAs, browserOf }
}

/** An operator's command that changes nothing. */
const ACKNOWLEDGE = [`/v1/transactions/${newTxid()}/acknowledge`, { reason: 'a test' }] as const
const ADMITTED = { status: 409 }
const DENIED = { code: 'ACCESS_DENIED' }

test('SIGHUP revokes roles, tokens and certificates, also from open connections and signed-in browsers', async () => {
  const access = { coordinator: 'node', operator: ['anna', 'ben', 'carl'], approvals: 'againstDecision' } as const
  const { directory, ca, fleet, filesOf, leader, hangUp, reload, httpAs, browserOf } = await start(1, access)
  await leader()
  const [address = ''] = fleet.addresses

  // The first token: until now the port refused callers without a certificate.
  await reload(1, { ...access, tokens: [tokenOf('grafana', 'viewer')] })
  const grafana = httpAs(1, undefined, { authorization: 'Bearer grafana' })
  await expect.poll(() => grafana('/fleet')).toMatchObject({ status: 200 })

  for (const ending of ['crt', 'key']) copyFileSync(join(directory, `carl.${ending}`), join(directory, `old.${ending}`))
  const { stdout } = await concordat(['certificates', directory, 'carl', '--renew'])
  const revoked = JSON.parse(/revoked: (.*)/.exec(stdout)?.[1] ?? stdout)

  const wire = {
    ben: await connect(address, { tls: filesOf('ben'), timeoutMs }, systemClock),
    old: await connect(address, { tls: filesOf('old'), timeoutMs }, systemClock),
    grafana: await connect(address, { tls: { ca }, token: 'grafana', timeoutMs }, systemClock),
  }
  for (const connection of Object.values(wire)) connection.onMessage = () => {}
  onTestFinished(() => wire.ben.close())
  const force = () =>
    answerOf(wire.ben, 'members.remove', { node: 9, force: { reason: 'a test' } }, timeoutMs, systemClock)
  await expect(force()).rejects.toMatchObject({ refusal: 'APPROVAL_NEEDED' })
  const [ben, old] = [httpAs(1, 'ben'), httpAs(1, 'old')]
  const operators = [ben, old, await browserOf(ben), await browserOf(old)]
  const viewers = [grafana, await browserOf(grafana)]
  for (const each of operators) expect(await each(...ACKNOWLEDGE)).toMatchObject(ADMITTED)
  for (const each of viewers) expect(await each('/fleet')).toMatchObject({ status: 200 })

  await reload(1, { ...access, operator: ['anna', 'carl'], application: ['ben'], revoked })
  await expect.poll(() => grafana('/fleet')).toMatchObject(DENIED)
  for (const each of operators) expect(await each(...ACKNOWLEDGE)).toMatchObject(DENIED)
  for (const each of viewers) expect(await each('/fleet')).toMatchObject(DENIED)
  await expect(force()).rejects.toMatchObject({ refusal: 'ACCESS_DENIED' })
  await expect.poll(() => [wire.old.isOpen, wire.grafana.isOpen]).toEqual([false, false])
  const approvals = (name: string) => askLeader([address], { method: 'approvals' }, { tls: filesOf(name), timeoutMs })
  await expect(approvals('old')).rejects.toThrow(/access\.revoked/)
  expect(await approvals('carl'), 'the new certificate works, and Ben’s command is gone').toEqual({ orders: [] })

  expect(await reload(1, { ...access, coordinator: ['other'] })).toMatch(/old access rules stay.*own certificate/)
  appendFileSync(fleet.configOf(1), 'access: [')
  await expect.poll(() => hangUp(1)).toMatch(/old access rules stay.*yaml/)
  expect(await ben(...ACKNOWLEDGE)).toMatchObject(DENIED)
})

test('the leader checks commands from a follower’s gateway by its own rules, and approves them', async () => {
  const tokens = [tokenOf('dora', 'operator')]
  const access = {
    coordinator: 'node',
    operator: ['anna', 'ben', 'carl'],
    tokens,
    approvals: 'againstDecision',
  } as const
  const { fleet, filesOf, leader, httpAs } = await start(3, access)
  const follower = ((await leader()) % 3) + 1
  const removed = [httpAs(follower, 'ben'), httpAs(follower, undefined, { authorization: 'Bearer dora' })]
  for (const each of removed) await expect.poll(() => each(...ACKNOWLEDGE)).toMatchObject(ADMITTED)

  // Without a signal.
  const others = fleet.ids.filter((id) => id !== follower)
  for (const id of others) fleet.rewrite(id, { access: { ...access, operator: ['anna', 'carl'], tokens: [] } })
  for (const each of removed) await expect.poll(() => each(...ACKNOWLEDGE)).toMatchObject(DENIED)
  const doctor = async () => (await concordat(['doctor', '--json', '--config', fleet.configOf(others[0]!)])).stdout
  await until('doctor names the follower', async () => (await doctor()).includes(`in force on node ${follower} differ`))

  const add = { method: 'members.add', node: 9, address: '127.0.0.1:9', force: { reason: 'a test' } } as const
  const waiting = await askLeader(fleet.addresses, add, { tls: filesOf('anna'), timeoutMs }).catch(String)
  const button = `/v1/approvals/${/--approve (\w+)/.exec(String(waiting))?.[1]}`
  expect(await httpAs(follower, 'ben')(button, {})).toMatchObject(DENIED)
  expect(await httpAs(follower, 'carl')(button, {})).toMatchObject({ status: 200 })
})
