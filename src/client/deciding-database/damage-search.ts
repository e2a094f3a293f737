import { createHash } from 'node:crypto'
import { type Clock, type IssuerId, type Txid, toError } from '../../base/index.ts'
import type { AnyResource, StoreState } from '../../databases/sql/index.ts'
import type { Decider } from './decider.ts'
import type { DecidingSettings } from './options.ts'
import type { Obstacle } from './problems.ts'
import {
  type Comparison,
  compareWitnesses,
  END_OF_TIME_MS,
  isDamage,
  type Mismatch,
  PAGE_ROWS,
} from './witness-comparison.ts'

/** Transactions that were running at a failover end later. So for this long, each search also covers the recent ones. */
const AFTERMATH_MS = 180_000
/** In one warning. */
const NAMED_MAX = 1_000

export interface DamageSearchParts {
  readonly settings: Pick<DecidingSettings, 'keepMs'>
  readonly decider: Pick<Decider, 'database' | 'store' | 'cluster'>
  readonly clock: Clock
  readonly isClosed: () => boolean
}

/** The time during which neither a database nor the deciding one has restarted or failed over. */
interface Epoch {
  /** A hash of both servers' identities. */
  readonly id: IssuerId
  /** When all rows were compared in it, by the wall clock. */
  readonly comparedMs?: number
}

interface Damage {
  /** The database that has lost its part. */
  readonly resource: string
  readonly txids: readonly Txid[]
  readonly foundMs: number
}

/**
 * Finds the transactions of which a failover or a restore has lost one part. It runs before each clean-up, and compares the rows that are
 * about to be deleted. Once in each epoch it compares all rows.
 *
 * So that not every new process repeats a long comparison, one that found nothing is recorded as an empty claim of the issuer `Epoch.id`.
 */
export class DamageSearch {
  readonly #parts: DamageSearchParts
  readonly #epochs = new Map<string, Epoch>()
  /** Each is reported for `keepMs`. */
  #damage: readonly Damage[] = []

  constructor(parts: DamageSearchParts) {
    this.#parts = parts
  }

  get obstacles(): readonly Obstacle[] {
    return this.#damage.map(({ resource, txids }) => {
      const count = `${txids.length} committed transaction${txids.length === 1 ? '' : 's'}`
      const more = txids.length > NAMED_MAX ? ` and ${txids.length - NAMED_MAX} more` : ''
      const message = `"${resource}" has lost its part of ${count}, probably in a failover or a restore. Run concordat doctor, and repair the data of: ${txids.slice(0, NAMED_MAX).join(', ')}${more}`
      return { kind: 'damaged', resource, txids, message, needsOperator: true }
    })
  }

  /**
   * @param beforeMs the rows of earlier txids are about to be deleted
   * @returns the errors by database. The rows of these databases must be kept
   * @throws the errors of the decision tables
   */
  async run(all: readonly AnyResource<unknown>[], beforeMs: number): Promise<ReadonlyMap<string, Error>> {
    const { settings, decider, clock, isClosed } = this.#parts
    const { store, cluster } = decider
    const nowMs = Math.floor(clock.wallMs())
    const errors = new Map<string, Error>()
    this.#damage = this.#damage.filter(({ foundMs }) => nowMs - foundMs < settings.keepMs)
    const witnessing = all.filter((each) => each !== decider.database && each.inDoubt.witnesses !== undefined)
    if (witnessing.length === 0) return errors
    const state = await store.transact((tables) => tables.state())
    const epochs = new Map<string, Epoch>()
    const findEpoch = (database: AnyResource<unknown>): Promise<unknown> =>
      this.#epochOf(database, state).then(
        (epoch) => epochs.set(database.name, epoch),
        (thrown) => errors.set(database.name, toError(thrown)),
      )
    await Promise.all(witnessing.map(findEpoch))

    const compare = async (names: readonly string[], fromMs: number, untilMs: number) => {
      const databases = witnessing.filter(({ name }) => names.includes(name))
      const comparisons = await compareWitnesses({ store, cluster, databases, fromMs, beforeMs: untilMs, isClosed })
      for (const [name, { mismatches, error }] of comparisons) {
        this.#note(name, mismatches, 'branchLost')
        this.#note(decider.database.name, mismatches, 'decisionLost')
        if (error !== undefined) errors.set(name, error)
      }
      return comparisons
    }
    const known = [...epochs.keys()].filter((name) => epochs.get(name)?.comparedMs !== undefined)
    await compare(known, 0, beforeMs)
    const young = known.filter((name) => nowMs - epochs.get(name)!.comparedMs! < AFTERMATH_MS)
    await compare(young, nowMs - 2 * AFTERMATH_MS, END_OF_TIME_MS)
    const fresh = [...epochs.keys()].filter((name) => !known.includes(name))
    for (const [name, comparison] of await compare(fresh, 0, END_OF_TIME_MS))
      await this.#remember(name, { id: epochs.get(name)!.id, comparedMs: nowMs }, comparison, state)
    return errors
  }

  /** A database or a service has lost its part of these transactions. */
  noteLost(resource: string, lost: readonly Txid[]): void {
    const known = new Set(this.#damage.flatMap((each) => (each.resource === resource ? each.txids : [])))
    const txids = lost.filter((txid) => !known.has(txid))
    if (txids.length > 0) this.#damage = [...this.#damage, { resource, txids, foundMs: this.#parts.clock.wallMs() }]
  }

  async #epochOf({ name, inDoubt }: AnyResource<unknown>, { server, history }: StoreState): Promise<Epoch> {
    const identities = JSON.stringify([name, await inDoubt.witnesses!.serverRun(), server, history])
    const id = createHash('sha256').update(identities).digest().readUInt32BE(0) as IssuerId
    const known = this.#epochs.get(name)
    if (known?.id === id) return known
    const claims = await this.#parts.decider.store.transact((tables) => tables.claimsOf(id))
    const record = claims.findLast(({ fromMs, beforeMs }) => fromMs === beforeMs)
    return record === undefined ? { id } : { id, comparedMs: record.fromMs }
  }

  async #remember(
    name: string,
    epoch: Required<Epoch>,
    comparison: Comparison,
    { history }: StoreState,
  ): Promise<void> {
    const { mismatches, commitRows, error } = comparison
    if (error !== undefined) return
    this.#epochs.set(name, epoch)
    if (commitRows < PAGE_ROWS || [...mismatches.values()].some(isDamage)) return
    const { id: issuer, comparedMs: fromMs } = epoch
    await this.#parts.decider.store.transact((tables) =>
      tables.putClaim({ issuer, fromMs, beforeMs: fromMs, history, others: [] }),
    )
  }

  #note(resource: string, mismatches: Comparison['mismatches'], kind: Mismatch): void {
    this.noteLost(
      resource,
      [...mismatches.keys()].filter((txid) => mismatches.get(txid) === kind),
    )
  }
}
