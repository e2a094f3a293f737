import { randomFillSync } from 'node:crypto'
import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { openClient, openLog, SharedEtcd, silentLogger } from '../../../lab/support/etcd/etcd-group.ts'
import { startGrpcProxy, startSlowLink } from '../../../lab/support/etcd/faulty-members.ts'
import { Recorder } from '../../../lab/support/replica/recorder.ts'
import { eventually } from '../../../lab/support/replica/replica-group.ts'
import { type Clock, type ClusterId, systemClock } from '../../base/index.ts'
import { freePorts, LocalEtcd } from '../../demo/local-databases/index.ts'
import { GrpcConnection } from './client/grpc-connection.ts'
import { GrpcError, GrpcStatus } from './client/grpc-error.ts'
import { Keys } from './keys.ts'
import { restoreIntoEtcd } from './restore.ts'

const etcd = new SharedEtcd()
afterAll(() => etcd.stop())

/** Ten times as fast as real time: the shortest timeout is 100 ms. */
const fastClock: Clock = {
  ...systemClock,
  monotonicMs: () => 10 * performance.now(),
  after: (delayMs, task) => systemClock.after(delayMs / 10, task),
}
/** A lease that outlasts the test, also by that clock. */
const FAST = { clock: fastClock, leaseSeconds: 3_600 }

async function run(...args: Parameters<typeof openLog>) {
  const log = openLog(...args)
  const recorder = new Recorder()
  onTestFinished(() => log.close())
  await log.start(recorder)
  const append = async (payload: string): Promise<void> => {
    await eventually('it accepts', () => log.propose(Buffer.from(payload)).kind === 'accepted')
    await expect.poll(() => recorder.applied).toContain(payload)
  }
  return { log, recorder, append }
}

async function endpoint(): Promise<string> {
  return (await etcd.get()).endpoints[0]!
}

describe('a slow or silent etcd', { tags: ['etcd'] }, () => {
  test('delays appends when it answers after the shortest timeout, and does not stop them', async () => {
    const links = [await startSlowLink(await endpoint()), await startSlowLink(await endpoint())]
    const { recorder, append } = await run(
      1,
      { endpoints: links.map(({ url }) => url), prefix: etcd.newPrefix() },
      FAST,
    )
    await append('fast')
    for (const link of links) link.delayMs = 250
    await append('slow')
    expect([recorder.applied, recorder.terms.length]).toEqual([['fast', 'slow'], 1])
  })

  test('can be led with the default lease while its answers take 1.2 s', { tags: ['slow'] }, async () => {
    const { url } = await startSlowLink(await endpoint(), 1_200)
    const { append } = await run(1, { endpoints: [url], prefix: etcd.newPrefix() }, { leaseSeconds: 3 })
    for (const payload of ['one', 'two', 'three']) await append(payload)
  })

  test('gets a warning when the lease is too short for it', { tags: ['slow'] }, async () => {
    const { url } = await startSlowLink(await endpoint(), 2_500)
    const warnings: string[] = []
    const logger = { ...silentLogger, warn: (_: object, line: string) => void warnings.push(line) }
    await run(1, { endpoints: [url], prefix: etcd.newPrefix() }, { leaseSeconds: 2, logger })
    await expect.poll(() => warnings.join()).toContain('set log.leaseSeconds')
  })

  test('is skipped in favour of a member that answers, and its connection is closed in the end', async () => {
    const silent = await startSlowLink(await endpoint(), Number.POSITIVE_INFINITY)
    // Node 2 begins with the first endpoint.
    const { append } = await run(2, { endpoints: [silent.url, await endpoint()], prefix: etcd.newPrefix() }, FAST)
    await append('one')
    await expect.poll(() => silent.sockets.size).toBe(0)
  })

  test('makes a follower forget the leader when its own lease has ended', async () => {
    const prefix = etcd.newPrefix()
    await (await run(1, { endpoints: [await endpoint()], prefix })).append('one')
    const link = await startSlowLink(await endpoint())
    const { log } = await run(2, { endpoints: [link.url], prefix }, { clock: fastClock, leaseSeconds: 10 })
    await expect.poll(() => log.leader).toBe(1)
    link.delayMs = Number.POSITIVE_INFINITY
    await expect.poll(() => log.leader).toBeUndefined()
  })
})

describe('an error of one member', { tags: ['etcd'] }, () => {
  /** Fails the next transaction that mentions `key`, before or after etcd has carried it out. */
  function failOnce(key: string, error: GrpcError, when: 'before' | 'after'): void {
    const { call } = GrpcConnection.prototype
    const spy = vi.spyOn(GrpcConnection.prototype, 'call')
    onTestFinished(() => spy.mockRestore())
    spy.mockImplementation(async function (this: GrpcConnection, ...args) {
      if (!Buffer.from(args[1]).includes(key)) return await call.apply(this, args)
      spy.mockRestore()
      if (when === 'after') await call.apply(this, args)
      throw error
    })
  }

  test.each([
    [3, 'etcdserver: revision of auth store is old'],
    [8, 'etcdserver: too many requests'],
    [9, 'etcdserver: rpc not supported for learner'],
  ])('does not end the leadership: %i, %s', async (status, message) => {
    const keys = new Keys(etcd.newPrefix())
    const { recorder, append } = await run(1, { endpoints: [await endpoint()], prefix: keys.prefix })
    failOnce(keys.batch(1), new GrpcError(status, message), 'before')
    await append('one')
    expect(recorder.terms).toHaveLength(1)
  })

  test('does not fail a restore, even if the answer to its last write is lost', async () => {
    const keys = new Keys(etcd.newPrefix())
    const file = openSync(import.meta.filename, 'r')
    onTestFinished(() => closeSync(file))
    failOnce(keys.identity, new GrpcError(GrpcStatus.unavailable, 'etcdserver: leader changed'), 'after')
    const [closedPort] = await freePorts(1)
    await restoreIntoEtcd({
      endpoints: [await endpoint(), `http://127.0.0.1:${closedPort}`],
      prefix: keys.prefix,
      clock: systemClock,
      randomFill: randomFillSync,
      file,
      clusterId: 'test' as ClusterId,
      index: 1,
      term: 1,
      takenAtMs: 1,
      payloads: [Buffer.from('guard')],
    })
    const client = openClient(await etcd.get())
    const { results } = await client.transact({ success: [{ kind: 'range', ...keys.allPieces }] })
    expect(results[0]!.keyValues).toHaveLength(1)
  })
})

describe('behind grpc-proxy', { tags: ['etcd'] }, () => {
  async function behindProxy(member: string): Promise<string[]> {
    const directory = mkdtempSync(join(tmpdir(), 'concordat-proxy-'))
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
    return [await startGrpcProxy(member, directory)]
  }

  test('leases are renewed, a follower follows, and takes over', async () => {
    const place = { endpoints: await behindProxy(await endpoint()), prefix: etcd.newPrefix() }
    const client = openClient(place)
    await client.grantLease(7, 60)
    const onAnswer = vi.fn()
    await client.keepLeaseAlive(7, onAnswer)
    expect(onAnswer).toHaveBeenCalledWith(60)
    const one = await run(1, place)
    await one.append('one')
    const two = await run(2, place)
    await one.append('two')
    await expect.poll(() => two.recorder.applied).toEqual(['one', 'two'])
    await one.log.close()
    await two.append('three')
  })

  test('a batch that is too large is divided', { tags: ['slow'] }, async () => {
    const own = await LocalEtcd.start({ settings: { 'max-request-bytes': '100000' } })
    onTestFinished(() => own.stop())
    const { log, recorder, append } = await run(1, {
      endpoints: await behindProxy(own.endpoints[0]!),
      prefix: '/test/',
    })
    await append('first')
    for (let at = 0; at < 90; at++) log.propose(Buffer.from(`${at} `.padEnd(10_000, 'x')))
    await expect.poll(() => recorder.applied.length).toBe(91)
    expect(recorder.terms).toHaveLength(1)
  })
})
