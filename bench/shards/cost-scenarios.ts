import { root } from '../lib/built.ts'
import { DelayedServer } from '../lib/delay.ts'
import { startLoad } from '../lib/load.ts'
import { progress } from '../lib/report.ts'
import { LONG_WAIT_FLAGS } from '../lib/run.ts'
import { inTurns } from '../lib/samples.ts'
import { median, medianRatio, sum } from '../lib/statistics.ts'
import type { ApplicationOptions } from './application.ts'
import type * as costLoad from './cost-load.ts'
import type { Deployment } from './deployment.ts'
import type { Server } from './server.ts'
import { countAll, withPort } from './statements.ts'

const CALLERS = [32, 8, 1]
const ROUND_SECONDS = 0.2
const ROUNDS_MIN = 6
/** Long beside the work of a transfer, and short enough that its commit row still travels with its COMMIT. */
const ROUND_TRIP_MS = 40

function start({ run }: Deployment, urls: ApplicationOptions['urls'], decideIn: ApplicationOptions['decideIn']) {
  const options = { folder: root, urls, decideIn, poolSize: CALLERS[0]! + 1 }
  return startLoad<typeof costLoad>(run, 'shards/cost-load.ts', options, LONG_WAIT_FLAGS)
}

/** `decideIn: from` and `decideIn: [from, to]` take turns on the same servers. @param seconds for each figure */
export async function compareWithSingle(deployment: Deployment, from: Server, to: Server, seconds: number) {
  const names = [from.name, to.name] as const
  const startBoth = async (fromUrl: string, toUrl: string) => {
    const urls = { [from.name]: fromUrl, [to.name]: toUrl }
    return [await start(deployment, urls, from.name), await start(deployment, urls, names)] as const
  }
  const loads = await startBoth(from.url, to.url)
  await inTurns(loads, 2, (load) => load.rate(...names, CALLERS[0]!, seconds / 2))
  const rounds = Math.max(ROUNDS_MIN, Math.round(seconds / ROUND_SECONDS))
  const rates = []
  for (const callers of CALLERS) {
    progress(`${names.join(' to ')}: ${rounds} rounds at a concurrency of ${callers}`)
    const [single, list] = await inTurns(loads, rounds, (load) => load.rate(...names, callers, seconds / rounds))
    rates.unshift({ callers, single: median(single).value, list: median(list).value, ratio: medianRatio(list, single) })
  }
  await Promise.all(loads.map((load) => load.stop()))

  const delayed = async ({ local, url }: Server): Promise<string> => {
    const relay = await DelayedServer.start(local, ROUND_TRIP_MS)
    deployment.run.defer(() => relay.stop())
    return withPort(url, relay.port)
  }
  const distant = await startBoth(await delayed(from), await delayed(to))
  const [single, list] = await inTurns(distant, 1, async (load) => {
    // The first ones open sessions and learn about the servers.
    await load.latencies(...names, 1.5)
    return median(await load.latencies(...names, 2)).value / ROUND_TRIP_MS
  })
  await Promise.all(distant.map((load) => load.stop()))
  return { rates, roundTrips: { single: single[0]!, list: list[0]! } }
}

/**
 * Counts the statements of transfers between random pairs of the first `shards` servers, one at a time.
 *
 * @param decideIn default: all of these shards
 * @returns the fewest that a transfer needed, and the mean, which includes claims and the scans of recovery
 */
export async function statementsPerTransfer(
  deployment: Deployment,
  shards: number,
  transfers: number,
  decideIn?: string,
) {
  const { run, prng } = deployment
  const names = deployment.shards.slice(0, shards)
  const statements = await countAll(run, deployment.servers.slice(0, shards))
  const load = await start(deployment, statements.urls, decideIn ?? names)
  for (const [at, name] of names.entries()) await load.transfer(name, names[(at + 1) % shards]!, 0)
  const counts: Record<'participants' | 'others', number>[] = []
  const all = await statements.during(async () => {
    while (counts.length < transfers) {
      const from = decideIn ?? prng.pick(names)
      const to = prng.pick(names.filter((name) => name !== from))
      const each = await statements.during(() => load.transfer(from, to, 0))
      const participants = each[names.indexOf(from)]! + each[names.indexOf(to)]!
      counts.push({ participants, others: sum(each) - participants })
    }
  })
  await load.stop()
  const fewest = (key: keyof (typeof counts)[number]): number => Math.min(...counts.map((each) => each[key]))
  return { fewest: { participants: fewest('participants'), others: fewest('others') }, mean: sum(all) / transfers }
}
