// The first table shows the throughput of the outbox. The second shows how soon another process takes over the sagas and messages of a process
// that was killed.

import { openAccounts } from './lib/accounts.ts'
import { type Load, startLoad } from './lib/load.ts'
import { count, ms, progress, type Report, report, table } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { inTurns } from './lib/samples.ts'
import { startPostgres } from './lib/servers.ts'
import { type Median, median, type Spread, spread } from './lib/statistics.ts'
import type * as messagesLoad from './messages-load.ts'

const CALLERS = 32
const DRAINED = 20_000
const KEYS = 100
/** Each figure is the median of so many measurements. */
const ROUNDS = 7
const SAGAS = 100
const KILLS = 4
const COMPILE_SECONDS = 3

type Application = Load<typeof messagesLoad>

/** How fast messages leave through the outbox, and how soon another process goes on with the work of a killed one. */
export async function benchMessages(run: Run): Promise<Report> {
  progress('messages: starting a PostgreSQL server')
  const url = (await startPostgres(run, { max_connections: '400' })).url()
  await openAccounts(url, CALLERS)
  const start = () => startLoad<typeof messagesLoad>(run, 'messages-load.ts', { url, directory: run.directory })
  const load = await start()
  const speed = await measureSpeed(load, run.seconds)
  await load.stop()
  return reportOf(speed, await measureTakeovers(start))
}

interface Speed {
  /** Messages a second that wait already. */
  readonly drained: Median
  readonly drainedWithKeys: Median
  /** Messages a second, each in a transaction of its own. */
  readonly streamed: Median
  readonly streamedInTens: Median
  /** From a commit to the broker, while nothing else happens. */
  readonly singleMs: Median
}

async function measureSpeed(load: Application, seconds: number): Promise<Speed> {
  await load.stream(CALLERS, COMPILE_SECONDS, 1)
  const drain = async (keys: number): Promise<number> => {
    await load.fill(DRAINED, keys)
    return (DRAINED / (await load.drain(DRAINED))) * 1000
  }
  const stream = (each: number): Promise<number> => load.stream(CALLERS, seconds / ROUNDS, each)
  progress(`messages: ${ROUNDS} rounds`)
  const ways = [() => drain(0), () => drain(KEYS), () => stream(1), () => stream(10)] as const
  const [drained, withKeys, streamed, inTens] = await inTurns(ways, ROUNDS, (way) => way())
  return {
    drained: median(drained),
    drainedWithKeys: median(withKeys),
    streamed: median(streamed),
    streamedInTens: median(inTens),
    singleMs: median(await load.single(seconds)),
  }
}

interface Takeovers {
  readonly sagasMs: readonly number[]
  readonly outboxMs: readonly number[]
}

async function measureTakeovers(start: () => Promise<Application>): Promise<Takeovers> {
  const [sagasMs, outboxMs]: [number[], number[]] = [[], []]
  for (let kill = 1; kill <= KILLS; kill++) {
    progress(`messages: kill ${kill} of ${KILLS}`)
    const [victim, publisher, heir] = await Promise.all([start(), start(), start()])
    await victim.begin(SAGAS)
    const taken = heir.takeOver(SAGAS)
    const killedMs = killNow(victim)
    for (const atMs of await taken) sagasMs.push(atMs - killedMs)

    await publisher.fill(100, 0)
    await publisher.publish()
    const publisherKilledMs = killNow(publisher)
    await heir.fill(100, 0)
    outboxMs.push((await heir.publish()) - publisherKilledMs)
    await heir.stop()
  }
  return { sagasMs, outboxMs }
}

function killNow(load: Application): number {
  process.kill(load.pid, 'SIGKILL')
  return Date.now()
}

function reportOf(speed: Speed, { sagasMs, outboxMs }: Takeovers): Report {
  const { drained, drainedWithKeys, streamed, streamedInTens, singleMs } = speed
  const rows = [
    ['draining a backlog', ...countCells(drained)],
    [`draining a backlog with ${KEYS} keys`, ...countCells(drainedWithKeys)],
    [`one message per transaction, ${CALLERS} callers`, ...countCells(streamed)],
    [`ten messages per transaction (\`sendAll\`), ${CALLERS} callers`, ...countCells(streamedInTens)],
  ]
  const takeover = (what: string, { count, p50Ms, p99Ms }: Spread) => [what, String(count), ms(p50Ms), ms(p99Ms)]
  const takeovers = [
    takeover('a saga resumes', spread(sagasMs)),
    takeover('the next message is published', spread(outboxMs)),
  ]
  return report(
    { ...speed, sagasMs, outboxMs },
    table(['outbox workload', 'messages per second', '95% confidence interval'], rows),
    [`Latency from commit to broker, one message at a time: p50 ${ms(singleMs.value)}.`],
    table(['takeover by another process after `kill -9`', 'count', 'p50', 'p99'], takeovers),
  )
}

function countCells({ value, low, high }: Median): readonly string[] {
  return [count(value), `${count(low)} to ${count(high)}`]
}
