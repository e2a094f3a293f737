import { type Clock, type IssuerId, issuerOf, type Txid, txidTimeMs } from '../../base/index.ts'
import type { AnyResource, DecisionStore, PreparedBranch } from '../../databases/sql/index.ts'
import { DECIDING_CLUSTER } from './options.ts'

const BATCH_ROWS = 1_000
/** Claims are kept longer than commit rows, because without its claim a transaction is `unknown` instead of `forgotten`. */
const CLAIMS_KEPT_TIMES = 24

export interface CleanerParts {
  readonly store: DecisionStore
  readonly resources: readonly AnyResource<unknown>[]
  readonly keepMs: number
  readonly clock: Clock
  readonly isClosed: () => boolean
}

/** The prepared branches by database. A database is missing if this process does not know it, or can't list its branches. */
type Listings = ReadonlyMap<string, readonly PreparedBranch[]>

/**
 * Deletes the rows that no branch needs any more. Several cleaners may run at the same time, and safety depends on no clock.
 *
 * A commit row became visible after all its branches were prepared. So a branch that a LATER listing lacks has ended. Abort rows stay:
 * each one fences a process that may have stalled between PREPARE and its insert, for any length of time.
 */
export class Cleaner {
  readonly #parts: CleanerParts

  constructor(parts: CleanerParts) {
    this.#parts = parts
  }

  /** @returns the number of deleted commit rows */
  async cleanUp(): Promise<number> {
    const { clock, keepMs } = this.#parts
    const nowMs = Math.floor(clock.wallMs())
    const deleted = await this.#deleteCommitRows(nowMs - keepMs)
    await this.#deleteClaims(nowMs - CLAIMS_KEPT_TIMES * keepMs)
    return deleted
  }

  async #deleteCommitRows(beforeMs: number): Promise<number> {
    const { store, isClosed } = this.#parts
    let deleted = 0
    let after: Txid | undefined
    while (!isClosed()) {
      const rows = await store.transact((tables) => tables.commitRows(after, beforeMs, BATCH_ROWS))
      if (rows.length === 0) break
      const listings = await this.#list()
      const ended = rows.filter(({ txid, others }) => listsNone(listings, others, (branch) => branch.txid === txid))
      const newest = ended.at(-1)
      if (newest !== undefined) {
        await store.transact(async (tables) => {
          // No later than the deletion, so that a reader who misses a row finds out that it may have existed.
          await tables.raiseWatermark(txidTimeMs(newest.txid) + 1)
          await tables.deleteCommitRows(ended.map(({ txid }) => txid))
        })
      }
      deleted += ended.length
      if (rows.length < BATCH_ROWS) break
      after = rows.at(-1)?.txid
    }
    return deleted
  }

  /** To delete a claim is always safe. But a prepared branch without one would wait for an operator. */
  async #deleteClaims(beforeMs: number): Promise<void> {
    const { store, isClosed } = this.#parts
    let after: IssuerId | undefined
    while (!isClosed()) {
      const claims = await store.transact((tables) => tables.endedClaims(after, beforeMs, BATCH_ROWS))
      if (claims.length === 0) break
      const listings = await this.#list()
      const ended = claims.filter(({ issuer, others }) =>
        listsNone(listings, others, ({ txid }) => issuerOf(txid) === issuer),
      )
      await store.transact(async (tables) => {
        for (const claim of ended) await tables.deleteClaim(claim)
      })
      if (claims.length < BATCH_ROWS) break
      after = claims.at(-1)?.issuer
    }
  }

  async #list(): Promise<Listings> {
    const listings = new Map<string, readonly PreparedBranch[]>()
    const list = async ({ name, inDoubt }: AnyResource<unknown>): Promise<void> => {
      const branches = await inDoubt.listOnPrimary?.(DECIDING_CLUSTER)
      if (branches !== undefined) listings.set(name, branches)
    }
    await Promise.allSettled(this.#parts.resources.map(list))
    return listings
  }
}

/** Whether each of these databases was listed, and has no such branch. */
function listsNone(
  listings: Listings,
  databases: readonly string[],
  matches: (branch: PreparedBranch) => boolean,
): boolean {
  return databases.every((name) => listings.get(name)?.some(matches) === false)
}
