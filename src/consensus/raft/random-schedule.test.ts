import { expect, test } from 'vitest'
import { RandomSchedule } from '../../../lab/raft/random-schedule.ts'
import { isLongRun } from '../../../lab/support/base/extent.ts'

/** In one test. The long run has five batches, because 20,000 schedules take longer than one test may on a busy machine. */
const SCHEDULES = isLongRun ? 4_000 : 40
const FIRST_SEEDS = Array.from({ length: isLongRun ? 5 : 1 }, (_, batch) => batch * SCHEDULES + 1)
const STEPS = 600
/** Seeds that failed once; they stay. */
const REGRESSIONS: readonly number[] = [2_362, 8_779, 21_550, 23_844, 25_348, 25_621, 27_926]
/** In these happens what happens in one schedule of several hundred. */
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

test.each(FIRST_SEEDS)(
  'from seed %i: every safety property holds, and the group is live, while spare followers get their entries in batches',
  (first) => {
    for (let seed = first; seed < first + SCHEDULES; seed++) runSchedule(seed, true)
  },
)

test.each(FIRST_SEEDS)(
  `from seed %i: every safety property holds after each step of ${SCHEDULES} random schedules, and the group is live afterwards`,
  (first) => {
    const marks = new Map<string, number>()
    const seeds = new Set([...Array.from({ length: SCHEDULES }, (_, index) => first + index), ...RARE])
    for (const seed of seeds) {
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
      expect(marks.get(name) ?? 0, `how often "${name}" happened`).toBeGreaterThan(SCHEDULES / 100)
    }
    for (const name of [
      'crashedBeforeInstall',
      'crashedAfterInstall',
      'snapshotRejected',
      'chunkGap',
      'wordOfCommit',
    ]) {
      expect(marks.get(name) ?? 0, `how often "${name}" happened`).toBeGreaterThan(SCHEDULES / 2_000)
    }
  },
)
