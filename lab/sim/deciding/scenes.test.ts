// @module-tag search
import { describe, expect, test } from 'vitest'
import { amount, seeds } from '../../support/base/extent.ts'
import { planOf } from '../faults/plan.ts'
import { SCENES, simulateDeciding } from './simulation.ts'
import { DecidingWorld } from './world.ts'

/** This seed and the next two draw their faults, and reach every answer. */
const RANDOM_SEED = 48
const run = (seed: number) => simulateDeciding(planOf(seed, 'deciding'), undefined)

describe('a deciding database in the simulator', () => {
  test.each(SCENES.map((scene) => [scene.name, scene] as const))('%s', async (_, scene) => {
    for (const seed of seeds(amount(1, 8))) {
      const played = new DecidingWorld(scene, seed)
      await played.play()
      const { world, surprises } = played
      expect({ seed, failure: world.failure, surprises }).toEqual({ seed, failure: undefined, surprises: [] })
    }
  })

  test('P1, P7, P8, P9: while processes die and pause, statements are late, and the database is copied', async () => {
    const marks = new Set<string>()
    const known = Array.from({ length: amount(3, 40) }, (_, index) => RANDOM_SEED + index)
    for (const seed of new Set([...known, ...seeds(amount(3, 40))])) {
      const report = await run(seed)
      expect({ seed, failure: report.failure }).toEqual({ seed, failure: undefined })
      for (const mark of report.marks.keys()) marks.add(mark.replace('deciding: ', ''))
    }
    const answers = ['committed', 'aborted', 'forgotten', 'unknown'].map((answer) => `answer ${answer}`)
    const operator = ['foreign', 'otherHistory'].map((reason) => `an operator ends a branch, ${reason}`)
    const required = known.length >= 150 ? [...answers, ...operator, 'synchronous failover'] : answers
    expect(required.filter((mark) => !marks.has(mark))).toEqual([])
  })

  test('a seed always gives the same run', { tags: ['slow'] }, async () => {
    expect(await run(RANDOM_SEED)).toEqual(await run(RANDOM_SEED))
  })
})
