import { type BranchId, type Clock, type Logger, type Txid, toError, warn } from '../../base/index.ts'
import type { AnyResource, PreparedBranch } from '../../databases/sql/index.ts'
import { untilOrphanMs } from '../../protocol/index.ts'
import type { Decisions, Verdict } from './decisions.ts'
import { DECIDING_CLUSTER } from './options.ts'

/**
 * How long a branch is left alone after its PREPARE. It only has to cover the time until the commit row is inserted (see `DeferredRows`):
 * from then on that row protects the transaction.
 */
export const GRACE_MS = 500

export interface BranchResolverParts {
  readonly decisions: Decisions
  readonly resources: readonly AnyResource<unknown>[]
  readonly clock: Clock
  readonly logger: Logger
  readonly isClosed: () => boolean
}

/** A prepared branch that recovery could not end. */
export interface UnresolvedBranch {
  readonly resource: string
  readonly txid: Txid
  readonly branch: BranchId
  /** How long it has been prepared. In MySQL and MariaDB: since this process first saw it. */
  readonly ageMs: number
  /**
   * - `running`: its application is still committing it, or has stalled.
   * - `unavailable`: a database did not answer.
   * - `foreign`: it belongs to other decision tables. If no application uses those, an operator must end it.
   * - `otherHistory`: the deciding database has failed over or was restored since. An operator must end it.
   */
  readonly reason: 'running' | 'unavailable' | 'foreign' | 'otherHistory'
}

/** The result of one scan. */
export interface Scan {
  readonly committed: number
  readonly rolledBack: number
  readonly inDoubt: readonly UnresolvedBranch[]
  /** The databases whose branches could not be listed. */
  readonly unavailable: readonly string[]
  /** Whether it left branches alone because of the grace time. */
  readonly hasYoungBranches: boolean
}

interface Found extends PreparedBranch {
  readonly resource: AnyResource<unknown>
  readonly ageMs: number
}

type Result = 'committed' | 'rolledBack' | 'gone' | UnresolvedBranch['reason']

/** Ends the prepared branches of dead applications. Every process does this, and repeats are harmless. */
export class BranchResolver {
  readonly #parts: BranchResolverParts
  readonly #startedMs: number
  /** By database and gid: when a branch was first listed. XA does not report how long it has been prepared. */
  readonly #seenMs = new Map<string, ReadonlyMap<string, number>>()
  /** What the last scan left. */
  #left = new Map<Txid, UnresolvedBranch['reason']>()
  readonly #reported = new Set<Txid>()

  constructor(parts: BranchResolverParts) {
    this.#parts = parts
    this.#startedMs = parts.clock.wallMs()
  }

  /** Never rejects. */
  async scan(): Promise<Scan> {
    const { resources, isClosed } = this.#parts
    const listings = await Promise.all(resources.map((resource) => this.#list(resource)))
    const found = listings.flatMap((branches) => branches ?? [])
    const old = found.filter(({ ageMs }) => ageMs >= GRACE_MS)
    // Those that were left last time come last, because an inquiry about a stalled transaction waits for its lock timeout.
    const txids = [...new Set(old.map(({ txid }) => txid))].sort(
      (a, b) => Number(this.#left.has(a)) - Number(this.#left.has(b)),
    )
    const results: (readonly [Found, Result])[] = []
    let canAsk = true
    for (const txid of txids) {
      const verdict: Verdict | undefined = canAsk && !isClosed() ? await this.#inquire(txid) : undefined
      canAsk = verdict !== undefined
      const branches = old.filter((branch) => branch.txid === txid)
      results.push(
        ...(await Promise.all(branches.map(async (each) => [each, await this.#settle(each, verdict)] as const))),
      )
    }
    const inDoubt = results.flatMap(([{ resource, txid, branch, ageMs }, reason]) =>
      reason === 'committed' || reason === 'rolledBack' || reason === 'gone'
        ? []
        : { resource: resource.name, txid, branch, ageMs, reason },
    )
    this.#remember(inDoubt)
    return {
      committed: results.filter(([, result]) => result === 'committed').length,
      rolledBack: results.filter(([, result]) => result === 'rolledBack').length,
      inDoubt,
      unavailable: resources.filter((_, index) => listings[index] === undefined).map(({ name }) => name),
      hasYoungBranches: old.length < found.length,
    }
  }

  async #list(resource: AnyResource<unknown>): Promise<readonly Found[] | undefined> {
    const { clock, logger } = this.#parts
    try {
      const branches = await resource.inDoubt.list(DECIDING_CLUSTER)
      const [nowMs, before] = [clock.monotonicMs(), this.#seenMs.get(resource.name)]
      const seenMs = new Map(branches.map(({ gid }) => [gid, before?.get(gid) ?? nowMs]))
      this.#seenMs.set(resource.name, seenMs)
      return branches.map((each) => ({
        ...each,
        resource,
        ageMs: Math.max(each.ageMs ?? 0, nowMs - seenMs.get(each.gid)!),
      }))
    } catch (thrown) {
      logger.warn({ resource: resource.name, err: toError(thrown) }, 'the prepared branches could not be listed')
      return undefined
    }
  }

  async #inquire(txid: Txid): Promise<Verdict | undefined> {
    try {
      return await this.#parts.decisions.inquire(txid)
    } catch (thrown) {
      this.#parts.logger.warn({ txid, err: toError(thrown) }, 'the deciding database could not be asked for an outcome')
      return undefined
    }
  }

  async #settle(branch: Found, verdict: Verdict | undefined): Promise<Result> {
    if (verdict === undefined) return 'unavailable'
    if (verdict === 'undecided') return 'running'
    if (verdict === 'foreign' || verdict === 'otherHistory') return verdict
    const { name, inDoubt } = branch.resource
    const what = { txid: branch.txid, resource: name, outcome: verdict }
    try {
      const { kind } = await (verdict === 'committed' ? inDoubt.commit(branch) : inDoubt.abort(branch))
      // `busy`: MariaDB lets no other session end a branch while its own is connected.
      if (kind !== 'done') return kind === 'busy' ? 'running' : 'gone'
      this.#parts.logger.info(what, 'ended a branch that its application had left prepared')
      return verdict === 'committed' ? 'committed' : 'rolledBack'
    } catch (thrown) {
      this.#parts.logger.warn({ ...what, err: toError(thrown) }, 'a prepared branch could not be ended')
      return 'unavailable'
    }
  }

  #remember(inDoubt: readonly UnresolvedBranch[]): void {
    const { clock, logger } = this.#parts
    this.#left = new Map(inDoubt.map(({ txid, reason }) => [txid, reason]))
    for (const txid of this.#reported) if (!this.#left.has(txid)) this.#reported.delete(txid)
    for (const { txid, resource, ageMs, reason } of inDoubt) {
      const sighting = { txid, preparedMs: ageMs, nowMs: clock.wallMs(), startedMs: this.#startedMs }
      const needsOperator = reason === 'otherHistory' || (reason === 'foreign' && untilOrphanMs(sighting) === 0)
      if (!needsOperator || this.#reported.has(txid)) continue
      this.#reported.add(txid)
      const message = `transaction ${txid} is prepared in "${resource}" and keeps its locks until an operator ends it: ${WHY[reason]}. See docs/guides/deciding-database.md`
      warn(logger, { txid, resource, reason }, message)
    }
  }
}

const WHY = {
  foreign: 'it was not begun against these decision tables, which may have been restored, copied or recreated',
  otherHistory: 'the deciding database has failed over or was restored since it began, so its decision may be lost',
} as const
