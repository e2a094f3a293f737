// The previous release holds a call's branches until the coordinators ask for its vote. This one prepares them before it responds.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { previousReleaseFolder } from '../../scripts/lib/releases.ts'
import { Concordat, type Transaction } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { type Deciding, joiningOf, LoneCoordinator, Places, serve } from '../joining/joining.support.ts'
import { testPool } from '../support/fixtures.support.ts'
import { Bookings } from './bookings.support.ts'
import { MixedFleet } from './mixed-fleet.support.ts'
import type { Release } from './releases.support.ts'

const load = (name: string) => import(pathToFileURL(join(previousReleaseFolder, `dist/exports/${name}.js`)).href)

async function callerOf(release: Release, { addresses: coordinators }: Deciding): Promise<Concordat> {
  const concordat: Concordat =
    release === 'current'
      ? new Concordat({ coordinators, secret: SECRET })
      : new (await load('concordat')).Concordat({ coordinators })
  onTestFinished(() => concordat.close())
  return concordat
}

/** A service whose handler runs `sql`. */
async function serviceOf(release: Release, fleet: Deciding, name: string, connectionString: string, sql: string) {
  const wrap: typeof postgres = release === 'current' ? postgres : (await load('postgres')).postgres
  const database = wrap(testPool({ connectionString }), { name })
  const resources = [database]
  const joins: Awaited<ReturnType<typeof joiningOf>> =
    release === 'current'
      ? await joiningOf(fleet, { resources })
      : await (await load('joining')).joining({ coordinators: fleet.addresses, cluster: fleet.cluster, resources })
  onTestFinished(() => joins.close())
  const handler = vi.fn(() => database.query(sql))
  const url = await serve(joins.node((_, response) => handler().then(() => response.end())))
  return { handler, call: async (tx: Transaction) => (await tx.fetch(url)).text() }
}

describe('with coordinators of this release', { tags: ['slow', 'previous-release'] }, () => {
  let places: Places
  let fleet: LoneCoordinator
  beforeAll(async () => {
    places = await Places.start()
    fleet = await LoneCoordinator.start(places)
  })
  afterAll(async () => {
    await fleet.stop()
    await places.close()
  })
  const stockOf = (release: Release) =>
    serviceOf(release, fleet, 'stock', places.stockUrl, "insert into entries values ('service')")

  test.for([
    ['previous', 'current'],
    ['current', 'previous'],
  ] as const)('a call from the %s release to the %s one is refused before its handler runs', async ([from, to]) => {
    const [caller, { handler, call }] = [await callerOf(from, fleet), await stockOf(to)]
    let body = ''
    const work = caller.transaction(async (tx) => {
      body = await call(tx)
    })
    await expect(work).rejects.toMatchObject({ code: 'TXN_ABORTED', reason: 'callFailed' })
    expect(JSON.parse(body)).toMatchObject({ code: 'JOIN_BAD_HEADER' })
    expect(handler).not.toHaveBeenCalled()
  })

  test('a caller and a service of the previous release roll back and commit together', async () => {
    const [caller, { call }] = [await callerOf('previous', fleet), await stockOf('previous')]
    const own = (await load('postgres')).postgres(places.stockPool, { name: 'stock' })
    const order = (tx: Transaction) => own.query("insert into entries values ('caller')").then(() => call(tx))
    await expect(caller.transaction((tx) => order(tx).then(() => Promise.reject('no money')))).rejects.toBe('no money')
    await places.quiet()
    expect(await places.entries()).toEqual([])
    await caller.transaction(order)
    await places.quiet()
    expect(await places.entries()).toEqual(['caller', 'service'])
  })
})

test('a service of this release prepares nothing under coordinators of the previous one', {
  tags: ['slow', 'mariadb', 'previous-release'],
}, async () => {
  const bookings = await Bookings.start()
  const previous = await MixedFleet.start('previous', bookings)
  const fleet = { addresses: previous.addresses, cluster: 'upgrade' }
  const sql = "insert into bookings values ('service')"
  const { call } = await serviceOf('current', fleet, 'flights', bookings.urls.flights, sql)
  const work = (await callerOf('current', fleet)).transaction(async (tx) => {
    await call(tx).finally(async () => expect(await bookings.isPrepared(tx.txid)).toBe(false))
  })
  await expect(work).rejects.toMatchObject({
    retryable: false,
    message: expect.stringContaining('the coordinators must be upgraded first'),
  })
  expect(await bookings.databasesWith('service')).toEqual([])
  expect(previous.errors()).toEqual([])
})
