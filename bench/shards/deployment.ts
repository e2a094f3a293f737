import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { Prng } from '../../src/base/index.ts'
import { until } from '../../src/demo/local-fleet/until.ts'
import { root } from '../lib/built.ts'
import { type Load, startLoad } from '../lib/load.ts'
import type { Run } from '../lib/run.ts'
import type * as replicaLoad from './replica-load.ts'
import type { ReplicaOptions, Step } from './replica-load.ts'
import { type Branch, type Kind, Server } from './server.ts'
import { Journal, serverNameOf, type Transfer } from './transfers.ts'

export type Replica = Load<typeof replicaLoad>

/** The journal has the warnings. */
const FLAGS = ['--expose-gc', '--no-warnings']

/** Database servers named `a`, `b` and so on, and the replicas of an application that uses them. */
export class Deployment {
  readonly servers: readonly Server[]
  readonly journal: Journal
  readonly prng: Prng
  /** In the order of their creation. They take turns on the servers. */
  readonly tenants: string[] = []
  readonly run: Run

  constructor(run: Run, servers: readonly Server[], seed: number) {
    this.run = run
    this.servers = servers
    this.prng = new Prng(seed)
    this.journal = new Journal(join(mkdtempSync(join(run.directory, 'replicas-')), 'journal'))
  }

  static async start(run: Run, kinds: readonly Kind[], { seed = 0, isDurable = true } = {}): Promise<Deployment> {
    const servers: Server[] = []
    for (const kind of kinds) servers.push(await Server.start(run, 'abcdefgh'[servers.length]!, kind, isDurable))
    return new Deployment(run, servers, seed)
  }

  /** The first database of each server. */
  get shards(): readonly string[] {
    return this.servers.map(({ name }) => name)
  }

  serverOf(database: string): Server {
    return this.servers.find(({ name }) => name === serverNameOf(database))!
  }

  /** @returns their names */
  async addTenants(count: number): Promise<readonly string[]> {
    const { tenants, shards } = this
    const names = Array.from({ length: count }, (_, at) => tenants.length + at).map(
      (number) => `${shards[number % shards.length]}_${number}`,
    )
    await Promise.all(
      this.servers.map(async (server) => {
        for (const name of names) if (this.serverOf(name) === server) await server.createDatabase(name)
      }),
    )
    tenants.push(...names)
    return names
  }

  /** By default it runs this clone, and every shard decides. */
  startReplica(options: Partial<ReplicaOptions> = {}): Promise<Replica> {
    const urls = Object.fromEntries(this.servers.map(({ name, url }) => [name, url]))
    const usual = { folder: root, urls, decideIn: this.shards, journal: this.journal.path, seed: this.prng.uint32() }
    return startLoad<typeof replicaLoad>(this.run, 'shards/replica-load.ts', { ...usual, ...options }, FLAGS)
  }

  /** SIGKILL. @throws if the replica has already exited, which none may do by itself */
  async kill(replica: Replica): Promise<void> {
    process.kill(replica.pid, 'SIGKILL')
    await replica.stop()
  }

  /** Kills a replica in the middle of the commit of a transfer between these databases. */
  async killBefore(step: Step, replica: Replica, from: string, to: string): Promise<Journal['lastCrash']> {
    const error = await replica.dieBefore(step, from, to).catch((thrown: unknown) => thrown)
    const crash = this.journal.lastCrash
    if (crash.transfer.pid !== replica.pid) throw error
    return crash
  }

  async prepared(servers = this.servers): Promise<readonly Branch[]> {
    return (await Promise.all(servers.map((server) => server.prepared()))).flat()
  }

  /** Waits until a transfer that begins from now on has committed. */
  async commits(what: string, matches: (transfer: Transfer) => boolean): Promise<void> {
    const sinceMs = Date.now()
    await until(`a transfer commits ${what}`, () =>
      this.journal.committed.some((transfer) => transfer.begunMs >= sinceMs && matches(transfer)),
    )
  }
}

export function uses({ from, to }: Transfer, database: string): boolean {
  return from.database === database || to.database === database
}

/** How often each value occurs. */
export function tally(values: readonly string[]): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const value of values) counts[value] = (counts[value] ?? 0) + 1
  return counts
}
