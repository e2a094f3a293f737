import { execFileSync } from 'node:child_process'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { belongsTo, CI_PARTS, type Part } from '../../scripts/lib/parts.ts'
import { repeatCommand } from './repeat-command.ts'
import type { PartResults, Result } from './results.ts'
import { judge, secondsByFolder } from './verdict.ts'

const FILE = 'a.test.ts'
const result = (state: Result['state'], title = 'P1: it holds'): Result => ({
  file: FILE,
  titles: ['suite', title],
  state,
})
const run = (part: Part, ...tests: Result[]): PartResults => ({ part, tests, durationsMs: {} })
const proof = (test: string, file = FILE) => ({ promise: 'P1', file, test })

test('a run in which every part has passed has no problems', () => {
  const verdict = judge(
    CI_PARTS.map((part) => run(part, result('passed'))),
    [FILE],
    [proof('P1: it')],
  )
  expect(verdict).toEqual({
    passed: 4,
    failed: [],
    skipped: [],
    long: 0,
    missingParts: [],
    missingFiles: [],
    unproven: [],
  })
})

test.each(['failed', 'skipped'] as const)(
  'a pass with the current drivers does not make up for a test that is %s with the oldest',
  (state) => {
    const verdict = judge([run('slow', result('passed')), run('oldest', result(state))], [FILE], [])
    expect(verdict[state]).toEqual([`oldest > ${FILE} > suite > P1: it holds`])
  },
)

test('a test that is left to the long run is counted, and proves no promise', () => {
  const verdict = judge([run('slow', result('long'))], [FILE], [proof('P1')])
  expect(verdict).toMatchObject({ skipped: [], long: 1, missingFiles: [], unproven: [proof('P1')] })
})

test('a part or a test file without results is reported', () => {
  const verdict = judge([run('quick', result('passed')), run('slow')], [FILE, 'b.test.ts'], [])
  expect(verdict).toMatchObject({ missingParts: ['slow', 'fallback', 'oldest'], missingFiles: ['b.test.ts'] })
})

test('a proof needs a test of its file and title, and every case of that test must have passed', () => {
  const slow = run('slow', result('passed', 'P1: pg (1)'), result('skipped', 'P1: MySQL (1)'), result('failed', 'P2'))
  const proven = [proof('P1: pg ('), proof('$promise: pg (%i)')]
  const unproven = [proof('P1: %s (1)'), proof('P1: pg', 'b.test.ts'), proof('pg'), proof('P2'), proof('suite')]
  expect(judge([slow], [FILE], [...proven, ...unproven]).unproven).toEqual(unproven)
})

test.each([
  [[], ['quick']],
  [['slow'], ['slow']],
  [['mariadb'], ['slow']],
  [['search'], ['quick', 'long']],
  [['slow', 'long'], ['long']],
])('a test with the tags %j belongs to the parts %j', (tags, parts) => {
  expect((['quick', 'slow', 'long'] as const).filter((part) => belongsTo(part, tags))).toEqual(parts)
})

test('the time of a folder is that of its files in all parts', () => {
  const runs = [
    { ...run('quick'), durationsMs: { 'src/wal/a.test.ts': 1000, 'test/fleet/b.test.ts': 500 } },
    { ...run('slow'), durationsMs: { 'src/wal/lock/c.test.ts': 2000, 'test/fleet/b.test.ts': 4000 } },
  ]
  expect(secondsByFolder(runs)).toEqual([
    ['test/fleet', 4.5],
    ['src/wal', 3],
  ])
})

test('a shell passes the seed, the file and a pattern that matches the title, whatever characters it has', async () => {
  await fc.assert(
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
