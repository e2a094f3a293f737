import { expect } from 'vitest'
import { amount, seeds } from '../../support/base/extent.ts'
import { testEach } from '../../support/base/tags.ts'
import { type Profile, planOf } from '../faults/plan.ts'
import { simulate } from '../run/simulation.ts'
import { replayCommand } from '../shrink/story.ts'
import { FAULTS_OF } from './failed-faults.ts'
import { FAILED_DATABASE_SEEDS, FAILED_SEEDS } from './failed-seeds.ts'

/** The number of test files that share the set, so that they run in parallel. */
const SHARDS = 2

/** Defines the tests of one shard, 0 or 1. `npm run sim -- --seeds 500` runs any other number of seeds. */
export function testShard(shard: number): void {
  const mine = <Case>(cases: readonly Case[]): Case[] => cases.filter((_, index) => index % SHARDS === shard)
  testEach(mine(seeds(amount(8, 200))), (_, index) => (index === 0 ? [] : ['slow']))(
    'no fault of seed %i breaks a promise',
    (seed) => expectToHold(seed, 'databases'),
  )
  testEach(mine(FAILED_DATABASE_SEEDS), () => ['slow'])('seed $seed holds, in which $reason', ({ seed }) =>
    expectToHold(seed, 'databases'),
  )
  testEach(mine(FAILED_SEEDS), (_, index) => (index === 4 ? [] : ['slow']))('legacy seed $seed holds', ({ seed }) =>
    expectToHold(seed, 'legacy', FAULTS_OF[seed]),
  )
}

async function expectToHold(seed: number, profile: Profile, faults?: (typeof FAULTS_OF)[number]): Promise<void> {
  const plan = planOf(seed, profile)
  const { failure } = await simulate({ ...plan, faults: faults ?? plan.faults })
  expect(failure && `${failure.check}: ${failure.what}\n  ${replayCommand(seed, { profile })}`).toBeUndefined()
}
