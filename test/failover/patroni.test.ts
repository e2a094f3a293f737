// @module-tag search
// Two PostgreSQL clusters under Patroni, and replicas of an application under load.
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { amount } from '../../lab/support/base/extent.ts'
import { type Application, Site } from './site.support.ts'

const SWITCHOVERS = amount(2, 4)
const WAIT = { waitMs: 600_000 }

describe('under Patroni', { tags: ['slow', 'patroni', 'etcd', 'pg-dump'] }, () => {
  const site = new Site()
  beforeAll(() => site.start())
  afterAll(() => site.stop())

  /** The other cluster switches over at the same time as every second switchover of the deciding one. */
  async function switchOver(round: number): Promise<void> {
    await Promise.all([site.orders.switchOver(), round % 2 === 1 && site.payments.switchOver()])
  }

  /** Without an operator, every branch ends, nothing is split, and every answer is true. @returns the figures */
  async function expectWhole(app: Application): Promise<string> {
    await app.stopOrdering()
    await expect.poll(() => app.prepared(), { interval: 250 }).toEqual([])
    const { whole, onlyOrdered, onlyPaid } = await app.data()
    const [committed, aborted, unknown] = [app.answered('committed'), app.answered('aborted'), app.answered('unknown')]
    expect([onlyOrdered, onlyPaid]).toEqual([[], []])
    expect([committed.filter((txid) => !whole.has(txid)), aborted.filter((txid) => whole.has(txid))]).toEqual([[], []])
    const observer = app.observer()
    const outcomes = await Promise.all(unknown.map((txid) => observer.outcome(txid, WAIT)))
    expect(outcomes).toEqual(unknown.map((txid) => (whole.has(txid) ? 'committed' : 'aborted')))
    expect([(await observer.resolve()).problems, app.problems.filter(({ kind }) => kind === 'damaged')]).toEqual([
      [],
      [],
    ])
    return `${committed.length} confirmed, ${aborted.length} aborted, ${unknown.length} unknown at first; ${app.problems.length} problems reported`
  }

  test('D18: planned switchovers split nothing and need no operator while the applications survive', async ({
    annotate,
  }) => {
    const app = await site.application({})
    app.start()
    for (let round = 0; round < SWITCHOVERS; round++) {
      await app.confirms(6)
      await switchOver(round)
    }
    await app.confirms(6)
    await annotate(await expectWhole(app))
    expect(await app.doctor()).not.toHaveProperty('synchronousFailoverOff')
  })

  test.for(['payments', 'orders'] as const)(
    'D15, D21: after a lossy failover of %s, the reports name the damaged transactions, and none is called aborted',
    async (name, { annotate }) => {
      const app = await site.application({ witness: true })
      app.start()
      for (let round = 0; round < amount(1, 2); round++) {
        await app.confirms(6)
        await site[name].failOver(() => app.confirms(20))
      }
      await app.confirms(6)
      await app.stopOrdering()
      // A branch whose decision may be lost waits for an operator. Every other one ends.
      const observer = app.observer()
      const isUndecidable = async (txid: string): Promise<boolean> =>
        name === 'orders' && app.answers.get(txid) === 'unknown' && (await observer.outcome(txid)) === 'unknown'
      await expect
        .poll(async () => Promise.all((await app.prepared()).map(isUndecidable)), { interval: 250 })
        .not.toContain(false)

      const { onlyOrdered, onlyPaid } = await app.data()
      const [damaged, intact] = name === 'payments' ? [onlyOrdered, onlyPaid] : [onlyPaid, onlyOrdered]
      expect([damaged.length >= 20, intact]).toEqual([true, []])
      const { branchesLost, commitsLost, commitsForeign, commitsInconclusive } = await app.doctor()
      const [found, other] = name === 'payments' ? [branchesLost, commitsLost] : [commitsLost, branchesLost]
      expect([found?.txids, other, commitsForeign, commitsInconclusive]).toEqual([
        damaged,
        undefined,
        undefined,
        undefined,
      ])
      const { problems } = await app.observer().resolve()
      expect(problems.filter(({ kind }) => kind === 'damaged')).toMatchObject([{ resource: name, txids: damaged }])
      const warned = (): readonly string[] =>
        [
          ...new Set(
            app.warnings
              .filter((each) => each.includes('has lost its part'))
              .join()
              .match(/[0-9a-f-]{36}/g),
          ),
        ].sort()
      await expect.poll(warned, { timeout: 600_000 }).toEqual(damaged)

      const confirmed = damaged.filter((txid) => app.answers.get(txid) === 'committed')
      const outcomes = await Promise.all(
        confirmed.map((txid) => observer.outcome(txid, { presumeAbort: 'always', timeoutMs: 600_000 })),
      )
      expect(new Set(outcomes)).toEqual(new Set([name === 'payments' ? 'committed' : 'unknown']))
      expect(damaged.filter((txid) => app.answers.get(txid) === 'aborted')).toEqual([])
      await annotate(
        `${damaged.length} damaged, ${confirmed.length} of them confirmed; ${(await app.prepared()).length} left to an operator`,
      )
    },
  )

  test('D14: with synchronousFailover, planned switchovers need no operator when the applications are killed', {
    tags: ['long'],
  }, async ({ annotate }) => {
    await Promise.all([site.orders, site.payments].map((cluster) => cluster.makeSynchronous()))
    const app = await site.application({ synchronousFailover: true, witness: true })
    let abandoned = 0
    app.start()
    for (let round = 0; round < SWITCHOVERS; round++) {
      await app.confirms(6)
      const shutdown = new Promise<void>((resolve) => {
        site.forwarders[0]!.onServerClose = resolve
      })
      await Promise.all([switchOver(round), shutdown.then(() => app.kill())])
      abandoned += (await app.prepared()).length
      app.start()
    }
    await app.confirms(6)
    await annotate(`${await expectWhole(app)}; ${abandoned} branches abandoned`)
    expect(await app.doctor()).toHaveProperty('synchronousFailoverOff')
    expect(await app.doctor('--synchronous-failover')).not.toHaveProperty('synchronousFailoverOff')
  })
})
