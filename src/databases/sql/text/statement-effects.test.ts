import { expect, test } from 'vitest'
import { MYSQL_STATEMENTS } from '../../mysql/branch.ts'
import { POSTGRES_STATEMENTS } from '../../postgres/statement-rules.ts'
import { BranchWork } from '../branch/branch-work.ts'

const AMBIGUOUS = String.raw`select '\'; commit; -- '`

test('P10: a statement is read again after its session has changed the meaning of backslashes', () => {
  const syntax = { kind: 'mysql' as const, hasBackslashEscapes: true }
  const work = new BranchWork(MYSQL_STATEMENTS, undefined, syntax)
  expect(work.endingIn(AMBIGUOUS)).toBeUndefined()
  syntax.hasBackslashEscapes = false
  expect(work.endingIn(AMBIGUOUS)).toBe('COMMIT')
})

test('P10: a COMMIT is found after a long string', () => {
  expect(new BranchWork(POSTGRES_STATEMENTS).endingIn(`select '${'a'.repeat(20_000)}'; commit`)).toBe('COMMIT')
})
