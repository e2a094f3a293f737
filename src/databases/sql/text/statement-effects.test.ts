import { expect, test } from 'vitest'
import { Prng } from '../../../base/index.ts'
import { MYSQL_STATEMENTS } from '../../mysql/branch.ts'
import { orderedRules } from '../../postgres/ordering/ordered-branch.ts'
import { POSTGRES_STATEMENTS } from '../../postgres/statement-rules.ts'
import { BranchWork } from '../branch-work.ts'
import { effectsOf } from './statement-effects.ts'

const DATABASES = [
  ['postgres', POSTGRES_STATEMENTS],
  ['postgres', orderedRules(POSTGRES_STATEMENTS)],
  ['mysql', MYSQL_STATEMENTS],
] as const

/** Databases or their sessions disagree about each of these. */
const PARTS = [
  String.raw`select '\'; commit; -- '`,
  'end',
  'xa end 1',
  'set local a = 1',
  'set transaction read only',
  'set standard_conforming_strings = off',
  'notify a',
  '# ;commit',
]

test('P10: the effects of a statement do not depend on what any session has sent before', () => {
  const prng = new Prng(1)
  for (let count = 0; count < 10_000; count++) {
    const text = Array.from({ length: 1 + prng.below(3) }, () => PARTS[prng.below(PARTS.length)]).join(';')
    const [kind, rules] = DATABASES[prng.below(DATABASES.length)]!
    const syntax = { kind, hasBackslashEscapes: prng.below(2) === 0 }
    // A copy of the rules has an empty cache.
    expect(effectsOf(text, rules, syntax), text).toEqual(effectsOf(text, { ...rules }, syntax))
  }
})

test('P10: a statement is read again after its session has changed the meaning of backslashes', () => {
  const syntax = { kind: 'mysql' as const, hasBackslashEscapes: true }
  const work = new BranchWork(MYSQL_STATEMENTS, undefined, syntax)
  expect(work.endingIn(PARTS[0]!)).toBeUndefined()
  syntax.hasBackslashEscapes = false
  expect(work.endingIn(PARTS[0]!)).toBe('COMMIT')
})

test('P10: a COMMIT is found in a string that is too long for the cache', () => {
  expect(new BranchWork(POSTGRES_STATEMENTS).endingIn(`select '${'a'.repeat(20_000)}'; commit`)).toBe('COMMIT')
})
