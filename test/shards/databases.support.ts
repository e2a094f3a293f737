import { onTestFinished } from 'vitest'
import {
  type BranchId,
  type ClusterId,
  type IssuerId,
  issueTxid,
  silentLogger,
  type Txid,
} from '../../src/base/index.ts'
import { Concordat, type DecidingDatabaseOptions, Decisions, namedClusterOf } from '../../src/client/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { connect, type Database, type Driver, isPostgres } from '../deciding-database/deployment.support.ts'

/** A database with a table `bookings`. */
export interface Shard extends Database {
  readonly url: string
  /** The same database with another pool, as in another replica. */
  again(url?: string, name?: string): Shard
}

/** The servers of one test file. All can prepare. */
export class ShardServers {
  readonly #servers = new LocalServers()
  readonly #started = new Map<string, Promise<LocalServer>>()
  #databases = 0

  close(): Promise<void> {
    return this.#servers.close()
  }

  /** @param number tells several servers of one kind apart */
  of(driver: Driver, number = 0): Promise<LocalServer> {
    const key = `${isPostgres(driver) ? 'pg' : driver} ${number}`
    const start = (): Promise<LocalServer> => {
      if (isPostgres(driver)) return this.#servers.startPostgres()
      return driver === 'MySQL' ? this.#servers.startMysql() : this.#servers.startMariadb()
    }
    if (!this.#started.has(key)) this.#started.set(key, start())
    return this.#started.get(key)!
  }

  /** @param template the database to copy, in PostgreSQL */
  async shard(driver: Driver, name: string, number = 0, template?: string): Promise<Shard> {
    const [server, database] = [await this.of(driver, number), `shard_${++this.#databases}`]
    const from = template === undefined ? '' : `TEMPLATE ${template}`
    await connect(driver, server.url(), 'admin').query(`CREATE DATABASE ${database} ${from}`)
    const shard = shardAt(driver, server.url(database), name)
    if (template === undefined) await shard.query('CREATE TABLE bookings (id int PRIMARY KEY, guest int)')
    return shard
  }
}

function shardAt(driver: Driver, url: string, name: string): Shard {
  return { ...connect(driver, url, name), url, again: (to = url, as = name) => shardAt(driver, to, as) }
}

/** Its transactions have the usual timeout, even if `keepMs` is short so that the test need not wait for the clean-up. */
export function replica(options: DecidingDatabaseOptions): Concordat {
  const usual = { create: true, logger: silentLogger, closeTimeoutMs: 100 }
  const concordat = new Concordat({ ...usual, ...options }, undefined, { mayOutliveKeepMs: true })
  onTestFinished(() => concordat.close())
  return concordat
}

export function over(shards: readonly Database[], options: Partial<DecidingDatabaseOptions> = {}): Concordat {
  return replica({ decideIn: shards.map(({ resource }) => resource), ...options })
}

export async function decisionsIn({ query }: Database): Promise<readonly string[]> {
  const rows = await query('SELECT txid FROM concordat_decision WHERE committed ORDER BY txid').catch(() => [])
  return rows.map(({ txid }) => String(txid))
}

let issuers = 0

/** The txid of a dead process that has claimed it in `decider`. */
export async function claimed({ resource }: Database, cluster = namedClusterOf(resource.name), agoMs = 0) {
  const [issuer, madeMs] = [++issuers as IssuerId, Date.now() - agoMs]
  const store = resource.decisionStore!({ table: 'concordat_decision', create: true })
  await new Decisions(store, false, cluster).claim({ issuer, fromMs: madeMs, beforeMs: madeMs + 1 }, [], () => true)
  return { cluster, txid: issueTxid(madeMs, issuer, 0) }
}

/** Leaves a prepared booking, as a dead process does. */
export async function leave(
  { resource }: Pick<Database, 'resource'>,
  identity: { readonly cluster: ClusterId; readonly txid: Txid },
  id: number,
): Promise<void> {
  const branch = await resource.begin({ ...identity, branch: (id % 64) as BranchId })
  const session = branch.session as Record<'query' | 'unsafe', ((sql: string) => Promise<unknown>) | undefined>
  const sql = `INSERT INTO bookings (id) VALUES (${id})`
  await (session.unsafe?.(sql) ?? session.query?.(sql))
  await branch.prepare()
  await branch.handOver()
}

export async function decide({ query }: Database, txid: Txid, others: string): Promise<void> {
  await query(`INSERT INTO concordat_decision VALUES ('${txid}', true, '${others}', 0)`)
}
