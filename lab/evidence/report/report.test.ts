import { existsSync } from 'node:fs'
import { expect, test } from 'vitest'
import { type ControlResult, type Results, type RunResult, verdictOf } from '../results.ts'
import { timelineOf } from '../timeline.ts'
import { check } from '../workloads/checks.ts'
import { reportPage } from './page.ts'
import { readPromises, statusOf } from './promises.ts'
import { summaryText } from './summary.ts'

const promises = readPromises()
const fault = {
  kind: 'partition',
  what: 'w',
  moment: undefined,
  fromMs: 1,
  toMs: 2,
  hasHit: true,
  longestGapMs: 0,
} as const

function results(changes: Partial<RunResult> = {}, controlChanges: Partial<ControlResult> = {}): Results {
  const run: RunResult = {
    ...{ name: 'list-append', title: 'Lists', description: '', seed: 0, durationMs: 1_000 },
    ...{ errors: [], facts: [], inDoubt: [], timeline: timelineOf([], 1_000), breakdown: undefined },
    answers: { ok: 60, fail: 0, unknown: 0, killed: 0 },
    latency: { count: 60, p50Ms: 1, p90Ms: 1, p99Ms: 1, maxMs: 1 },
    faults: [fault],
    required: { successes: 60, faults: ['partition'] },
    checks: [check('serializable', 60, [])],
  }
  const checks = [check('serializable', 60, ['a cycle'])]
  return {
    ...{
      command: 'c',
      startedAt: '',
      durationMs: 1,
      applications: 2,
      rate: 1,
      mutant: undefined,
      omitted: [],
      versions: {},
    },
    runs: [{ ...run, ...changes }],
    controls: [{ ...run, name: 'control', checks, mustFail: ['serializable'], attempt: 1, ...controlChanges }],
  }
}

const statusIn = (given: Results, promise: string): string =>
  statusOf(promises.find(({ id }) => id === promise)!, given)

test('a promise holds only if its checkers have run', () => {
  expect(verdictOf(results())).toBe('passed')
  expect(['P12', 'P1', 'P9'].map((id) => statusIn(results(), id))).toEqual([
    'held where tested',
    'not tested',
    'not tested',
  ])
})

test('one violation fails the results and the promise', () => {
  const given = results({ checks: [check('serializable', 60, ['a cycle'])] })
  expect([verdictOf(given), statusIn(given, 'P12')]).toEqual(['violated', 'violated'])
})

test.for([
  ['Only 59 calls succeeded', results({ answers: { ok: 59, fail: 0, unknown: 0, killed: 0 } })],
  ['No fault of the kind', results({ faults: [] })],
  ['No fault of the kind', results({ faults: [{ ...fault, hasHit: false }] })],
  ['no committed transactions to check', results({ checks: [check('serializable', 0, [])] })],
  ['The run broke down', results({ checks: [], breakdown: 'a process ended' })],
  ['should have failed', results({}, { checks: [check('serializable', 60, [])] })],
  ['The control broke down', results({}, { checks: [], breakdown: 'a process ended' })],
] as const)('results without a violation do not pass after "%s"', ([reason, given]) => {
  expect([verdictOf(given), statusIn(given, 'P12')]).toEqual(['inconclusive', 'inconclusive'])
  expect(summaryText(given)).toContain(reason)
  expect(reportPage(given, promises)).toContain(reason)
})

test('the report has every promise, says what it leaves out, and names other tests that exist', () => {
  expect(promises.map(({ id }) => id)).toEqual([...Array.from({ length: 12 }, (_, at) => `P${at + 1}`), 'Messages'])
  for (const { id, checks, attack, gap, proofs } of promises) {
    expect(checks.length > 0 ? attack : gap, id).toBeDefined()
    expect(proofs.length, id).toBeGreaterThan(0)
    expect(proofs.filter((file) => !existsSync(new URL(`../../../${file}`, import.meta.url)))).toEqual([])
  }
})

test('text from the run stays text', () => {
  const text = `"><script>alert('&')</script>`
  const checks = [check('serializable', 1, [text])]
  const given = results({
    title: text,
    errors: [[text, 1]],
    breakdown: text,
    checks,
    faults: [{ ...fault, what: text }],
  })
  const page = reportPage({ ...given, command: text, versions: { Concordat: text, Machine: text } }, promises)
  expect(page).not.toContain('<script')
  expect(page).toContain('&#34;&#62;&#60;script&#62;alert(&#39;&#38;&#39;)')
})
