import { type Clock, type ClusterId, toError, txidTimeMs } from '../base/index.ts'
import type { Coordinator, Resolver } from '../coordinator/index.ts'
import type { DecisionLog } from '../replica/index.ts'
import type { BranchInDoubt, InDoubtReport } from '../resources/index.ts'
import { databaseOf } from '../txn/index.ts'
import { AWAY } from './connected-participants.ts'
import type { InDoubtBranch, InDoubtResource } from './in-doubt-view.ts'
import { bareBranch, type Inspected, reportOf } from './inspected.ts'
import { mayBeLost } from './may-be-lost.ts'
import { unlistedBranches } from './unlisted-branches.ts'
import { withTimeout } from './with-timeout.ts'

export interface InDoubtSurveyParts {
  readonly coordinator: Pick<
    Coordinator,
    'status' | 'knowledge' | 'transaction' | 'guard' | 'lost' | 'list' | 'awaited' | 'unacknowledged'
  >
  readonly log: Pick<DecisionLog, 'readBarrier'>
  readonly resolver: Pick<Resolver, 'status'>
  /** Returns the places that may hold branches; they change as participants connect and disconnect. */
  readonly places: () => readonly Inspected[]
  readonly clusterId: ClusterId
  readonly clock: Clock
}

/** All branches in doubt. */
interface SurveyResult {
  /** The oldest first. */
  readonly branches: readonly InDoubtBranch[]
  readonly resources: readonly InDoubtResource[]
  /** See InDoubtAnswer. */
  readonly current: boolean
}

/** One place's report, or the error. */
interface PlaceReport {
  readonly place: Pick<Inspected, 'name' | 'participant' | 'obstacle'> & { readonly kind: InDoubtResource['kind'] }
  readonly report: InDoubtReport | undefined
  readonly error: string | undefined
}

type Where = Pick<InDoubtBranch, 'resource' | 'endedBy' | 'isListed'>

/** Reads the branches in doubt from every place, and adds from the log those in places that could not be read. */
export class InDoubtSurvey {
  readonly #parts: InDoubtSurveyParts
  /**
   * At most one query per place, because a database's sessions are few and the resolver needs them. Concurrent callers
   * share its result.
   */
  readonly #looking = new Map<string, Promise<InDoubtReport>>()

  constructor(parts: InDoubtSurveyParts) {
    this.#parts = parts
  }

  /**
   * @param own return this coordinator's view even without a majority
   * @throws Error if no majority answers within `waitMs`, unless `own`
   */
  async look(own: boolean, waitMs: number): Promise<SurveyResult> {
    const looked = await Promise.all(this.#parts.places().map((place) => this.#lookInto(place, waitMs)))
    // After reading the places: every listed branch was prepared before the barrier, so no decision on it can be
    // missed.
    const current = await this.#isCurrent(own, waitMs)
    const branches = this.#branchesOf(looked)
    return { branches, resources: this.#resourcesOf(looked, branches), current }
  }

  async #lookInto(place: Inspected, waitMs: number): Promise<PlaceReport> {
    try {
      return {
        place,
        report: await withTimeout(this.#parts.clock, waitMs, 'it', this.#shared(place)),
        error: undefined,
      }
    } catch (thrown) {
      return { place, report: undefined, error: toError(thrown).message }
    }
  }

  #shared(place: Inspected): Promise<InDoubtReport> {
    // The kind is part of the key because a participant may have the same name as a database.
    const key = `${place.kind} ${place.name}`
    const running = this.#looking.get(key)
    if (running !== undefined) return running
    const report = place.look(this.#parts.clusterId).finally(() => this.#looking.delete(key))
    this.#looking.set(key, report)
    return report
  }

  /**
   * Whether decisions are current. Without a leader the barrier times out, which only matters without `own`.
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

  #branchesOf(looked: readonly PlaceReport[]): readonly InDoubtBranch[] {
    const { clusterId } = this.#parts
    const found = new Map<string, InDoubtBranch>()
    for (const { place, report } of looked) {
      const isDatabase = place.kind === 'postgres' || place.kind === 'mysql'
      const endedBy = isDatabase ? 'coordinators' : 'participant'
      const where = { resource: place.name, endedBy, isListed: true } as const
      for (const branch of report?.branches ?? []) {
        // A server configured under two names lists each branch twice; keep the name that the application used.
        const isNamed = this.#databaseOf(branch) === place.name
        if (isNamed || !found.has(branch.gid)) found.set(branch.gid, this.#toView(where, branch))
      }
    }
    for (const { txid, branch: number, place: resource, endedBy } of this.#unlisted(looked)) {
      const branch = bareBranch(clusterId, txid, number)
      if (!found.has(branch.gid)) found.set(branch.gid, this.#toView({ resource, endedBy, isListed: false }, branch))
    }
    return [...found.values()].sort((a, b) => b.ageMs - a.ageMs)
  }

  #unlisted(looked: readonly PlaceReport[]): ReturnType<typeof unlistedBranches> {
    const { coordinator, resolver } = this.#parts
    const { running, unconfigured } = resolver.status()
    return unlistedBranches({
      coordinator,
      wasSeen: (name) => {
        const there = looked.filter(({ place }) => participantOf(place) === name)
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

  #toView(where: Where, { cluster: _, ageMs, ...branch }: BranchInDoubt): InDoubtBranch {
    const { coordinator, clock } = this.#parts
    const decision = coordinator.knowledge(branch.txid)
    return {
      ...branch,
      ...where,
      ageMs: Math.round(Math.max(0, ageMs ?? clock.wallMs() - txidTimeMs(branch.txid))),
      ageIsBound: ageMs === undefined,
      decision,
      guarded: mayBeLost(branch.txid, decision, coordinator),
    }
  }

  #resourcesOf(looked: readonly PlaceReport[], branches: readonly InDoubtBranch[]): readonly InDoubtResource[] {
    const known = new Set(looked.flatMap(({ place }) => [place.name, participantOf(place)]))
    const unknown = new Map(branches.filter((each) => !known.has(each.resource)).map((each) => [each.resource, each]))
    return [...looked, ...[...unknown.values()].map(unlooked)].map((each) => this.#describe(each, branches))
  }

  #describe(
    { place: { name, kind, obstacle }, report = reportOf([]), error }: PlaceReport,
    branches: readonly InDoubtBranch[],
  ): InDoubtResource {
    const { slots, foreign, unattributed, notes } = report
    const inDoubt = branches.filter(({ resource }) => resource === name).length
    const known = this.#parts.resolver.status().resources.find((each) => each.name === name)
    const resolverError = known?.error ?? obstacle?.()
    return { name, kind, inDoubt, slots, foreign, unattributed, notes, error, resolverError }
  }
}

function participantOf({ name, participant = name }: PlaceReport['place']): string {
  return participant
}

/** The place of a branch that is known only from the log. */
function unlooked({ resource: name, endedBy }: InDoubtBranch): PlaceReport {
  const [kind, error] =
    endedBy === 'participant' ? (['participant', AWAY] as const) : (['unconfigured', UNCONFIGURED] as const)
  return { place: { name, kind }, report: undefined, error }
}

const UNCONFIGURED =
  'it is missing in `resources`, so the coordinators neither find nor settle its branches; add it on every coordinator'
