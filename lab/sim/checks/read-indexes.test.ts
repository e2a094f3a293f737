import { expect, test } from 'vitest'
import { parseNodeId } from '../../../src/base/index.ts'
import type { LogIndex, ReadKey, Term } from '../../../src/protocol/raft-messages.ts'
import { ReadIndexes } from './read-indexes.ts'

/** The failed checks when a node asks at each of these committed indexes, under one key, and gets this answer. */
function complaints(askedAt: readonly number[], index: number, granted = true): readonly string[] {
  const said: string[] = []
  const reads = new ReadIndexes({ fail: (check) => void said.push(check) })
  const [leader, follower] = [parseNodeId(1), parseNodeId(2)]
  const read = { term: 1 as Term, readKey: 7 as ReadKey }
  for (const committed of askedAt) reads.sent({ kind: 'readIndex', from: follower, to: leader, ...read }, committed)
  reads.sent({ kind: 'readIndexResponse', from: leader, to: follower, ...read, granted, index: index as LogIndex }, 99)
  return said
}

test('the index of a read covers what was applied when the read was sent', () => {
  expect(complaints([5], 5)).toEqual([])
  expect(complaints([5], 4)).toEqual(['readIndex'])
})

test('a repeated request may get the answer to the first one', () => {
  expect(complaints([5, 8], 5)).toEqual([])
})

test('the index of a refusal means nothing', () => {
  expect(complaints([5], 0, false)).toEqual([])
})
