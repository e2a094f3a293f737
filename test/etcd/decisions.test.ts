// @module-tag search
// @module-tag slow
import { expect, test } from 'vitest'
import { amount } from '../../lab/support/base/extent.ts'
import { Decisions } from '../support/decisions.support.ts'
import { startOnEtcd } from '../support/etcd-fleet.support.ts'
import { until } from '../support/waiting.support.ts'

const ROUNDS = amount(1, 3)

test('P2, P3 on etcd: what was answered while leaders and members of etcd were killed holds at every coordinator', {
  tags: ['etcd'],
}, async () => {
  const { etcd, fleet } = await startOnEtcd()
  const port = fleet.port()
  const decisions = new Decisions(fleet)
  decisions.start(port, 64)
  const more = async (): Promise<void> => {
    const before = decisions.committed.length
    await until('decisions flow', () => decisions.committed.length > before + 200)
  }
  await more()
  for (let round = 0; round < ROUNDS; round++) {
    const { node, term } = await fleet.leader()
    await fleet.kill(node)
    expect((await fleet.leader(node)).term).toBeGreaterThan(term)
    await more()
    fleet.start(node)
    const member = etcd.members[round % 3]!
    await member.kill()
    await more()
    await member.start()
  }
  await decisions.stop()
  expect(decisions.aborted.length).toBeGreaterThan(0)
  await decisions.holdAtLeader(port)
  // Each of the others leads once, so that all three have given all the answers.
  const first = await fleet.leader()
  await fleet.kill(first.node)
  const second = await fleet.leader(first.node)
  await decisions.holdAtLeader(port)
  await fleet.kill(second.node)
  await fleet.leader(second.node)
  await decisions.holdAtLeader(port)
})

test('a leader that was paused for longer than its lease decides nothing more, and follows the next one', {
  tags: ['etcd'],
}, async () => {
  const { fleet } = await startOnEtcd({ members: 1 })
  const port = fleet.port()
  const decisions = new Decisions(fleet)
  decisions.start(port, 16)
  await until('decisions flow', () => decisions.committed.length > 50)
  const old = await fleet.leader()
  fleet.signal(old.node, 'SIGSTOP')
  const next = await fleet.leader(old.node)
  expect(next.term).toBeGreaterThan(old.term)
  const before = decisions.committed.length
  await until('decisions flow again', () => decisions.committed.length > before + 50)
  fleet.signal(old.node, 'SIGCONT')
  await until('the old leader follows', async () => {
    const [status, now] = [await fleet.status(old.node), await fleet.leader()]
    return status?.serving === false && status.leader === now.node
  })
  await decisions.stop()
  await decisions.holdAtLeader(port)
  await fleet.whole()
})

test('SIGTERM: a leader under load hands over on etcd, exits with 0, and no answer is lost', {
  tags: ['etcd'],
}, async () => {
  const { fleet } = await startOnEtcd({ members: 1 })
  const port = fleet.port()
  const decisions = new Decisions(fleet)
  decisions.start(port, 64)
  for (let round = 1; round <= 3; round++) {
    const before = decisions.committed.length
    await until('decisions flow', () => decisions.committed.length > before + 100)
    const { node } = await fleet.leader()
    expect(await fleet.end(node, 'SIGTERM')).toEqual({ code: 0, signal: null })
    fleet.start(node)
  }
  await decisions.stop()
  await decisions.holdAtLeader(port)
  const refused = [...decisions.answers.values()].filter(({ kind }) => kind === 'refused')
  expect(refused, 'a drained leader answers what it took, and the next one answers the rest').toEqual([])
})
