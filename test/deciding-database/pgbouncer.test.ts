import { afterAll, describe, expect, test } from 'vitest'
import { failure } from '../support/fixtures.support.ts'
import { startPgBouncer } from '../support/pgbouncer.support.ts'
import type { Statement } from './application.support.ts'
import { type Deployment, Servers } from './deployment.support.ts'
import { booking, ReplicaProcess } from './replica-process.support.ts'
import { ages, expectSettled, lockWaitsIn } from './scenes.support.ts'

const SERVER_CONNECTIONS = 3

const servers = new Servers()
afterAll(() => servers.close())

async function throughPgBouncer({ flightsUrl }: Deployment): Promise<{ readonly flights: string }> {
  return { flights: await startPgBouncer(flightsUrl, SERVER_CONNECTIONS) }
}

describe('PostgreSQL decides behind PgBouncer, with max_prepared_transactions = 0', {
  tags: ['slow', 'pgbouncer'],
}, () => {
  test('replicas share its connections, create the tables, commit, and delete old rows', async () => {
    const app = await servers.deployment('pg')
    expect(await app.flights.query('SHOW max_prepared_transactions')).toEqual([{ max_prepared_transactions: '0' }])
    const urls = await throughPgBouncer(app)
    const replicas = [1, 2].map(() => new ReplicaProcess(app, { urls, keepMs: 1_000 }))
    const ids = Array.from({ length: 40 }, (_, index) => index)
    const txids = await Promise.all(ids.map((id) => replicas[id % 2]!.book(id, { attempts: 10 })))
    const repeats = await Promise.all(
      replicas.map((replica) => replica.book(40, { attempts: 10, key: 'a', scope: 'test' })),
    )
    expect(repeats[0]).toBe(repeats[1])
    await expectSettled(app, [...ids, 40])
    await ages([...txids, ...repeats].toSorted().at(-1)!)
    await replicas[0]!.resolve()
    expect(await app.decisions()).not.toContain('commit')
    // On a busy machine a statement may wait so long that its replica warns of undetected deadlocks.
    expect(replicas.flatMap(({ warnings }) => warnings.filter((each) => !each.startsWith('deadlocks')))).toEqual([])
  })

  test.each([
    ['D2', 'client.prepare.voted', []],
    ['D3', 'client.decision.heard', [1]],
  ] as const)('%s: a replica is killed at %s, and the next one ends its branch', async (_row, point, ids) => {
    const app = await servers.deployment('pg')
    const urls = await throughPgBouncer(app)
    await new ReplicaProcess(app, { urls }).dieAt(point, booking(1))
    expect(await app.prepared()).toBe(1)
    new ReplicaProcess(app, { urls })
    await expectSettled(app, ids)
  })

  test('D5: the session of a stalled replica ends after its deadline', async () => {
    const app = await servers.deployment('pg')
    const urls = await throughPgBouncer(app)
    const slow = new ReplicaProcess(app, { urls })
    const { resume } = await slow.stallAt('database.one-phase.before-send', booking(1), { timeoutMs: 5_000 })
    await new ReplicaProcess(app, { urls }).book(1)
    expect(await failure(resume())).toMatchObject({ code: 'TXN_ABORTED', retryable: true })
    await expectSettled(app, [1])
  })

  test('with a settle pool, recovery works while waiting transactions hold all server connections', async () => {
    const app = await servers.deployment('pg')
    await app.hotels.query('INSERT INTO bookings VALUES (0, 0)')
    await app.flights.query('INSERT INTO bookings VALUES (0, 0)')
    const hot: Statement = ['hotels', 'UPDATE bookings SET guest = guest + 1 WHERE id = 0']
    const dying = new ReplicaProcess(app)
    await dying.stallAt('client.prepare.voted', [hot, ...booking(9)])
    const replica = new ReplicaProcess(app, {
      urls: await throughPgBouncer(app),
      settle: { flights: app.flightsUrl },
      max: 10,
    })
    const ids = [1, 2, 3, 4, 5]
    const results = ids.map((id) => replica.transaction([...booking(id), hot], { attempts: 10 }))
    await expect.poll(() => lockWaitsIn(app.hotels)).toBe(SERVER_CONNECTIONS)
    await dying.process.kill()
    await Promise.all(results)
    await expectSettled(app, [0, ...ids])
  })
})
