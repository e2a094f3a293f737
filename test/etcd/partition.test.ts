import { expect, onTestFinished, test } from 'vitest'
import { LocalEtcd } from '../../src/demo/local-databases/index.ts'
import { CutFleet } from '../support/cut-fleet.support.ts'
import { testNamespaces } from '../support/fixtures.support.ts'
import { until } from '../support/waiting.support.ts'

test('P6 on etcd: a leader that is cut off with its member of etcd gives up, and the others go on', {
  tags: ['slow', 'etcd', 'networks'],
}, async () => {
  const net = testNamespaces()
  const etcd = await LocalEtcd.start({ members: 3, hosts: net.hosts, through: (id) => net.through(id) })
  onTestFinished(() => etcd.stop())
  const world = await CutFleet.start(net, { log: { kind: 'etcd', endpoints: [...etcd.endpoints] } })
  const { ids } = world.fleet
  const { node: leader, term } = await world.leader()
  const others = ids.filter((id) => id !== leader)
  for (const id of others)
    for (const [from, to] of [
      [id, leader],
      [leader, id],
    ] as const)
      net.cut(from, to)
  const next = await world.leader(leader)
  expect(next.term).toBeGreaterThan(term)
  expect(await world.decides(others)).toBe(true)
  await until('the old leader knows that it leads no more', async () => (await world.status(leader))?.serving === false)
  expect(await world.decides([leader])).toBe(false)
  for (const id of others)
    for (const [from, to] of [
      [id, leader],
      [leader, id],
    ] as const)
      net.heal(from, to)
  await until('the old leader follows the new one', async () => {
    const [old, now] = [await world.status(leader), await world.leader()]
    return old?.leader === now.node && old.commitIndex === now.commitIndex
  })
})
