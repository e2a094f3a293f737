import { type Clock, type Logger, toError, warn } from '../../base/index.ts'
import {
  type AnyResource,
  EXPIRED_KEYS_MAX,
  type KeyStore,
  KeyTableError,
  Retention,
  refuse,
} from '../../databases/sql/index.ts'
import type { DecidingSettings } from '../deciding-database/options.ts'
import { UnsupportedTransactionError } from '../errors.ts'
import { tenantOf } from '../tenants/tenant.ts'
import { checkHome, DEFAULT_KEEP_MS, DEFAULT_KEY_TABLE, type KeySettings } from './options.ts'

export interface KeyHomesParts {
  /** Undefined without the option `keys`. */
  readonly options: KeySettings | undefined
  readonly deciding: Pick<DecidingSettings, 'deciding' | 'isList' | 'create' | 'table'> | undefined
  readonly clock: Clock
  readonly random: () => number
  readonly logger: Logger
}

/** A database in which this process has used keys. */
export interface Home {
  readonly resource: AnyResource<unknown>
  readonly store: KeyStore
  readonly retention: Retention
  /** By the key's digest: resolves when the calls of this process that have it have ended. */
  readonly queues: Map<string, Promise<unknown>>
  /** When the last key of this process expires. */
  expiresMs: number
}

/**
 * The databases that keep keys, and the deletion of expired ones. A home costs nothing before its first key, and nothing after its last
 * one has expired.
 */
export class KeyHomes {
  readonly #parts: KeyHomesParts
  readonly #homes = new Map<AnyResource<unknown>, Home>()
  /** These may be closed at any time, so no timer deletes their keys. */
  readonly #tenantHomes = new WeakMap<AnyResource<unknown>, Home>()
  #isClosed = false

  constructor(parts: KeyHomesParts) {
    this.#parts = parts
  }

  /**
   * The home of calls that name none. It depends on the options alone, so every replica looks for a key in the same place. A list
   * of deciding databases gives no default, because its order may change.
   */
  get usual(): AnyResource<unknown> | undefined {
    const { options, deciding } = this.#parts
    const only = deciding?.isList === false ? deciding.deciding[0] : undefined
    return options?.home ?? (only?.keyStore && only)
  }

  get keepMs(): number {
    return this.#parts.options?.keepMs ?? DEFAULT_KEEP_MS
  }

  /** @throws InvalidOptionsError */
  schemaOf(resource: AnyResource<unknown>): string {
    return this.#storeIn(checkHome(resource, 'home')).schema
  }

  /** @throws UnsupportedTransactionError, UnsafeCallError */
  homeOf(resource = this.usual): Home {
    if (resource === undefined) {
      throw new UnsupportedTransactionError(
        'a key needs a database that keeps it, and this Concordat has no single deciding database. Name one in the option keys: { home: database }',
      )
    }
    const known = this.#homes.get(resource) ?? this.#tenantHomes.get(resource)
    if (known !== undefined) return known
    this.#checkDefaultTable(resource)
    const { clock, random, logger } = this.#parts
    const deleteBatch = (): Promise<boolean> => this.#deleteBatch(home)
    const retention = new Retention({
      what: 'expired keys',
      keepMs: this.keepMs,
      deleteBatch,
      clock,
      random,
      logger,
    })
    const home: Home = { resource, store: this.#storeIn(resource), retention, queues: new Map(), expiresMs: 0 }
    const isTenant = tenantOf(resource) !== undefined
    ;(isTenant ? this.#tenantHomes : this.#homes).set(resource, home)
    if (!this.#isClosed && !isTenant) retention.start()
    return home
  }

  /** Call it when a call has ended. */
  used(home: Home): void {
    home.expiresMs = this.#parts.clock.monotonicMs() + this.keepMs
    tenantOf(home.resource)?.maintain('keys', this.keepMs / 10, () => this.#deleteAllIn(home.resource))
  }

  /**
   * Deletes all expired keys in the homes that this process has used. The option `keys` says that other processes use keys, which may
   * be in any of `databases`. Never rejects.
   *
   * @returns their number
   */
  async deleteExpired(databases: readonly AnyResource<unknown>[]): Promise<number> {
    const possible = this.#parts.options === undefined ? [] : [this.usual ?? [], databases].flat()
    const resources = [...new Set([...this.#homes.keys(), ...possible])].filter((each) => each.keyStore !== undefined)
    const counts = await Promise.all(resources.map((resource) => this.#deleteAllIn(resource)))
    return counts.reduce((sum, count) => sum + count, 0)
  }

  /** Resolves when the running batches have ended. */
  close(): Promise<unknown> {
    this.#isClosed = true
    return Promise.all([...this.#homes.values()].map(({ retention }) => retention.stop()))
  }

  /** P11: a home that joins or leaves `decideIn` could get another, empty table, and its keys would run again. */
  #checkDefaultTable(resource: AnyResource<unknown>): void {
    const { options, deciding } = this.#parts
    if (options?.table !== undefined || deciding === undefined || tenantOf(resource) !== undefined) return
    const schema = schemaPrefixOf(deciding.table)
    if (schema === '' || (!deciding.isList && deciding.deciding.includes(resource))) return
    throw refuse(
      `The default table of keys in "${resource.name}" is ${schema}${DEFAULT_KEY_TABLE} while that database is in decideIn, and ` +
        `${DEFAULT_KEY_TABLE} otherwise. Set the option keys.table. It applies to all homes, so move any existing keys to that table.`,
    )
  }

  #storeIn(resource: AnyResource<unknown>): KeyStore {
    const { options, deciding } = this.#parts
    const schema = deciding?.deciding.includes(resource) ? schemaPrefixOf(deciding.table) : ''
    const table = options?.table ?? `${schema}${DEFAULT_KEY_TABLE}`
    return resource.keyStore!({ table, create: options?.create ?? deciding?.create ?? false })
  }

  async #deleteBatch(home: Home): Promise<boolean> {
    const startedMs = this.#parts.clock.monotonicMs()
    const found = await home.store.deleteExpired().catch((error: unknown) => {
      if (!(error instanceof KeyTableError)) throw error
      this.#warn(home.resource, error)
      return 0
    })
    if (found === EXPIRED_KEYS_MAX) return true
    if (startedMs > home.expiresMs && home.queues.size === 0) {
      this.#homes.delete(home.resource)
      void home.retention.stop()
    }
    return false
  }

  async #deleteAllIn(resource: AnyResource<unknown>): Promise<number> {
    const store = this.#homes.get(resource)?.store ?? this.#storeIn(resource)
    let deleted = 0
    try {
      for (let found = EXPIRED_KEYS_MAX; found === EXPIRED_KEYS_MAX && !this.#isClosed; deleted += found)
        found = await store.deleteExpired()
    } catch (thrown) {
      this.#warn(resource, toError(thrown))
    }
    return deleted
  }

  #warn({ name }: AnyResource<unknown>, err: Error): void {
    warn(this.#parts.logger, { resource: name, err }, `expired keys could not be deleted: ${err.message}`)
  }
}

function schemaPrefixOf(table: string): string {
  return table.slice(0, table.indexOf('.') + 1)
}
