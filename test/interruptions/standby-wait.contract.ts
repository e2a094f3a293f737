import { expect, onTestFinished, test } from 'vitest'
import { CONTRACT_CLUSTER, newIdentity } from '../../lab/contracts/resource.contract.ts'
import { VirtualClock } from '../../lab/support/base/virtual-clock.ts'
import { type Gid, systemClock } from '../../src/base/index.ts'
import { LocalDatabase, postgresLocalDriver } from '../../src/databases/local/index.ts'
import { failure, testPool } from '../support/fixtures.support.ts'
import { startPgBouncer } from '../support/pgbouncer.support.ts'
import {
  connect,
  type Database,
  type Driver,
  eachOf,
  POSTGRES_DRIVERS,
  type Servers,
  type Shop,
} from './drivers.support.ts'

const INSERT = 'INSERT INTO seats VALUES ($1, 0)'

/** A synchronous standby that is configured, and never answers. */
function standbyOf({ admin }: Shop) {
  const waits = () =>
    admin.query(
      "SELECT pid, query, query_start::text AS since FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND datname = current_database()",
    )
  const configure = async (names: string): Promise<void> => {
    await admin.query(`ALTER SYSTEM SET synchronous_standby_names = '${names}'`)
    await admin.query('SELECT pg_reload_conf()')
  }
  const seen = new Set<unknown>()
  /** Waits for a wait that has not been returned before. Fails if `work` ends first. */
  const next = async (work: Promise<unknown>) => {
    let result: unknown
    Promise.allSettled([work]).then(([settled]) => (result = settled))
    let found: Record<string, unknown> | undefined
    const look = async (): Promise<unknown> => {
      found = (await waits()).find(({ since }) => !seen.has(since))
      return found ?? result
    }
    await expect.poll(look, { interval: 10 }).toBeDefined()
    expect(result, 'it must still wait for the standby').toBeUndefined()
    seen.add(found!.since)
    return {
      query: found!.query,
      signal: (how: 'cancel' | 'terminate') => admin.query(`SELECT pg_${how}_backend(${found!.pid})`),
    }
  }
  onTestFinished(() => configure(''))
  return {
    next,
    waits,
    arrive: () => configure(''),
    async leave(): Promise<void> {
      await configure('standby')
      // The setting takes effect a moment later.
      for (;;) {
        const write = admin.query('UPDATE seats SET n = n + 1 WHERE id = 0')
        const wait = await next(write).catch(() => undefined)
        if (wait !== undefined) return void (await Promise.all([wait.signal('cancel'), write]))
      }
    },
  }
}

async function written({ resource, send }: Database, identity = newIdentity()) {
  const branch = await resource.begin(identity, { mayDeferBegin: true })
  await send(branch, INSERT, 1)
  return branch
}

async function storeOf({ resource }: Database) {
  const store = resource.decisionStore!({ table: 'decisions', create: true })
  return { store, server: (await store.transact((tables) => tables.state())).server }
}

/** Each calls `leave` before the command that must be durable, and resolves only if that has succeeded. */
const COMMANDS: Readonly<
  Record<string, (database: Database, leave: () => Promise<void>) => Promise<() => Promise<unknown>>>
> = {
  async COMMIT(database, leave) {
    const branch = await written(database)
    await leave()
    return () => branch.commitOnePhase()
  },
  async 'COMMIT with a commit row'(database, leave) {
    const { store, server } = await storeOf(database)
    const identity = newIdentity()
    const branch = await written(database, identity)
    await leave()
    const row = { txid: identity.txid, others: [], server, idleMsMax: 600_000 }
    if (store.deferCommitRow?.(branch as never, row) === undefined) await store.insertCommitRow(branch as never, row)
    return () => branch.commitOnePhase()
  },
  async 'PREPARE TRANSACTION'(database, leave) {
    const branch = await written(database)
    await leave()
    onTestFinished(() => branch.handOver())
    return async () => expect(await branch.prepare()).toMatchObject({ kind: 'commit' })
  },
  async 'COMMIT PREPARED by a resolver'(database, leave) {
    const identity = newIdentity()
    const branch = await written(database, identity)
    await branch.prepare()
    await branch.handOver()
    await leave()
    return async () => expect(await database.resource.inDoubt.commit(identity)).toEqual({ kind: 'done' })
  },
  async 'an inquiry'(database, leave) {
    const { store } = await storeOf(database)
    await leave()
    return () => store.transact((tables) => tables.lock(newIdentity().txid))
  },
}

async function shopAt(servers: Servers, driver: Driver, level: string) {
  const shop = await servers.shop(driver)
  await shop.admin.query(`ALTER DATABASE ${new URL(shop.url).pathname.slice(1)} SET client_min_messages = ${level}`)
  return shop
}

export function standbyWaitContract(servers: Servers): void {
  eachOf(POSTGRES_DRIVERS)('%s', (driver) => {
    // pg-native hides warnings at every level.
    const levels = driver === 'pg.native' ? ['notice'] : ['notice', 'error']
    const cases = Object.keys(COMMANDS).flatMap((name) => levels.map((level) => [name, level] as const))

    test.each(cases)(
      'P3: after a cancelled wait, %s succeeds only when a later write has waited (client_min_messages = %s)',
      async (name, level) => {
        const shop = await shopAt(servers, driver, level)
        const database = connect(driver, shop.url)
        const standby = standbyOf(shop)
        const command = (await COMMANDS[name]!(database, standby.leave))()
        await (await standby.next(command)).signal('cancel')
        const write = await standby.next(command)
        // pg-native hides warnings, so it can only guess from the duration that a second wait was cancelled.
        if (driver === 'pg.native')
          await expect
            .poll(() =>
              shop.admin.query(
                "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND now() - query_start > '1 s'",
              ),
            )
            .toHaveLength(1)
        await write.signal('cancel')
        await standby.next(command)
        await standby.arrive()
        await command
      },
    )

    test.each(['notice', 'error'])(
      'the same holds for COMMIT PREPARED in the branch’s own session (client_min_messages = %s)',
      async (level) => {
        const shop = await shopAt(servers, driver, level)
        const database = connect(driver, shop.url)
        const standby = standbyOf(shop)
        const branch = await written(database)
        await standby.leave()
        const voting = branch.prepare()
        await standby.next(voting)
        await standby.arrive()
        await voting
        await standby.leave()
        const committing = branch.commit()
        await (await standby.next(committing)).signal('cancel')
        await standby.next(committing)
        await standby.arrive()
        expect(await committing).toEqual({ kind: 'done' })
      },
    )

    test('a branch whose session ended while it waited is found prepared or committed only when the standby has that', async () => {
      const shop = await servers.shop(driver)
      const database = connect(driver, shop.url)
      const { inDoubt } = connect('pg', shop.url, { max: 3 }).resource
      const standby = standbyOf(shop)
      const identity = newIdentity()
      const branch = await written(database, identity)
      await standby.leave()
      const voting = branch.prepare()
      await (await standby.next(voting)).signal('terminate')
      await standby.next(voting)
      const finding = inDoubt.find!(identity)
      await standby.next(finding)
      await standby.arrive()
      expect(await voting).toMatchObject({ kind: 'commit' })
      const token = (await finding)?.evidence

      await standby.leave()
      const committing = failure(branch.commit())
      await (await standby.next(committing)).signal('terminate')
      expect(await committing).toMatchObject({ code: 'RESOURCE_UNAVAILABLE' })
      const proving = inDoubt.evidence(identity, token)
      await standby.next(proving)
      const listing = inDoubt.listOnPrimary!(CONTRACT_CLUSTER, { isDurable: true })
      await standby.next(listing)
      await standby.arrive()
      expect([await proving, await listing]).toEqual(['committed', []])
    })

    test('a cancelled wait is no success if the standby was configured just after the last probe', async () => {
      const shop = await servers.shop(driver)
      const database = connect(driver, shop.url, { clock: new VirtualClock() })
      const standby = standbyOf(shop)
      await (await database.resource.begin(newIdentity())).commitOnePhase()
      const branch = await written(database)
      await standby.leave()
      const committing = failure(branch.commitOnePhase())
      await (await standby.next(committing)).signal('cancel')
      // pg-native probes every time.
      if (driver === 'pg.native') await (await standby.next(committing)).signal('terminate')
      expect(await committing).toMatchObject({ code: 'BRANCH_OUTCOME_UNKNOWN' })
    })

    test('a COMMIT that is given up is unknown, and its work stays invisible until the standby has it', async () => {
      const shop = await servers.shop(driver)
      const clock = new VirtualClock()
      const database = connect(driver, shop.url, {
        clock,
        max: 1,
        own: driver === 'postgres.js' ? { cancel_timeout: 0.2 } : {},
      })
      const standby = standbyOf(shop)
      const branch = await written(database)
      await standby.leave()
      const committing = failure(branch.commitOnePhase(1))
      await standby.next(committing)
      clock.fireNext()
      expect(await committing).toMatchObject({ code: 'BRANCH_OUTCOME_UNKNOWN' })
      // The pool replaces the session only after any cancel request.
      await database.query('SELECT 1')
      expect([await shop.ids(), (await standby.waits()).length]).toEqual([[], 1])
    })

    test('behind PgBouncer too, a later write must wait, and its failure leaves the outcome unknown', {
      tags: ['pgbouncer'],
    }, async () => {
      const shop = await servers.shop(driver)
      const own = driver === 'postgres.js' ? { prepare: false } : {}
      const database = connect(driver, await startPgBouncer(shop.url, 2), { own })
      const standby = standbyOf(shop)
      const branch = await written(database)
      await standby.leave()
      const committing = failure(branch.commitOnePhase())
      await (await standby.next(committing)).signal('cancel')
      await (await standby.next(committing)).signal('terminate')
      expect(await committing).toMatchObject({ code: 'BRANCH_OUTCOME_UNKNOWN' })
    })
  })

  test('a service’s vote in its journal waits for the standby too', async () => {
    const shop = await servers.shop('pg')
    const journal = new LocalDatabase(
      'journal',
      postgresLocalDriver(testPool({ connectionString: shop.url })),
      systemClock,
    )
    const standby = standbyOf(shop)
    await standby.leave()
    const voting = journal.transact('vote' as Gid, 600_000, async () => ({
      kind: 'commit',
      last: INSERT.replace('$1', '1'),
      value: 1,
    }))
    await (await standby.next(voting)).signal('cancel')
    await standby.next(voting)
    await standby.arrive()
    expect(await voting).toBe(1)
  })
}
