import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { LEADING, statementHead } from './sql-text.ts'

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

test('many comments before a statement cause no exponential backtracking', () => {
  const given = { pattern: new RegExp(`${LEADING}end\\b`), text: `${'/* note */\n'.repeat(100)}select 1` }
  // 2^100 steps would never end, and Vitest can't interrupt synchronous code.
  expect(runInNewContext('pattern.test(text)', given, { timeout: 120_000 })).toBe(false)
})
