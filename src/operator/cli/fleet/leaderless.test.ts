import { describe, expect, test } from 'vitest'
import type { NodeStatus, StatusAnswer } from '../../../coordinator/admin-api/index.ts'
import { explainLeaderless } from './leaderless.ts'

const addressOf = (node: number) => `127.0.0.1:${7400 + node}`

/** Three voters, and learner 4. */
const members: NodeStatus['members'] = [1, 2, 3, 4].map((node) => ({
  node,
  role: node === 4 ? 'learner' : 'voter',
  address: addressOf(node),
  connected: true,
  lag: undefined,
}))

const ownLog: NodeStatus['log'] = { bytesOnDisk: 0, spaceLow: false }

function answer(node: number, leader?: number, term = 5, log = ownLog): StatusAnswer {
  return {
    address: addressOf(node),
    status: { node, leader, term, members, serving: false, removed: false, log } as NodeStatus,
  }
}

const silent = (node: number): StatusAnswer => ({ address: addressOf(node), error: 'refused' })

describe('when no leader is among the answers', () => {
  test('a leader that was not asked is named, with its address', () => {
    expect(explainLeaderless([answer(1, 2)])).toBe(
      'Node 2 (127.0.0.1:7402) is the leader, but it was not asked. Give all addresses with --coordinators.',
    )
  })

  test('with a log in etcd, a missing leader means that no coordinator reaches etcd', () => {
    const seen = [1, 2, 3].map((node) => answer(node, undefined, 5, { ...ownLog, kind: 'etcd' }))
    expect(explainLeaderless(seen)).toMatch(/do not reach etcd/)
  })

  test('the word of the highest term counts', () => {
    expect(explainLeaderless([answer(1, 2, 5), answer(4, 3, 6)])).toMatch(/^Node 3 /)
  })

  test('a leader that was asked and is silent, or has only just been elected, is no "there is no leader" either', () => {
    expect(explainLeaderless([answer(1, 2), silent(2)])).toMatch(
      /^The others name node 2 as leader, but it did not answer/,
    )
    expect(explainLeaderless([answer(1, 2), answer(2, 2)])).toMatch(/^An election has just taken place \(node 2 /)
  })

  test('an operator that asks only some voters hears how many; learners do not count', () => {
    expect(explainLeaderless([answer(1)])).toMatch(
      /^No leader among the given addresses, but only 1 of 3 voters were asked/,
    )
    expect(explainLeaderless([answer(1), silent(2), answer(4)])).toMatch(/only 2 of 3 voters were asked/)
  })

  test('a node that campaigns knows better than a learner that has not heard of the end', () => {
    const campaigns = { ...answer(1), status: { ...answer(1).status, role: 'preCandidate' } as NodeStatus }
    expect(explainLeaderless([campaigns, answer(4, 2), silent(2), silent(3)])).toMatch(/^There is no leader/)
  })

  test('the answer of a removed node does not count', () => {
    const removed = { ...answer(1, 2), status: { ...answer(1, 2).status, removed: true } as NodeStatus }
    expect(explainLeaderless([removed, silent(2)])).toMatch(/^All nodes that answered were removed/)
    expect(explainLeaderless([removed, answer(2, 3)])).toMatch(/^Node 3 /)
  })

  test('an operator that asked all voters hears that nothing can be decided', () => {
    const words = /^There is no leader, so nothing can be decided now/
    expect(explainLeaderless([answer(1), silent(2), silent(3)])).toMatch(words)
    // Another name of a member's address.
    expect(explainLeaderless([answer(1), silent(2), { address: 'localhost:7403', error: 'refused' }])).toMatch(words)
    expect(explainLeaderless([silent(1)]), 'no answer names the voters').toMatch(words)
  })
})
