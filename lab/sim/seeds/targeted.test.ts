// @module-tag search
// @module-tag slow
import { expect, test } from 'vitest'
import { amount, seeds } from '../../support/base/extent.ts'
import { planOf } from '../faults/plan.ts'
import { sceneOf } from '../faults/targeted-scenes.ts'
import { simulate } from '../run/simulation.ts'
import { replayCommand } from '../shrink/story.ts'

const RUNS = seeds(amount(4, 30)).map((seed) => ({ seed, scene: sceneOf(seed) }))

test.each(RUNS)('the scene $scene breaks no promise with seed $seed', async ({ seed }) => {
  const { failure } = await simulate(planOf(seed, 'targeted'))
  const replay = replayCommand(seed, { profile: 'targeted' })
  expect(failure && `${failure.check}: ${failure.what}\n  ${replay}`).toBeUndefined()
})
