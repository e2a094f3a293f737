import { expect, test } from 'vitest'
import { parseNodeId } from '../../../src/base/index.ts'
import { type Configuration, simpleConfiguration } from '../../../src/consensus/raft/index.ts'
import type { LogIndex, Term } from '../../../src/protocol/raft-messages.ts'
import { CommitQuorums } from './commit-quorums.ts'

interface Answer {
  readonly from: number
  readonly index?: number
  readonly term?: number
  readonly success?: boolean
  readonly isInDoubt?: boolean
}

function voters(incoming: readonly number[], outgoing: readonly number[] = []): Configuration {
  const ids = (numbers: readonly number[]) => numbers.map((number) => parseNodeId(number))
  return { ...simpleConfiguration(ids(incoming)), votersOutgoing: ids(outgoing) }
}

/** The failed checks when node 1 commits index 5 in term 2 after these answers. */
function complaints(configuration: Configuration, answers: readonly Answer[]): readonly string[] {
  const said: string[] = []
  const quorums = new CommitQuorums({ fail: (check) => void said.push(check) })
  const leader = parseNodeId(1)
  const rest = { hintIndex: 0 as LogIndex, hintTerm: 0 as Term, readRound: 0, doubtful: false }
  for (const { from, index = 5, term = 2, success = true, isInDoubt = false } of answers) {
    const answer = { from: parseNodeId(from), to: leader, term: term as Term, success, matchIndex: index as LogIndex }
    quorums.sent({ kind: 'appendEntriesResponse', ...answer, ...rest }, isInDoubt)
  }
  quorums.committed(leader, 2, 5, [configuration])
  return said
}

const THREE = voters([1, 2, 3])
const JOINT = voters([1, 2, 4], [1, 2, 3])

test.each<[string, Configuration, readonly Answer[]]>([
  ['one of two followers', THREE, [{ from: 2 }]],
  [
    'a follower whose doubt has ended since',
    THREE,
    [
      { from: 2, isInDoubt: true },
      { from: 2, index: 4 },
    ],
  ],
  ['both majorities of a joint configuration', JOINT, [{ from: 3 }, { from: 4 }]],
])('a leader may commit what %s acknowledged', (_, configuration, answers) => {
  expect(complaints(configuration, answers)).toEqual([])
})

test.each<[string, Configuration, readonly Answer[]]>([
  ['an acknowledgement of a lower index', THREE, [{ from: 2, index: 4 }]],
  ['an acknowledgement of an earlier term', THREE, [{ from: 2, term: 1 }]],
  ['a refusal', THREE, [{ from: 2, success: false }]],
  ['a node in doubt', THREE, [{ from: 2, isInDoubt: true }]],
  ['a learner', THREE, [{ from: 4 }]],
  ['itself after its removal', voters([2, 3, 4]), [{ from: 2 }]],
  ['only the new voters of a joint configuration', JOINT, [{ from: 4 }]],
])('a leader must not commit by counting %s', (_, configuration, answers) => {
  expect(complaints(configuration, answers)).toEqual(['commitQuorum'])
})
