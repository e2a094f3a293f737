import {
  awake,
  emitWarning,
  InvalidOptionsError,
  RecentMap,
  systemClock,
  toError,
  waitAtMost,
} from '../../base/index.ts'
import {
  type AnyResource,
  ambientTransaction,
  CALL_MS_MAX,
  detached,
  framesOf,
  inFrame,
  once,
  ResourceMisconfiguredError,
} from '../../databases/sql/index.ts'
import { DEFAULTS } from '../defaults.ts'
import { ConcordatClosedError, TransactionEndedError, TransactionRequiredError } from '../errors.ts'
import type { Transaction } from '../transaction.ts'
import { type Lease, OpenPools, TenantPool } from './open-pools.ts'
import { checkClose, checkDatabase, checkName, checkTenants, type TenantsOptions } from './options.ts'
import type { Holder } from './pool-budget.ts'
import { registerTenant, type Tenant, tenantOf } from './tenant.ts'
import { TenantServers } from './tenant-servers.ts'

/** The number of pairs of a task and a tenant whose last run is remembered. */
const MAINTAINED_MAX = 100_000

interface Entry {
  readonly pool: TenantPool
  /** Finds its server, with the first connection. */
  readonly check: () => Promise<void>
}

/** @internal Lets recovery follow the use of tenants. */
export interface TenantObserver {
  opened(tenant: Tenant): void
  /** Called after each use, while it is still open. */
  used(tenant: Tenant): void
}

/** A transaction, or a call of `use()` outside of one, which is also a frame. */
class TenantUser implements Holder {
  readonly parent: Holder | undefined = framesOf(TenantUser)[0]
  leases = 0
}

const transactions = new WeakMap<object, Holder>()

/**
 * Databases that are opened by name while the application runs, such as one for each tenant. Their pools open on demand, close when they
 * are idle, and stay under a limit for each server. Put it into the `resources` of a `Concordat`; see docs/guides/tenants.md.
 *
 * @example
 * import { Tenants } from 'concordat'
 * import { postgres } from 'concordat/postgres'
 * import pg from 'pg'
 *
 * const tenants = new Tenants({
 *   connectionsMax: 40,
 *   open: (name) => postgres(new pg.Pool({ host: 'db.internal', database: name, max: 2 }), { name }),
 * })
 * // When the process no longer needs them:
 * await tenants.close()
 */
export class Tenants<Database extends AnyResource<unknown> = AnyResource<unknown>> {
  /** @internal */
  readonly servers: readonly AnyResource<unknown>[]
  /** @internal */
  readonly observers = new Set<TenantObserver>()
  readonly #settings: ReturnType<typeof checkTenants>
  readonly #servers: TenantServers
  readonly #pools: OpenPools
  /** By name, until the pool begins to close. */
  readonly #entries = new Map<string, Promise<Entry>>()
  readonly #open = new Map<string, Tenant>()
  readonly #maintainedMs = new RecentMap<string, number>(MAINTAINED_MAX)
  /** The end of recovery's latest visit to each server. */
  readonly #visits = new Map<object, Promise<unknown>>()
  #tickets = 0
  #closing: Promise<void> | undefined

  /** Opens nothing. @throws InvalidOptionsError */
  constructor(options: TenantsOptions<Database>) {
    this.#settings = checkTenants(options)
    const { servers, connectionsMax, idleMs } = this.#settings
    const close = (database: AnyResource<unknown>): Promise<void> => {
      this.#entries.delete(database.name)
      this.#open.delete(database.name)
      return this.#close(database)
    }
    this.servers = servers
    this.#servers = new TenantServers(servers)
    this.#pools = new OpenPools({ connectionsMax, idleMs, clock: systemClock, close })
  }

  /**
   * Opens a database for the surrounding transaction. Don't keep the result: it may be closed when the transaction has ended.
   *
   * @throws TransactionRequiredError outside of a transaction; ResourceExhaustedError if the server's connections stay taken
   * @throws InvalidOptionsError, ResourceMisconfiguredError, ResourceUnavailableError, or what `open` throws
   */
  async get(name: string): Promise<Database> {
    const ambient = ambientTransaction()
    if (ambient === undefined) throw new TransactionRequiredError('unlike tenants.use(), tenants.get()')
    const { txid, transaction } = ambient
    if (transaction === undefined) throw new TransactionEndedError(txid)
    const { signal } = transaction as Transaction
    const holder = transactions.getOrInsertComputed(ambient, () => new TenantUser())
    // Like a statement, so that a callback which does not await it can't commit the rest of its work.
    const lease = await this.#lease(name, holder, signal).finally(ambient.started(String(name)))
    if (ambient.transaction === undefined) {
      this.#release(lease)
      throw new TransactionEndedError(txid)
    }
    ambient.onRelease(() => this.#release(lease))
    return lease.pool.database as Database
  }

  /**
   * Opens a database for the duration of `work`, and returns the result of `work`. It works outside of transactions too, and then waits
   * up to 30 s for room.
   *
   * @throws as `get`
   */
  async use<T>(name: string, work: (database: Database) => T | PromiseLike<T>): Promise<T> {
    if (ambientTransaction()?.transaction !== undefined) return work(await this.get(name))
    const holder = new TenantUser()
    const lease = await awake(systemClock, () => this.#lease(name, holder, AbortSignal.timeout(DEFAULTS.timeoutMs)))
    try {
      return await inFrame(holder, async () => work(lease.pool.database as Database))
    } finally {
      this.#release(lease)
    }
  }

  /** Refuses new calls, and closes every pool when it is no longer used, or after 10 s. Call it after `concordat.close()`. */
  close(): Promise<void> {
    this.#closing ??= awake(systemClock, async () => {
      await waitAtMost(systemClock, DEFAULTS.closeTimeoutMs, this.#pools.drain(false))
      await Promise.all([this.#pools.drain(true), ...this.#visits.values()])
    })
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** @internal The database of `servers` that is on the server of an open tenant. */
  serverOf(name: string): AnyResource<unknown> | undefined {
    return this.#open.get(name)?.server
  }

  /**
   * @internal Opens a tenant for recovery, one at a time on each server. It gets a pool of its own, because all sessions of the usual
   * one may be waiting for the branch that recovery must end.
   */
  visit<T>(name: string, server: AnyResource<unknown>, work: (database: AnyResource<unknown>) => Promise<T>) {
    const visit = async (): Promise<T> => {
      const database = await this.#create(name)
      try {
        if ((await this.#servers.serverOf(database)) === server) return await work(database)
        const what = `it has a prepared branch on the server of "${server.name}", but open() leads to another server.`
        throw new ResourceMisconfiguredError(name, what)
      } finally {
        await this.#close(database)
      }
    }
    const result = (this.#visits.get(server) ?? Promise.resolve()).then(visit)
    this.#visits.set(
      server,
      result.catch(() => {}),
    )
    return result
  }

  async #lease(name: string, holder: Holder, signal: AbortSignal): Promise<Lease> {
    checkName(name)
    const ticket = this.#tickets++
    for (;;) {
      if (this.#closing !== undefined) throw new ConcordatClosedError()
      const { pool, check } = await this.#entryOf(name)
      const lease = await this.#pools.lease(pool, holder, ticket, signal)
      if (lease === undefined) continue
      try {
        await detached(check)
        return lease
      } catch (error) {
        this.#pools.release(lease)
        throw error
      }
    }
  }

  #release(lease: Lease): void {
    const tenant = tenantOf(lease.pool.database)!
    for (const observer of this.observers) observer.used(tenant)
    this.#pools.release(lease)
  }

  #entryOf(name: string): Promise<Entry> {
    const known = this.#entries.get(name)
    if (known !== undefined) return known
    const entry = detached(() => this.#create(name)).then((database): Entry => {
      const pool = new TenantPool(database, database.sessionsMax!)
      this.#pools.add(pool)
      return { pool, check: once(() => this.#register(pool)) }
    })
    entry.catch(() => this.#entries.delete(name))
    this.#entries.set(name, entry)
    return entry
  }

  async #create(name: string): Promise<AnyResource<unknown>> {
    const { open, connectionsMax } = this.#settings
    if (this.#closing !== undefined) throw new ConcordatClosedError()
    const key = `open(${JSON.stringify(name)})`
    const database = checkDatabase(await open(name), key)
    if (this.servers.includes(database) || tenantOf(database) !== undefined)
      throw new InvalidOptionsError(key, 'a new database with a pool of its own', database.name)
    checkClose(this.#settings.close, database)
    const size = database.sessionsMax ?? Number.POSITIVE_INFINITY
    if (database.name === name && 2 * size <= connectionsMax) return database
    await this.#close(database)
    throw database.name === name
      ? new InvalidOptionsError('connectionsMax', `at least twice the size of a pool, which is ${size}`, connectionsMax)
      : new InvalidOptionsError(key, 'a database with that name', database.name)
  }

  async #register(pool: TenantPool): Promise<void> {
    const { database } = pool
    const maintain: Tenant['maintain'] = (task, everyMs, work) => {
      const [key, nowMs] = [`${task} ${database.name}`, systemClock.monotonicMs()]
      if (pool.state !== 'open' || nowMs < (this.#maintainedMs.get(key) ?? -everyMs) + everyMs) return
      this.#maintainedMs.set(key, nowMs)
      const lease = this.#pools.extend(pool)
      void detached(work).then(() => this.#pools.release(lease))
    }
    const tenant = { database, owner: this, server: await this.#servers.serverOf(database), maintain }
    registerTenant(tenant)
    this.#open.set(database.name, tenant)
    for (const observer of this.observers) observer.opened(tenant)
  }

  /** A pool whose connection was never released may not close at all. */
  async #close(database: AnyResource<unknown>): Promise<void> {
    try {
      await waitAtMost(systemClock, CALL_MS_MAX, Promise.resolve(this.#settings.close(database)))
    } catch (thrown) {
      emitWarning(`the tenant ${JSON.stringify(database.name)} did not close: ${toError(thrown).message}`)
    }
  }
}
