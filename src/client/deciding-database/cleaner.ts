import { type Clock, type IssuerId, issuerOf, sleep, type Txid, txidTimeMs } from '../../base/index.ts'
import type { AnyResource, DecisionRow, DecisionStore, PreparedBranch } from '../../databases/sql/index.ts'
import { claimKeyOf } from './clusters.ts'
import type { Decisions } from './decisions.ts'
import type { DecidingSettings } from './options.ts'
import { clusterIn, placesIn } from './row-names.ts'
import type { Server, Servers } from './servers.ts'

const BATCH_ROWS = 1_000
/** Claims are kept longer than commit rows, because without its claim a transaction is `unknown` instead of `forgotten`. */
const CLAIMS_KEPT_TIMES = 24
/** Cleaners lock the same rows and wait only briefly. After this many lock timeouts without progress, the holder is not a cleaner. */
const LOCK_TIMEOUTS_MAX = 5
const LOCK_RETRY_MS = 200

export interface CleanerParts {
  readonly settings: Pick<DecidingSettings, 'resources' | 'services' | 'keepMs'>
  /** Of each cluster that `store` decides. */
  readonly decisions: readonly Pick<Decisions, 'cluster' | 'peek'>[]
  readonly store: DecisionStore
  readonly servers: Pick<Servers, 'of' | 'inBatches'>
  readonly clock: Clock
  readonly random: () => number
  /** The databases that are worth waiting for. */
  readonly answering: () => readonly AnyResource<unknown>[]
  readonly isClosed: () => boolean
  readonly services: readonly CleanedService[]
}

/** A service that is worth waiting for. */
export interface CleanedService {
  readonly name: string
  list(): Promise<readonly PreparedBranch[]>
  /** See `Services.confirm`. @returns the txids whose branches are still prepared */
  confirm(rows: readonly DecisionRow[], forgetBeforeMs: number): Promise<readonly Txid[]>
}

/** A database in which this process can't look for the branches of expired commit rows. Times are of the wall clock. */
export interface Unverified {
  readonly resource: string
  readonly why: 'unknown' | 'standby'
  /** When the oldest of these transactions began. */
  readonly oldestMs: number
  readonly seenMs: number
}

/** By database, the prepared branches of its server. A database is missing if this process does not know it, or can't list its branches. */
type Listings = ReadonlyMap<string, readonly PreparedBranch[]>

/**
 * One deletion of the rows that no branch needs any more. Several cleaners may run at the same time, and safety depends on no clock.
 *
 * A commit row became visible after all its branches were prepared. So a branch that a LATER listing lacks has ended, unless
 * its server hides it. A service's listing may be cut off, so there the very branches are confirmed. Abort rows stay: each one fences a process that may have stalled between PREPARE and its insert,
 * for any length of time.
 */
export class Cleaner {
  /** The number of deleted commit rows. */
  deleted = 0
  /** By database, why it has not confirmed that unlisted branches have ended. Their rows are kept. */
  readonly unconfirmed = new Map<string, unknown>()
  readonly #parts: CleanerParts
  readonly #unverified = new Map<string, Unverified>()
  /** The databases that are not asked again. */
  readonly #unlisted = new Map<string, 'standby' | 'failed'>()
  /** The first row of the deletion that last met a lock, and how often that happened. */
  #contention: { readonly key: unknown; readonly count: number } | undefined

  constructor(parts: CleanerParts) {
    this.#parts = parts
  }

  get unverified(): readonly Unverified[] {
    return [...this.#unverified.values()]
  }

  /** @param beforeMs the time that is `keepMs` ago */
  async cleanUp(beforeMs: number): Promise<void> {
    await this.#deleteCommitRows(beforeMs)
    await this.#deleteClaims(beforeMs - (CLAIMS_KEPT_TIMES - 1) * this.#parts.settings.keepMs)
  }

  async #deleteCommitRows(beforeMs: number): Promise<void> {
    const { store, services, isClosed } = this.#parts
    let after: Txid | undefined
    while (!isClosed()) {
      const rows = await store.transact((tables) => tables.commitRows(after, beforeMs, BATCH_ROWS))
      const oldest = after === undefined ? rows[0] : undefined
      const listings = await this.#list(rows)
      // A row does not name the services that have only strays.
      const inServices = new Set(services.flatMap(({ name }) => listings.get(name) ?? []).map(({ txid }) => txid))
      const ended = rows.filter(
        ({ txid, others }) => !inServices.has(txid) && listsNone(listings, others, (branch) => branch.txid === txid),
      )
      await this.#dropUnconfirmed(ended)
      await this.#confirmInServices(ended, oldest === undefined ? 0 : txidTimeMs(oldest.txid))
      const isCut = await this.#cutAtBranches(ended, listings)
      const newest = ended.at(-1)
      if (newest !== undefined) {
        const deletion = store.transact(async (tables) => {
          // No later than the deletion, so that a reader who misses a row finds out that it may have existed.
          await tables.raiseWatermark(txidTimeMs(newest.txid) + 1)
          await tables.deleteCommitRows(ended.map(({ txid }) => txid))
        })
        if (await this.#meetsLock(deletion, ended[0]?.txid)) continue
      }
      this.deleted += ended.length
      this.#noteUnverified(rows)
      if (isCut || rows.length < BATCH_ROWS) break
      after = rows.at(-1)?.txid
    }
  }

  /** Removes the rows from `ended` whose branches may be hidden. See `PreparedBranches.confirmEnded`. */
  async #dropUnconfirmed(ended: DecisionRow[]): Promise<void> {
    const { settings, servers, isClosed } = this.#parts
    const databases = settings.resources.filter(({ inDoubt }) => inDoubt.confirmEnded !== undefined)
    if (databases.length === 0) return
    const places = ended.flatMap((row) => placesIn(row.others).map((place) => ({ ...place, row })))
    const kept = new Set<DecisionRow>()
    const confirm = async ({ name, inDoubt }: AnyResource<unknown>): Promise<void> => {
      const here = places.filter(({ resource }) => resource === name)
      try {
        for (const database of new Set(here.map(({ tenant }) => tenant))) {
          if (isClosed()) throw new Error('the client has been closed')
          const rows = here.flatMap(({ tenant, row }) => (tenant === database ? row : []))
          await inDoubt.confirmEnded!(
            rows.map(({ txid, others }) => ({ cluster: clusterIn(others), txid })),
            { database },
          )
        }
      } catch (thrown) {
        this.unconfirmed.set(name, thrown)
        for (const { row } of here) kept.add(row)
      }
    }
    const named = databases.filter(({ name }) => places.some(({ resource }) => resource === name))
    await servers.inBatches(named, (batch) => Promise.all(batch.map(confirm)))
    ended.push(...ended.splice(0).filter((row) => !kept.has(row)))
  }

  /** Removes the rows from `ended` whose branches a service does not confirm. */
  async #confirmInServices(ended: DecisionRow[], forgetBeforeMs: number): Promise<void> {
    const confirm = async ({ name, confirm }: CleanedService): Promise<readonly Txid[]> => {
      const rows = ended.filter(({ others }) => databasesIn(others).includes(name))
      return confirm(rows, forgetBeforeMs).catch((thrown: unknown) => {
        this.unconfirmed.set(name, thrown)
        return rows.map(({ txid }) => txid)
      })
    }
    const kept = new Set((await Promise.all(this.#parts.services.map(confirm))).flat())
    ended.push(...ended.splice(0).filter(({ txid }) => !kept.has(txid)))
  }

  /**
   * A branch below the watermark needs an operator (rule 5 in decisions.ts). So the watermark passes no undecided branch, and does not
   * rise at all while a server can't be listed.
   *
   * @returns whether it has removed rows from the end of `ended`
   */
  async #cutAtBranches(ended: DecisionRow[], listings: Listings): Promise<boolean> {
    const { settings, decisions } = this.#parts
    if (![...settings.resources, ...settings.services].every(({ name }) => listings.has(name)))
      return ended.splice(0).length > 0
    const count = ended.length
    for (const { cluster, txid } of [...new Set(listings.values())].flat()) {
      const at = ended.findIndex((row) => txidTimeMs(row.txid) >= txidTimeMs(txid))
      const verdict = at < 0 ? undefined : await decisions.find((each) => each.cluster === cluster)?.peek(txid)
      // The watermark can't harm these. A foreign one may belong to another application, and stay for ever.
      if (verdict !== undefined && !['committed', 'foreign', 'forgotten'].includes(verdict)) ended.splice(at)
    }
    return ended.length < count
  }

  /** To delete a claim is always safe. But a prepared branch without one would wait for an operator. */
  async #deleteClaims(beforeMs: number): Promise<void> {
    const { store, isClosed } = this.#parts
    let after: IssuerId | undefined
    while (!isClosed()) {
      const claims = await store.transact((tables) => tables.endedClaims(after, beforeMs, BATCH_ROWS))
      const listings = await this.#list(claims)
      const ended = claims.filter(({ issuer, others }) =>
        listsNone(listings, others, (branch) => keyOf(branch) === issuer),
      )
      const deletion = ended.length > 0 && store.transact((tables) => tables.deleteClaims(ended))
      if (deletion && (await this.#meetsLock(deletion, ended[0]?.issuer))) continue
      if (claims.length < BATCH_ROWS) break
      after = claims.at(-1)?.issuer
    }
  }

  /** @returns whether to read the batch again, because another cleaner is probably deleting it */
  async #meetsLock(deletion: Promise<void>, key: unknown): Promise<boolean> {
    const { store, clock, random } = this.#parts
    try {
      await deletion
      return false
    } catch (thrown) {
      const count = this.#contention?.key === key ? this.#contention!.count + 1 : 1
      if (store.isLockTimeout?.(thrown) !== true || count >= LOCK_TIMEOUTS_MAX) throw thrown
      this.#contention = { key, count }
      await sleep(clock, LOCK_RETRY_MS * count * random())
      return true
    }
  }

  /** Lists all servers and services, unless there are no rows. */
  async #list(rows: readonly Pick<DecisionRow, 'others'>[]): Promise<Listings> {
    const { servers, services, answering, decisions } = this.#parts
    const clusters = [
      ...new Set([...decisions.map(({ cluster }) => cluster), ...rows.map(({ others }) => clusterIn(others))]),
    ]
    const named = answering().filter(({ name }) => rows.length > 0 && !this.#unlisted.has(name))
    const listings = new Map<string, readonly PreparedBranch[]>()
    const list = async (server: Server): Promise<void> => {
      const branches = await server.listOnPrimary(clusters).catch(() => 'failed' as const)
      for (const { name } of named.filter((each) => server.members.includes(each))) {
        if (branches === undefined || branches === 'failed') this.#unlisted.set(name, branches ?? 'standby')
        else listings.set(name, branches)
      }
    }
    const listService = async ({ name, list }: CleanedService): Promise<void> => {
      const branches = rows.length > 0 ? await list().catch(() => undefined) : undefined
      if (branches !== undefined) listings.set(name, branches)
    }
    await Promise.all([
      ...[...new Set(named.map(({ name }) => servers.of(name)!))].map(list),
      ...services.map(listService),
    ])
    return listings
  }

  /** The rows arrive oldest first. A database that fails is reported by its scanner. */
  #noteUnverified(rows: readonly DecisionRow[]): void {
    const { settings, clock } = this.#parts
    const known = new Set([...settings.resources, ...settings.services].map(({ name }) => name))
    for (const { txid, others } of rows) {
      for (const resource of databasesIn(others)) {
        const why = known.has(resource) ? this.#unlisted.get(resource) : 'unknown'
        if (why === undefined || why === 'failed' || this.#unverified.has(resource)) continue
        this.#unverified.set(resource, { resource, why, oldestMs: txidTimeMs(txid), seenMs: clock.wallMs() })
      }
    }
  }
}

function databasesIn(others: readonly string[]): readonly string[] {
  return placesIn(others).map(({ resource }) => resource)
}

function keyOf({ cluster, txid }: PreparedBranch): IssuerId | undefined {
  const issuer = issuerOf(txid)
  return issuer === undefined ? undefined : claimKeyOf(cluster, issuer)
}

/** Whether the server of each database in `others` was listed, and has no such branch. */
function listsNone(
  listings: Listings,
  others: readonly string[],
  matches: (branch: PreparedBranch) => boolean,
): boolean {
  return databasesIn(others).every((name) => listings.get(name)?.some(matches) === false)
}
