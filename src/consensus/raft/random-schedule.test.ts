// @module-tag search
import { expect, test } from 'vitest'
import { RandomSchedule } from '../../../lab/raft/random-schedule.ts'
import { amount, batches } from '../../../lab/support/base/extent.ts'

const BATCHES = batches(amount(40, 1_000), 4_000)
const STEPS = 600
/** Seeds that failed once; they stay. */
const REGRESSIONS: readonly number[] = [2_362, 8_779, 21_550, 23_844, 25_348, 25_621, 27_926]
/** These reach the marks that most batches reach, whichever seeds the commit chooses. */
const COMMON = Array.from({ length: 40 }, (_, index) => index + 1)
/** These reach the marks that only one schedule of several hundred reaches. */
const RARE: readonly number[] = [616, 1_052, 1_155, 1_159, 1_200, 1_283, 1_616, 1_978]

function runSchedule(seed: number, batchesSpareFollowers = false): RandomSchedule {
  const schedule = new RandomSchedule(seed, batchesSpareFollowers)
  try {
    schedule.run(STEPS)
    schedule.heal()
    // What healed has a history: nodes that were rebuilt, ids that are retired, logs that begin late.
    schedule.run(STEPS / 4)
    schedule.heal()
  } catch (cause) {
    throw new Error(`schedule ${seed} failed: ${(cause as Error).message}`, { cause })
  }
  return schedule
}

test.each(REGRESSIONS)('schedule %i, which failed once, keeps every safety property', (seed) => {
  runSchedule(seed)
})

test.each(BATCHES)(
  'batch %#: every safety property holds, and the group is live, while spare followers get their entries in batches',
  ({ batch }) => {
    for (const seed of batch) runSchedule(seed, true)
  },
)

test.each(BATCHES)(
  'batch %#: every safety property holds after each step of random schedules, and the group is live afterwards',
  ({ batch }) => {
    const marks = new Map<string, number>()
    for (const seed of new Set([...batch, ...COMMON, ...RARE])) {
      for (const [name, count] of runSchedule(seed).model.checks.marks) marks.set(name, (marks.get(name) ?? 0) + count)
    }
    // A schedule proves nothing about what never happens in it.
    for (const name of [
      'leader',
      'truncated',
      'stripped',
      'load',
      'oldTermEntriesSent',
      'readReady',
      'leadershipLost',
      'backPressure',
      'commitIndexRecovered',
      'readForwarded',
      'transferring',
      'transfer: timeout',
      'compacted',
      'crashedTaking: compact',
      'crashedTaking: remove',
      'sendSnapshot',
      'snapshotInstalled',
      'simple',
      'joint',
      'damaged',
      'doubtCleared',
      'forgottenVote',
      'forgottenLeader',
      'change: notCaughtUp',
      'change: changePending',
      'change: notServing',
      'change: transferring',
    ]) {
      expect(marks.get(name) ?? 0, `how often "${name}" happened`).toBeGreaterThan(batch.length / 100)
    }
    for (const name of [
      'crashedBeforeInstall',
      'crashedAfterInstall',
      'snapshotRejected',
      'chunkGap',
      'wordOfCommit',
    ]) {
      expect(marks.get(name) ?? 0, `how often "${name}" happened`).toBeGreaterThan(batch.length / 2_000)
    }
  },
)
