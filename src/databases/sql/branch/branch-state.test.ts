import { expect, test } from 'vitest'
import { successors, transitions } from '../../../../lab/support/base/transitions.ts'
import { type BranchEvent, type BranchState, nextBranchState } from './branch-state.ts'

const cause = new Error('failed')
const votes = [
  { kind: 'commit', evidence: 'xid' },
  { kind: 'readOnly' },
  { kind: 'abort', cause },
  { kind: 'unknown', cause },
] as const
const result = Promise.withResolvers<never>().promise
const events: readonly BranchEvent[] = [
  { kind: 'insert', insert: result },
  { kind: 'prepare', pending: Promise.withResolvers() },
  { kind: 'finish', verb: 'COMMIT', result },
  { kind: 'finish', verb: 'ROLLBACK', result },
  ...votes.map((vote): BranchEvent => ({ kind: 'vote', vote })),
  ...(['commitOnePhase', 'rollBack', 'done', 'refused', 'unknown'] as const).map((kind) => ({ kind })),
]
const all = transitions<BranchState, BranchEvent>({ kind: 'open' }, events, nextBranchState)

test('a branch is prepared at most once, runs one command at a time, and its end is final', () => {
  expect(successors(all)).toEqual({
    open: 'committing finished inserting preparing',
    inserting: 'finished open',
    preparing: 'concluding',
    concluding: 'inDoubt withdrawn',
    inDoubt: 'finishing',
    finishing: 'finished inDoubt',
    committing: 'finished lost',
    withdrawn: '',
    finished: '',
    lost: '',
  })
  expect(all.filter(({ from, to }) => from.kind === to.kind)).toEqual([])
})

test('P8: an unknown reply never finishes a branch, and only a successful one commits it', () => {
  for (const { from, event, to } of all) {
    if (to.kind === 'withdrawn') expect(to.vote.kind).toBeOneOf(['abort', 'readOnly'])
    if (to.kind !== 'finished') continue
    expect(event.kind).not.toBe('unknown')
    if (to.verb === 'COMMIT' || from.kind === 'finishing') expect(event.kind).toBe('done')
  }
})

test('the vote and the verb of phase two do not change', () => {
  for (const { from, to } of all) {
    if ('vote' in from && 'vote' in to) expect(to.vote).toBe(from.vote)
    if ('verb' in from && 'verb' in to) expect(to.verb).toBe(from.verb)
  }
})
