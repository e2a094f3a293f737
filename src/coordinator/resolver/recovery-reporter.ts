import { type Clock, type ClusterId, sleep, truncate } from '../../base/index.ts'
import { NotLeaderError } from '../../consensus/decision-log/index.ts'
import type { RecoveryProblem, RecoverySource, ResolveReport, UnresolvedBranch } from '../../protocol/index.ts'
import { databaseOf } from '../../protocol/index.ts'
import type { ResolverCoordinator } from './branch-settler.ts'
import type { InDoubtScanner } from './in-doubt-scanner.ts'
import type { ListedBranch } from './last-listing.ts'
import type { Orphans } from './orphans.ts'
import type { ResolverStatus } from './resolver-status.ts'

export interface RecoveryReporterParts {
  readonly coordinator: ResolverCoordinator
  readonly clusterId: ClusterId
  readonly clock: Clock
  readonly graceMs: number
  readonly scanners: readonly InDoubtScanner[]
  readonly orphans: Pick<Orphans, 'all'>
  readonly unconfigured: () => ResolverStatus['unconfigured']
}

/** These keep a report small enough for one message. */
const BRANCHES_MAX = 1_000
const PROBLEMS_MAX = 200
const ERROR_CHARACTERS_MAX = 1_000
/** The maximum number of undelivered decisions to look at. */
const SCANNED_MAX = 10_000
/** With a longer grace time, young branches are reported as `running` instead of being waited for. */
const GRACE_WAIT_MS_MAX = 5_000

/** Answers `Concordat.resolve()` and `Concordat.oldestInDoubtMs` from the work of a resolver. It decides nothing itself. */
export class RecoveryReporter implements RecoverySource {
  readonly #parts: RecoveryReporterParts

  constructor(parts: RecoveryReporterParts) {
    this.#parts = parts
  }

  /** NaN unless this coordinator leads, and has tried to list every participant. */
  get oldestInDoubtMs(): number {
    const { coordinator, clock, graceMs, scanners, orphans } = this.#parts
    if (!coordinator.isLeading) return Number.NaN
    const [unacknowledged] = this.#unacknowledged(clock.monotonicMs() - graceMs)
    const ages = [
      ...scanners.map(({ listing }) => listing.oldestInDoubtMs),
      ...orphans.all().map(({ preparedMs }) => preparedMs),
    ]
    return Math.ceil(ages.reduce((a, b) => Math.max(a, b), unacknowledged?.ageMs ?? 0))
  }

  /**
   * Scans every participant, and again after the grace time if a branch is left.
   *
   * @throws NotLeaderError unless this coordinator leads during the whole call
   */
  async resolve(): Promise<ResolveReport> {
    const { coordinator, clock, graceMs, scanners } = this.#parts
    const startedMs = clock.monotonicMs()
    const ended = { commit: 0, abort: 0 }
    let wasDeposed = false
    const unobserve = coordinator.observe({
      following: () => {
        wasDeposed = true
      },
      recovered: (_txid, _branch, _resource, decision, by) => {
        if (by === 'resolver') ended[decision]++
      },
    })
    const scan = async (chosen: readonly InDoubtScanner[]): Promise<void> => {
      await Promise.all(chosen.map((scanner) => scanner.scanAgain()))
      if (wasDeposed || !coordinator.isLeading) throw new NotLeaderError(undefined)
    }
    try {
      await scan(scanners)
      const gids = new Set(scanners.flatMap(({ listing }) => listing.branches.map(({ gid }) => gid)))
      const [unacknowledged] = this.#unacknowledged(startedMs)
      if (gids.size > 0 || unacknowledged !== undefined) {
        await sleep(clock, Math.min(graceMs + 1, GRACE_WAIT_MS_MAX))
        await scan(scanners.filter(({ listing }) => listing.hasSucceeded))
      }
      const listed = scanners.flatMap((scanner) =>
        scanner.listing.branches.filter(({ gid }) => gids.has(gid)).map((branch) => this.#unresolved(scanner, branch)),
      )
      return {
        committed: ended.commit,
        rolledBack: ended.abort,
        inDoubt: oldestOf([...this.#unacknowledged(startedMs), ...listed]),
        unavailable: scanners.filter(({ listing }) => !listing.hasSucceeded).map(({ name }) => name),
        deleted: 0,
        problems: this.#problems().slice(0, PROBLEMS_MAX),
      }
    } finally {
      unobserve()
    }
  }

  /** The branches that were decided before `beforeMs` and are not known to have ended, the oldest first. A database's listing overrules this. */
  *#unacknowledged(beforeMs: number): Iterable<UnresolvedBranch> {
    const { coordinator, clock, scanners } = this.#parts
    const listed = new Set(scanners.filter(({ listing }) => listing.hasSucceeded).map(({ name }) => name))
    for (const [{ txid, sinceMs }, record] of coordinator.overdue(beforeMs, SCANNED_MAX)) {
      const database = databaseOf(record)
      if (database !== undefined && listed.has(database)) continue
      const ageMs = Math.round(clock.monotonicMs() - sinceMs)
      yield { resource: database ?? record.participant, txid, branch: record.branch, ageMs, reason: 'unavailable' }
    }
  }

  #unresolved(scanner: InDoubtScanner, { cluster, txid, branch, sinceMs }: ListedBranch): UnresolvedBranch {
    const { coordinator, clusterId, clock } = this.#parts
    const known = { resource: scanner.name, txid, branch, ageMs: Math.round(clock.monotonicMs() - sinceMs) }
    if (cluster !== clusterId || coordinator.needsOperator(txid)) return { ...known, reason: 'foreign' }
    return { ...known, reason: scanner.status().error === undefined ? 'running' : 'unavailable' }
  }

  #problems(): readonly RecoveryProblem[] {
    const { scanners, orphans, unconfigured } = this.#parts
    const failures = scanners.flatMap((scanner): RecoveryProblem | [] => {
      const { name: resource, error } = scanner.status()
      if (error === undefined) return []
      const [kind, what] = scanner.listing.hasSucceeded
        ? (['finishing', 'end'] as const)
        : (['listing', 'list'] as const)
      const message = `the coordinator can't ${what} the prepared branches of "${resource}": ${truncate(error, ERROR_CHARACTERS_MAX)}`
      return { kind, resource, message }
    })
    const unknown = unconfigured().map(({ participant: resource }): RecoveryProblem => {
      const message = `decided branches in "${resource}" may still be prepared, and it is not among the coordinator's resources. Add it there`
      return { kind: 'unknownDatabase', resource, message }
    })
    const undecidable = [...new Map(orphans.all().map(({ txid, resource }) => [txid, resource]))].map(
      ([txid, resource]): RecoveryProblem => {
        const message = `a branch of ${txid} in "${resource}" is orphaned: its decision may be in another log, so an operator must end it`
        return { kind: 'undecidable', resource, txid, message }
      },
    )
    return [...failures, ...unknown, ...undecidable]
  }
}

/** Of two entries for one branch, the later one counts. */
function oldestOf(branches: readonly UnresolvedBranch[]): readonly UnresolvedBranch[] {
  const distinct = new Map(branches.map((each) => [`${each.txid}/${each.branch}`, each]))
  return [...distinct.values()].sort((a, b) => b.ageMs - a.ageMs).slice(0, BRANCHES_MAX)
}
