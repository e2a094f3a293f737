import { expect, test } from 'vitest'
import { type NodeId, parseNodeId } from '../../../../base/index.ts'
import type { HealthProblem } from './diagnosis.ts'
import { type LeaderHistory, NO_HISTORY, reviewLeader } from './leader-review.ts'

const [ONE, TWO, THREE] = [1, 2, 3].map(parseNodeId) as [NodeId, NodeId, NodeId]
const FULL: readonly HealthProblem[] = [{ kind: 'diskFull' }]
const CUT_OFF: readonly HealthProblem[] = [{ kind: 'answersMissed', names: ['flights'] }]
const UNREACHABLE: readonly HealthProblem[] = [{ kind: 'unreachable', by: [TWO, THREE] }]

/** Node 1 leads and looks once a second. @returns the seconds at which it hands over, and to which member */
function leading(
  problemsAt: (second: number) => readonly (readonly HealthProblem[])[],
  seconds = 60,
  successors: readonly NodeId[] = [TWO, THREE],
): readonly string[] {
  let history: LeaderHistory = NO_HISTORY
  const moves: string[] = []
  for (let second = 0; second < seconds; second++) {
    const diagnosis = new Map(problemsAt(second).map((problems, at) => [parseNodeId(at + 1), problems]))
    const reviewed = reviewLeader(history, { nowMs: second * 1_000, self: ONE, diagnosis, successors })
    history = reviewed.history
    if (reviewed.successor !== undefined) moves.push(`${second} s: node ${reviewed.successor}`)
  }
  return moves
}

test.each([
  ['a leader that is well goes on', [[], FULL, FULL], []],
  ['a leader hands over to the member that is best off', [FULL, FULL, []], ['2 s: node 3']],
  ['of two that are equally well, the furthest takes over', [FULL, [], []], ['2 s: node 2']],
  ['a leader that no member reaches prefers one with a full disk', [UNREACHABLE, FULL, FULL], ['2 s: node 2']],
  ['when all are equally badly off, nothing moves', [FULL, FULL, FULL], []],
])('%s', (_, problems, moves) => {
  expect(leading(() => problems, 4)).toEqual(moves)
})

test('a leader waits longer before it moves because of a database, which one member may reach again before another', () => {
  expect(leading(() => [CUT_OFF, [], []], 8)).toEqual(['6 s: node 2'])
})

test('a problem that lasts less than two seconds does not move the leadership', () => {
  expect(leading((second) => [second % 3 === 2 ? [] : FULL, [], []])).toEqual([])
})

test('a leader with recurring problems transfers the leadership at most three times in ten minutes', () => {
  expect(leading(() => [FULL, [], []], 605)).toEqual(['2 s: node 2', '5 s: node 2', '8 s: node 2', '602 s: node 2'])
})

test('without a voter that could take over, the leader continues to lead', () => {
  expect(leading(() => [UNREACHABLE, [], []], 10, [])).toEqual([])
})
