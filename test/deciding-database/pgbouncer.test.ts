import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { programOf } from '../../scripts/lib/needs.mjs'
import { DatabaseProcess } from '../../src/demo/local-databases/database-process.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { workspace } from '../../src/demo/local-databases/workspace.ts'
import { failure } from '../support/fixtures.support.ts'
import type { Statement } from './application.support.ts'
import { type Deployment, Servers } from './deployment.support.ts'
import { booking, ReplicaProcess } from './replica-process.support.ts'
import { ages, expectSettled, lockWaitsIn } from './scenes.support.ts'

const SERVER_CONNECTIONS = 3

const servers = new Servers()
afterAll(() => servers.close())

/** Starts PgBouncer in transaction mode before the deciding database. Each transaction gets the next server connection. */
async function throughPgBouncer({ flightsUrl }: Deployment): Promise<{ readonly flights: string }> {
  const [url, folder, [port]] = [new URL(flightsUrl), workspace().folder(), await freePorts(1)]
  const configuration = `[databases]
${url.pathname.slice(1)} = host=127.0.0.1 port=${url.port} user=postgres
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = any
pool_mode = transaction
default_pool_size = ${SERVER_CONNECTIONS}
server_round_robin = 1
query_wait_timeout = 0
`
  writeFileSync(join(folder, 'pgbouncer.ini'), configuration, { mode: 0o644 })
  const pooler = await DatabaseProcess.start({
    program: programOf('pgbouncer'),
    args: ['pgbouncer.ini'],
    folder,
    readyText: 'process up',
    stopSignal: 'SIGTERM',
    orphanSignal: 'KILL',
  })
  onTestFinished(() => pooler.kill())
  url.port = String(port)
  return { flights: url.href }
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
    const repeats = await Promise.all(replicas.map((replica) => replica.book(40, { attempts: 10, key: 'a' })))
    expect(repeats[0]).toBe(repeats[1])
    await expectSettled(app, [...ids, 40])
    await ages([...txids, ...repeats].toSorted().at(-1)!)
    await replicas[0]!.resolve()
    expect(await app.decisions()).not.toContain('commit')
    expect(replicas.flatMap(({ warnings }) => warnings)).toEqual([])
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
