// @module-tag search
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { amount } from '../../../lab/support/base/extent.ts'
import { openClient, openLog, SharedEtcd } from '../../../lab/support/etcd/etcd-group.ts'
import { Recorder } from '../../../lab/support/replica/recorder.ts'
import { eventually } from '../../../lab/support/replica/replica-group.ts'
import { Prng, sleep, systemClock } from '../../base/index.ts'
import { EtcdClient } from './client/client.ts'
import type { EtcdLog } from './etcd-log.ts'
import { Keys } from './keys.ts'

const ENTRIES = amount(500, 5_000)

const etcd = new SharedEtcd()
afterAll(() => etcd.stop())

/** A way to etcd that breaks now and then: the request arrives, and the answer does not. */
async function leakyWay(endpoint: string, seed: number): Promise<string> {
  const random = new Prng(seed)
  const sockets = new Set<Socket>()
  const server = createServer((near) => {
    const far = connect(Number(new URL(endpoint).port), '127.0.0.1')
    for (const socket of [near, far]) {
      sockets.add(socket)
      socket.on('error', () => {})
      socket.on('close', () => {
        near.destroy()
        far.destroy()
      })
    }
    near.pipe(far)
    far.on('data', (bytes) => (random.chance(0.01) ? far.destroy() : near.write(bytes)))
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

test('an append whose answer was lost takes effect once, and every coordinator sees the same log', {
  tags: ['etcd'],
}, async () => {
  const { endpoints } = await etcd.get()
  const prefix = etcd.newPrefix()
  const logs: { readonly log: EtcdLog; readonly recorder: Recorder }[] = []
  for (const id of [1, 2, 3]) {
    const log = openLog(id, { endpoints: [await leakyWay(endpoints[0]!, id)], prefix })
    const recorder = new Recorder()
    onTestFinished(() => log.close())
    await log.start(recorder)
    logs.push({ log, recorder })
  }
  for (let next = 0; next < ENTRIES;) {
    const leader = await eventually('one of them leads', () => logs.find(({ recorder }) => recorder.leads))
    for (let i = 0; i < 5; i++) if (leader.log.propose(Buffer.from(`entry ${next}`)).kind === 'accepted') next++
    await new Promise((resolve) => setImmediate(resolve))
  }
  // Proposals of a leader that lost its place meanwhile may be missing, but none is there twice.
  let ends = 0
  const [first, ...others] = await eventually('all have the same end', () => {
    const seen = logs.map(({ recorder }) => [...recorder.applied])
    const isOver = seen.every((applied) => applied.at(-1)?.startsWith('end') && applied.length === seen[0]!.length)
    if (isOver) return seen
    const leader = logs.find(({ recorder }) => recorder.leads)
    if (ends < 1 || leader?.recorder.applied.at(-1)?.startsWith('end') === false)
      leader?.log.propose(Buffer.from(`end ${++ends}`))
    return undefined
  })
  expect(new Set(first).size).toBe(first!.length)
  expect(first!.length).toBeGreaterThan(ENTRIES / 2)
  for (const applied of others) expect(applied).toEqual(first)
})

test('a leader whose key is gone changes nothing more', { tags: ['etcd'] }, async () => {
  const { endpoints } = await etcd.get()
  const prefix = etcd.newPrefix()
  const log = openLog(1, { endpoints, prefix })
  const recorder = new Recorder()
  onTestFinished(() => log.close())
  await log.start(recorder)
  await eventually('it leads', () => recorder.leads)
  const client = openClient({ endpoints })
  const keys = new Keys(prefix)
  // Another coordinator took over while this one stood still.
  const { revision } = await client.transact({ success: [{ kind: 'delete', key: keys.leader }] })
  const other = JSON.stringify({ node: 9, address: '127.0.0.1:9' })
  await client.transact({ success: [{ kind: 'put', key: keys.leader, value: other }] })
  log.propose(Buffer.from('too late'))
  await eventually('it notices', () => recorder.followed.includes(9 as never))
  const { results } = await client.transact({ success: [{ kind: 'range', key: keys.head }] })
  expect(results[0]!.keyValues[0]?.modRevision ?? 0).toBeLessThan(revision)
  expect(recorder.applied).toEqual([])
})

test('a coordinator that wins the election while it stops does not lead', { tags: ['etcd'] }, async () => {
  const { endpoints } = await etcd.get()
  const prefix = etcd.newPrefix()
  const { leader } = new Keys(prefix)
  const log = openLog(1, { endpoints, prefix })
  const { transact } = EtcdClient.prototype
  onTestFinished(() => void vi.restoreAllMocks())
  // The end of its lease is slow, so its connection stays open for a while.
  vi.spyOn(EtcdClient.prototype, 'revokeLease').mockImplementation(() => sleep(systemClock, 300))
  const closed = new Promise<void>((resolve) => {
    vi.spyOn(EtcdClient.prototype, 'transact').mockImplementation(async function (this: EtcdClient, transaction) {
      const result = await transact.call(this, transaction)
      if (transaction.success.some(({ kind, key }) => kind === 'put' && key === leader)) resolve(log.close())
      return result
    })
  })
  await log.start(new Recorder())
  await closed
  expect(log.leader).toBeUndefined()
})

test('a late answer from before an election does not end the leadership', { tags: ['etcd'] }, async () => {
  const { endpoints } = await etcd.get()
  const prefix = etcd.newPrefix()
  const keys = new Keys(prefix)
  const log = openLog(1, { endpoints, prefix })
  const recorder = new Recorder()
  const { transact } = EtcdClient.prototype
  const looked = Promise.withResolvers<void>()
  let looks = 0
  onTestFinished(() => void vi.restoreAllMocks())
  onTestFinished(() => log.close())
  vi.spyOn(EtcdClient.prototype, 'transact').mockImplementation(async function (this: EtcdClient, transaction) {
    const { kind, key } = transaction.success[0]!
    if (kind === 'put' && key === keys.leader) await looked.promise
    const result = await transact.call(this, transaction)
    if (key !== keys.nodes.key || looks++ > 0) return result
    looked.resolve()
    await eventually('it has led', () => recorder.terms.length > 0)
    return result
  })
  await log.start(recorder)
  await eventually('it has led', () => recorder.terms.length > 0)
  await sleep(systemClock, 100)
  expect([recorder.leads, recorder.terms.length]).toEqual([true, 1])
})
