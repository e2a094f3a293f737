// @module-tag search
import { expect, test } from 'vitest'
import { amount, seeds } from '../../support/base/extent.ts'
import { missingMarks } from '../campaign/required-marks.ts'
import { planOf } from '../faults/plan.ts'
import { simulate } from '../run/simulation.ts'
import { replayCommand } from '../shrink/story.ts'

/** The first two have known marks. The long run has enough to reach every required one. */
const SEEDS = new Set([...Array.from({ length: amount(2, 12) }, (_, index) => index + 1), ...seeds(amount(2, 12))])

test('P9: wiped, twin, copied and restored logs break no promise, and report their orphans', async () => {
  const broken: string[] = []
  const marks = new Map<string, number>()
  for (const seed of SEEDS) {
    const report = await simulate(planOf(seed, 'logs'))
    for (const [name, count] of report.marks) marks.set(name, count)
    const { failure } = report
    if (failure === undefined) continue
    broken.push(`${failure.check}: ${failure.what}\n  ${replayCommand(seed, { profile: 'logs' })}`)
  }
  expect(broken.join('\n')).toBe('')
  expect([...marks.keys()]).toEqual(expect.arrayContaining(['client moves to another log', 'orphan ended, aborted']))
  expect(missingMarks({ runs: SEEDS.size, marks }, 'logs')).toEqual([])
})

test('a run that recovers a copy is decided by its seed alone', { tags: ['slow'] }, async () => {
  const first = await simulate(planOf(8, 'logs'))
  expect([...first.marks.keys()].join()).toContain('recovered copy starts')
  await simulate(planOf(1, 'logs'))
  expect(await simulate(planOf(8, 'logs'))).toEqual(first)
})
