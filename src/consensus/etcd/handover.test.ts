import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { openClient, openLog, SharedEtcd } from '../../../lab/support/etcd/etcd-group.ts'
import { startSlowLink } from '../../../lab/support/etcd/faulty-members.ts'
import { Recorder } from '../../../lab/support/replica/recorder.ts'
import { type Clock, systemClock } from '../../base/index.ts'
import { Keys } from './keys.ts'

const etcd = new SharedEtcd()
afterAll(() => etcd.stop())

/** Starts node 1 as the leader. Node 2 is registered in etcd, and does nothing: it is paused. */
async function startLeader(clock: Clock) {
  const { endpoints } = await etcd.get()
  const keys = new Keys(etcd.newPrefix())
  const client = openClient({ endpoints })
  const other = JSON.stringify({ node: 2, address: '127.0.0.1:9', run: 1 })
  await client.transact({ success: [{ kind: 'put', key: keys.node(2), value: other }] })
  const link = await startSlowLink(endpoints[0]!)
  const log = openLog(1, { endpoints: [link.url], prefix: keys.prefix }, { clock, leaseSeconds: 3_600 })
  const recorder = new Recorder()
  onTestFinished(() => log.close())
  await log.start(recorder)
  await expect.poll(() => recorder.leads).toBe(true)
  const takeOver = () => client.transact({ success: [{ kind: 'put', key: keys.leader, value: other }] })
  const deleteKey = () => client.transact({ success: [{ kind: 'delete', key: keys.leader }] })
  return { log, recorder, link, takeOver, deleteKey }
}

describe('a transfer of the leadership', { tags: ['etcd'] }, () => {
  test('names the new leader, also after this process stalled', async () => {
    let stalledMs = 0
    // Its abstention does not end during the test.
    const clock: Clock = {
      ...systemClock,
      monotonicMs: () => performance.now() + stalledMs,
      after: (delayMs, task) => systemClock.after(delayMs >= 1_000 ? 60_000 : delayMs, task),
    }
    const { log, recorder, takeOver, deleteKey } = await startLeader(clock)
    const transfer = log.transferLeadership().catch((error: unknown) => error)
    await expect.poll(() => recorder.leads, { interval: 1 }).toBe(false)
    stalledMs = 30_000
    await deleteKey()
    await takeOver()
    expect(await transfer).toBe(2)
  })

  test('says that this node continues to lead only when it leads again', async () => {
    const { log, recorder } = await startLeader(systemClock)
    await expect(log.transferLeadership()).rejects.toThrow(
      'no other coordinator took over in time. This node continues',
    )
    expect([recorder.leads, recorder.terms.length]).toEqual([true, 2])
  })

  test('says that no leader is known when etcd stops answering', async () => {
    const clock: Clock = {
      ...systemClock,
      after: (delayMs, task) => systemClock.after(delayMs === 10 ? 0 : delayMs, task),
    }
    const { log, recorder, link } = await startLeader(clock)
    link.delayMs = Number.POSITIVE_INFINITY
    await expect(log.transferLeadership()).rejects.toThrow('this node stepped down, and knows of no new leader yet')
    expect(recorder.leads).toBe(false)
  })
})
