import { parseGid } from '../base/index.ts'
import type { Companies, Databases, HotelsPool } from './companies.ts'
import { KilledReplicas } from './killed-replicas.ts'
import { storeStatus } from './local-fleet/index.ts'
import { RoundRobinClient } from './round-robin-client.ts'

/** How long a participant may take to answer, in ms. */
const ASK_MS = 2_000

/** A prepared branch, and when it was first and last seen. */
interface ObservedBranch {
  readonly sinceMs: number
  lastMs: number
}

/**
 * Reads the lists of prepared branches from databases and participants every few milliseconds. It sees few branches of
 * a healthy run, and all that a kill leaves in doubt. It measures only branches that it found at least twice.
 */
export class InDoubtMonitor {
  readonly #companies: Companies | Databases
  readonly #seen = new Map<string, ObservedBranch>()
  /** How long each branch was in doubt, in ms, from the first time it was seen to the last. */
  readonly durationsMs: number[] = []
  readonly killedReplicas = new KilledReplicas()
  #count = 0
  #timer: NodeJS.Timeout | undefined
  #stopped = false

  constructor(companies: Companies | Databases) {
    this.#companies = companies
  }

  /** The number of prepared branches when they were last read. */
  get count(): number {
    return this.#count
  }

  start(periodMs: number): void {
    const poll = async (): Promise<void> => {
      await this.poll().catch(() => {})
      if (!this.#stopped) this.#timer = setTimeout(poll, periodMs)
    }
    void poll()
  }

  stop(): void {
    this.#stopped = true
    clearTimeout(this.#timer)
  }

  /** Reads all lists once. @throws when a participant is down, because then the result would be incomplete */
  async poll(): Promise<number> {
    const askedMs = performance.now()
    const gids = await listPrepared(this.#companies)
    const nowMs = performance.now()
    this.#count = gids.length
    const txids = gids.flatMap((line) => parseGid(line.slice(line.indexOf(' ') + 1))?.txid ?? [])
    this.killedReplicas.observe(txids, askedMs, nowMs)
    for (const gid of gids) {
      const seen = this.#seen.get(gid)
      if (seen === undefined) this.#seen.set(gid, { sinceMs: nowMs, lastMs: nowMs })
      else seen.lastMs = nowMs
    }
    for (const [gid, seen] of this.#seen) {
      if (seen.lastMs === nowMs) continue
      this.#seen.delete(gid)
      if (seen.lastMs > seen.sinceMs && this.durationsMs.length < 1_000_000) this.durationsMs.push(nowMs - seen.sinceMs)
    }
    return this.#count
  }
}

/** Every prepared branch of the demo, as its participant lists it. @throws when a participant does not answer */
export async function listPrepared(companies: Companies | Databases): Promise<readonly string[]> {
  const { flights, hotels } = companies
  const lists = await Promise.all([
    fromPostgres('flights', flights),
    hotels.kind === 'postgres' ? fromPostgres('hotels', hotels.pool) : fromMariadb(hotels.pool),
    ...('endpoints' in companies ? fromOthers(companies) : []),
  ])
  return lists.flat()
}

function fromOthers({ endpoints }: Companies): readonly Promise<readonly string[]>[] {
  return [
    fromKeyValue(endpoints.payments),
    fromService('tickets', [endpoints.tickets.url]),
    fromService('insurance', endpoints.insurance.urls),
  ]
}

async function fromPostgres(database: string, pool: Companies['flights']): Promise<readonly string[]> {
  const { rows } = await pool.query<{ gid: string }>('select gid from pg_prepared_xacts')
  return rows.filter(({ gid }) => parseGid(gid) !== undefined).map(({ gid }) => `${database} ${gid}`)
}

async function fromMariadb(pool: Extract<HotelsPool, { kind: 'mysql' }>['pool']): Promise<readonly string[]> {
  const [rows] = await pool.query('xa recover')
  // XA joins the two parts of a gid without the separator.
  return (rows as { data: Buffer | string; gtrid_length: number }[]).map(
    ({ data, gtrid_length: length }) => `hotels ${String(data).slice(0, length)}_${String(data).slice(length)}`,
  )
}

async function fromKeyValue(address: string): Promise<readonly string[]> {
  const { inDoubt } = await storeStatus(address)
  return inDoubt.map(({ txid }) => `payments ${txid}`)
}

/** Each instance knows all branches of the service. */
async function fromService(name: string, urls: readonly string[]): Promise<readonly string[]> {
  const answer = await new RoundRobinClient(urls).fetch('/in-doubt', { signal: AbortSignal.timeout(ASK_MS) })
  if (!answer.ok) throw new Error(`${name} answered ${answer.status}`)
  return ((await answer.json()) as string[]).map((gid) => `${name} ${gid}`)
}
