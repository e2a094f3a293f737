import { expect, test } from 'vitest'
import { planOf } from '../faults/plan.ts'
import { simulate } from '../run/simulation.ts'
import { FAILED_CONSENSUS_SEEDS } from './failed-seeds.ts'

test.each(FAILED_CONSENSUS_SEEDS)('consensus seed $seed holds, in which $reason', async ({ seed }) => {
  const { failure } = await simulate(planOf(seed, 'consensus'))
  expect(failure && `${failure.check}: ${failure.what}`).toBe(undefined)
})
