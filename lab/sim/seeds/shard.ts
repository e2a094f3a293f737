import { expect } from 'vitest'
import { amount, seeds } from '../../support/base/extent.ts'
import { testEach } from '../../support/base/tags.ts'
import { planOf } from '../faults/plan.ts'
import { simulate } from '../run/simulation.ts'
import { replayCommand } from '../shrink/story.ts'

/** The number of test files that share the set, so that they run in parallel. */
const SHARDS = 2

/** Defines the tests of one shard, 0 or 1. `npm run sim -- --seeds 500` runs any other number of seeds. */
export function testShard(shard: number): void {
  const mine = <Case>(cases: readonly Case[]): Case[] => cases.filter((_, index) => index % SHARDS === shard)
  testEach(mine(seeds(amount(8, 60))), (_, index) => (index === 0 ? [] : ['slow']))(
    'no fault of seed %i breaks a promise',
    async (seed) => {
      const { failure } = await simulate(planOf(seed, 'databases'))
      const replay = replayCommand(seed, { profile: 'databases' })
      expect(failure && `${failure.check}: ${failure.what}\n  ${replay}`).toBeUndefined()
    },
  )
}
