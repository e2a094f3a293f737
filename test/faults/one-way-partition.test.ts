// @module-tag slow
import { expect, test } from 'vitest'
import { CutFleet } from '../support/cut-fleet.support.ts'
import { SMALL_LOG } from '../support/program.support.ts'
import { pause, until } from '../support/waiting.support.ts'

/** Longer than every timeout that could end a leadership: elections take at most 3 s, and so do silent connections. */
const LONG_MS = 4_000

test('a follower that no longer hears its leader, but is heard by all, disturbs no other: the term stays', {
  tags: ['networks'],
}, async () => {
  const { net, fleet, ...rest } = await withLeader({ raft: { ...SMALL_LOG.raft, electionTimeoutMs: 1_500 } })
  const deaf = fleet.ids.find((id) => id !== rest.leader)!
  net.cut(rest.leader, deaf)
  await pause(LONG_MS)
  const after = await rest.world.leader()
  expect({ node: after.node, term: after.term }).toEqual({ node: rest.leader, term: rest.term })
  expect(await rest.world.decides(fleet.ids.filter((id) => id !== deaf))).toBe(true)
  net.heal(rest.leader, deaf)
  await until('the deaf follower has caught up', async () => {
    const { members } = await rest.world.leader()
    return members.every(({ connected, lag }) => connected && lag === 0)
  })
  expect((await rest.world.leader()).term).toBe(rest.term)
})

test('P6: a leader that hears all others and is heard by none gives up, and the others go on', {
  tags: ['networks'],
}, async () => {
  const { net, fleet, world, leader, term } = await withLeader()
  const others = fleet.ids.filter((id) => id !== leader)
  for (const id of others) net.cut(leader, id)
  const next = await world.leader(leader)
  expect(next.term).toBeGreaterThan(term)
  // Two nodes have no leader while one of them stands still, and the command does not wait for an election.
  await until('the others decide', () => world.decides(others))
  await until('the old leader knows that it leads no more', async () => {
    const status = await world.status(leader)
    return status?.serving === false
  })
  for (const id of others) net.heal(leader, id)
  await until('the old leader follows the new one', async () => {
    const [old, now] = [await world.status(leader), await world.leader()]
    return old?.leader === now.node && old.commitIndex === now.commitIndex
  })
})

async function withLeader(config = {}) {
  const world = await CutFleet.start(undefined, config)
  const { node: leader, term } = await until('every node is connected', async () => {
    const status = await world.leader()
    return status.members.every(({ connected, lag }) => connected && lag === 0) && status
  })
  return { world, net: world.net, fleet: world.fleet, leader, term }
}
