// P9: the rows of docs/internals/deciding-database.md in which the deciding database has another history.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { format } from 'mysql2'
import { describe, expect, onTestFinished, test } from 'vitest'
import { standbyOf } from '../../lab/support/databases/standby.ts'
import { programOf } from '../../scripts/lib/needs.ts'
import { failure } from '../support/fixtures.support.ts'
import { until } from '../support/waiting.support.ts'
import type { Failure } from './application.support.ts'
import { Deployment, type Driver, eachDialect, eachDriver, isPostgres, Servers } from './deployment.support.ts'
import { Relay } from './relay.support.ts'
import { booking, ReplicaProcess } from './replica-process.support.ts'
import { claimsEnd, commitOf, copyOf, dataDirectoryOf, expectSettled, idsIn, lockWaitsIn } from './scenes.support.ts'

const TABLES = ['concordat_decision', 'concordat_decision_claim', 'concordat_decision_meta']

/** Each test has servers of its own, because it copies their files and leaves branches prepared. */
async function start(driver: Driver) {
  const servers = new Servers()
  onTestFinished(() => servers.close())
  return { servers, app: await servers.deployment(driver), server: await servers.deciding(driver) }
}

/** Expects that the replica leaves the transaction's branch prepared, and does not say that it aborted. */
async function expectNoPresumption(replica: ReplicaProcess, txid: string, reason: string): Promise<void> {
  await expect.poll(async () => (await replica.resolve()).inDoubt).toMatchObject([{ txid, resource: 'hotels', reason }])
  expect(await replica.outcome(txid)).toBe('unknown')
}

// Each server has its own way to tell a promoted standby or a copy from the original.
eachDriver()('%s decides', (driver) => {
  test('D14: after a failover that lost nothing, only synchronousFailover presumes an abort', async () => {
    const { app, server } = await start(driver)
    const open = new ReplicaProcess(app)
    const { txid } = await open.stallAt('client.prepare.voted', booking(1))
    await new ReplicaProcess(app).dieAt('client.decision.heard', booking(2))
    await open.process.kill()
    const promoted = new Deployment(driver, await copyOf(server, app.flightsUrl, 'promoted'), app.hotelsUrl)
    await server.kill()

    const careful = new ReplicaProcess(promoted)
    await expectNoPresumption(careful, txid, 'otherHistory')
    expect(await promoted.bookings()).toEqual([[2], [2]])
    expect(careful.warnings[0]).toContain(`${txid} is prepared in "hotels"`)
    const trusting = new ReplicaProcess(promoted, { synchronousFailover: true })
    await expectSettled(promoted, [2])
    expect(await trusting.outcome(txid)).toBe('aborted')
  })

  test('D17: a raw copy and its original leave the branches of the other alone', async () => {
    const { app, server } = await start(driver)
    const first = new ReplicaProcess(app)
    await first.book(1)
    await first.process.kill()
    const copy = new Deployment(driver, await copyOf(server, app.flightsUrl, 'copy'), app.hotelsUrl)
    for (const [id, own, other] of [
      [2, app, copy],
      [3, copy, app],
    ] as const) {
      const { txid, resume } = await new ReplicaProcess(own).stallAt('client.prepare.voted', booking(id))
      await expectNoPresumption(new ReplicaProcess(other), txid, 'foreign')
      await resume()
    }
    expect([await app.bookings(), await idsIn(copy.flights)]).toEqual([
      [
        [1, 2],
        [1, 2, 3],
      ],
      [1, 3],
    ])
  })
})

eachDialect()('%s decides', (driver) => {
  test('D14: a running replica aborts its open transaction, and continues on the promoted server', async () => {
    const { app, server } = await start(driver)
    const relay = await Relay.before(app.flightsUrl)
    const replica = new ReplicaProcess(app, { urls: { flights: relay.url }, synchronousFailover: true })
    await replica.book(1)
    const { resume } = await replica.stallAt('client.prepare.voted', booking(2))
    const promoted = new Deployment(driver, await copyOf(server, app.flightsUrl, 'promoted'), app.hotelsUrl)
    await server.kill()
    relay.moveTo(promoted.flightsUrl)
    relay.cutAll()
    expect(await failure(resume())).toMatchObject({ code: 'TXN_ABORTED', retryable: true })
    await replica.book(3, { attempts: 10 })
    await expectSettled(promoted, [1, 3])
    expect(replica.warnings.join()).not.toMatch(/failed over/)
  })

  test('D15: after a failover that kept a claim and lost the commit row, nothing is presumed', async () => {
    const { app, server } = await start(driver)
    const txid = await new ReplicaProcess(app).dieAt('client.decision.heard', booking(1))
    const promoted = new Deployment(driver, await copyOf(server, app.flightsUrl, 'promoted'), app.hotelsUrl)
    await server.kill()
    // What a standby has that stopped between the claim and the commit.
    for (const table of ['bookings', 'concordat_decision']) await promoted.flights.query(`DELETE FROM ${table}`)

    const replica = new ReplicaProcess(promoted)
    await expectNoPresumption(replica, txid, 'otherHistory')
    expect(replica.warnings[0]).toContain('its decision may be lost')
    await replica.book(2)
    expect(await promoted.bookings()).toEqual([[2], [2]])
  })

  test.each([
    ['a standby that lagged takes over', 'takesOver'],
    ['a data directory is put back', 'putBack'],
  ] as const)('D15: %s, and presumes nothing even with synchronousFailover', async (_what, how) => {
    const { app, server } = await start(driver)
    const running = new ReplicaProcess(app)
    await running.book(1)
    running.stall()
    const data = await dataDirectoryOf(server)
    await claimsEnd(app.flights)
    const standby = how === 'takesOver' ? await copyOf(server, app.flightsUrl, 'promoted') : undefined
    const putBack = how === 'putBack' ? await standbyOf(server, data) : undefined
    const lost = await running.resume(running.book(2, { attempts: 10 }))
    running.stall()
    const txid = await new ReplicaProcess(app).dieAt('client.decision.heard', booking(3))
    await (putBack?.('putBack') ?? server.kill())

    const restored = new Deployment(driver, standby ?? app.flightsUrl, app.hotelsUrl)
    const replica = new ReplicaProcess(restored, { synchronousFailover: true })
    await expectNoPresumption(replica, txid, 'foreign')
    expect(await replica.outcome(lost)).toBe('unknown')
    // A replica that outlived the restore must not claim the lost transactions again.
    if (how === 'putBack') await running.resume(running.book(4, { attempts: 10 }))
    else await replica.book(4)
    expect(await replica.outcome(lost)).toBe('unknown')
    expect(await restored.bookings()).toEqual([
      [1, 4],
      [1, 2, 4],
    ])
  })

  test('D16: tables that were dropped and created again leave older branches to an operator', async () => {
    const { app } = await start(driver)
    const txid = await new ReplicaProcess(app).dieAt('client.decision.heard', booking(1))
    await app.flights.query(`DROP TABLE ${TABLES.join(', ')}`)
    const replica = new ReplicaProcess(app, { synchronousFailover: true })
    await replica.book(2)
    await expectNoPresumption(replica, txid, 'foreign')
    expect(await app.bookings()).toEqual([[1, 2], [2]])
  })

  test.each(['its commit row', 'a later claim'])(
    'D17: a replica whose connections move to a copy commits nothing there that the original has claimed, noticed by %s',
    async (noticedBy) => {
      const { app, server } = await start(driver)
      const first = new ReplicaProcess(app)
      await first.book(1)
      const copy = new Deployment(driver, await copyOf(server, app.flightsUrl, 'copy'), app.hotelsUrl)
      const relay = await Relay.before(app.flightsUrl)
      const moving = new ReplicaProcess(app, { urls: { flights: relay.url } })
      await moving.transaction([['flights', 'SELECT 1']])
      // The transaction is claimed in the original, and then waits in `hotels` until the connections have moved.
      await app.hotels.query(`BEGIN; INSERT INTO bookings (id) VALUES (2); PREPARE TRANSACTION 'gate'`)
      const result = moving.book(2)
      await expect.poll(() => lockWaitsIn(app.hotels)).toBe(1)
      await moving.transaction([['flights', 'SELECT 1']])
      relay.moveTo(copy.flightsUrl)
      relay.cutAll()
      await expect.poll(() => moving.ask({ kind: 'query', statement: ['flights', 'SELECT 1'] })).toBeUndefined()
      if (noticedBy === 'a later claim') {
        await claimsEnd(app.flights)
        await moving.transaction([['flights', 'SELECT 1']], { attempts: 10 })
      }
      await app.hotels.query(`ROLLBACK PREPARED 'gate'`)
      const refusal = await failure<Failure>(result)
      expect(refusal).toMatchObject({ retryable: true, message: expect.stringContaining('leads to another server') })
      expect(await first.outcome(refusal.txid!)).toBe('aborted')

      const moved = await moving.book(3, { attempts: 10 })
      expect([await moving.outcome(moved), await first.outcome(moved)]).toEqual(['committed', 'unknown'])
      await expectSettled(copy, [1, 3])
    },
  )

  test.each(['read committed', 'serializable'] as const)(
    'D17: at %s, a replica that lost the answer to COMMIT does not take the outcome from a copy',
    async (level) => {
      const isolation = { flights: level, hotels: level }
      const { app, server } = await start(driver)
      const first = new ReplicaProcess(app)
      await first.book(1, { isolation })
      await first.process.kill()
      const copy = await copyOf(server, app.flightsUrl, 'copy')
      const relay = await Relay.before(app.flightsUrl)
      const moving = new ReplicaProcess(app, { urls: { flights: relay.url } })
      const [result, commit] = [moving.book(2, { isolation }), await relay.hold(commitOf(driver))]
      moving.stall()
      commit.cutClient()
      await commit.deliver()
      relay.moveTo(copy)
      relay.cutAll()
      expect(await failure(moving.resume(result))).toMatchObject({ code: 'TXN_OUTCOME_UNKNOWN' })
      new ReplicaProcess(app)
      await expectSettled(app, [1, 2])
    },
  )

  test('D17: a dump presumes nothing, although it has the claim of a running transaction', {
    tags: ['pg-dump'],
  }, async () => {
    const programs = programOf('pg-dump')
    const { app, server } = await start(driver)
    const { txid, resume } = await new ReplicaProcess(app).stallAt('client.prepare.voted', booking(1))
    await app.flights.query('CREATE DATABASE staging')
    const staging = new Deployment(driver, server.url('staging'), app.hotelsUrl)
    if (isPostgres(driver)) {
      const input = execFileSync(join(programs, 'pg_dump'), [app.flightsUrl])
      execFileSync(join(programs, 'psql'), ['-X', '-v', 'ON_ERROR_STOP=1', staging.flightsUrl], { input })
    } else {
      for (const table of TABLES) {
        await app.flights.query(`CREATE TABLE staging.${table} LIKE ${table}`)
        for (const row of await app.flights.query(`SELECT * FROM ${table}`))
          await staging.flights.query(format('INSERT INTO ?? SET ?', [table, row]))
      }
    }
    await expectNoPresumption(new ReplicaProcess(staging, { synchronousFailover: true }), txid, 'otherHistory')
    await resume()
    await expectSettled(app, [1])
  })
})

describe('a standby', { tags: ['slow'] }, () => {
  test('D14: a commit row that the synchronous standby lacks is not acted on, although it is visible', async () => {
    const { app } = await start('pg')
    const standbys = async (names: string): Promise<void> => {
      await app.flights.query(`ALTER SYSTEM SET synchronous_standby_names = '${names}'`)
      await app.flights.query('SELECT pg_reload_conf()')
    }
    const waiting = `FROM pg_stat_activity WHERE wait_event = 'SyncRep'`
    const waits = async (): Promise<number> => (await app.flights.query(`SELECT 1 ${waiting}`)).length
    const dying = new ReplicaProcess(app)
    await dying.stallAt('client.prepare.voted', booking(1))
    await standbys('absent')
    // Commits wait once the checkpointer has read the setting.
    await app.flights.query('CHECKPOINT')
    await dying.resume(until('COMMIT waits for the standby', async () => (await waits()) === 1))
    await dying.process.kill()
    await app.flights.query(`SELECT pg_terminate_backend(pid) ${waiting}`)
    await expect.poll(async () => [await app.decisions(), await waits()]).toEqual([['commit'], 0])

    new ReplicaProcess(app, { synchronousFailover: true })
    await expect.poll(waits).toBeGreaterThan(0)
    expect(await app.prepared()).toBe(1)
    await standbys('')
    await expectSettled(app, [1])
  })

  test('D17: a read-only MariaDB decides nothing, even for a user who may write there', {
    tags: ['mariadb'],
  }, async () => {
    const { app, server } = await start('MariaDB')
    const txid = await new ReplicaProcess(app).dieAt('client.decision.heard', booking(1))
    const lagging = new Deployment('MariaDB', await copyOf(server, app.flightsUrl, 'promoted'), app.hotelsUrl)
    await lagging.flights.query('DELETE FROM concordat_decision')
    await lagging.flights.query('SET GLOBAL read_only = 1')
    const misled = new ReplicaProcess(lagging, { synchronousFailover: true })
    expect(await failure(misled.resolve())).toMatchObject({ message: expect.stringContaining('read-only') })
    const replica = new ReplicaProcess(app)
    // While its recovery locks the commit row, the outcome may be unknown.
    await expectSettled(app, [1])
    expect(await replica.outcome(txid)).toBe('committed')
  })
})
