import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

const self = fileURLToPath(import.meta.url)
const root = resolve(dirname(self), '../..')

const files = ['src', 'lab', 'test']
  .flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((path) => join(folder, path)),
  )
  .filter((path) => /\.(test|support|contract)\.ts$/.test(path) && !path.includes('node_modules'))
  .filter((path) => join(root, path) !== self)
  .map((path) => ({ path, text: readFileSync(join(root, path), 'utf8') }))

const MODIFIER = /\b(?:test|it|describe|suite)(?:\.\w+)*\.(?:skip|skipIf|runIf|todo|only|fails)\b/
const OPTION = /['"`],\s*\{[^{}]*\b(?:skip|todo|only|fails|retry)\b[^{}]*\},\s*(?:async )?\(/
const CONTEXT = /\b(?:context|ctx)\.skip\(|\(\{[\w, ]*\bskip\b[\w, ]*\}\) =>/
const NOT_RUN_ONCE = new RegExp([MODIFIER, OPTION, CONTEXT].map(({ source }) => source).join('|'))

const ELAPSED = String.raw`(?:performance\.now|Date\.now|hrtime\.bigint|systemClock\.monotonicMs)\(\) - [a-z]`
const UPPER_BOUND = String.raw`\)\s*\.(?:toBeLessThan|toBeCloseTo|not\.toBeGreaterThan)`
/** The difference is either in the assertion, or in a variable that is asserted later. */
const TIME_LIMIT = new RegExp(
  String.raw`expect\(${ELAPSED}.*${UPPER_BOUND}|\b(\w+) = ${ELAPSED}[^]*?expect\(\1\b.*${UPPER_BOUND}`,
)

/** Its result is a promise, also for a synchronous property. */
const FLOATING_PROPERTY = /(?<=(?:^|\n) *)(?<!=>\s*)fc\.assert\(/

function placesOf(pattern: RegExp): string[] {
  expect(files.length).toBeGreaterThan(100)
  return files.flatMap(({ path, text }) =>
    [...text.matchAll(new RegExp(pattern, 'g'))].map(
      ({ index }) => `${path}:${text.slice(0, index).split('\n').length}`,
    ),
  )
}

test('no test is skipped, singled out, expected to fail or retried', () => {
  expect(placesOf(NOT_RUN_ONCE), 'name what the test needs as a tag; see lab/support/base/tags.ts').toEqual([])
})

test('no test asserts an upper bound on elapsed wall-clock time', () => {
  expect(placesOf(TIME_LIMIT), 'use a virtual clock, or lab/support/base/never.ts; measure in bench/').toEqual([])
})

test('the long run has every file that names an amount for it', () => {
  const searches = files.filter(
    ({ path, text }) => path.endsWith('.test.ts') && /\b(amount\(\d|CRASH_STRIDE)/.test(text),
  )
  expect(searches.length).toBeGreaterThan(20)
  expect(searches.filter(({ text }) => !text.includes('-tag search')).map(({ path }) => path)).toEqual([])
})

test('every property test awaits its result', () => {
  expect(placesOf(FLOATING_PROPERTY)).toEqual([])
})

test.each([
  [FLOATING_PROPERTY, "test('a', () => {\n  fc.assert(property)\n})"],
  [NOT_RUN_ONCE, "describe.concurrent.skipIf(isSlow)('a', () => {})"],
  [NOT_RUN_ONCE, "test('a', {\n  tags: ['slow'],\n  retry: 2,\n}, async () => {})"],
  [NOT_RUN_ONCE, "test('a', ({ skip }) => skip())"],
  [TIME_LIMIT, "expect(performance.now() - startMs, 'at once').toBeLessThan(900)"],
  [TIME_LIMIT, 'const tookMs = Date.now() - startMs\nexpect(tookMs).toBeLessThanOrEqual(900)'],
])('the checks find sample %#', (pattern, sample) => {
  expect(sample).toMatch(pattern)
})
