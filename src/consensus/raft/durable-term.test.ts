import { expect, test } from 'vitest'
import {
  append,
  at,
  chunk,
  entriesOf,
  id,
  OneNode,
  recoveredLog,
  sentOf,
  snapshotAt,
  term,
  unlocksOf,
  voteRequest,
} from '../../../lab/raft/one-node.ts'

/** Node 1 with entries 1 and 2 of term 1 on disk, just told by node 2 of term 3. */
function inNewTerm() {
  const node = new OneNode(recoveredLog([1, 1]))
  const heartbeat = append({ term: term(3), prevLogIndex: at(2), prevLogTerm: term(1), readRound: 4 })
  const first = node.receive(heartbeat)
  return { node, heartbeat, first }
}

test('Raft Figure 2: no heartbeat is answered before the term of its leader is on disk', () => {
  const { node, heartbeat, first } = inNewTerm()
  expect(unlocksOf(first)).toMatchObject([{ kind: 'appendEntriesResponse', term: 3, matchIndex: 2 }])
  expect(sentOf(node.receive(heartbeat))).toEqual([])
  const later = { kind: 'appendEntriesResponse', to: 2, term: 3, success: true, matchIndex: 2, readRound: 4 }
  expect(sentOf(node.written(first))).toMatchObject([later])
  expect(sentOf(node.receive(heartbeat))).toMatchObject([later])
})

test('Raft Figure 2: neither refused entries, nor votes, nor snapshots are answered in a term that is not on disk', () => {
  const { node, first } = inNewTerm()
  const answered = [
    ...node.receive(append({ term: term(3), prevLogIndex: at(9), prevLogTerm: term(3) })),
    ...node.receive(voteRequest({ from: id(3), term: term(2) })),
    ...node.receive(chunk({ term: term(3), snapshot: snapshotAt(2, 1) })),
  ]
  expect(sentOf(answered)).toEqual([])
  expect(sentOf(node.written(first)).map(({ kind, term }) => [kind, Number(term)])).toEqual([
    ['appendEntriesResponse', 3],
    ['requestVoteResponse', 3],
    ['installSnapshotResponse', 3],
  ])
})

test('Raft Figure 2: entries that become durable before the next term does are not acknowledged in that term', () => {
  const node = new OneNode(recoveredLog([1]))
  const entries = node.receive(
    append({ term: term(1), prevLogIndex: at(1), prevLogTerm: term(1), entries: entriesOf([1], 2) }),
  )
  const heartbeat = append({ from: id(3), term: term(2), prevLogIndex: at(2), prevLogTerm: term(1) })
  const next = node.receive(heartbeat)
  expect(sentOf(node.written(entries))).toEqual([])
  expect(sentOf(node.written(next))).toContainEqual(
    expect.objectContaining({ kind: 'appendEntriesResponse', to: 3, term: 2, matchIndex: 2 }),
  )
})

test("an answer is dropped when the node enters a later term before the answer's term is on disk", () => {
  const { node, heartbeat } = inNewTerm()
  node.receive(heartbeat)
  const next = node.receive(append({ from: id(3), term: term(4), prevLogIndex: at(2), prevLogTerm: term(1) }))
  expect(sentOf(node.written(next))).toEqual([])
})
