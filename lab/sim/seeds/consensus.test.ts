// @module-tag search
import { expect, test } from 'vitest'
import { amount, seeds } from '../../support/base/extent.ts'
import { planOf } from '../faults/plan.ts'
import { simulate } from '../run/simulation.ts'

test.each(seeds(amount(7, 100)))('no scene of consensus seed %i breaks a promise', async (seed) => {
  const { failure } = await simulate(planOf(seed, 'consensus'))
  expect(failure && `${failure.check}: ${failure.what}`).toBe(undefined)
})
