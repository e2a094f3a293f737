import { parseGid } from '../base/index.ts'
import type { Companies, HotelsPool } from './companies.ts'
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
  readonly #companies: Companies
  readonly #seen = new Map<string, ObservedBranch>()
  /** How long each branch was in doubt, in ms, from the first time it was seen to the last. */
  readonly durationsMs: number[] = []
  #count = 0
  #timer: NodeJS.Timeout | undefined
  #stopped = false

  constructor(companies: Companies) {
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
    const gids = await listPrepared(this.#companies)
    const nowMs = performance.now()
    this.#count = gids.length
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
export async function listPrepared({ flights, hotels, endpoints }: Companies): Promise<readonly string[]> {
  const lists = await Promise.all([
    fromPostgres('flights', flights),
    hotels.kind === 'postgres' ? fromPostgres('hotels', hotels.pool) : fromMariadb(hotels.pool),
    fromKeyValue(endpoints.payments),
    fromService('tickets', [endpoints.tickets.url]),
    fromService('insurance', endpoints.insurance.urls),
  ])
  return lists.flat()
}

async function fromPostgres(database: string, pool: Companies['flights']): Promise<readonly string[]> {
  const { rows } = await pool.query<{ gid: string }>('select gid from pg_prepared_xacts')
  return rows.filter(({ gid }) => parseGid(gid) !== undefined).map(({ gid }) => `${database} ${gid}`)
}

async function fromMariadb(pool: Extract<HotelsPool, { kind: 'mysql' }>['pool']): Promise<readonly string[]> {
  const [rows] = await pool.query('xa recover')
  return (rows as { data: Buffer | string }[]).map(({ data }) => `hotels ${String(data)}`)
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
