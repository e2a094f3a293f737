import { expect, test } from 'vitest'
import { id, OneNode, sentOf } from '../../../lab/raft/one-node.ts'

/** Ticks without a word of any leader until this node asks for pre-votes. */
function ticksToCampaign(defersCampaign: boolean): number {
  const node = new OneNode()
  node.step({ kind: 'deferCampaign', isBehind: defersCampaign })
  for (let ticks = 1; ticks <= 100; ticks++) if (sentOf(node.tick()).length > 0) return ticks
  throw new Error('it never campaigns')
}

test('a node that defers its campaign campaigns one election timeout later, so a voter that leads better wins first', () => {
  const { electionTimeoutTicks } = new OneNode().options
  expect(ticksToCampaign(true)).toBe(ticksToCampaign(false) + electionTimeoutTicks)
})

test('a node that defers its campaign takes over at once when the leader asks for it', () => {
  const node = new OneNode()
  node.step({ kind: 'deferCampaign', isBehind: true })
  node.receive({ kind: 'timeoutNow', from: id(2), to: id(1), term: node.raft.status().currentTerm })
  expect(node.raft.status().role).toBe('candidate')
})
