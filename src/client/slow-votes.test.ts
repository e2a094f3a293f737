// @module-tag slow
import pg from 'pg'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { MemoryDisk } from '../../lab/fakes/memory-disk.ts'
import { describeEach } from '../../lab/support/base/tags.ts'
import { book, Trips } from '../../lab/support/client/trips.ts'
import { type NodeId, parseClusterId, silentLogger, systemClock } from '../base/index.ts'
import { Replica } from '../consensus/replica/index.ts'
import { Coordinator, localClient, remoteDatabase } from '../coordinator/commit/index.ts'
import { Resolver } from '../coordinator/resolver/index.ts'
import type { CoordinatorClient } from '../protocol/index.ts'
import { Concordat } from './index.ts'

// A live client against an impatient resolver, over real databases: the resolver may win, but never by halves.

// A client reports a running transaction after 100 to 200 ms.
const GRACE_MS = 500
const clusterId = parseClusterId('slow')

let trips: Trips
let coordinator: Coordinator
let resolver: Resolver
let coordinators: CoordinatorClient

beforeAll(async () => {
  trips = await Trips.start()
  await makeSlowTable()
  const nodeId = 1 as NodeId
  const log = await Replica.open({
    nodeId,
    clusterId,
    members: [{ nodeId, host: '127.0.0.1', port: 7001 }],
    directory: '/log',
    disk: new MemoryDisk(),
    clock: systemClock,
    seed: 1,
    logger: silentLogger,
    onFatal: (error) => {
      throw error
    },
  })
  const parts = { clusterId, clock: systemClock, seed: 1 }
  coordinator = new Coordinator({ ...parts, log })
  const databases = [trips.flights, trips.payments, ...(trips.hotels === undefined ? [] : [trips.hotels])]
  const participants = databases.map(remoteDatabase)
  resolver = new Resolver({ ...parts, coordinator, participants, options: { scanMs: 50, graceMs: GRACE_MS } })
  await coordinator.start()
  resolver.start()
  coordinators = localClient(coordinator, systemClock)
})
afterAll(async () => {
  await resolver?.close()
  await coordinator?.close()
  await trips?.close()
})

/** A row in `slow` makes its PREPARE last: deferred triggers run then. */
async function makeSlowTable(): Promise<void> {
  const admin = new pg.Client(trips.server.url('payments'))
  await admin.connect()
  await admin.query(`
    CREATE TABLE slow (who text);
    CREATE FUNCTION nap() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1.5); RETURN NULL; END';
    CREATE CONSTRAINT TRIGGER nap AFTER INSERT ON slow DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION nap()`)
  await admin.end()
}

/** Answers the commit request only after `delayMs`, as a coordinator does whose answer is late. */
function late(delayMs: number): CoordinatorClient {
  const commit: CoordinatorClient['commit'] = async (request) => {
    const reply = await coordinators.commit(request)
    await new Promise((resolve) => setTimeout(resolve, delayMs))
    return reply
  }
  return { ...coordinators, commit, close: async () => {} }
}

describeEach([{ withHotels: false }, { withHotels: true }], ({ withHotels }) => (withHotels ? ['mariadb'] : []))(
  'with MariaDB: $withHotels',
  ({ withHotels }) => {
    test('a transaction commits although one of its PREPAREs outlasts the grace time: its application lives', async () => {
      const concordat = Concordat.over({ ...coordinators, close: async () => {} })
      const who = `slow-${withHotels}`
      const work = concordat.transaction(async (tx) => {
        await book(await tx.enlist(trips.flights), who)
        await (await tx.enlist(trips.payments)).query('INSERT INTO slow VALUES ($1)', [who])
        if (withHotels) await (await tx.enlist(trips.hotels!)).query('INSERT INTO bookings VALUES (?)', [who])
      })
      await work
      expect(await trips.bookings(who)).toEqual([1, 0])
      if (withHotels) expect(await trips.nights(who)).toBe(1)
      await expect.poll(() => trips.prepared()).toBe(0)
      expect(coordinator.status().heuristicCount).toBe(0)
      await concordat.close()
    })

    test('P1: a resolver that finishes the branches before their client does is proven right by evidence', async () => {
      const concordat = Concordat.over(late(3 * GRACE_MS))
      const who = `late-${withHotels}`
      const txid = await concordat.transaction(async (tx) => {
        await book(await tx.enlist(trips.flights), who)
        await book(await tx.enlist(trips.payments), who)
        if (withHotels) await (await tx.enlist(trips.hotels!)).query('INSERT INTO bookings VALUES (?)', [who])
        return tx.txid
      })
      await concordat.close()
      expect(await trips.bookings(who)).toEqual([1, 1])
      if (withHotels) expect(await trips.nights(who)).toBe(1)
      expect(await trips.prepared()).toBe(0)
      await expect.poll(() => coordinator.transaction(txid)?.state).toBe('completed')
      expect(coordinator.status().heuristicCount).toBe(0)
    })
  },
)
