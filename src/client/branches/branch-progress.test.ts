import { expect, test } from 'vitest'
import { successors, transitions } from '../../../lab/support/base/transitions.ts'
import { type BranchProgress, nextProgress, type ProgressEvent } from './branch-progress.ts'

const cause = new Error('failed')
const votes = [
  { kind: 'commit', evidence: 'xid' },
  { kind: 'readOnly' },
  { kind: 'abort', cause },
  { kind: 'unknown', cause },
] as const
const steps = ['hold', 'prepare', 'commitOnePhase', 'rollBack', 'finish', 'finished'] as const
const all = transitions<BranchProgress, ProgressEvent>({ kind: 'open' }, [...steps, ...votes], nextProgress)

test('a branch whose PREPARE may still arrive never counts as ended', () => {
  expect(successors(all)).toEqual({
    open: 'ended holding preparing rollingBack',
    holding: 'ended rollingBack',
    rollingBack: 'ended',
    preparing: 'ended overtaken prepared unknown',
    prepared: 'ended',
    unknown: 'overtaken',
    overtaken: 'unconfirmed',
    unconfirmed: '',
    ended: '',
  })
})

test('only a vote to commit makes a branch prepared, and later steps keep its evidence', () => {
  for (const { from, event, to } of all) {
    if (from.kind === 'preparing') expect(to.kind === 'prepared').toBe(event === votes[0])
    if (to.kind === 'prepared') expect(to.evidence).toBe('xid')
    if (typeof event === 'string') expect(to.evidence).toBe(from.evidence)
  }
})
