import { type ClusterId, type Gid, isExecution, parseGid, type Txid, waitAtMost } from '../../../base/index.ts'
import {
  type BranchIdentity,
  type DecisionRow,
  type PreparedBranch,
  ResourceMisconfiguredError,
} from '../../../databases/sql/index.ts'
import type { CallerRecovery, CommitStage } from '../../../protocol/index.ts'
import { DECIDING_CLUSTER } from '../clusters.ts'
import type { Decider } from '../decider.ts'
import type { Deciders, Inquirer } from '../deciders.ts'
import type { DecidingParts } from '../options.ts'
import { clusterIn, placesIn } from '../row-names.ts'
import type { LocatedBranch } from '../servers.ts'
import { RemoteBranch } from './remote-branch.ts'
import { gidOf, RemoteService } from './remote-service.ts'

/** How long a listing waits for the ids of further deciding databases. */
const PATIENCE_MS = 1_000

/** Of some commit rows, those whose branches in one service have not committed. */
export interface UnconfirmedRows {
  readonly prepared: readonly Txid[]
  readonly lost: readonly Txid[]
}

/**
 * The services of an application with a deciding database (docs/internals/deciding-database.md).
 *
 * 1. P1: a branch in a service commits only if the commit row lists its number. Any other is a **stray**: its response was lost, its call
 *    was repeated, or it is below an optional call that failed.
 * 2. P7: a ticket names only the services whose endpoints have answered, and any other service refuses it.
 * 3. P9: the branches of joined calls have a cluster id that only this application has.
 */
export class Services {
  readonly all: readonly RemoteService[]
  readonly #parts: DecidingParts
  readonly #deciders: Deciders

  constructor(parts: DecidingParts, deciders: Deciders) {
    this.#parts = parts
    this.#deciders = deciders
    this.all = parts.settings.services.map((settings) => new RemoteService(settings, parts.clock))
  }

  of(name: string): RemoteService | undefined {
    return this.all.find((each) => each.name === name)
  }

  /** For a ticket. @param decider has claimed the txid */
  async recoveryIn(decider: Decider): Promise<CallerRecovery> {
    const unproven = this.all.filter(({ hasAnswered }) => !hasAnswered)
    if (unproven.length > 0) await Promise.all(unproven.map((each) => each.probe([...this.#owners.keys()])))
    const names = (test: (each: RemoteService) => boolean) => this.all.filter(test).map(({ name }) => name)
    return {
      cluster: decider.callerCluster(decider.cluster)!,
      services: names(({ hasAnswered }) => hasAnswered),
      unreached: names(({ hasAnswered, failure }) => !hasAnswered && failure?.retryable !== false),
    }
  }

  /** @returns undefined if there is no such service */
  branchIn(name: string, identity: BranchIdentity, stage: CommitStage = 'rows'): RemoteBranch | undefined {
    const service = this.of(name)
    return service && new RemoteBranch(service, identity, stage)
  }

  /** The branches of this application in a service. @throws ResourceUnavailableError */
  async locate(service: RemoteService): Promise<readonly LocatedBranch[]> {
    const unknown = this.#deciders.known.flatMap((decider) => decider.identify() ?? [])
    // Without any id, a listing would show no joined call.
    await Promise.race(this.#deciders.all.map((decider) => decider.identify()))
    if (unknown.length > 0) await waitAtMost(this.#parts.clock, PATIENCE_MS, Promise.all(unknown))
    const owners = this.#owners
    return (await service.list([...owners.keys()])).flatMap(({ gid, ageMs }) => {
      const identity = parseGid(gid)
      const owner = identity && owners.get(identity.cluster)
      if (identity === undefined || owner === undefined) return []
      const end: LocatedBranch['end'] = async (verb) => {
        try {
          const { kind } = await service.decide(identity, verb)
          return { kind: kind === 'done' ? kind : 'unknownGid' }
        } catch (error) {
          // XA lists the branches of other services on the same server too. Once such a branch has ended, this service can't tell how.
          const isRefusal = error instanceof ResourceMisconfiguredError
          if (!isRefusal || (await service.list([identity.cluster])).some((each) => each.gid === gid)) throw error
          return { kind: 'unknownGid' }
        }
      }
      const isListed = async (): Promise<boolean | undefined> => {
        const answers = await Promise.all(this.#deciders.candidatesFor(owner).map((each) => each.lists(identity)))
        return answers.find((answer) => answer !== undefined)
      }
      return { ...identity, gid: gid as Gid, ageMs, resource: service.name, end, isListed }
    })
  }

  /** The same, each with the cluster of its transaction instead of its own. */
  async list(service: RemoteService): Promise<readonly PreparedBranch[]> {
    const [branches, owners] = [await this.locate(service), this.#owners]
    return branches.map((each) => ({ ...each, cluster: owners.get(each.cluster) ?? each.cluster }))
  }

  inquirerOf(cluster: ClusterId): Inquirer {
    return this.#deciders.inquirerOf(this.#owners.get(cluster) ?? cluster, 'inquireUnlessRunning')
  }

  /**
   * Rolls back the strays of a transaction whose callback has ended in this process, sooner than recovery would. Never rejects.
   *
   * @param accepted the numbers of all branches that its decision can list
   */
  rollBackStrays(txid: Txid, accepted: readonly number[]): Promise<unknown> {
    const isStray = (each: LocatedBranch): boolean => each.txid === txid && !accepted.includes(each.branch)
    const inService = async (service: RemoteService): Promise<unknown> =>
      Promise.all((await this.locate(service)).filter(isStray).map(({ end }) => end('abort')))
    return Promise.allSettled(this.all.map(inService))
  }

  /**
   * Asks a service about the very branches that these commit rows of `decider` list.
   *
   * @param forgetBeforeMs `decider` has no commit row of an earlier txid
   * @throws ResourceUnavailableError, and the errors of the decision tables
   */
  async confirm(
    service: RemoteService,
    decider: Decider,
    rows: readonly DecisionRow[],
    forgetBeforeMs?: number,
  ): Promise<UnconfirmedRows> {
    await decider.identify()
    const branches = rows.flatMap(({ txid, others }) =>
      placesIn(others).flatMap(({ resource, branch }) => {
        if (resource !== service.name || branch === undefined) return []
        const cluster = isExecution(branch) ? decider.callerCluster(clusterIn(others)) : clusterIn(others)
        if (cluster === undefined) throw new Error(`the id of "${decider.database.name}" could not be read`)
        return { cluster, txid, branch }
      }),
    )
    const groups = [...Map.groupBy(branches, ({ cluster }) => cluster).values()]
    const answers = await Promise.all(groups.map((group) => service.confirm(group, forgetBeforeMs)))
    const txidsIn = (list: 'prepared' | 'lost'): readonly Txid[] => {
      const gids = new Set(answers.flatMap((answer) => answer[list]))
      return [...new Set(branches.flatMap((each) => (gids.has(gidOf(each)) ? each.txid : [])))]
    }
    return { prepared: txidsIn('prepared'), lost: txidsIn('lost') }
  }

  close(): Promise<unknown> {
    return Promise.all(this.all.map((service) => service.close()))
  }

  /**
   * By the cluster in a branch's gid, that of its transaction. Other replicas may have another `decideIn`, so all are included.
   * `DECIDING_CLUSTER` comes first, because a service with its own commit logic reads only the first.
   */
  get #owners(): ReadonlyMap<ClusterId, ClusterId> {
    const { all, known } = this.#deciders
    const owners = new Map([[DECIDING_CLUSTER, DECIDING_CLUSTER]])
    const add = (decider: Decider, owner: ClusterId): void => {
      const cluster = decider.callerCluster(owner)
      if (cluster !== undefined) owners.set(cluster, owner)
    }
    for (const decider of all) add(decider, DECIDING_CLUSTER)
    for (const decider of known) add(decider, decider.named.cluster)
    return owners
  }
}
