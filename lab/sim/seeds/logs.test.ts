import { expect, test } from 'vitest'
import { isLongRun } from '../../support/base/extent.ts'
import { missingMarks } from '../campaign/required-marks.ts'
import { planOf } from '../faults/plan.ts'
import { simulate } from '../run/simulation.ts'
import { replayCommand } from '../shrink/story.ts'

/** The seeds from 1 to this. The long run has enough to reach every required mark. */
const SEED_COUNT = isLongRun ? 300 : 2

test('P9: wiped, twin, copied and restored logs break no promise, and report their orphans', async () => {
  const broken: string[] = []
  const marks = new Map<string, number>()
  for (let seed = 1; seed <= SEED_COUNT; seed++) {
    const report = await simulate(planOf(seed, 'logs'))
    for (const [name, count] of report.marks) marks.set(name, count)
    const { failure } = report
    if (failure === undefined) continue
    broken.push(`${failure.check}: ${failure.what}\n  ${replayCommand(seed, { profile: 'logs' })}`)
  }
  expect(broken.join('\n')).toBe('')
  expect([...marks.keys()]).toEqual(expect.arrayContaining(['client moves to another log', 'orphan ended, aborted']))
  expect(missingMarks({ runs: SEED_COUNT, marks }, 'logs')).toEqual([])
})

test.runIf(isLongRun)('a run that recovers a copy is decided by its seed alone', async () => {
  const first = await simulate(planOf(8, 'logs'))
  expect([...first.marks.keys()].join()).toContain('recovered copy starts')
  await simulate(planOf(1, 'logs'))
  expect(await simulate(planOf(8, 'logs'))).toEqual(first)
})
