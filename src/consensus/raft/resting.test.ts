import { expect, test } from 'vitest'
import { append, appendsOf, id, OneNode, only, sentOf } from '../../../lab/raft/one-node.ts'
import { REST_AFTER, REST_HEARTBEATS } from './resting.ts'
import type { RaftEffect } from './types.ts'

/** Ticks a leader whose followers answer every heartbeat. */
function quietly(node: OneNode, ticks: number): RaftEffect[] {
  return Array.from({ length: ticks }, () => {
    const effects = node.tick()
    for (const { to } of appendsOf(effects)) node.acknowledge(to, node.raft.status().lastIndex)
    return effects
  }).flat()
}

function kindsOf(effects: readonly RaftEffect[]): Set<string> {
  return new Set(sentOf(effects).map(({ kind }) => kind))
}

function resting(): OneNode {
  const node = new OneNode()
  node.becomeServing()
  node.step({ kind: 'permitRest', isPermitted: true })
  quietly(node, (REST_AFTER + 2) * node.options.heartbeatTicks)
  return node
}

test('a leader without news sends every tenth heartbeat, and tells its followers so each time', () => {
  const node = resting()
  const { heartbeatTicks } = node.options
  const sent = sentOf(quietly(node, 5 * REST_HEARTBEATS * heartbeatTicks))
  expect(sent.map(({ kind, to }) => `${kind} ${to}`)).toEqual(
    Array.from({ length: 5 }, () => ['appendEntries 2', 'appendEntries 3', 'rest 2', 'rest 3']).flat(),
  )
  expect(node.raft.quietTicks).toBeGreaterThan((REST_HEARTBEATS - 2) * heartbeatTicks)
})

test('a proposal or a read ends the rest at once, and the leader goes on leading', () => {
  for (const begin of [(node: OneNode) => node.propose(1), (node: OneNode) => node.read(1)]) {
    const node = resting()
    quietly(node, (REST_HEARTBEATS * node.options.heartbeatTicks) / 2)
    expect(appendsOf(begin(node))).toHaveLength(2)
    expect(node.raft.quietTicks).toBeLessThan(node.options.heartbeatTicks)
    // Its followers answered nothing since the last heartbeat, because there was nothing to answer.
    const effects = node.tick(node.options.electionTimeoutTicks - 1)
    expect(only(effects, 'roleChanged')).toEqual([])
    expect(appendsOf(effects, id(2)).length).toBeGreaterThanOrEqual(3)
  }
})

test('thesis §6.2: a resting leader whose followers are silent steps down', () => {
  const node = resting()
  const { electionTimeoutTicks, heartbeatTicks } = node.options
  const effects = node.tick(2 * (electionTimeoutTicks + 2 * REST_HEARTBEATS * heartbeatTicks))
  expect(only(effects, 'roleChanged')).toMatchObject([{ role: 'follower', leader: undefined }])
})

test('a leader does not rest when the shell forbids it, or while a follower is silent', () => {
  const forbidden = resting()
  forbidden.step({ kind: 'permitRest', isPermitted: false })
  quietly(forbidden, REST_HEARTBEATS * forbidden.options.heartbeatTicks)
  expect(kindsOf(quietly(forbidden, 100))).toEqual(new Set(['appendEntries']))

  const node = new OneNode()
  node.becomeServing()
  node.step({ kind: 'permitRest', isPermitted: true })
  const effects = Array.from({ length: 2 * REST_AFTER * node.options.heartbeatTicks }, () => {
    const sent = node.tick()
    if (appendsOf(sent, id(2)).length > 0) node.acknowledge(id(2), node.raft.status().lastIndex)
    return sent
  }).flat()
  expect(kindsOf(effects)).toEqual(new Set(['appendEntries']))
})

test('a follower expects a resting leader later, until it hears another message of it', () => {
  const { heartbeatTicks, electionTimeoutTicks } = new OneNode().options
  const restTicks = (REST_HEARTBEATS - 1) * heartbeatTicks
  const follower = new OneNode()
  follower.receive(append({}))
  follower.receive({ kind: 'rest', from: id(2), to: id(1), term: follower.raft.status().currentTerm })
  expect(only(follower.tick(restTicks + electionTimeoutTicks - 1), 'roleChanged')).toEqual([])
  follower.receive(append({}))
  expect(only(follower.tick(2 * electionTimeoutTicks), 'roleChanged')).toMatchObject([{ role: 'preCandidate' }])
})
