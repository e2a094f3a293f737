// @module-tag slow
// A waiting statement must start a scan by itself, so these replicas have no periodic ones.
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { describeEach, needsOf } from '../../lab/support/base/tags.ts'
import { type BranchId, type Clock, type IssuerId, issueTxid, systemClock } from '../../src/base/index.ts'
import { Concordat, DECIDING_CLUSTER, Decisions } from '../../src/client/index.ts'
import { PoolWatch } from '../../src/databases/sql/index.ts'
import { connect, isPostgres, Servers } from './deployment.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const never = { timer: undefined }

describeEach(['pg', 'postgres.js', 'MariaDB'] as const, (driver) => needsOf(driver))('%s prepares', (driver) => {
  test.each(['a transaction', 'a plain query'])('%s that waits for an abandoned branch frees it', async (how) => {
    const flights = connect('pg', await servers.database('pg', await servers.deciding('pg')), 'flights')
    const url = await servers.database(
      driver,
      await (isPostgres(driver) ? servers.preparing() : servers.deciding(driver)),
    )
    const [hotels, dead] = [connect(driver, url, 'hotels'), connect(isPostgres(driver) ? 'pg' : driver, url, 'hotels')]
    const issuer = (Date.now() % 2 ** 32) as IssuerId
    const txid = issueTxid(Date.now(), issuer, 0)
    const store = flights.resource.decisionStore!({ table: 'concordat_decision', create: true })
    await new Decisions(store, false).claim({ issuer, fromMs: 0, beforeMs: Date.now() + 1 }, ['hotels'], () => true)
    const branch = await dead.resource.begin({ cluster: DECIDING_CLUSTER, txid, branch: 1 as BranchId })
    await (branch.session as Pick<typeof dead, 'query'>).query('INSERT INTO bookings (id) VALUES (1)')
    await branch.prepare()
    await branch.handOver()

    // The periodic timer is the first one. While its due time is in the past, no other replaces it.
    let timers = 0
    const clock: Clock = { ...systemClock, after: (ms, task) => (timers++ === 0 ? never : systemClock.after(ms, task)) }
    const options = { decideIn: flights.resource, resources: [hotels.resource], deadlockDetection: false }
    const concordat = new Concordat(options, undefined, { clock })
    onTestFinished(() => concordat.close())
    await (how === 'a transaction' ? concordat.transaction(() => hotels.book(1)) : hotels.book(1))
    expect(await hotels.resource.inDoubt.list()).toEqual([])
  })

  test('plain queries that have succeeded or failed are not taken for waiting ones', async () => {
    const url = await servers.database(
      driver,
      await (isPostgres(driver) ? servers.preparing() : servers.deciding(driver)),
    )
    const hotels = connect(driver, url, 'hotels')
    const { statements } = PoolWatch.of(hotels.resource)!
    const begin = statements.begin.bind(statements)
    const counts = { begun: 0, ended: 0 }
    statements.begin = () => {
      const end = begin()!
      counts.begun += 1
      return () => {
        counts.ended += 1
        end()
      }
    }
    onTestFinished(statements.observe(() => {}))
    await hotels.book(1)
    await expect(hotels.book(1)).rejects.toThrow(/duplicate/i)
    await hotels.query('SELECT 1')
    await expect.poll(() => counts).toEqual({ begun: 3, ended: 3 })
  })
})
