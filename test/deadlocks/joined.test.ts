// @module-tag slow
import { json } from 'node:stream/consumers'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { Concordat, type Transaction } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { joiningOf, serve } from '../joining/joining.support.ts'
import { testPool } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { until } from '../support/waiting.support.ts'

// Applications and the services that they call wait for each other; nothing but a service's lock timeout ends a wait within a minute.

const NAMES = ['north', 'south'] as const
type Name = (typeof NAMES)[number]

/** A row to take in a database, or steps for the service beside it. `meet`: until the other transaction is there too. */
type Step =
  { readonly take: Name; readonly row: number } | { readonly call: Name; readonly steps: readonly Step[] } | 'meet'

const servers = new LocalServers()
const admins = new Map<Name, pg.Pool>()

beforeAll(async () => {
  for (const name of NAMES) {
    const admin = new pg.Pool({ connectionString: (await servers.startPostgres()).url() })
    admin.on('error', () => {})
    await admin.query('CREATE TABLE t (id int PRIMARY KEY, n int)')
    admins.set(name, admin)
  }
})
afterAll(async () => {
  await Promise.all([...admins.values()].map((admin) => admin.end()))
  await servers.close()
})

/** Coordinators that may ask both databases, and a service beside each. */
class World {
  readonly #fleet: Fleet
  readonly #urls = new Map<Name, string>()
  #met = 0
  #attempts = 0

  private constructor(fleet: Fleet) {
    this.#fleet = fleet
  }

  static async start(): Promise<World> {
    const resources = NAMES.map((name) => {
      return { name, kind: 'postgres' as const, url: admins.get(name)!.options.connectionString! }
    })
    const world = new World(await Fleet.start({ size: 1, config: { resources } }))
    for (const name of NAMES) world.#urls.set(name, await world.#serve())
    for (const admin of admins.values()) {
      await admin.query('TRUNCATE t')
      await admin.query('INSERT INTO t VALUES (1, 0), (2, 0)')
    }
    return world
  }

  /** Two applications deadlock. An attempt fails and leaves nothing behind, and then both commit. */
  async bothCommit(one: readonly Step[], other: readonly Step[]): Promise<void> {
    await Promise.all([this.#run(one), this.#run(other)])
    expect(this.#attempts).toBeGreaterThan(2)
    await until('every row is free', async () => {
      const waits = [...admins.values()].map((admin) => admin.query('SELECT n FROM t FOR UPDATE SKIP LOCKED'))
      return (await Promise.all(waits)).every(({ rows }) => rows.length === 2)
    })
    const sums = [...admins.values()].map((admin) => admin.query<{ n: string }>('SELECT sum(n) AS n FROM t'))
    const taken = (await Promise.all(sums)).reduce((sum, { rows }) => sum + Number(rows[0]?.n), 0)
    expect(taken).toBe(4)
  }

  #run(steps: readonly Step[]): Promise<void> {
    const concordat = new Concordat({ coordinators: this.#fleet.addresses, secret: SECRET, timeoutMs: 60_000 })
    onTestFinished(() => concordat.close())
    const databases = openDatabases()
    return concordat.transaction({ attempts: 20 }, (tx) => {
      this.#attempts += 1
      return this.#carryOut(tx, databases, steps)
    })
  }

  async #serve(): Promise<string> {
    const databases = openDatabases()
    const joins = await joiningOf(this.#fleet, { resources: [...databases.values()], lockTimeoutMs: 500 })
    return serve(
      joins.node(async (request, response) => {
        try {
          await this.#carryOut(joins.transaction(request)!, databases, (await json(request)) as Step[])
          response.end()
        } catch (error) {
          response.writeHead(500).end(String(error))
        }
      }),
    )
  }

  async #carryOut(tx: Transaction, databases: Databases, steps: readonly Step[]): Promise<void> {
    for (const step of steps) {
      if (step === 'meet') {
        this.#met += 1
        await until('both hold what the other one wants', () => this.#met >= 2)
      } else if ('take' in step) {
        const session = await tx.enlist(databases.get(step.take)!)
        await session.query('UPDATE t SET n = n + 1 WHERE id = $1', [step.row])
      } else {
        const request = { method: 'POST', body: JSON.stringify(step.steps) }
        const answer = await tx.fetch(this.#urls.get(step.call)!, request, { independent: true })
        if (!answer.ok) throw new Error(await answer.text())
      }
    }
  }
}

type Databases = ReadonlyMap<Name, Resource<pg.PoolClient>>

/** Both, over pools of one application or service. */
function openDatabases(): Databases {
  return new Map(
    [...admins].map(([name, { options }]) => {
      const pool = testPool({ connectionString: options.connectionString, max: 4 })
      return [name, postgres(pool, { name })]
    }),
  )
}

function take(name: Name, row = 1): Step {
  return { take: name, row }
}

function call(name: Name, ...steps: readonly Step[]): Step {
  return { call: name, steps }
}

describe('a lock timeout ends a deadlock of two callers, and both then commit', () => {
  const [near, far] = [take('north'), take('south')]

  test('when their services lock rows of two databases in opposite order', async () => {
    const world = await World.start()
    const [one, other] = [call('north', near), call('south', far)]
    await world.bothCommit([one, 'meet', other], [other, 'meet', one])
  })

  test('when one waits in its own database, and the other in a service', async () => {
    const world = await World.start()
    await world.bothCommit([near, 'meet', call('south', far)], [call('south', far), 'meet', near])
  })

  test('when one service locks rows of one database for them in opposite order', async () => {
    const world = await World.start()
    const [one, other] = [call('north', take('north', 1)), call('north', take('north', 2))]
    await world.bothCommit([one, 'meet', other], [other, 'meet', one])
  })

  test('when one waits for the very session in which the other waits', async () => {
    const world = await World.start()
    const [one, other] = [take('north', 1), take('north', 2)]
    await world.bothCommit([call('north', one), 'meet', call('north', other)], [call('north', other, 'meet', one)])
  })

  test('when the service that waits was called by another service', async () => {
    const world = await World.start()
    await world.bothCommit([far, 'meet', near], [call('north', near, 'meet', call('south', far))])
  })
})
