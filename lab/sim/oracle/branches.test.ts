import { expect, test } from 'vitest'
import type { BranchChecks, Ended } from './branches.ts'
import { checksFailedBy } from './planted.ts'

/** An application asks to commit a transaction with two prepared branches. Then `rest` happens. */
function afterPrepare(rest: (branches: BranchChecks) => void): readonly string[] {
  return checksFailedBy(({ branches }) => {
    branches.prepared('t', 'flights#0')
    branches.prepared('t', 'hotels#1')
    branches.askedToCommit('t')
    rest(branches)
  })
}

test('branches that all commit, or all roll back, are no fault', () => {
  for (const how of ['committed', 'aborted'] as const) {
    const failed = afterPrepare((branches) => {
      expect(branches.open()).toHaveLength(2)
      branches.ended('t', 'flights#0', how)
      branches.ended('t', 'hotels#1', how)
      expect([branches.open(), branches.endOf('t')]).toEqual([[], how])
    })
    expect(failed).toEqual([])
  }
})

test('P1: one branch committed and the other rolled back is found, in either order', () => {
  for (const [first, second] of [['committed', 'aborted'] as const, ['aborted', 'committed'] as const]) {
    const failed = afterPrepare((branches) => {
      branches.ended('t', 'flights#0', first)
      branches.ended('t', 'hotels#1', second)
    })
    expect(failed).toEqual(['P1'])
  }
})

test('P1: an execution must end as its transaction does if the commit request lists it, and be rolled back otherwise', () => {
  const failedBy = (listed: readonly string[], how: Ended): readonly string[] =>
    afterPrepare((branches) => {
      branches.prepared('t', 'flights#127', true)
      branches.askedToCommit('t', listed)
      branches.ended('t', 'flights#127', how)
      branches.ended('t', 'flights#0', 'committed')
    })
  expect(failedBy(['flights#127'], 'committed')).toEqual([])
  expect(failedBy(['flights#127'], 'aborted')).toEqual(['P1'])
  expect(failedBy(['flights#191'], 'aborted')).toEqual([])
  expect(failedBy(['flights#191'], 'committed')).toEqual(['P1'])
})

test('P3: a branch committed although no application had asked for it is found', () => {
  const failed = checksFailedBy(({ branches }) => {
    branches.prepared('t', 'flights#0')
    branches.ended('t', 'flights#0', 'committed')
  })
  expect(failed).toEqual(['P3'])
})

test('a branch may be rolled back before the commit was asked for', () => {
  const failed = checksFailedBy(({ branches }) => {
    branches.prepared('t', 'flights#0')
    branches.ended('t', 'flights#0', 'aborted')
  })
  expect(failed).toEqual([])
})

test('P4: a vote for a branch that was never prepared is found', () => {
  expect(afterPrepare((branches) => branches.votedCommit('t', 'payments#2'))).toEqual(['P4'])
  expect(afterPrepare((branches) => branches.votedCommit('t', 'flights#0'))).toEqual([])
})

test('P4: a branch that ends twice, or is prepared twice, is found', () => {
  const twice = (branches: BranchChecks): void => {
    branches.ended('t', 'flights#0', 'committed')
    branches.ended('t', 'flights#0', 'committed')
  }
  expect(afterPrepare(twice)).toEqual(['P4'])
  expect(afterPrepare((branches) => branches.prepared('t', 'flights#0'))).toEqual(['P4'])
})

test('a prepared branch that wrote nothing may vanish', () => {
  const failed = afterPrepare((branches) => {
    branches.emptied('t', 'hotels#1')
    branches.votedCommit('t', 'hotels#1')
    branches.ended('t', 'flights#0', 'committed')
  })
  expect(failed).toEqual([])
})

test('P7: branches that are still prepared, and locks that are still held at the end, are found', () => {
  const stillPrepared = checksFailedBy((oracle) => {
    oracle.branches.prepared('t', 'flights#0')
    oracle.checkFree([])
  })
  expect(stillPrepared).toEqual(['P7'])
  expect(checksFailedBy((oracle) => oracle.checkFree(['flights/accounts/1']))).toEqual(['P7'])
  expect(checksFailedBy((oracle) => oracle.checkFree([]))).toEqual([])
})

test('P3: a client that heard "committed" while the branches were rolled back is found, and the other way round', () => {
  for (const [said, done] of [['committed', 'aborted'] as const, ['aborted', 'committed'] as const]) {
    const failed = checksFailedBy((oracle) => {
      oracle.answers.wantsCommit('t')
      oracle.branches.prepared('t', 'flights#0')
      oracle.branches.askedToCommit('t')
      oracle.branches.ended('t', 'flights#0', done)
      oracle.answers.heard('t', { by: 'a', heard: said, askedMs: 0 })
      oracle.checkAnswersAgainstBranches()
    })
    expect(failed).toEqual(['P3'])
  }
})

test('P1: a branch rolled back by hand against a decision to commit must be reported', () => {
  const committed = { outcome: { kind: 'committed' } } as const
  const forcedWith = (heuristics: readonly object[]): readonly string[] =>
    checksFailedBy((oracle) => {
      oracle.branches.prepared('t', 'flights#0')
      oracle.branches.prepared('t', 'hotels#1')
      oracle.branches.askedToCommit('t')
      oracle.branches.force('t', 'flights#0', 'aborted')
      oracle.branches.ended('t', 'flights#0', 'aborted')
      oracle.branches.ended('t', 'hotels#1', 'committed')
      oracle.answers.wantsCommit('t')
      oracle.answers.heard('t', { by: 'a', heard: 'committed', askedMs: 0 })
      oracle.checkAnswersAgainstBranches()
      oracle.checkForced(() => ({ ...committed, heuristics }) as never)
    })
  expect(forcedWith([])).toEqual(['P1'])
  expect(forcedWith([{ branch: 0, found: 'aborted' }])).toEqual([])
})
