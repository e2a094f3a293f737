import { expect, test } from 'vitest'
import { isLongRun } from '../../support/base/extent.ts'
import { planOf } from '../faults/plan.ts'
import { simulate } from '../run/simulation.ts'
import { replayCommand } from '../shrink/story.ts'
import { FAULTS_OF } from './failed-faults.ts'
import { FAILED_DATABASE_SEEDS, FAILED_SEEDS } from './failed-seeds.ts'

/**
 * The set has the seeds from 1 to this, and those that once failed: every sixteenth one in `npm test`.
 * `npm run sim -- --seeds 500` runs any other number.
 */
const FIXED_SEEDS = isLongRun ? 200 : 2
/** The number of test files that share the set, so that they run in parallel. */
const SHARDS = 2

/** Defines the tests of one shard, 0 or 1. */
export function testShard(shard: number): void {
  const failed = FAILED_SEEDS.filter((_, i) => isLongRun || i % 16 === 8)
  const current = new Set([
    ...range(FIXED_SEEDS),
    ...FAILED_DATABASE_SEEDS.filter(() => isLongRun).map(({ seed }) => seed),
  ])
  const runs = [
    ...[...current].map((seed) => ({ seed, profile: 'databases', faults: undefined }) as const),
    ...failed.map(({ seed }) => ({ seed, profile: 'legacy', faults: FAULTS_OF[seed] }) as const),
  ]
  const mine = runs.filter((_, i) => i % SHARDS === shard)
  test(`no fault of ${mine.length} seeds breaks a promise`, async () => {
    const broken: string[] = []
    for (const { seed, profile, faults } of mine) {
      const plan = planOf(seed, profile)
      const { failure } = await simulate({ ...plan, faults: faults ?? plan.faults })
      if (failure === undefined) continue
      broken.push(`${failure.check}: ${failure.what}\n  ${replayCommand(seed, { profile })}`)
    }
    expect(broken.join('\n')).toBe('')
  })
}

function range(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i + 1)
}
