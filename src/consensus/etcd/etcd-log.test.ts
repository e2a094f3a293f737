import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { decisionLogContract, type LogGroup } from '../../../lab/contracts/decision-log.contract.ts'
import { openClient, openLog, SHORT_LEASE, SharedEtcd } from '../../../lab/support/etcd/etcd-group.ts'
import { Recorder } from '../../../lab/support/replica/recorder.ts'
import { eventually } from '../../../lab/support/replica/replica-group.ts'
import { type Clock, type NodeId, systemClock } from '../../base/index.ts'
import { PROTOCOL_MINOR } from '../../protocol/wire/index.ts'
import type { Operation } from './client/messages.ts'
import { Keys } from './keys.ts'

const etcd = new SharedEtcd()
afterAll(() => etcd.stop())

/** A read barrier fails when etcd does not answer within a second. With these timers it waits for three. */
const clock: Clock = { ...systemClock, after: (delayMs, task) => systemClock.after(3 * delayMs, task) }

async function openGroup(count: number, prefix = etcd.newPrefix()): Promise<LogGroup> {
  const { endpoints } = await etcd.get()
  const logs = Array.from({ length: count }, (_, at) => openLog(at + 1, { endpoints, prefix }, { clock }))
  const close = async (): Promise<void> => {
    await Promise.all(logs.map((log) => log.close()))
  }
  return {
    logs,
    close,
    reopen: async () => {
      await close()
      return await openGroup(count, prefix)
    },
  }
}

describe('etcd', { tags: ['etcd'] }, () => {
  decisionLogContract('one coordinator on etcd', () => openGroup(1))
  decisionLogContract('three coordinators on etcd', () => openGroup(3))
})

test('a leader hands over to the coordinator that is first; coordinators have no votes to change', {
  tags: ['etcd'],
}, async () => {
  const { endpoints } = await etcd.get()
  const prefix = etcd.newPrefix()
  const logs = [1, 2].map((id) => openLog(id, { endpoints, prefix }, { ...SHORT_LEASE, clock }))
  const recorders = logs.map(() => new Recorder())
  onTestFinished(async () => {
    await Promise.all(logs.map((log) => log.close()))
  })
  for (const [at, log] of logs.entries()) await log.start(recorders[at]!)
  const first = await eventually('one leads', () => logs[recorders.findIndex(({ leads }) => leads)])
  const other = logs.find((log) => log !== first)!
  await eventually('it knows the other one', () => first.members().members.filter(({ alive }) => alive).length === 2)
  await expect(first.transferLeadership(2 as NodeId)).rejects.toMatchObject({ code: 'ETCD_LOG_UNSUPPORTED' })
  await expect(first.changeMembers()).rejects.toMatchObject({ code: 'ETCD_LOG_UNSUPPORTED' })
  expect(await first.transferLeadership()).toBe(other.status().raft.nodeId)
  await eventually('the other one leads', () => recorders[logs.indexOf(other)]!.leads)
  await expect(first.transferLeadership()).rejects.toMatchObject({ code: 'NOT_LEADER' })
})

test('a new leader knows the protocol versions of the others', { tags: ['etcd'] }, async () => {
  const { endpoints } = await etcd.get()
  const keys = new Keys(etcd.newPrefix())
  const client = openClient({ endpoints })
  const register = (node: number, more = {}): Operation => {
    const value = JSON.stringify({ node, address: '127.0.0.1:9', run: 1, ...more })
    return { kind: 'put', key: keys.node(node), value }
  }
  await client.transact({ success: [register(2), register(7, { protocolMinor: 9 })] })
  const log = openLog(1, { endpoints, prefix: keys.prefix })
  onTestFinished(() => log.close())
  const recorder = new Recorder()
  let atLeading: readonly (number | undefined)[] = []
  recorder.leading = () => {
    atLeading = log.memberMinors()
  }
  await log.start(recorder)
  // Node 2 is of an earlier release, node 3 is listed and never ran, node 7 runs and is not listed.
  await expect.poll(() => atLeading).toEqual([4, undefined, 9])
  const stop = (key: string): Operation => ({ kind: 'delete', key })
  const { results } = await client.transact({
    success: [
      { kind: 'range', key: keys.node(1) },
      register(3, { protocolMinor: 8 }),
      ...[keys.node(2), keys.node(7), keys.leader].map(stop),
    ],
  })
  expect(JSON.parse(`${results[0]!.keyValues[0]!.value}`)).toMatchObject({ protocolMinor: PROTOCOL_MINOR })
  log.propose(Buffer.from('ends the leadership'))
  await expect.poll(() => atLeading).toEqual([4, 8])
})
