import { execFileSync } from 'node:child_process'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { repeatCommand } from './repeat-command.ts'
import type { Result } from './results.ts'
import { judge } from './verdict.ts'

const FILE = 'a.test.ts'
const result = (state: Result['state'], title = 'P1: it holds', position = 0): Result => ({
  file: FILE,
  titles: ['suite', title],
  position,
  state,
  durationMs: 1,
})
const proof = (test: string, file = FILE) => ({ promise: 'P1', file, test })

test('a test that one part leaves out and another one passes has passed once', () => {
  const verdict = judge([result('skipped'), result('passed')], [FILE], [proof('P1: it')])
  expect(verdict).toEqual({ passed: 1, failed: [], skipped: [], rotated: 0, missingFiles: [], unproven: [] })
})

test('a test that no part has run is reported, even if a test with the same title has passed', () => {
  const twin = result('skipped', undefined, 1)
  expect(judge([result('passed'), twin, twin], [FILE], [])).toMatchObject({ passed: 1, skipped: [twin] })
})

test('a test that is left to another commit is counted, and proves no promise', () => {
  const verdict = judge([result('rotated'), result('rotated')], [FILE], [proof('P1')])
  expect(verdict).toMatchObject({ skipped: [], rotated: 1, missingFiles: [], unproven: [proof('P1')] })
})

test('a pass in another part does not make up for a failure', () => {
  const results = [result('failed'), result('passed')]
  for (const order of [results, results.toReversed()]) expect(judge(order, [FILE], []).failed).toHaveLength(1)
})

test('a test file without results is reported', () => {
  expect(judge([result('passed')], [FILE, 'b.test.ts'], []).missingFiles).toEqual(['b.test.ts'])
})

test('a proof needs a test of its file and title, and every case of that test must have passed', () => {
  const results = [result('passed', 'P1: pg (1)'), result('skipped', 'P1: MySQL (1)', 1), result('failed', 'P2', 2)]
  const proven = [proof('P1: pg ('), proof('$promise: pg (%i)')]
  const unproven = [proof('P1: %s (1)'), proof('P1: pg', 'b.test.ts'), proof('pg'), proof('P2'), proof('suite')]
  expect(judge(results, [FILE], [...proven, ...unproven]).unproven).toEqual(unproven)
})

test('a shell passes the seed, the file and a pattern that matches the title, whatever characters it has', () => {
  fc.assert(
    fc.property(fc.string({ minLength: 1 }), (title) => {
      const command = repeatCommand({ part: 'slow', seed: 7, file: FILE, titles: ['suite', title] })
      const script = `npm() { printf '%s\\n' "$CONCORDAT_SEED" "$@"; }; ${command}`
      const words = execFileSync('bash', ['-c', script], { encoding: 'utf8' }).split('\n')
      expect(words.slice(0, 6)).toEqual(['7', 'run', 'test:slow', '--', FILE, '-t'])
      expect(`suite ${title}`).toMatch(new RegExp(words[6]!))
      expect(`suite ${title} and more`).not.toMatch(new RegExp(`^${words[6]}`))
    }),
    { numRuns: 40 },
  )
})
