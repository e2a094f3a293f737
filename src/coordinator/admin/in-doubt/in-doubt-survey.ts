import { type Clock, type ClusterId, type Txid, toError, txidTimeMs } from '../../../base/index.ts'
import type { DecisionLog } from '../../../consensus/decision-log/index.ts'
import type { BranchInDoubt, InDoubtReport, Resource } from '../../../databases/sql/index.ts'
import type { TransactionView } from '../../../protocol/index.ts'
import { databaseOf, untilOrphanMs } from '../../../protocol/index.ts'
import type { InDoubtAnswer, InDoubtBranch, InDoubtResource, SettleAnswer } from '../../admin-api/index.ts'
import type { AdminParameters } from '../../admin-api/schemas/index.ts'
import type { Coordinator } from '../../commit/index.ts'
import { bareBranch, type InDoubtSource, NOT_CONNECTED, reportOf } from '../../participants/index.ts'
import type { Resolver } from '../../resolver/index.ts'
import { assertLeading } from '../assert-leading.ts'
import { withTimeout } from '../with-timeout.ts'
import { withCommittedSiblings } from './sibling-evidence.ts'
import { unlistedBranches } from './unlisted-branches.ts'

/** The maximum number of open transactions to scan. */
const SCANNED_MAX = 10_000

export interface InDoubtSurveyParts {
  readonly coordinator: Coordinator
  readonly log: Pick<DecisionLog, 'readBarrier'>
  readonly resolver: Pick<Resolver, 'status' | 'startedMs'>
  readonly resources: readonly Resource<unknown>[]
  /** Returns the current sources, which change as participants connect and disconnect. */
  readonly sources: () => readonly InDoubtSource[]
  readonly clusterId: ClusterId
  readonly node: number
  readonly clock: Clock
}

/** One source's report, or the error. */
interface SourceReport {
  readonly source: Pick<InDoubtSource, 'name' | 'participant' | 'obstacle'> & { readonly kind: InDoubtResource['kind'] }
  readonly report: InDoubtReport | undefined
  readonly error: string | undefined
}

type Where = Pick<InDoubtBranch, 'resource' | 'endedBy' | 'isListed'>

/**
 * Lists the branches in doubt in every database and participant. For those that can't be read, it takes the branches
 * from the log.
 */
export class InDoubtSurvey {
  readonly #parts: InDoubtSurveyParts
  /**
   * The queries in progress, at most one per source, because the resolver needs the same small pool of sessions.
   * Concurrent callers share the result.
   */
  readonly #reading = new Map<string, Promise<InDoubtReport>>()

  constructor(parts: InDoubtSurveyParts) {
    this.#parts = parts
  }

  /**
   * Only the leader's resolver runs, so the leader knows why a branch still exists. With `own`, any coordinator
   * answers, even without a majority.
   *
   * @throws NotLeaderError; Error if no majority answers within `waitMs`
   */
  async survey({ own, limit, waitMs }: AdminParameters<'in-doubt'>): Promise<InDoubtAnswer> {
    const { coordinator, clusterId, node } = this.#parts
    if (!own) assertLeading(coordinator)
    const { branches, resources, current } = await this.#collect(own, waitMs, undefined)
    return {
      cluster: clusterId,
      node,
      current,
      guard: coordinator.guard ?? null,
      branches: await withCommittedSiblings(branches.slice(0, limit), this.#parts, waitMs),
      branchCount: branches.length,
      resources,
      attention: {
        transactions: heuristicsOf(coordinator).slice(0, limit),
        // Left out to save space; `settle` shows the evidence of one transaction.
        settlements: coordinator.unacknowledged.slice(0, limit).map((each) => ({ ...each, evidence: '' })),
      },
    }
  }

  /**
   * The branches of one transaction that are in doubt, with current decisions. `unseen` lists the sources that could
   * not be read.
   *
   * @throws Error if no majority answers within `waitMs`
   */
  async branchesOf(
    txid: Txid,
    waitMs: number,
  ): Promise<Pick<InDoubtAnswer, 'branches'> & Pick<SettleAnswer, 'unseen'>> {
    const { branches, resources } = await this.#collect(false, waitMs, txid)
    const own = branches.filter((each) => each.txid === txid)
    return {
      branches: await withCommittedSiblings(own, this.#parts, waitMs),
      unseen: resources.flatMap(({ name, error }) => (error === undefined ? [] : [{ resource: name, error }])),
    }
  }

  /** @param asked a transaction that the operator has named */
  async #collect(
    own: boolean,
    waitMs: number,
    asked: Txid | undefined,
  ): Promise<Pick<InDoubtAnswer, 'branches' | 'resources' | 'current'>> {
    const reports = await Promise.all(this.#parts.sources().map((source) => this.#read(source, waitMs)))
    // After reading the sources: every listed branch was prepared before the barrier, so no decision on it can be
    // missed.
    const current = await this.#isCurrent(own, waitMs)
    const branches = this.#branchesOf(reports, asked)
    return { branches, resources: this.#resourcesOf(reports, branches), current }
  }

  async #read(source: InDoubtSource, waitMs: number): Promise<SourceReport> {
    try {
      return {
        source,
        report: await withTimeout(this.#parts.clock, waitMs, 'it', this.#shared(source)),
        error: undefined,
      }
    } catch (thrown) {
      return { source, report: undefined, error: toError(thrown).message }
    }
  }

  #shared(source: InDoubtSource): Promise<InDoubtReport> {
    // The kind is part of the key because a participant may have the same name as a database.
    const key = `${source.kind} ${source.name}`
    const running = this.#reading.get(key)
    if (running !== undefined) return running
    const report = source.read(this.#parts.clusterId).finally(() => this.#reading.delete(key))
    this.#reading.set(key, report)
    return report
  }

  /**
   * Whether decisions are current. Without a leader the read barrier times out, which is an error unless `own` is set.
   */
  async #isCurrent(own: boolean, waitMs: number): Promise<boolean> {
    try {
      await withTimeout(this.#parts.clock, waitMs, 'a majority of the coordinators', this.#parts.log.readBarrier())
      return true
    } catch (error) {
      if (!own) throw error
      return false
    }
  }

  #branchesOf(reports: readonly SourceReport[], asked: Txid | undefined): readonly InDoubtBranch[] {
    const { clusterId } = this.#parts
    const found = new Map<string, InDoubtBranch>()
    for (const { source, report } of reports) {
      const isDatabase = source.kind === 'postgres' || source.kind === 'mysql'
      const endedBy = isDatabase ? 'coordinators' : 'participant'
      const where = { resource: source.name, endedBy, isListed: true } as const
      for (const branch of [...(report?.branches ?? []), ...(report?.otherClusters ?? [])]) {
        if (this.#mayRunElsewhere(branch, asked)) continue
        // A server configured under two names lists each branch twice; keep the name that the application used.
        const isNamed = this.#databaseOf(branch) === source.name
        if (isNamed || !found.has(branch.gid)) found.set(branch.gid, this.#toView(where, branch))
      }
    }
    for (const { txid, branch: number, source: resource, endedBy } of this.#unlisted(reports)) {
      const branch = bareBranch(clusterId, txid, number)
      if (!found.has(branch.gid)) found.set(branch.gid, this.#toView({ resource, endedBy, isListed: false }, branch))
    }
    return [...found.values()].sort((a, b) => b.ageMs - a.ageMs)
  }

  /** Whether the branch belongs to another log, and is young enough to be part of a running transaction. */
  #mayRunElsewhere({ cluster, txid, ageMs }: BranchInDoubt, asked: Txid | undefined): boolean {
    const { coordinator, clusterId, clock, resolver } = this.#parts
    const { startedMs } = resolver
    // A branch with this cluster's name that predates this process probably belongs to a log that this one replaced.
    if (cluster === clusterId && (txid === asked || txidTimeMs(txid) < startedMs || !coordinator.isForeign(txid)))
      return false
    const nowMs = clock.wallMs()
    return untilOrphanMs({ txid, preparedMs: ageMs ?? nowMs - txidTimeMs(txid), nowMs, startedMs }) > 0
  }

  #unlisted(reports: readonly SourceReport[]): ReturnType<typeof unlistedBranches> {
    const { coordinator, resolver } = this.#parts
    const { running, unconfigured } = resolver.status()
    return unlistedBranches({
      coordinator,
      wasSeen: (name) => {
        const there = reports.filter(({ source }) => participantOf(source) === name)
        return there.length === 0 ? undefined : there.every(({ error }) => error === undefined)
      },
      unconfigured: running ? new Set(unconfigured.map(({ participant }) => participant)) : undefined,
    })
  }

  #databaseOf({ txid, branch }: BranchInDoubt): string | undefined {
    const known = this.#parts.coordinator.transaction(txid)
    const record = known?.branches.find((each) => each.branch === branch)
    return record === undefined ? undefined : databaseOf(record)
  }

  #toView(where: Where, { cluster, ageMs, ...branch }: BranchInDoubt): InDoubtBranch {
    const { coordinator, clusterId, clock } = this.#parts
    const isOrphan = cluster !== clusterId || coordinator.isForeign(branch.txid)
    return {
      ...branch,
      ...where,
      ageMs: Math.round(Math.max(0, ageMs ?? clock.wallMs() - txidTimeMs(branch.txid))),
      ageIsBound: ageMs === undefined,
      ...(isOrphan ? { decision: { kind: 'unknown' } } : this.#decisionOn(branch)),
      guarded: isOrphan || coordinator.needsOperator(branch.txid),
      ...(isOrphan && { orphan: true }),
    }
  }

  #decisionOn({ txid, branch }: Pick<BranchInDoubt, 'txid' | 'branch'>): Pick<InDoubtBranch, 'decision' | 'isStray'> {
    const { coordinator } = this.#parts
    if (coordinator.executions.isStray(txid, branch))
      return { decision: { kind: 'aborted', reason: 'presumed', participant: undefined }, isStray: true }
    return {
      decision: coordinator.executions.awaitsCaller(txid, branch) ? { kind: 'preparing' } : coordinator.knowledge(txid),
    }
  }

  #resourcesOf(reports: readonly SourceReport[], branches: readonly InDoubtBranch[]): readonly InDoubtResource[] {
    const known = new Set(reports.flatMap(({ source }) => [source.name, participantOf(source)]))
    const unknown = new Map(branches.filter((each) => !known.has(each.resource)).map((each) => [each.resource, each]))
    return [...reports, ...[...unknown.values()].map(unreadSource)].map((each) => this.#describe(each, branches))
  }

  #describe(
    { source: { name, kind, obstacle }, report = reportOf([]), error }: SourceReport,
    branches: readonly InDoubtBranch[],
  ): InDoubtResource {
    const { slots, foreign, unattributed, notes } = report
    const inDoubt = branches.filter(({ resource }) => resource === name).length
    const known = this.#parts.resolver.status().resources.find((each) => each.name === name)
    const resolverError = known?.error ?? obstacle?.()
    return { name, kind, inDoubt, slots, foreign, unattributed, notes, error, resolverError }
  }
}

function participantOf({ name, participant = name }: SourceReport['source']): string {
  return participant
}

/** A stand-in report for the source of a branch that is known only from the log. */
function unreadSource({ resource: name, endedBy }: InDoubtBranch): SourceReport {
  const [kind, error] =
    endedBy === 'participant' ? (['participant', NOT_CONNECTED] as const) : (['unconfigured', UNCONFIGURED] as const)
  return { source: { name, kind }, report: undefined, error }
}

const UNCONFIGURED =
  'it is missing in `resources`, so the coordinators neither find nor settle its branches; add it on every coordinator'

/**
 * Transactions with a heuristic branch. The coordinator lists finished ones with such a branch before all other
 * finished ones.
 */
export function heuristicsOf(coordinator: Pick<Coordinator, 'status' | 'list'>): readonly TransactionView[] {
  const { heuristicCount } = coordinator.status()
  if (heuristicCount === 0) return []
  const finished = coordinator.list({ state: 'completed', limit: heuristicCount })
  const open = coordinator.list({ limit: SCANNED_MAX }).filter((each) => each.state !== 'completed')
  return [...finished, ...open].filter((each) => each.heuristics.length > 0)
}
