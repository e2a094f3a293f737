// @module-tag search
// @module-tag slow
import { expect, test } from 'vitest'
import { amount, seeds } from '../../support/base/extent.ts'
import { planOf } from '../faults/plan.ts'
import { simulate } from '../run/simulation.ts'
import { replayCommand } from '../shrink/story.ts'

/** Seeds with many audits; together so many that a change of the timing leaves enough. */
const AUDITED_SEEDS = [31, 49, 142]

test('P1, P3, P4, P7: no fault of the participants’ seeds breaks a promise, and every audit sees the whole', async () => {
  // Every fifth run also has joined calls.
  const runs = [
    ...seeds(amount(5, 25)).map((seed) => ({ seed, profile: seed % 5 === 0 ? 'joining' : 'participants' }) as const),
    ...AUDITED_SEEDS.map((seed) => ({ seed, profile: 'participants' }) as const),
  ]
  const broken: string[] = []
  let audits = 0
  for (const { seed, profile } of runs) {
    const { failure, tally } = await simulate(planOf(seed, profile))
    audits += tally.audits ?? 0
    if (failure === undefined) continue
    broken.push(`${failure.check}: ${failure.what}\n  ${replayCommand(seed, { profile })}`)
  }
  expect(broken.join('\n')).toBe('')
  expect(audits).toBeGreaterThan(5)
})
