// @module-tag slow
// @module-tag mariadb
// MariaDB ignores an XA COMMIT that arrives while the preparing session closes, and hides the branch until it restarts. A change of user
// takes only the first step of closing, so it keeps that window open.
import mysql2 from 'mysql2/promise'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { newIdentity } from '../../lab/contracts/resource.contract.ts'
import { silentLogger, systemClock } from '../../src/base/index.ts'
import { Concordat, Tenants } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { connect, Servers } from '../deciding-database/deployment.support.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const REPORT = /no longer lists cdt_.*Restart the database server/
const DAY_MS = 86_400_000

const problemsOf = async (concordat: Concordat) => (await concordat.resolve()).problems.map(({ message }) => message)

async function setUp() {
  const [server, preparing] = await Promise.all([servers.deciding('MariaDB'), servers.preparing()])
  const url = await servers.database('MariaDB', server)
  const flightsUrl = await servers.database('pg', preparing)
  const flights = connect('pg', flightsUrl, 'flights')
  const neighbourUrl = await servers.database('MariaDB', server)
  const warnings: string[] = []
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) }
  const observer = connect('MariaDB', url, 'observer')
  return {
    url,
    flightsUrl,
    neighbourUrl,
    flights,
    logger,
    warnings,
    /** Another database of the same server, with a witness table of its own. */
    neighbour: connect('MariaDB', neighbourUrl, 'hotels').resource,
    booked: async () => (await observer.query('SELECT id FROM bookings')).length,
    restart: () => server.kill().then(() => server.restart()),
  }
}

/** A database whose sessions begin to close just before phase two. The application then leaves that to recovery, or tries another session. */
function closing(url: string, name: string, then: 'recovery' | 'another session') {
  const pool = mysql2.createPool({ uri: url })
  onTestFinished(() => pool.end().catch(() => {}))
  const resource = mysql(pool, { name })
  const connections = new Map<string, mysql2.PoolConnection>()
  const [take, begin] = [pool.getConnection.bind(pool), resource.begin.bind(resource)]
  pool.getConnection = async () => {
    const connection = await take()
    connections.set(String(connection.threadId), connection)
    return connection
  }
  resource.begin = async (...args) => {
    const branch = await begin(...args)
    const commit = branch.commit.bind(branch)
    branch.commit = async () => {
      branch.commit = commit
      const { connection } = connections.get(branch.sessionId!)!
      await new Promise((resolve) => Object.getPrototypeOf(connection).changeUser.call(connection, {}, resolve))
      // The server's side stays open, and the application takes the session for lost.
      connection.destroy = () => {}
      const socket = Reflect.get(connection, 'stream')
      onTestFinished(socket.destroy.bind(socket))
      socket.destroy = () => {}
      connection.emit('error', new Error('the connection was lost'))
      return then === 'recovery' ? { kind: 'unknownGid' } : commit()
    }
    return branch
  }
  return resource
}

test.each(['a resource', 'a tenant'])(
  'a deciding database keeps the decision of a hidden branch in %s',
  async (kind) => {
    const { url, flights, neighbour, logger, warnings, booked, restart } = await setUp()
    const name = kind === 'a tenant' ? new URL(url).pathname.slice(1) : 'hotels'
    const hotels = closing(url, name, 'recovery')
    const start = (database: Resource<unknown>, aheadMs: number) => {
      const tenants = new Tenants({ open: () => database, close() {}, servers: [neighbour], connectionsMax: 40 })
      const resources = [kind === 'a tenant' ? tenants : database]
      const clock = { ...systemClock, wallMs: () => Date.now() + aheadMs }
      const options = { decideIn: [flights.resource], resources, create: true, logger, closeTimeoutMs: 1 }
      const concordat = new Concordat(options, undefined, { clock })
      onTestFinished(() => concordat.close())
      return { concordat, tenants }
    }
    const decisions = () => flights.query('SELECT FROM concordat_decision')
    const first = start(hotels, 0)
    await first.concordat.transaction(async () => {
      if (kind === 'a tenant') await first.tenants.get(name)
      await Promise.all([flights.book(1), hotels.query('INSERT INTO bookings (id) VALUES (1)')])
    })
    await expect.poll(() => first.concordat.resolve().then(() => neighbour.inDoubt.list())).toEqual([])
    if (kind === 'a resource') await expect.poll(() => warnings).toContainEqual(expect.stringMatching(REPORT))
    await first.concordat.close()
    expect(await booked()).toBe(0)

    const { concordat } = start(connect('MariaDB', url, name).resource, 2 * DAY_MS)
    await expect.poll(() => problemsOf(concordat)).toEqual([expect.stringMatching(REPORT)])
    expect(await decisions()).toHaveLength(1)
    await restart()
    await expect.poll(() => concordat.resolve().then(booked)).toBe(1)
    await expect.poll(() => concordat.resolve().then(decisions)).toEqual([])
    await expect.poll(() => problemsOf(concordat)).toEqual([])
  },
)

test.each(['recovery', 'another session'] as const)(
  'a coordinator keeps waiting for a branch that is hidden by a commit of %s',
  async (then) => {
    const { url, flights, neighbour, logger, warnings, booked, restart } = await setUp()
    const hotels = closing(url, 'hotels', then)
    // As in a fleet, the resolver reaches the server through another database.
    Object.assign(hotels, { inDoubt: neighbour.inDoubt })
    const resources = [flights.resource, hotels]
    const concordat = await Concordat.embedded({ data: testFolder(), resources, logger, closeTimeoutMs: 1 })
    onTestFinished(() => concordat.close())
    const booking = concordat.transaction(() =>
      Promise.all([flights.book(1), hotels.query('INSERT INTO bookings (id) VALUES (1)')]),
    )
    const reports = () => warnings.filter((message) => REPORT.test(message))
    await expect.poll(() => concordat.resolve().then(reports)).not.toEqual([])
    expect(await booked()).toBe(0)
    await expect.poll(() => problemsOf(concordat)).toEqual([expect.stringMatching(REPORT)])
    await restart()
    await expect.poll(() => concordat.resolve().then(booked)).toBe(1)
    await booking
    await expect.poll(() => problemsOf(concordat)).toEqual([])
  },
)

test('a fleet keeps waiting for a branch that is hidden by its own commit', async () => {
  const { url, flightsUrl, neighbourUrl, flights, logger, booked, restart } = await setUp()
  const resources = [
    { name: 'flights', kind: 'postgres' as const, url: flightsUrl },
    { name: 'hotels', kind: 'mysql' as const, url: neighbourUrl },
  ]
  const fleet = await Fleet.start({ size: 1, config: { resources } })
  const hotels = closing(url, 'hotels', 'recovery')
  const concordat = new Concordat({ coordinators: fleet.addresses, logger, closeTimeoutMs: 1 })
  onTestFinished(() => concordat.close())
  const booking = concordat.transaction(() =>
    Promise.all([flights.book(1), hotels.query('INSERT INTO bookings (id) VALUES (1)')]),
  )
  await expect.poll(() => problemsOf(concordat)).toEqual([expect.stringMatching(REPORT)])
  expect(await booked()).toBe(0)
  expect((await fleet.leader()).transactions.decided).toBe(1)
  await restart()
  await expect.poll(() => concordat.resolve().then(booked)).toBe(1)
  await booking
  await expect.poll(() => problemsOf(concordat)).toEqual([])
})

test('another session pauses before it ends a branch whose own session may be closing', async () => {
  const { url, booked } = await setUp()
  const pool = mysql2.createPool({ uri: url })
  onTestFinished(() => pool.end())
  const delays: number[] = []
  const after: typeof systemClock.after = (delayMs, callback) => {
    delays.push(delayMs)
    return systemClock.after(delayMs, callback)
  }
  const pauses = () => delays.splice(0).filter((delayMs) => delayMs === 100).length
  const hotels = mysql(pool, { name: 'hotels', clock: { ...systemClock, after } })
  const identity = newIdentity()
  const branch = await hotels.begin(identity)
  await branch.session.query('INSERT INTO bookings (id) VALUES (1)')
  await branch.prepare()
  for (const expected of [0, 1])
    expect([await hotels.inDoubt.commit(identity), pauses()]).toEqual([{ kind: 'busy' }, expected])
  await branch.handOver()
  await expect.poll(() => branch.commit()).toEqual({ kind: 'done' })
  expect(pauses()).toBeGreaterThan(0)
  expect(await booked()).toBe(1)
})
