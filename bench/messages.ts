import type * as localdb from '../src/localdb/index.ts'
import { reached } from './decisions.ts'
import { openAccounts } from './lib/accounts.ts'
import { built } from './lib/built.ts'
import { type Median, median } from './lib/median.ts'
import { count, ms, progress, type Report, type Run, table } from './lib/report.ts'
import { Worker } from './lib/worker.ts'
import type { MessagesJob } from './messages-load.ts'

const CALLERS = 32
const DRAINED = 20_000
const KEYS = 100
/** Each figure is the median of so many measurements. */
const ROUNDS = 7
const SAGAS = 100
const KILLS = 4
const COMPILE_SECONDS = 3

type Load = Worker<MessagesJob, unknown>

/** How fast messages leave through the outbox, and how soon another process goes on with the work of a killed one. */
export async function benchMessages(run: Run): Promise<Report> {
  progress('messages: starting a PostgreSQL server')
  const { LocalServers } = await built<typeof localdb>('localdb')
  const servers = new LocalServers()
  const loads = new Set<Load>()
  try {
    const server = await servers.startPostgres({ settings: { max_connections: '400' } })
    await openAccounts(server.url(), CALLERS)
    const start = async (): Promise<Load> => {
      const load: Load = new Worker('messages-load.ts', run.profile)
      loads.add(load)
      await load.run({ kind: 'open', url: server.url(), directory: run.directory })
      return load
    }
    const speed = await measureSpeed(await start(), run.seconds)
    for (const load of loads) await load.stop()
    return report(speed, await measureTakeovers(start))
  } finally {
    for (const load of loads) await load.stop()
    await servers.close()
  }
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

async function measureSpeed(load: Load, seconds: number): Promise<Speed> {
  await load.run({ kind: 'stream', callers: CALLERS, seconds: COMPILE_SECONDS })
  const drain = async (keys: number): Promise<number> => {
    await load.run({ kind: 'fill', count: DRAINED, keys })
    return (DRAINED / ((await load.run({ kind: 'drain', count: DRAINED })) as number)) * 1000
  }
  const figures = {
    drained: [] as number[],
    drainedWithKeys: [] as number[],
    streamed: [] as number[],
    tens: [] as number[],
  }
  for (let round = 1; round <= ROUNDS; round++) {
    progress(`messages: round ${round} of ${ROUNDS}`)
    figures.drained.push(await drain(0))
    figures.drainedWithKeys.push(await drain(KEYS))
    figures.streamed.push((await load.run({ kind: 'stream', callers: CALLERS, seconds: seconds / ROUNDS })) as number)
    figures.tens.push(
      (await load.run({ kind: 'stream', callers: CALLERS, seconds: seconds / ROUNDS, each: 10 })) as number,
    )
  }
  const latencies = (await load.run({ kind: 'single', seconds })) as readonly number[]
  return {
    drained: median(figures.drained),
    drainedWithKeys: median(figures.drainedWithKeys),
    streamed: median(figures.streamed),
    streamedInTens: median(figures.tens),
    singleMs: median(latencies),
  }
}

interface Takeovers {
  readonly sagasMs: readonly number[]
  readonly outboxMs: readonly number[]
}

async function measureTakeovers(start: () => Promise<Load>): Promise<Takeovers> {
  const [sagasMs, outboxMs]: [number[], number[]] = [[], []]
  for (let kill = 1; kill <= KILLS; kill++) {
    progress(`messages: kill ${kill} of ${KILLS}`)
    const [victim, publisher, heir] = (await Promise.all([start(), start(), start()])) as [Load, Load, Load]
    await victim.run({ kind: 'begin', count: SAGAS })
    const taken = heir.run({ kind: 'takeOver', count: SAGAS }) as Promise<readonly number[]>
    const killedMs = killNow(victim)
    for (const atMs of await taken) sagasMs.push(atMs - killedMs)

    await publisher.run({ kind: 'fill', count: 100, keys: 0 })
    await publisher.run({ kind: 'publish' })
    const publisherKilledMs = killNow(publisher)
    await heir.run({ kind: 'fill', count: 100, keys: 0 })
    outboxMs.push(((await heir.run({ kind: 'publish' })) as number) - publisherKilledMs)
    await heir.stop()
  }
  return { sagasMs, outboxMs }
}

function killNow(load: Load): number {
  process.kill(load.pid, 'SIGKILL')
  return Date.now()
}

function report(speed: Speed, { sagasMs, outboxMs }: Takeovers): Report {
  const { drained, drainedWithKeys, streamed, streamedInTens, singleMs } = speed
  const rows = [
    ['messages that wait already', ...cells(drained, count)],
    [`the same with ${KEYS} keys`, ...cells(drainedWithKeys, count)],
    [`each in a transaction of its own, ${CALLERS} callers`, ...cells(streamed, count)],
    [`ten in each transaction (\`sendAll\`), ${CALLERS} callers`, ...cells(streamedInTens, count)],
  ]
  const sorted = sagasMs.toSorted((a, b) => a - b)
  const at = (share: number): number => sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))]!
  const outbox = outboxMs.toSorted((a, b) => a - b)
  const takeovers = [
    ['a saga goes on', String(sagasMs.length), ms(at(0.5)), ms(at(0.99))],
    ['the next message leaves', String(outboxMs.length), ms(outbox[outbox.length >> 1]!), ms(outbox.at(-1)!)],
  ]
  const text = [
    table(['through the outbox', 'a second', '95 % interval'], rows),
    '',
    `- From a commit to the broker, one at a time: p50 ${ms(singleMs.value)}.`,
    `- Goal: at most 5 ms: ${reached(singleMs.value <= 5)}.`,
    `- Goal: at least 5,000 messages a second: ${reached(drained.value >= 5_000)} for waiting ones, ${reached(streamedInTens.value >= 5_000)} with ten in a transaction, ${reached(streamed.value >= 5_000)} with one.`,
    '',
    table(['after `kill -9`, in another process', 'count', 'p50', 'p99'], takeovers),
    '',
    `- Goal: 99 % of the sagas within 1.5 s: ${reached(at(0.99) <= 1_500)}.`,
  ]
  return { text: text.join('\n'), figures: { ...speed, sagasMs, outboxMs } }
}

function cells({ value, low, high }: Median, show: (value: number) => string): readonly string[] {
  return [show(value), `${show(low)} to ${show(high)}`]
}
