import type { Logger } from '../../base/index.ts'
import { type ClusterId, type Gid, makeGid, slotOf, toError, txidTimeMs } from '../../base/index.ts'
import type { WitnessRows } from '../../databases/sql/index.ts'
import type { WitnessedBranch } from '../ledger/index.ts'
import type { ResolverCoordinator } from './branch-settler.ts'

export interface LostBranchesParts {
  readonly resource: string
  readonly rows: Pick<WitnessRows, 'serverRun' | 'missing'>
  readonly coordinator: Pick<
    ResolverCoordinator,
    | 'finishedPages'
    | 'executions'
    | 'witnessed'
    | 'transaction'
    | 'heuristic'
    | 'evidenceBoundMs'
    | 'isLeading'
    | 'guard'
    | 'lost'
  >
  readonly clusterId: ClusterId
  readonly logger: Logger
  /** Rejects when a call to the database takes too long. */
  readonly bounded: <T>(call: Promise<T>) => Promise<T>
}

/** The maximum number of rows in one query. */
const ASKED_MAX = 1_000
/** The maximum number of lost branches that become heuristic outcomes, and that one log line names. After a restore from a backup there may be a million. */
const REPORTED_MAX = 1_000

/**
 * Finds branches that committed and acknowledged, and that their database has lost since: in a failover to a standby
 * that lacked them, or in a restore of a backup. Each of them left a witness row, so a missing row reveals the loss.
 * It checks once for each start of the server, and once in each leadership, because the previous leader may have died
 * with the server.
 */
export class LostBranches {
  readonly #parts: LostBranchesParts
  #checkedRun: string | undefined
  #isChecking = false
  #lastError: string | undefined

  constructor(parts: LostBranchesParts) {
    this.#parts = parts
  }

  /** Resets the state for a new leadership. */
  reset(): void {
    this.#checkedRun = undefined
  }

  /**
   * Compares the witness rows, unless that was done already for this server run and leadership. Never rejects: the next
   * call tries again.
   *
   * @param prepared what the database listed before this call: such a branch has no visible row, and is committed again
   */
  async check(prepared: ReadonlySet<string>): Promise<void> {
    if (this.#isChecking) return
    this.#isChecking = true
    try {
      await this.#checkOnce(prepared)
      this.#lastError = undefined
    } catch (thrown) {
      const { message } = toError(thrown)
      const { logger, resource } = this.#parts
      if (message !== this.#lastError) logger.warn({ resource, err: thrown }, 'the witness rows could not be compared')
      this.#lastError = message
    }
    this.#isChecking = false
  }

  async #checkOnce(prepared: ReadonlySet<string>): Promise<void> {
    const { rows, bounded, coordinator } = this.#parts
    const run = await bounded(rows.serverRun())
    if (run === this.#checkedRun) return
    const missing: WitnessedBranch[] = []
    for (const page of coordinator.finishedPages) {
      if (!coordinator.isLeading) return
      missing.push(...(await this.#missingIn(page, prepared)))
    }
    // The server restarted meanwhile, so `prepared` is stale.
    if ((await bounded(rows.serverRun())) !== run) return
    this.#checkedRun = run
    this.#report(missing)
  }

  async #missingIn(page: number, prepared: ReadonlySet<string>): Promise<WitnessedBranch[]> {
    const { coordinator, resource, rows, bounded } = this.#parts
    const byTable = new Map<string, Map<Gid, WitnessedBranch>>()
    for (const branch of coordinator.witnessed(resource, page)) {
      const gid = this.#gidOf(branch)
      if (prepared.has(gid)) continue
      byTable.getOrInsertComputed(branch.table, () => new Map()).set(gid, branch)
    }
    const found: WitnessedBranch[] = []
    for (const [table, branches] of byTable) {
      const gids = [...branches.keys()]
      for (let at = 0; at < gids.length; at += ASKED_MAX) {
        const missing = await bounded(rows.missing(gids.slice(at, at + ASKED_MAX), table))
        found.push(...missing.map((gid) => branches.get(gid)!))
      }
    }
    return found
  }

  #report(missing: readonly WitnessedBranch[]): void {
    const { coordinator, resource, logger } = this.#parts
    // Rows of transactions that were forgotten meanwhile may have been removed. After a restore of this log, so may the
    // rows of all earlier transactions: the previous fleet had continued, and had forgotten transactions that this log
    // still has.
    const restored = coordinator.guard ?? coordinator.lost
    const boundMs = Math.max(coordinator.evidenceBoundMs(), restored?.beforeMs ?? 0)
    const lost = missing.filter((branch) => txidTimeMs(branch.txid) >= boundMs && !this.#isKnown(branch))
    if (lost.length === 0) return
    const sinceMs = lost.reduce((oldestMs, { txid }) => Math.min(oldestMs, txidTimeMs(txid)), Number.POSITIVE_INFINITY)
    logger.error(
      { resource, branches: lost.length, since: new Date(sinceMs).toISOString() },
      'the database has lost branches that it had committed; was it restored, did a standby take over, or was the witness table emptied?',
    )
    for (const { txid, branch } of lost.slice(0, REPORTED_MAX)) coordinator.heuristic(txid, branch, 'none')
    for (let at = REPORTED_MAX; at < lost.length; at += REPORTED_MAX) {
      const txids = lost.slice(at, at + REPORTED_MAX).map(({ txid }) => txid)
      logger.error(
        { resource, txids },
        'the database has also lost these branches, which concordat in-doubt does not list',
      )
    }
  }

  /** The gid of a slot also finds the row of an execution whose number is no longer known. */
  #gidOf({ txid, branch }: WitnessedBranch): Gid {
    const { coordinator, clusterId } = this.#parts
    return makeGid(clusterId, txid, coordinator.executions.of(txid)?.find((each) => slotOf(each) === branch) ?? branch)
  }

  #isKnown({ txid, branch }: WitnessedBranch): boolean {
    return (
      this.#parts.coordinator.transaction(txid)?.heuristics.some((found) => slotOf(found.branch) === branch) === true
    )
  }
}
