import { describe, expect, test } from 'vitest'
import { isLongRun } from '../../support/base/extent.ts'
import { planOf } from '../faults/plan.ts'
import { SCENES, simulateDeciding } from './simulation.ts'
import { DecidingWorld } from './world.ts'

/** It and the next seeds draw their faults. */
const RANDOM_SEED = 48
const run = (seed: number) => simulateDeciding(planOf(seed, 'deciding'), undefined)

describe('a deciding database in the simulator', () => {
  test.each(SCENES.map((scene) => [scene.name, scene] as const))('%s', async (_, scene) => {
    for (let seed = 1; seed <= (isLongRun ? 8 : 1); seed++) {
      const played = new DecidingWorld(scene, seed)
      await played.play()
      const { world, surprises } = played
      expect({ seed, failure: world.failure, surprises }).toEqual({ seed, failure: undefined, surprises: [] })
    }
  })

  test('P1, P7, P8, P9: while processes die and pause, statements are late, and the database is copied', async () => {
    const marks = new Set<string>()
    for (let seed = RANDOM_SEED; seed < RANDOM_SEED + (isLongRun ? 150 : 3); seed++) {
      const report = await run(seed)
      expect({ seed, failure: report.failure }).toEqual({ seed, failure: undefined })
      for (const mark of report.marks.keys()) marks.add(mark.replace('deciding: ', ''))
    }
    const answers = ['committed', 'aborted', 'forgotten', 'unknown'].map((answer) => `answer ${answer}`)
    const operator = ['foreign', 'otherHistory'].map((reason) => `an operator ends a branch, ${reason}`)
    const required = isLongRun ? [...answers, ...operator, 'synchronous failover'] : answers
    expect(required.filter((mark) => !marks.has(mark))).toEqual([])
  })

  test.runIf(isLongRun)('a seed always gives the same run', async () => {
    expect(await run(RANDOM_SEED)).toEqual(await run(RANDOM_SEED))
  })
})
