// Counts the sequential round trips of a transfer that updates both databases concurrently and uses a fleet. A proxy adds a fixed, large delay
// to the application's connections, and the median latency is divided by that delay. The fractional part is processing time.
//
// With postgres.js, BEGIN takes a round trip of its own, because the first statement would commit by itself if a BEGIN sent with it failed.
// Traffic between the coordinators is not delayed, so the round trip that replicates the decision is not counted.

import { parseAddress } from '../src/base/index.ts'
import { openAccounts } from './lib/accounts.ts'
import { DelayedServer } from './lib/delay.ts'
import { startLoad } from './lib/load.ts'
import { progress, type Report, report, table } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { resolving, startFleet, startTwoPostgres } from './lib/servers.ts'
import { median } from './lib/statistics.ts'
import type * as transferLoad from './transfer-load.ts'
import type { Driver, Way } from './transfer-load.ts'

/** Much longer than what the machines do meanwhile, even busy ones. */
const ROUND_TRIP_MS = 100
const DRIVERS: readonly Driver[] = ['pg', 'postgres']
const TITLES: Readonly<Record<Way, string>> = { concordat: 'Concordat', handWritten: 'hand-written' }

/**
 * How many network round trips a transfer waits for, one after the other. The way from the application to the databases and coordinators
 * is slow, so the time of a transfer counts them, however busy the machine is.
 */
export async function benchRoundTrips(run: Run): Promise<Report> {
  progress('round-trips: starting two PostgreSQL servers and three coordinators, all behind slow connections')
  const slow = async (address: string): Promise<string> => {
    const relay = await DelayedServer.start(parseAddress(address)!, ROUND_TRIP_MS)
    run.defer(() => relay.stop())
    return `127.0.0.1:${relay.port}`
  }
  const direct = (await startTwoPostgres(run, 4)).map((server) => server.url())
  const urls: string[] = []
  for (const each of direct) {
    await openAccounts(each, 1)
    const url = new URL(each)
    url.host = await slow(url.host)
    urls.push(url.href)
  }
  const fleet = await startFleet(run, resolving(direct))
  // Only the leader: an application asks the others for its address, and would go past the relay.
  const coordinators = [await slow(fleet.addresses[(await fleet.led()).node - 1]!)]
  const figures: { driver: Driver; way: Way; roundTrips: number }[] = []
  for (const driver of DRIVERS) {
    const options = { coordinators, urls, driver, sessions: 1, directory: run.directory }
    const load = await startLoad<typeof transferLoad>(run, 'transfer-load.ts', options)
    for (const way of ['concordat', 'handWritten'] as const) {
      progress(`round-trips: ${TITLES[way]} with ${driver}`)
      // The first ones open sessions and learn about the servers.
      await load.run(way, 1, 3)
      const { latencies } = await load.run(way, 1, Math.max(5, run.seconds))
      figures.push({ driver, way, roundTrips: median(latencies).value / ROUND_TRIP_MS })
    }
    await load.close()
  }

  const of = (driver: Driver, way: Way): number =>
    figures.find((each) => each.driver === driver && each.way === way)!.roundTrips
  const rows = DRIVERS.map((driver) => [
    driver,
    of(driver, 'concordat').toFixed(1),
    of(driver, 'handWritten').toFixed(1),
  ])
  return report({ figures }, table(['driver', 'round trips, Concordat', 'round trips, hand-written'], rows))
}
