import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { openClient, openLog, SHORT_LEASE, SharedEtcd } from '../../../lab/support/etcd/etcd-group.ts'
import { Recorder } from '../../../lab/support/replica/recorder.ts'
import { eventually } from '../../../lab/support/replica/replica-group.ts'
import { silentLogger, systemClock } from '../../base/index.ts'
import { LocalEtcd } from '../../demo/local-databases/index.ts'
import { EtcdClient } from './client/client.ts'
import { GrpcConnection } from './client/grpc-connection.ts'
import { GrpcError, GrpcStatus } from './client/grpc-error.ts'
import { ProtoReader, ProtoWriter } from './client/protobuf.ts'
import type { EtcdLog } from './etcd-log.ts'
import { Keys } from './keys.ts'
import type { EtcdLogOptions } from './options.ts'

const etcd = new SharedEtcd()
afterAll(() => etcd.stop())

interface Running {
  readonly log: EtcdLog
  readonly recorder: Recorder
}

async function run(id: number, place: Parameters<typeof openLog>[1], more?: Partial<EtcdLogOptions>): Promise<Running> {
  const log = openLog(id, place, more)
  const recorder = new Recorder()
  onTestFinished(() => log.close())
  await log.start(recorder)
  return { log, recorder }
}

async function leads({ recorder }: Running): Promise<void> {
  await eventually('it leads', () => recorder.leads)
}

/** One batch after the other. */
async function append({ log, recorder }: Running, count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    const before = recorder.applied.length
    expect(log.propose(Buffer.from(`entry ${before}`)).kind).toBe('accepted')
    await eventually('it is applied', () => recorder.applied.length > before)
  }
}

/** As `etcdctl alarm disarm` for one member. */
async function disarm(operator: GrpcConnection): Promise<void> {
  const path = '/etcdserverpb.Maintenance/Alarm'
  // The alarm is { 1: member, 2: NOSPACE }, the request { 1: DEACTIVATE, 2: member, 3: NOSPACE }. The member's id has
  // 64 bits, more than a number holds, so its bytes are copied.
  const alarm = new ProtoReader(await operator.call(path, Buffer.alloc(0), 60_000)).bytes(2)
  const member = alarm.subarray(1, alarm.length - 2)
  await operator.call(path, Buffer.concat([Buffer.of(0x08, 2, 0x10), member, Buffer.of(0x18, 1)]), 60_000)
}

describe('the store of etcd', { tags: ['etcd'] }, () => {
  test('stays small: a snapshot replaces the log before it, also for those who were away', async () => {
    const { endpoints } = await etcd.get()
    const prefix = etcd.newPrefix()
    const limits = { snapshotBatches: 20, compacts: true }
    const one = await run(1, { endpoints, prefix }, limits)
    await leads(one)
    const follower = await run(2, { endpoints, prefix }, limits)
    await append(one, 110)
    const client = openClient({ endpoints })
    const keys = new Keys(prefix)
    const count = async (key: string, end: string): Promise<number> =>
      (await client.transact({ success: [{ kind: 'range', key, end }] })).results[0]!.keyValues.length
    const batches = await count(keys.batch(0), keys.batchesEnd)
    expect(batches).toBeLessThan(45)
    await eventually('the snapshot is complete', () => (one.log.status().snapshot?.index ?? 0) >= 80)
    const late = await run(3, { endpoints, prefix }, limits)
    await eventually('it has caught up', () => late.recorder.applied.length === 110)
    expect(late.recorder.restores).toBe(1)
    expect(late.recorder.applied).toEqual(one.recorder.applied)
    await eventually('the follower has everything', () => follower.recorder.applied.length === 110)
    expect(follower.recorder.applied).toEqual(one.recorder.applied)
  })

  test('is compacted only while no other application has keys in it', async () => {
    const own = await LocalEtcd.start()
    onTestFinished(() => own.stop())
    const client = openClient(own)
    const put = (key: string) => client.transact({ success: [{ kind: 'put', key, value: 'x' }] })
    const { revision } = await put('/concordat/another-fleet/head')
    const readHistory = () => client.transact({ success: [{ kind: 'range', key: 'any', revision }] })
    const logger = { ...silentLogger, info: vi.fn() }
    const snapshots = () => logger.info.mock.calls.filter(([, line]) => line.includes('wrote a snapshot')).length
    const place = { endpoints: own.endpoints, prefix: '/concordat/trips/' }
    const leader = await run(1, place, { snapshotBatches: 2, compacts: true, logger })
    await leads(leader)
    const takeSnapshots = async (): Promise<void> => {
      for (const before = snapshots(); snapshots() < before + 3;) await append(leader, 1)
    }
    // The first sorts before the log's keys, and the second after them.
    await put('/calico/node')
    await takeSnapshots()
    await put('/registry/pod')
    await client.transact({ success: [{ kind: 'delete', key: '/calico/node' }] })
    await takeSnapshots()
    await readHistory()
    await client.transact({ success: [{ kind: 'delete', key: '/registry/pod' }] })
    await takeSnapshots()
    await expect(readHistory()).rejects.toMatchObject({ reason: 'noRevision' })
  })

  test('may have been compacted while a follower was cut off: it reads the log again', async () => {
    const own = await LocalEtcd.start()
    onTestFinished(() => own.stop())
    const place = { endpoints: own.endpoints, prefix: '/test/' }
    const leader = await run(1, place)
    await leads(leader)
    const follower = await run(2, place)
    await append(leader, 20)
    await own.members[0]!.kill()
    await own.members[0]!.start()
    const client = openClient(own)
    const { revision } = await client.transact({ success: [{ kind: 'put', key: 'other', value: 'x' }] })
    await client.compact(revision)
    const now = await eventually('one of them leads', () => [leader, follower].find(({ recorder }) => recorder.leads))
    await append(now, 20)
    await eventually('both have everything', () =>
      [leader, follower].every(({ recorder }) => recorder.applied.length === 40),
    )
    expect(follower.recorder.applied).toEqual(leader.recorder.applied)
  })

  test('may be full: nothing is accepted, nothing is lost, and it goes on when an operator has made room', async () => {
    const own = await LocalEtcd.start({ settings: { 'quota-backend-bytes': String(8 * 1024 * 1024) } })
    onTestFinished(() => own.stop())
    const leader = await run(1, { endpoints: own.endpoints, prefix: '/test/' }, { snapshotBytes: 1e9 })
    await leads(leader)
    await append(leader, 5)
    const client = openClient(own)
    const junk = Buffer.alloc(1024 * 1024)
    const fill = async (): Promise<void> => {
      for (;;) await client.transact({ success: [{ kind: 'put', key: 'junk', value: junk }] })
    }
    await expect(fill()).rejects.toMatchObject({ reason: 'noSpace' })
    expect(leader.log.propose(Buffer.from('waits for room')).kind).toBe('accepted')
    await eventually('it is refused', () => leader.log.propose(Buffer.from('refused')).kind === 'refused')
    expect(leader.log.propose(Buffer.from('x'))).toMatchObject({ kind: 'refused', reason: 'diskFull' })
    expect(leader.log.status().spaceLow).toBe(true)
    const { revision } = await client.transact({ success: [{ kind: 'range', key: 'junk' }] })
    const operator = new GrpcConnection(own.endpoints[0]!, undefined, systemClock)
    onTestFinished(() => operator.close())
    // As `etcdctl compact --physical`, which waits until the space is free.
    await operator.call('/etcdserverpb.KV/Compact', new ProtoWriter().int(1, revision).int(2, 1).finish(), 60_000)
    await operator.call('/etcdserverpb.Maintenance/Defragment', Buffer.alloc(0), 60_000)
    await disarm(operator)
    await eventually('it goes on', () => leader.recorder.applied.includes('waits for room'))
    await append(leader, 1)
    expect(leader.recorder.terms).toHaveLength(1)
  })

  test('may be full until a leadership ends: the next leadership accepts proposals again', async () => {
    const { endpoints } = await etcd.get()
    const prefix = etcd.newPrefix()
    const keys = new Keys(prefix)
    const leader = await run(1, { endpoints, prefix }, SHORT_LEASE)
    await leads(leader)
    const { transact } = EtcdClient.prototype
    onTestFinished(() => void vi.restoreAllMocks())
    vi.spyOn(EtcdClient.prototype, 'transact').mockImplementation(async function (this: EtcdClient, transaction) {
      const isAppend = transaction.success.some(({ kind, key }) => kind === 'put' && key === keys.head)
      if (isAppend) throw new GrpcError(GrpcStatus.resourceExhausted, 'mvcc: database space exceeded')
      return await transact.call(this, transaction)
    })
    leader.log.propose(Buffer.from('finds no room'))
    await eventually('it notices', () => leader.log.status().spaceLow)
    // As when its lease ends while an operator defragments the store.
    const client = openClient({ endpoints })
    await client.transact({ success: [{ kind: 'delete', key: keys.leader }] })
    await eventually('it leads again', () => leader.recorder.terms.length > 1 && leader.recorder.leads)
    vi.restoreAllMocks()
    expect(leader.log.status().spaceLow).toBe(false)
    await append(leader, 1)
  })

  test('may take smaller requests than usual: a batch is divided', async () => {
    const own = await LocalEtcd.start({ settings: { 'max-request-bytes': '100000' } })
    onTestFinished(() => own.stop())
    const leader = await run(1, { endpoints: own.endpoints, prefix: '/test/' })
    await leads(leader)
    const payloads = Array.from({ length: 50 }, (_, at) => `${at} `.padEnd(10_000, 'x'))
    for (const payload of payloads) expect(leader.log.propose(Buffer.from(payload)).kind).toBe('accepted')
    await eventually('all are applied', () => leader.recorder.applied.length === payloads.length)
    expect(leader.recorder.applied).toEqual(payloads)
    expect(leader.recorder.terms).toHaveLength(1)
  })
})
