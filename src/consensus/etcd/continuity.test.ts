// @module-tag search
import { readFileSync } from 'node:fs'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { amount } from '../../../lab/support/base/extent.ts'
import {
  appendAsOldRelease,
  type CopyableEtcd,
  type EtcdProxy,
  keys,
  readKey,
  startEtcd,
  startProxy,
  TestNode,
} from '../../../lab/support/etcd/restored-etcd.ts'
import { eventually } from '../../../lab/support/replica/replica-group.ts'
import { EtcdClient } from './client/client.ts'
import { GrpcError, GrpcStatus } from './client/grpc-error.ts'
import type { EtcdTransaction } from './client/messages.ts'
import type { EtcdLogOptions } from './options.ts'

const DAMAGED = { code: 'ETCD_LOG_DAMAGED' }
const FOREIGN = { code: 'ETCD_LOG_FOREIGN' }
const { transact, watch, readPage } = EtcdClient.prototype

afterEach(() => void vi.restoreAllMocks())

interface Fork {
  readonly original: CopyableEtcd
  readonly restored: CopyableEtcd
  /** Points to the original. */
  readonly proxy: EtcdProxy
}

/** Two etcds with the same log of one entry, at the same revision, and without a leader. */
async function fork(): Promise<Fork> {
  const original = await startEtcd()
  const first = await TestNode.start(1, original)
  await first.append('shared')
  await first.log.close()
  return { original, restored: await original.copy(), proxy: await startProxy(original) }
}

/** Starts node 1 and appends. After a fork, both etcds give it the same term. */
async function lead(at: { url: string }, payloads: string[], more?: Partial<EtcdLogOptions>): Promise<TestNode> {
  const leader = await TestNode.start(1, at, more)
  await leader.append(...payloads)
  return leader
}

async function follow(at: { url: string }, lastPayload: string, id = 2): Promise<TestNode> {
  const follower = await TestNode.start(id, at)
  await follower.applies(lastPayload)
  return follower
}

function isRead({ success }: EtcdTransaction): boolean {
  return success.every(({ kind }) => kind === 'range') && success.some(({ key }) => key === keys.head)
}

describe('after etcd was restored', { tags: ['etcd'] }, () => {
  test('a leader whose key was restored too stops, and the next leader sets the guard before it leads', async () => {
    const original = await startEtcd()
    const proxy = await startProxy(original)
    const leader = await lead(proxy, ['shared'])
    const restored = await original.copy()
    await leader.append('lost')
    proxy.switchTo(restored)
    leader.log.propose(Buffer.from('too late'))
    expect(await leader.stops()).toMatchObject(DAMAGED)
    const restarted = await lead(restored, ['new'])
    expect(restarted.recorder.applied).toEqual(['shared', 'guard', 'new'])
    expect(restarted.recorder.appliedAtLeading).toBe(2)
    expect(restarted.errorLines).toEqual([expect.stringContaining('guard')])
    await restarted.log.close()
    expect((await lead(restored, ['later'])).recorder.applied).toEqual(['shared', 'guard', 'new', 'later'])
  })

  test.each([
    ['grew past them', {}],
    ['grew past them and was compacted into a snapshot', { snapshotBatches: 4, compacts: true }],
  ])('followers stop although the log %s, and its leader sets one guard', async (_, limits) => {
    const { original, restored, proxy } = await fork()
    const lateProxy = await startProxy(original)
    const old = await lead(original, ['lost', 'same'])
    const [early, late] = [await follow(proxy, 'same'), await follow(lateProxy, 'same', 3)]
    lateProxy.switchTo(undefined)
    const leader = await lead(restored, ['other', 'same', ...'abcdefghij'], limits)
    if ('compacts' in limits) await expect.poll(() => readKey(restored, keys.batch(3))).toBeUndefined()
    expect(leader.recorder.terms).toEqual(old.recorder.terms)
    proxy.switchTo(restored)
    expect(await early.stops()).toMatchObject(DAMAGED)
    await eventually('it sets the guard', () => {
      void leader.log.readBarrier().catch(() => {})
      return leader.recorder.applied.includes('guard')
    })
    lateProxy.switchTo(restored)
    expect(await late.stops()).toMatchObject(DAMAGED)
    await leader.append('end')
    expect(leader.recorder.applied.slice(-3)).toEqual(['j', 'guard', 'end'])
    for (const { recorder } of [early, late]) expect(recorder.applied).toEqual(['shared', 'lost', 'same'])
  })

  test('the mark that the manual tells an operator to write makes the first leader set the guard', async () => {
    const manual = readFileSync(new URL('../../../docs/operating/etcd.md', import.meta.url), 'utf8')
    const [, name, value] = /^etcdctl put \/concordat\/trips\/(\w+) '(.+)'$/m.exec(manual)!
    const etcd = await startEtcd()
    await (await lead(etcd, ['shared'])).log.close()
    await etcd.client.transact({ success: [{ kind: 'put', key: `${keys.prefix}${name}`, value: value! }] })
    const { recorder } = await lead(etcd, ['new'])
    expect([recorder.applied, recorder.appliedAtLeading]).toEqual([['shared', 'guard', 'new'], 2])
  })

  test('a follower applies nothing from a watch that reached the restored etcd', async () => {
    const { original, restored } = await fork()
    await lead(original, ['lost'])
    const leader = await lead(restored, ['other'])
    const watching = Promise.withResolvers<void>()
    vi.spyOn(EtcdClient.prototype, 'watch').mockImplementation((range, ...handlers) => {
      vi.spyOn(EtcdClient.prototype, 'transact').mockImplementation((request) =>
        transact.call(restored.client, request),
      )
      watching.resolve()
      return watch.call(restored.client, range, ...handlers)
    })
    const follower = await follow(original, 'lost')
    await watching.promise
    // Uses the revision at which the follower registered in the original, so that the watch begins with the next entry.
    await restored.client.transact({ success: [{ kind: 'put', key: 'other', value: '' }] })
    leader.log.propose(Buffer.from('next'))
    expect(await follower.stops()).toMatchObject(DAMAGED)
    expect(follower.recorder.applied).toEqual(['shared', 'lost'])
  })

  test('a read barrier is refused although the watch is silent', async () => {
    const { original, restored, proxy } = await fork()
    await lead(original, ['lost'])
    const watching = vi.spyOn(EtcdClient.prototype, 'watch').mockReturnValue({ pause() {}, resume() {}, close() {} })
    const follower = await follow(proxy, 'lost')
    await eventually('it watches', () => watching.mock.calls.length > 0)
    proxy.switchTo(restored)
    while (follower.failure === undefined) await expect(follower.log.readBarrier()).rejects.toThrow()
    expect(follower.failure).toMatchObject(DAMAGED)
  })

  test('a follower that is catching up does not mix pages of two histories', async () => {
    const { original, restored, proxy } = await fork()
    const numbered = (name: string): string[] => Array.from({ length: 20 }, (_, at) => `${name} ${at}`)
    await lead(original, numbered('lost'))
    await lead(restored, [...numbered('other'), 'more'])
    const follower = await TestNode.start(2, proxy)
    vi.spyOn(EtcdClient.prototype, 'readPage').mockImplementation(async function (this: EtcdClient, ...request) {
      const page = await readPage.apply(this, request)
      proxy.switchTo(restored)
      vi.spyOn(EtcdClient.prototype, 'readPage').mockImplementation((...next) => readPage.apply(restored.client, next))
      return page
    })
    expect(await follower.stops()).toMatchObject(DAMAGED)
    expect(follower.recorder.applied.filter((payload) => payload.startsWith('other'))).toEqual([])
  })

  test.each([
    ['entries', 0],
    ['pieces', 1],
  ])('a leader completes no snapshot whose %s were lost', async (_, piecesBefore) => {
    const original = await startEtcd()
    const proxy = await startProxy(original)
    const leader = await lead(proxy, ['shared'], { snapshotBatches: 2 })
    let restored = piecesBefore === 0 ? await original.copy() : undefined
    const switched = Promise.withResolvers<void>()
    let writes = 0
    vi.spyOn(EtcdClient.prototype, 'transact').mockImplementation(async function (this: EtcdClient, request) {
      if (request.success[0]!.key.startsWith(keys.snapshot)) {
        const before = writes++
        if (before === 0) restored ??= await original.copy()
        if (before === piecesBefore) switched.resolve(proxy.switchTo(restored))
      }
      return await transact.call(this, request)
    })
    await leader.append('second')
    await switched.promise
    await eventually('it stops leading', () => leader.failure !== undefined || leader.recorder.followed.length > 1)
    expect(await readKey(restored!, keys.snapshot)).toBeUndefined()
    expect(await readKey(restored!, keys.batch(1))).toBeDefined()
  })

  test('a follower notices other entries from a leader of the previous release', async () => {
    const { original, restored, proxy } = await fork()
    await appendAsOldRelease(original, 'first')
    const follower = await follow(proxy, 'first')
    await appendAsOldRelease(original, 'lost')
    await follower.applies('lost')
    await appendAsOldRelease(restored, 'first', 'other', ...'abcde')
    proxy.switchTo(restored)
    expect(await follower.stops()).toMatchObject(DAMAGED)
    expect(follower.recorder.applied).toEqual(['shared', 'first', 'lost'])
  })

  test('a lower revision stops a follower that misses no entry', { tags: ['slow'] }, async () => {
    const { original, restored, proxy } = await fork()
    for (let i = 0; i < 10; i++) await original.client.transact({ success: [{ kind: 'put', key: 'other', value: '' }] })
    await appendAsOldRelease(original)
    const follower = await follow(proxy, 'shared')
    proxy.switchTo(restored)
    expect(await follower.stops()).toMatchObject(DAMAGED)
    expect((await lead(restored, ['new'])).recorder.applied).toEqual(['shared', 'guard', 'new'])
  })

  test('a coordinator keeps running, without leading, until it has marked the rollback', {
    tags: ['slow'],
  }, async () => {
    const { restored, proxy } = await fork()
    const leader = await lead(proxy, ['lost'])
    let refusals = 0
    vi.spyOn(EtcdClient.prototype, 'transact').mockImplementation(async function (this: EtcdClient, request) {
      const isMark = request.success.some(({ kind, key }) => kind === 'put' && key === keys.rollback)
      if (isMark && refusals++ < 3) throw new GrpcError(GrpcStatus.resourceExhausted, 'mvcc: database space exceeded')
      return await transact.call(this, request)
    })
    proxy.switchTo(restored)
    leader.log.propose(Buffer.from('too late'))
    expect(await leader.stops()).toMatchObject(DAMAGED)
    expect(leader.recorder.terms).toHaveLength(1)
    expect((await lead(restored, ['new'])).recorder.applied).toEqual(['shared', 'guard', 'new'])
  })

  test('a second restore, to a copy with the first guard, sets another guard', { tags: ['slow'] }, async () => {
    const { restored, proxy } = await fork()
    const first = await lead(proxy, ['lost'])
    proxy.switchTo(restored)
    first.log.propose(Buffer.from('too late'))
    await first.stops()
    const second = await lead(proxy, ['kept'])
    const restoredAgain = await restored.copy()
    await second.append('lost again')
    proxy.switchTo(restoredAgain)
    second.log.propose(Buffer.from('too late'))
    await second.stops()
    expect((await lead(proxy, ['new'])).recorder.applied).toEqual(['shared', 'guard', 'kept', 'guard', 'new'])
  })
})

describe('coordinators stop, and leave no mark,', { tags: ['etcd'] }, () => {
  test('when the prefix was deleted', async () => {
    const etcd = await startEtcd()
    const leader = await lead(etcd, ['lost'])
    const follower = await follow(etcd, 'lost')
    await etcd.client.transact({ success: [{ kind: 'delete', key: '/test/', end: '/test0' }] })
    leader.log.propose(Buffer.from('too late'))
    for (const node of [leader, follower]) expect(await node.stops()).toMatchObject(FOREIGN)
    expect((await lead(etcd, ['new'])).recorder.applied).toEqual(['new'])
  })

  test('when another etcd has a log with the same term and revisions', async () => {
    const [original, other] = await Promise.all([startEtcd(), startEtcd()])
    const proxy = await startProxy(original)
    const leader = await lead(proxy, ['ours'])
    const theirs = await lead(other, ['theirs'])
    expect(theirs.recorder.terms).toEqual(leader.recorder.terms)
    proxy.switchTo(other)
    leader.log.propose(Buffer.from('too late'))
    expect(await leader.stops()).toMatchObject(FOREIGN)
    await theirs.log.close()
    expect((await lead(other, ['new'])).recorder.applied).toEqual(['theirs', 'new'])
  })
})

describe('a coordinator keeps running', { tags: ['etcd'] }, () => {
  test('after a stale read from a lagging member, and after a late answer', async () => {
    const { original, restored: lagging } = await fork()
    const leader = await lead(original, ['recent'])
    const spy = vi.spyOn(EtcdClient.prototype, 'transact')
    spy.mockImplementation(function (this: EtcdClient, request) {
      return transact.call(isRead(request) ? lagging.client : this, request)
    })
    await expect.poll(() => leader.log.readBarrier()).toBeUndefined()
    spy.mockImplementation(async function (this: EtcdClient, request) {
      const result = await transact.call(this, request)
      if (!isRead(request)) return result
      spy.mockRestore()
      await leader.append('overtakes')
      return result
    })
    await expect.poll(() => leader.log.readBarrier()).toBeUndefined()
    await leader.append('end')
    expect([leader.failure, leader.recorder.terms.length]).toEqual([undefined, 1])
  })

  test('when it missed leaders of both releases, and snapshots', async () => {
    const etcd = await startEtcd()
    const proxy = await startProxy(etcd)
    const first = await lead(etcd, ['first'])
    const follower = await follow(proxy, 'first')
    proxy.switchTo(undefined)
    await first.log.close()
    await appendAsOldRelease(etcd, 'old release')
    await etcd.client.transact({ success: [{ kind: 'delete', key: keys.leader }] })
    // The long run exceeds the number of leaderships that etcd remembers.
    for (let round = 0; round < amount(3, 20); round++) {
      const leader = await lead(etcd, [`a ${round}`, `b ${round}`], { snapshotBatches: 2, compacts: true })
      await leader.log.close()
    }
    proxy.switchTo(etcd)
    await follower.append('end')
    expect(follower.recorder.applied).not.toContain('guard')
  })
})
