import { expect, test } from 'vitest'
import { parseJson } from './json.ts'

const nested = (depth: number): string => '['.repeat(depth) + ']'.repeat(depth)

test('JSON may be 64 levels deep and as long as its limit', () => {
  expect(JSON.stringify(parseJson(nested(64), 128))).toBe(nested(64))
  expect(() => parseJson(nested(64), 127)).toThrow(/longer than 127/)
  expect(() => parseJson(nested(65))).toThrow(/nested/)
  expect(() => parseJson(`${'{"a":'.repeat(65)}1${'}'.repeat(65)}`)).toThrow(/nested/)
})

test('brackets in strings and side by side do not count, and strings hide none', () => {
  const value = [`"${'['.repeat(100)}`, ...Array(100).fill([])]
  expect(parseJson(JSON.stringify(value))).toEqual(value)
  expect(() => parseJson(`["\\\\","${']'.repeat(100)}",${nested(64)}]`)).toThrow(/nested/)
})
