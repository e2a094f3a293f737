import { expect, test } from 'vitest'
import { ids } from '../../../lab/raft/configurations.ts'
import { appendsOf, appliedOf, id, OneNode } from '../../../lab/raft/one-node.ts'
import type { RaftEffect } from './types.ts'

/** The entries that each follower is sent, as `follower: indexes`. */
function entriesSent(effects: readonly RaftEffect[]): string[] {
  return appendsOf(effects)
    .filter(({ entries }) => entries.length > 0)
    .map(({ to, entries }) => `${to}: ${entries.map(({ index }) => index)}`)
}

function leader(): OneNode {
  const node = new OneNode(undefined, { batchesSpareFollowers: true, heartbeatTicks: 5 })
  node.becomeServing()
  untilHeartbeat(node)
  return node
}

/** The effects of all ticks up to the next heartbeat. */
function untilHeartbeat(node: OneNode): readonly RaftEffect[] {
  const effects: RaftEffect[] = []
  while (appendsOf(effects).length === 0) effects.push(...node.tick())
  return effects
}

/** A leader that has committed entry 2 with node 2, before node 3 answered. */
function withSpareThree(): OneNode {
  const node = leader()
  node.written(node.propose(1))
  node.acknowledge(id(2), 2)
  node.acknowledge(id(3), 2)
  return node
}

test('a follower that the last commit did not need gets its entries together, at the next tick', () => {
  const node = withSpareThree()
  expect(entriesSent([...node.propose(1), ...node.propose(1)])).toEqual(['2: 3', '2: 4'])
  expect(node.raft.quietTicks).toBe(0)
  expect(entriesSent(node.tick())).toEqual(['3: 3,4'])
  expect(node.raft.quietTicks).toBeGreaterThan(0)
})

test('entries that are committed without it wait for the heartbeat, and no tick wakes the leader for them', () => {
  const node = withSpareThree()
  for (const index of [3, 4]) {
    node.written(node.propose(1))
    node.acknowledge(id(2), index)
    expect(node.raft.quietTicks).toBeGreaterThan(0)
    expect(entriesSent(node.tick())).toEqual([])
  }
  expect(entriesSent(untilHeartbeat(node))).toEqual(['3: 3,4'])
})

test('an entry after a quiet heartbeat goes to all followers at once', () => {
  const node = withSpareThree()
  untilHeartbeat(node)
  expect(entriesSent(node.propose(1))).toEqual(['2: 3', '3: 3'])
})

test('when the needed follower stalls, the spare one commits after one tick and takes its place', () => {
  const node = withSpareThree()
  node.written(node.propose(1))
  node.tick()
  node.propose(1)
  const effects = node.acknowledge(id(3), 3)
  expect(appliedOf(effects)).toEqual([3])
  expect(entriesSent(effects)).toEqual(['3: 4'])
  expect(entriesSent(node.propose(1))).toEqual(['3: 5'])
})

test('a leader whose own disk is the slowest needs both followers', () => {
  const node = leader()
  node.propose(1)
  node.acknowledge(id(2), 2)
  expect(appliedOf(node.acknowledge(id(3), 2))).toEqual([2])
  expect(entriesSent(node.propose(1))).toEqual(['2: 3', '3: 3'])
})

test('a change of the members reaches a spare follower at once, with the entries that were held back', () => {
  const node = withSpareThree()
  node.propose(1)
  const target = { voters: ids(1, 2, 3), learners: ids(4) }
  const effects = node.step({ kind: 'changeConfiguration', target, context: new Uint8Array(0), force: false })
  expect(entriesSent(effects)).toEqual(['2: 4', '3: 3,4'])
})
