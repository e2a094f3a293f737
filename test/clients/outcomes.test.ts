// @module-tag slow
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { CuttingProxy } from '../../lab/contracts/cutting-proxy.contract.ts'
import { VirtualClock } from '../../lab/support/base/virtual-clock.ts'
import { Concordat } from '../../src/client/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { claimedTxid, connect, Servers } from '../deciding-database/deployment.support.ts'
import { failure, testFolder } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const WAIT = { waitMs: 120_000 }

type Mode = 'a deciding database' | 'a fleet' | 'an embedded coordinator'

/** An application, and a way to get a process that knows nothing of its transactions. `hotels` is behind a proxy. */
async function deploy(mode: Mode) {
  const preparing = await servers.preparing()
  const [flightsUrl, hotelsUrl] = [await servers.database('pg', preparing), await servers.database('pg', preparing)]
  const proxy = await CuttingProxy.start(Number(new URL(hotelsUrl).port))
  onTestFinished(() => proxy.close())
  const flights = connect('pg', flightsUrl, 'flights')
  const hotels = connect('pg', Object.assign(new URL(hotelsUrl), { port: proxy.port }).href, 'hotels')
  const resources = [flights.resource, hotels.resource]
  const config = {
    resources: [flightsUrl, hotelsUrl].map((url, at) => ({
      name: resources[at]!.name,
      kind: 'postgres' as const,
      url,
    })),
  }
  const fleet = mode === 'a fleet' ? await Fleet.start({ size: 1, config }) : undefined
  const dataDir = testFolder()
  const start = async (): Promise<Concordat> => {
    const started =
      mode === 'an embedded coordinator'
        ? await Concordat.embedded({ data: dataDir, resources })
        : new Concordat(
            fleet ? { coordinators: fleet.addresses } : { decideIn: flights.resource, resources, create: true },
          )
    onTestFinished(() => started.close())
    return started
  }
  const concordat = await start()
  await concordat.transaction(() => Promise.all([flights.book(0), hotels.book(0)]))
  return { concordat, flights, hotels, proxy, restart: () => concordat.close().then(start) }
}

describe.each<Mode>(['a deciding database', 'a fleet', 'an embedded coordinator'])('with %s', (mode) => {
  test('P8: no process calls a transaction aborted that has committed in one database', async () => {
    const { concordat, flights, hotels, restart } = await deploy(mode)
    const txids: string[] = []
    for (const database of [flights, hotels])
      txids.push(await concordat.transaction(({ txid }) => database.book(1).then(() => txid)))
    for (const txid of txids) expect(await concordat.outcome(txid)).toBe('unknown')
    const other = await restart()
    for (const txid of txids) expect(await other.outcome(txid, { waitMs: 100 })).toBe('unknown')
  })

  test('a process knows its own aborts, and another one presumes them only if the caller says so', async () => {
    const { concordat, flights, hotels, restart } = await deploy(mode)
    const booking = concordat.transaction(async (tx) => {
      await Promise.all([flights.book(1), hotels.book(1)])
      tx.abort()
    })
    const { txid } = await failure<{ txid: string }>(booking)
    expect(await concordat.outcome(txid, { presumeAbort: 'never' })).toBe('aborted')
    const other = await restart()
    expect(await other.outcome(txid)).toBe('unknown')
    expect(await other.outcome(txid, { presumeAbort: 'always' })).toBe('aborted')
    expect(await other.outcome(txid, { presumeAbort: 'never' })).toBe('aborted')
  })

  test('P8: any process learns that a transaction has aborted whose process left a prepared branch', async () => {
    const { concordat, flights, hotels, restart } = await deploy(mode)
    const txid = await concordat.transaction(({ txid }) => flights.query('SELECT 1').then(() => txid))
    const gid = `cdt_${await concordat.cluster()}_${txid}_1`
    const other = await restart()
    await hotels.query(`BEGIN; INSERT INTO bookings (id) VALUES (1); PREPARE TRANSACTION '${gid}'`)
    expect(await other.outcome(txid, WAIT)).toBe('aborted')
  })

  test.each(['request', 'answer'] as const)(
    'a caller reads its own row although the %s of COMMIT PREPARED was lost',
    async (lost) => {
      const { concordat, flights, hotels, proxy } = await deploy(mode)
      proxy.cutAt('COMMIT PREPARED', lost)
      await concordat.transaction(() => Promise.all([flights.book(1), hotels.book(1)]))
      expect(await hotels.query('SELECT id FROM bookings WHERE id = 1')).toEqual([{ id: 1 }])
    },
  )
})

describe('on another replica', () => {
  test('outcome() waits for a running transaction, and does not abort it', async () => {
    const app = await servers.deployment('pg')
    const [{ concordat, flights, hotels }, other] = [app.replica(), app.replica().concordat]
    const { waiting } = await concordat.transaction(async ({ txid }) => {
      await Promise.all([flights.book(1), hotels.book(1)])
      expect(await other.outcome(txid)).toBe('unknown')
      return { waiting: other.outcome(txid, { ...WAIT, presumeAbort: 'never' }) }
    })
    expect(await waiting).toBe('committed')
  })

  test('outcome() aborts a prepared transaction at once, unless it must have no effect', async () => {
    const app = await servers.deployment('pg')
    const dead = app.replica()
    await dead.book(1)
    const txid = await claimedTxid(dead)
    await dead.concordat.close()
    await app.leavePrepared(txid, 2)
    // Its timers never fire, so its recovery does not come first.
    const { concordat } = app.replica({ clock: new VirtualClock() })
    expect(await concordat.outcome(txid, { presumeAbort: 'never' })).toBe('unknown')
    expect(await app.decisions()).toEqual(['commit'])
    expect(await concordat.outcome(txid)).toBe('aborted')
  })

  test('with waitMs, a database that is down makes the outcome unknown, and is no error', async () => {
    const app = await servers.deployment('pg')
    const txid = await app.replica().book(1)
    const [port] = await freePorts(1)
    const { concordat } = app.replica({ flightsUrl: Object.assign(new URL(app.flightsUrl), { port }).href })
    expect(await failure(concordat.outcome(txid, { timeoutMs: 100 }))).toMatchObject({
      code: 'COORDINATOR_UNAVAILABLE',
    })
    expect(await concordat.outcome(txid, { timeoutMs: 100, waitMs: 300 })).toBe('unknown')
  })
})
