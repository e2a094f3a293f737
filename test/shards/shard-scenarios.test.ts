// @module-tag search
// Small versions of the benchmarks whose names begin with `shard`.
import { expect, test } from 'vitest'
import { NO_VIOLATIONS } from '../../bench/shards/audit.ts'
import { statementsPerTransfer } from '../../bench/shards/cost-scenarios.ts'
import { deadlocks, killAtRandom, outage } from '../../bench/shards/failure-scenarios.ts'
import { killBothReleases, leaveToPreviousRelease, weakenedBuild } from '../../bench/shards/upgrade-scenarios.ts'
import { amount } from '../../lab/support/base/extent.ts'
import { testDeployment } from './scenario.support.ts'

const tags = ['slow', 'mariadb']
const ARRIVALS = { perSecond: 8, runningMax: 2 }
const KEEP_MS = 1_000
/** Enough for one that coincides with no claim and no scan. */
const TRANSFERS = 40
/** So that only the detection can end a deadlock. */
const HOUR_MS = 3_600_000

test('transfers between three shards commit while the fourth is down, and its branches end after its restart', {
  tags,
}, async () => {
  const deployment = await testDeployment('postgres', 'postgres', 'postgres', 'mariadb')
  // It waits for a commit while the server is down, and for the end of the branches afterwards.
  const { inDoubt, audit } = await outage(deployment, { victim: 'd', perSecond: 8, upMs: 0, downMs: 1_000 })

  expect(inDoubt).toBeGreaterThan(0)
  expect(audit.violations).toEqual(NO_VIOLATIONS)
  expect(audit.leftToOperator).toEqual([])
})

test('every transfer is atomic and truly reported while replicas and servers are killed, and rows are cleaned up', {
  tags,
}, async () => {
  const deployment = await testDeployment('postgres', 'postgres', 'mariadb')
  const replicas = [{ keepMs: KEEP_MS }, { keepMs: KEEP_MS }]
  const { killedInCommit, audit } = await killAtRandom(deployment, {
    kills: amount(5, 15),
    replicas,
    arrivals: ARRIVALS,
  })

  expect(killedInCommit).toBeGreaterThan(0)
  expect(audit.violations).toEqual(NO_VIOLATIONS)
  // The watermark may pass a transaction that takes longer than `keepMs` to prepare, as it can on a busy machine.
  const timely = audit.leftToOperator.filter(({ begunMs, preparedMs = Infinity }) => preparedMs - begunMs < KEEP_MS / 2)
  expect(timely).toEqual([])
})

test('replicas of the previous release split no transfer of replicas with a list', {
  tags: ['long', ...tags, 'previous-release'],
}, async () => {
  const deployment = await testDeployment('postgres', 'postgres', 'mariadb')
  expect((await leaveToPreviousRelease(deployment, KEEP_MS)).violations).toEqual(NO_VIOLATIONS)

  const { audit } = await killBothReleases(deployment, amount(2, 6), KEEP_MS, ARRIVALS)
  expect(audit.violations).toEqual(NO_VIOLATIONS)
})

test('they split a transfer of a build whose branches do not name their deciding database', {
  tags: ['long', 'previous-release'],
}, async () => {
  const deployment = await testDeployment('postgres', 'postgres')
  const { violations } = await leaveToPreviousRelease(deployment, KEEP_MS, weakenedBuild(deployment.run))

  expect(violations.split.map(({ from }) => from.database)).toEqual(['b'])
  expect(violations.moneyCreated).toBe(-1)
})

test('a transfer needs the statements of a single deciding database, whatever the number of shards', {
  tags: ['slow'],
}, async () => {
  const shards = amount(4, 8)
  const deployment = await testDeployment(...Array<'postgres'>(shards).fill('postgres'))
  const single = (await statementsPerTransfer(deployment, 2, TRANSFERS, 'a')).fewest
  expect(single.participants).toBeGreaterThan(0)

  for (const count of [2, shards]) {
    const { participants, others } = (await statementsPerTransfer(deployment, count, TRANSFERS)).fewest
    // A process that has once stalled sends its commit row before the COMMIT, which takes one more statement.
    expect(participants).toBeLessThanOrEqual(single.participants + 1)
    expect(others).toBe(0)
  }
})

test('a deadlock across two shards, between two replicas, has exactly one victim', { tags }, async () => {
  const deployment = await testDeployment('postgres', 'mariadb')
  const { pairs, audit } = await deadlocks(deployment, [['a', 'b']], amount(2, 6), HOUR_MS)

  for (const { errors } of pairs[0]!.rounds)
    expect(errors.filter((error) => error.endsWith('deadlock'))).toHaveLength(1)
  expect(audit.violations).toEqual(NO_VIOLATIONS)
})
