// Unknown outcomes, and what a process that survives a failover knows. test/failover has the same under Patroni and load.
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { describeEach } from '../../lab/support/base/tags.ts'
import { failure } from '../support/fixtures.support.ts'
import { until } from '../support/waiting.support.ts'
import { Deployment, eachDriver, Servers } from './deployment.support.ts'
import { Relay } from './relay.support.ts'
import { commitOf, copyOf, expectSettled } from './scenes.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const WAIT = { waitMs: 600_000 }

/** A replica whose booking has a COMMIT on its way, and which can open no more connections to the deciding database. */
async function atCommit(app: Deployment, id: number) {
  const relay = await Relay.before(app.flightsUrl)
  const { concordat, flights, hotels } = app.replica({ flightsUrl: relay.url, max: 2, decisionTimeoutMs: 500 })
  const result = failure<{ readonly code: string; readonly txid: string }>(
    // Without a parameter the commit row is not deferred, so no other replica can abort the transaction.
    concordat.transaction({ timeoutMs: 600_000, attempts: 100 }, async () => {
      await flights.query(`INSERT INTO bookings (id) VALUES (${id})`)
      await hotels.book(id)
    }),
  )
  const commit = await relay.hold(commitOf(app.driver))
  relay.isolate()
  const unknown = async (): Promise<string> => {
    expect(await result).toMatchObject({ code: 'TXN_OUTCOME_UNKNOWN' })
    return (await result).txid
  }
  return { concordat, relay, commit, unknown }
}

/** The replica's COMMIT takes effect or is lost, and gets no answer. */
async function unanswered(app: Deployment, id: number, how: 'commits' | 'isLost') {
  const { commit, unknown, ...rest } = await atCommit(app, id)
  commit.cutClient()
  await (how === 'commits' ? commit.deliver() : commit.lose())
  return { ...rest, txid: await unknown() }
}

eachDriver()('%s decides', (driver) => {
  test('D6: after an unknown outcome, another replica reaches committed or aborted', async () => {
    const app = await servers.deployment(driver)
    const both = [await unanswered(app, 1, 'commits'), await unanswered(app, 2, 'isLost')]
    const outcomes = ({ concordat } = app.replica()) =>
      Promise.all(both.map(({ txid }) => concordat.outcome(txid, WAIT)))
    expect(await outcomes()).toEqual(['committed', 'aborted'])
    await expectSettled(app, [1])
    expect(await outcomes(), 'when no branch is left').toEqual(['committed', 'aborted'])
    for (const { relay } of both) relay.moveTo(app.flightsUrl)
  })
})

describeEach(['pg', 'postgres.js'] as const, () => ['slow'])('%s decides, and switches over', (driver) => {
  test('D18, D19, D20: every replica learns what the surviving ones know, and nothing else is presumed', async () => {
    const own = new Servers()
    onTestFinished(() => own.close())
    const [app, server] = [await own.deployment(driver), await own.deciding(driver)]
    const presumed = await unanswered(app, 1, 'isLost')
    const before = app.replica().concordat
    expect(await before.outcome(presumed.txid, WAIT)).toBe('aborted')
    await before.close()

    const committed = await unanswered(app, 2, 'commits')
    const terminated = await atCommit(app, 4)
    await until('its session is terminated', async () => {
      const ended = await app.flights.query(
        `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_xid IS NOT NULL`,
      )
      return ended.length > 0
    })
    const txids = [presumed.txid, committed.txid, await terminated.unknown()]

    // This one never sends COMMIT, and its PREPARE arrives after it has given up.
    const [flights, hotels] = [await Relay.before(app.flightsUrl), await Relay.before(app.hotelsUrl)]
    const late = app.replica({ flightsUrl: flights.url, hotelsUrl: hotels.url, decisionTimeoutMs: 600_000 })
    const [aborting, prepare] = [failure<{ txid: string }>(late.book(5)), await hotels.hold('PREPARE TRANSACTION')]
    flights.isolate()
    prepare.cutClient()
    txids.push((await aborting).txid)

    // Last, because any replica that still reaches the old server would record its abort there.
    const lost = await unanswered(app, 3, 'isLost')

    const promoted = new Deployment(driver, await copyOf(server, app.flightsUrl, 'promoted'), app.hotelsUrl)
    await server.kill()
    await prepare.deliver()
    for (const relay of [committed.relay, lost.relay, terminated.relay, flights]) relay.moveTo(promoted.flightsUrl)
    const { concordat } = promoted.replica()
    const outcomes = await Promise.all(txids.map((txid) => concordat.outcome(txid, WAIT)))
    expect(outcomes).toEqual(['aborted', 'committed', 'aborted', 'aborted'])
    await expect
      .poll(async () => (await concordat.resolve()).inDoubt)
      .toMatchObject([{ txid: lost.txid, reason: 'otherHistory' }])
    expect([await concordat.outcome(lost.txid), await lost.concordat.outcome(lost.txid)]).toEqual([
      'unknown',
      'unknown',
    ])

    expect(await promoted.replica({ synchronousFailover: true }).concordat.outcome(lost.txid, WAIT)).toBe('aborted')
    await expectSettled(promoted, [2])
    presumed.relay.moveTo(promoted.flightsUrl)
  })
})
