import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type History, HistoryRecorder, type Operation } from '../../lab/history/index.ts'
import { freeAddresses } from '../../lab/support/fleet/processes.ts'
import { Prng } from '../../src/base/index.ts'
import { Coordinators, ServerProcess, until } from '../../src/demo/local-fleet/index.ts'
import type { Database } from '../isolation/database.support.ts'
import { type Entry, KEYS, listOf, type Mode, nowUs, type Order, PHANTOM, THREADS } from './plan.ts'

export interface RoundOptions extends Pick<Order, 'isolation' | 'seed'> {
  readonly mode: Mode
  /** The first one is a PostgreSQL. */
  readonly databases: readonly Database[]
  /** Empty. */
  readonly directory: string
  /** The round ends when about this number of transactions has committed. */
  readonly transactions: number
  /** The number of commits between two kills, which alternate between an application and a server. */
  readonly killEvery: number
}

export interface Round {
  readonly history: History
  readonly applicationKills: number
  readonly serverKills: number
}

const APPLICATIONS = 2
const path = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url))
const APPLICATION = [path('application.ts')]

/** Runs applications on empty lists. Ends when recovery has left nothing prepared, not even a helper. */
export async function runRound(options: RoundOptions): Promise<Round> {
  const { mode, databases, directory, isolation, seed } = options
  await Promise.all(databases.map(createLists))
  const fleet = mode === 'fleet' ? await startFleet(options) : undefined
  const common = { mode, isolation, urls: databases.map(({ server }) => server.url()), startUs: nowUs() }
  const journals: string[] = []
  const count = { committed: 0, idle: 0, applicationKills: 0, serverKills: 0 }
  const start = (slot: number): ServerProcess => {
    const number = journals.length
    const own = { number, seed: seed * 1_000 + number, journal: join(directory, `journal-${number}`) }
    const order: Order = {
      ...common,
      ...own,
      coordinators: fleet?.addresses ?? [],
      dataDir: join(directory, `log-${slot}`),
    }
    journals.push(order.journal)
    const onMessage = (message: unknown): void => {
      if (message === 'idle') count.idle += 1
      else count.committed += Number(message)
    }
    const application = new ServerProcess({
      name: 'application',
      args: [...APPLICATION, JSON.stringify(order)],
      onMessage,
    })
    application.start()
    return application
  }
  const applications = Array.from({ length: APPLICATIONS }, (_, slot) => start(slot))
  const reached = (what: string, isReached: () => boolean): Promise<unknown> =>
    until(what, () => {
      if (applications.some(({ isRunning }) => !isRunning)) throw new Error('an application has failed')
      return isReached()
    })
  try {
    const prng = new Prng(seed)
    for (let next = options.killEvery; next < options.transactions; next += options.killEvery) {
      await reached(`${next} transactions have committed`, () => count.committed >= next)
      const victim = prng.between(0, 1)
      if (count.applicationKills === count.serverKills) {
        await applications[victim]!.kill()
        applications[victim] = start(victim)
        count.applicationKills += 1
      } else {
        await databases[victim]!.server.kill()
        await databases[victim]!.server.restart()
        count.serverKills += 1
      }
      // Each kill is followed by commits.
      next = Math.max(next, count.committed)
    }
    await reached('all transactions have committed', () => count.committed >= options.transactions)
    for (const application of applications) application.send({})
    await reached('the applications are idle', () => count.idle === APPLICATIONS)
    await until('nothing is prepared', async () => !(await Promise.all(databases.map(hasPrepared))).includes(true))
  } finally {
    await Promise.all([...applications.map((each) => each.kill()), fleet?.stop()])
  }
  return { history: await historyOf(journals, databases), ...count }
}

async function createLists({ product, direct }: Database, parity: number): Promise<void> {
  const isPostgres = product === 'PostgreSQL'
  const ids = Array.from({ length: KEYS }, (_, id) => id).filter((id) => id % 2 === parity && id % PHANTOM !== 0)
  await direct('DROP TABLE IF EXISTS lists')
  await direct(`CREATE TABLE lists (id int PRIMARY KEY, elements text) ${isPostgres ? 'WITH (fillfactor = 20)' : ''}`)
  await direct(`INSERT INTO lists VALUES ${ids.map((id) => `(${id}, '')`).join()}`)
  if (isPostgres) await direct('ANALYZE lists')
}

async function startFleet({ databases, directory, seed }: RoundOptions): Promise<Coordinators> {
  const resources = databases.map(({ resource, server }, at) => ({
    name: `db${at}`,
    kind: resource.kind,
    url: server.url(),
  }))
  const fleet = new Coordinators({
    directory,
    addresses: await freeAddresses(1),
    config: { cluster: `r${seed}`, resources, resolver: { scanMs: 500, graceMs: 500 } },
    program: [path('../../bin/cli/main.js')],
  })
  fleet.start()
  await fleet.led()
  return fleet
}

function hasPrepared({ product, direct }: Database): Promise<boolean> {
  return direct(product === 'PostgreSQL' ? 'SELECT FROM pg_prepared_xacts' : 'XA RECOVER').then(
    (rows) => rows.length > 0,
    () => true,
  )
}

/** Merges the journals by their times, and adds a last read of every list, so that no append stays unobserved. */
async function historyOf(journals: readonly string[], databases: readonly Database[]): Promise<History> {
  const entries = journals.flatMap((journal, number) =>
    (existsSync(journal) ? readFileSync(journal, 'utf8') : '')
      .split('\n')
      .slice(0, -1)
      .map((line) => ({ entry: JSON.parse(line) as Entry, number })),
  )
  entries.sort((a, b) => a.entry[0] - b.entry[0])
  const last = journals.length * THREADS
  const recorder = new HistoryRecorder(last + 1)
  const startUs = entries[0]?.entry[0] ?? 0
  for (const { entry, number } of entries) {
    const [timeUs, thread, type, operations] = entry
    const at = [number * THREADS + thread, (timeUs - startUs) * 1_000] as const
    if (type === 'invoke') recorder.invoke(...at, operations!)
    else recorder.complete(...at, type, operations)
  }
  const endNs = (nowUs() - startUs) * 1_000
  recorder.abandon(Array(last).keys(), endNs, 'killed')
  for (const { direct } of databases) {
    const rows = await direct("SELECT id, elements FROM lists WHERE elements <> ''")
    const reads = rows.map(({ id, elements }): Operation => ({ kind: 'read', key: Number(id), list: listOf(elements) }))
    recorder.invoke(
      last,
      endNs,
      reads.map(({ key }) => ({ kind: 'read', key, list: undefined })),
    )
    recorder.complete(last, endNs, 'ok', reads)
  }
  return recorder.events
}
