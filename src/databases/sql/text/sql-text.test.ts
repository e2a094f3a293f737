// @module-tag search
import { runInNewContext } from 'node:vm'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { amount, SEED } from '../../../../lab/support/base/extent.ts'
import { MYSQL_STATEMENTS } from '../../mysql/branch.ts'
import { PostgresSettings } from '../../postgres/local-settings.ts'
import { POSTGRES_STATEMENTS } from '../../postgres/statement-rules.ts'
import { savepointEvent } from '../branch/branch-work.ts'
import { isPlainRead, LEADING, markStarts, START, statementHead } from './sql-text.ts'
import { changesSession } from './statement-effects.ts'

test('a statement is shown up to the first thing that may be a value', () => {
  expect(statementHead("update seats set taken_by = 'Ann' where id = 7")).toBe('update seats set taken_by = …')
  expect(statementHead('update t2 set n=9')).toBe('update t2 set n= …')
  expect(statementHead('select "secret"')).toBe('select …')
  expect(statementHead('select $$secret$$')).toBe('select …')
  expect(statementHead('select $tag$secret$tag$')).toBe('select …')
  expect(statementHead('select id -- secret')).toBe('select id …')
  expect(statementHead('select id /* secret */ from t')).toBe('select id …')
  expect(statementHead('select id # secret')).toBe('select id …')
  expect(statementHead('select -.5')).toBe('select -. …')
})

test('placeholders and digits in names hold no values', () => {
  expect(statementHead('update  t1\n set n = $1 where id = ?')).toBe('update t1 set n = $1 where id = ?')
})

test('a statement that begins with a value, or is missing, is not shown', () => {
  expect(statementHead('/* secret */ select 1')).toBeUndefined()
  expect(statementHead(null)).toBeUndefined()
  expect(statementHead('')).toBeUndefined()
})

test('a long statement is cut', () => {
  expect(statementHead(`select ${'a, '.repeat(200)}`)?.length).toBeLessThan(130)
})

test('a comment before a statement ends at its own end, not at that of a later one', () => {
  const ends = new RegExp(`${LEADING}end\\b`)
  expect(ends.test('/* tag */ update t set n = case when n > 0 then n /* else null */ end')).toBe(false)
  expect(ends.test('/* a */ /** b **/ -- c\n end')).toBe(true)
  expect(ends.test('/* PostgreSQL /* nests */ them */ end')).toBe(true)
  expect(ends.test('/* MySQL /* does not */ end')).toBe(true)
})

test('every start of a statement that a backtracking search finds is marked', async () => {
  const comment = String.raw`/\*(?:(?!\*/|/\*)[\s\S])*(?:\*/|/(?=\*)[\s\S]*?\*/)`
  const reference = new RegExp(String.raw`(?:^|;)(?:\s|;|--[^\n]*\n|#[^\n]*\n|${comment})*set`)
  const part = fc.constantFrom(';', '--', '-', '#', '/*', '*/', '/', '*', '\n', ' ', 'x', "'")
  const property = fc.property(fc.array(part, { maxLength: 12 }), (parts) => {
    const text = `${parts.join('')}set`
    return !reference.test(text) || new RegExp(`${START}set`).test(markStarts(text))
  })
  await fc.assert(property, { seed: SEED, numRuns: amount(10_000, 200_000) })
})

// With quadratic time each of these would take minutes.
test.each([
  ';--',
  ';--\n',
  ';/*',
  ';',
  ' ',
  '/* note */\n',
  '/* /* */ ',
  '/* /* */ */',
  ';set --',
  ';set /*',
  '/*/**/set global ',
  '/*/**/set statement ',
  'into temp ',
  'notify_',
])('1 MB of %j is classified in linear time', (part) => {
  const text = `${part.repeat(1_000_000 / part.length)}x on commit drop local`
  const classify = (): void => {
    changesSession(text, MYSQL_STATEMENTS.changing)
    new RegExp(`${LEADING}end\\b`).test(text)
    new PostgresSettings(() => Promise.reject()).note({ text }, {})
    savepointEvent(text)
    POSTGRES_STATEMENTS.binding!.test(`select ${text}`)
  }
  // Vitest can't interrupt synchronous code.
  expect(() => runInNewContext('classify()', { classify }, { timeout: 120_000 })).not.toThrow()
})

test.each([
  'SELECT "a"."id" FROM "t" "a" WHERE ((("a"."id" = $1)) OR ((?))) LIMIT 1',
  'SELECT COUNT(DISTINCT(?)) FROM t',
  'SELECT a, (SELECT ?) FROM t WHERE (a, b) >= (1, 2) AND c = ( (3) )',
])('parentheses leave a read plain, unless they call an unknown function: %s', (text) => {
  const operands = ['1', 'f(1)', 'f (1)', '"f"(1)', 'f/* */(1)', 'f -- ,\n(1)', 'f # =\n(1)']
  expect(operands.filter((operand) => isPlainRead(text.replace('?', operand)))).toEqual(['1'])
})
