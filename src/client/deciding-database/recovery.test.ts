// @module-tag search
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { describe, expect, onTestFinished, test } from 'vitest'
import { amount, seeds } from '../../../lab/support/base/extent.ts'
import { RecoveryWorld } from '../../../lab/support/client/recovery-world.ts'
import { Prng } from '../../base/index.ts'
import { ResourceMisconfiguredError, ResourceUnavailableError } from '../../databases/sql/index.ts'
import { GRACE_MS } from './grace-period.ts'
import { RECOVERY_CHANNEL, type RecoveryStatus } from './recovery.ts'

const KINDS = ['postgres', 'mysql'] as const

function latestStatus(): { value?: RecoveryStatus } {
  const latest: { value?: RecoveryStatus } = {}
  const listener = (status: unknown): void => void Object.assign(latest, { value: status })
  subscribe(RECOVERY_CHANNEL, listener)
  onTestFinished(() => void unsubscribe(RECOVERY_CHANNEL, listener))
  return latest
}

describe('the number of listings', () => {
  test.each([
    ['postgres', 2, 20, 50],
    ['mysql', 2, 20, 200],
    ['postgres', 100, 20, 21],
    ['mysql', 2, 1_000, 8],
  ] as const)('in 20 s: of %s, among %i, with a transaction every %i ms, at most %i', async (kind, count, ms, most) => {
    const world = new RecoveryWorld(kind, count)
    await world.run(20_000, { transactionEveryMs: ms })
    expect(world.hotels.listings).toBeLessThanOrEqual(most + 5)
    expect(world.hotels.listings).toBeGreaterThan(most * 0.75)
  })

  test.each(KINDS)('an idle process lists %s every 15 s, and once more beside a busy replica', async (kind) => {
    const [alone, beside] = [new RecoveryWorld(kind), new RecoveryWorld(kind)]
    await alone.run(59_000)
    await beside.run(59_000, { livingEveryMs: 20 })
    expect([alone.hotels.listings, beside.hotels.listings, beside.inquiries]).toEqual([4, 8, []])
  })

  test('ordinary statements in a distant database, and one that has run for minutes, cause no listing', async () => {
    const world = new RecoveryWorld('postgres')
    world.hotels.roundTripMs = 150
    await world.run(1_000)
    for (const runningMs of [50, 200, 400, 120_000]) world.recovery.statementRuns('hotels', runningMs)
    await world.run(10_000)
    expect(world.hotels.listings).toBe(1)
  })
})

describe.each(KINDS)('with %s preparing', (kind) => {
  test('a busy or waiting survivor ends a branch within 750 ms, and never in its grace period', async () => {
    for (const seed of seeds(amount(10, 200))) {
      const prng = new Prng(seed)
      const world = new RecoveryWorld(kind)
      const isBusy = seed % 2 === 0
      const load = isBusy ? { transactionEveryMs: 20, livingEveryMs: 20 } : {}
      await world.run(prng.uint32() % 1_500, load)
      // The transaction is old, and its branch is not.
      const txid = world.abandon({ begunAgoMs: 10_000 })
      await world.run(GRACE_MS - 1, { ...load, isWaiting: !isBusy })
      expect({ seed, inquiries: world.inquiries }).toEqual({ seed, inquiries: [] })
      await world.run(251, { ...load, isWaiting: !isBusy })
      expect({ seed, ended: world.hotels.ended }).toEqual({ seed, ended: [txid] })
    }
  })

  test('a slow transaction of a process that prepares other branches is left alone for 1.5 s', async () => {
    const world = new RecoveryWorld(kind)
    const txid = world.abandon({ isLiving: true })
    const load = { transactionEveryMs: 20, livingEveryMs: 20 }
    await world.run(1_499, load)
    expect(world.inquiries).toEqual([])
    await world.run(200, load)
    expect(world.inquiries).toEqual([txid])
  })

  test('stalled transactions, whose inquiries wait for a lock, delay the branch of a dead one little', async () => {
    const world = new RecoveryWorld(kind)
    for (let count = 0; count < 30; count++) world.abandon({ verdict: 'undecided', inquiryMs: 200 })
    await world.run(4_000, { isWaiting: true })
    const txid = world.abandon()
    await world.run(750, { isWaiting: true })
    expect(world.hotels.ended).toEqual([txid])
  })

  test('a branch that its session holds is tried once a second, and reported after a minute', async () => {
    const world = new RecoveryWorld(kind)
    const txid = world.abandon()
    world.hotels.isBusy = true
    await world.run(10_000, { isWaiting: true })
    expect([world.inquiries.length <= 10, world.warnings]).toEqual([true, []])
    await world.run(60_000)
    expect(world.warnings).toEqual([expect.stringMatching(`${txid} .* more than a minute`)])
    world.hotels.isBusy = false
    await world.run(1_500, { isWaiting: true })
    expect(world.hotels.ended).toEqual([txid])
  })
})

describe('a database that does not answer', () => {
  test.each(['list', 'end'] as const)('to %s delays no branch of another one', async (step) => {
    const world = new RecoveryWorld('postgres', 3)
    world.cars.silentAt = step
    world.abandon({ database: world.cars })
    await world.run(2_000, { isWaiting: true })
    const txid = world.abandon()
    await world.run(750, { isWaiting: true })
    expect(world.hotels.ended).toEqual([txid])
  })

  test('keeps all commit rows, but does not delay the deletion of other databases’ witness rows', async () => {
    for (const isResolving of [false, true]) {
      const world = new RecoveryWorld('postgres', 3)
      world.cars.silentAt = 'list'
      const kept = [world.expiredRow('cars'), world.expiredRow('hotels')]
      if (isResolving) void world.recovery.resolve()
      await world.run(isResolving ? 2_100 : 6_500, isResolving ? {} : { transactionEveryMs: 1_000 })
      expect([world.rows.map(({ txid }) => txid), world.hotels.witnessDeletions]).toEqual([kept, 1])
    }
  })

  test('costs resolve() one timeout, and is named in its report', async () => {
    const world = new RecoveryWorld('postgres', 3)
    world.cars.silentAt = 'list'
    world.expiredRow('cars')
    await world.run(1_000)
    const report = world.recovery.resolve()
    await world.run(15_000)
    expect(await report).toMatchObject({ unavailable: ['cars'], problems: [{ kind: 'listing', resource: 'cars' }] })
  })
})

describe('problems', () => {
  test('an outage needs an operator after 30 s, is reported once, and counts as time in doubt', async () => {
    const [world, status] = [new RecoveryWorld('postgres'), latestStatus()]
    world.hotels.error = new ResourceUnavailableError('hotels', 'connection refused')
    await world.run(25_000, { transactionEveryMs: 100 })
    expect([status.value?.problems, world.warnings.length]).toEqual([[], 1])
    await world.run(40_000, { transactionEveryMs: 100 })
    expect([status.value?.problems, world.warnings.length]).toMatchObject([[{ kind: 'listing' }], 2])
    expect(world.recovery.oldestInDoubtMs).toBeGreaterThan(60_000)
    world.hotels.error = undefined
    await world.run(5_000)
    expect(status.value).toEqual({ decideIn: 'flights', oldestInDoubtMs: 0, problems: [] })
  })

  test('a refusal is reported at once, and not again when it comes and goes', async () => {
    const world = new RecoveryWorld('mysql')
    for (let round = 0; round < 5; round++) {
      world.hotels.error = round % 2 === 0 ? new ResourceMisconfiguredError('hotels', 'no XA RECOVER') : undefined
      await world.run(2_000, { transactionEveryMs: 100 })
      expect(world.warnings).toEqual([expect.stringContaining('no XA RECOVER')])
    }
  })

  test('a branch keeps its age while its database is down', async () => {
    const world = new RecoveryWorld('mysql')
    world.abandon({ verdict: 'otherHistory' })
    await world.run(20_200)
    world.hotels.error = new ResourceUnavailableError('hotels', 'connection refused')
    await world.run(40_000)
    expect(world.recovery.oldestInDoubtMs).toBe(60_000)
  })

  test('many branches of another history are left to their applications at first; then ten are logged and all published', async () => {
    const [world, status] = [new RecoveryWorld('postgres'), latestStatus()]
    for (let count = 0; count < 40; count++) world.abandon({ verdict: 'otherHistory' })
    await world.run(25_000)
    expect([world.warnings.splice(0).at(-1), status.value?.problems]).toEqual([
      expect.stringContaining('until its application or an operator ends it'),
      [],
    ])
    await world.run(35_000)
    expect([world.warnings.length, status.value?.problems.length]).toEqual([10, 40])
    expect(world.warnings.at(-1)).toContain('further warnings of this kind are suppressed')
  })

  test('a transaction whose inquiry always fails keeps no other one prepared', async () => {
    const world = new RecoveryWorld('postgres')
    for (let count = 0; count < 6; count++) world.abandon({ verdict: new Error('a damaged row') })
    const txid = world.abandon()
    await world.run(5_000, { isWaiting: true })
    expect(world.hotels.ended).toEqual([txid])
  })

  test('a database that overdue commit rows name is reported until another replica has deleted them', async () => {
    const [world, status] = [new RecoveryWorld('postgres'), latestStatus()]
    world.expiredRow('tenant')
    await world.run(6_000, { transactionEveryMs: 1_000 })
    expect(status.value?.problems).toMatchObject([{ kind: 'unknownDatabase', resource: 'tenant' }])
    expect(status.value?.oldestInDoubtMs).toBeGreaterThan(3_600_000)
    world.rows = []
    world.hasTurn = false
    await world.run(66_000, { transactionEveryMs: 1_000 })
    expect([status.value?.problems, status.value?.oldestInDoubtMs, world.warnings.length]).toEqual([[], 0, 1])
  })
})

test('the cleanups of several deciding databases take turns, so that they need one connection to each server', async () => {
  const world = new RecoveryWorld('postgres', 4, 4)
  world.hotels.roundTripMs = 10
  world.recovery.transactionBegan()
  await world.run(30_000)
  // The other one is the scan's.
  expect([world.hotels.witnessDeletions, world.hotels.callsMax]).toEqual([4, 2])
})
