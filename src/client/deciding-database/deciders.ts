import { type ClusterId, type Txid, waitAtMost } from '../../base/index.ts'
import { type AnyResource, type DecisionRow, DecisionTablesError } from '../../databases/sql/index.ts'
import { tenantOf } from '../tenants/tenant.ts'
import { DECIDING_CLUSTER, namedClusterOf } from './clusters.ts'
import { Decider, type DeciderParts } from './decider.ts'
import { type Decisions, holderOfClaim, type Verdict } from './decisions.ts'

/** Answers the inquiries about the branches of one cluster. */
export interface Inquirer {
  /** For messages. */
  readonly name: string
  /** The size of its pool. */
  readonly sessionsMax?: number | undefined
  inquire(txid: Txid): Promise<Verdict>
}

export interface FoundRow {
  readonly decider: Decider
  readonly row: DecisionRow
}

/** The deciding databases of an application: which one decides a transaction, and which one knows the outcome of a branch. */
export class Deciders {
  readonly all: readonly Decider[]
  /** Defined unless `decideIn` is a list. */
  readonly only: Decider | undefined
  readonly #parts: DeciderParts
  readonly #byName: ReadonlyMap<string, Decider>
  /** Of all databases in `resources`, because other replicas may have a longer list. */
  #byCluster: ReadonlyMap<ClusterId, Decider> | undefined

  constructor(parts: DeciderParts) {
    const { deciding, isList } = parts.settings
    this.#parts = parts
    this.all = deciding.map((database) => new Decider(database, parts))
    this.only = isList ? undefined : this.all[0]
    this.#byName = new Map(this.all.map((decider) => [decider.database.name, decider]))
  }

  /** Includes the databases in which only other replicas may decide. */
  get known(): readonly Decider[] {
    return [...this.#named.values()]
  }

  get names(): string {
    return [...this.#byName.keys()].join(', ')
  }

  /** The decider that is this database. */
  of(resource: AnyResource<unknown>): Decider | undefined {
    return tenantOf(resource) === undefined ? this.#byName.get(resource.name) : undefined
  }

  /** The decider that adds the least to a transaction: no branch, or else no server. Any choice is safe. */
  choose(written: readonly AnyResource<unknown>[], read: readonly AnyResource<unknown>[]): Decider {
    const own = (resource: AnyResource<unknown>): Decider | undefined => this.of(resource)
    const near = (resource: AnyResource<unknown>): Decider | undefined => this.#onServerOf(resource)
    return first(written, own) ?? first(written, near) ?? first(read, own) ?? first(read, near) ?? this.all[0]!
  }

  /** Undefined if no database of this process has that cluster, or if any in a list may have it. */
  decisionsOf(cluster: ClusterId): Decisions | undefined {
    return cluster === DECIDING_CLUSTER ? this.only?.single : this.#named.get(cluster)?.named
  }

  /** The tables that may decide a transaction of this cluster. */
  candidatesFor(cluster: ClusterId): readonly Decisions[] {
    if (cluster === DECIDING_CLUSTER) return this.all.map(({ single }) => single)
    return [this.#named.get(cluster)?.named ?? []].flat()
  }

  inquirerOf(cluster: ClusterId, method: 'inquire' | 'inquireUnlessRunning' = 'inquire'): Inquirer {
    const decisions = this.decisionsOf(cluster)
    const database = (cluster === DECIDING_CLUSTER ? this.only : this.#named.get(cluster))?.database
    if (decisions !== undefined && database !== undefined)
      return { name: database.name, sessionsMax: database.sessionsMax, inquire: (txid) => decisions[method](txid) }
    if (cluster !== DECIDING_CLUSTER) return { name: cluster, inquire: async () => 'foreign' }
    const inquire = async (txid: Txid): Promise<Verdict> => {
      const holder = await holderOfClaim(this.candidatesFor(cluster), txid)
      return typeof holder === 'string' ? holder : holder[method](txid)
    }
    return { name: this.names, inquire }
  }

  /**
   * The transaction's row in any deciding database.
   *
   * @param patienceMs if defined, databases that are unavailable are left out, this long after another has answered
   * @throws the error of a database that may have the row
   */
  async findRow(txid: Txid, patienceMs?: number): Promise<FoundRow | undefined> {
    const [found, answered] = [Promise.withResolvers<FoundRow>(), Promise.withResolvers<void>()]
    const errors: unknown[] = []
    const read = async (decider: Decider): Promise<void> => {
      const row = await decider.single.read(txid)
      if (row === undefined) answered.resolve()
      else found.resolve({ decider, row })
    }
    const all = Promise.all(this.all.map((decider) => read(decider).catch((error) => void errors.push(error))))
    const ends: Promise<unknown>[] = [all]
    if (patienceMs !== undefined) ends.push(answered.promise.then(() => waitAtMost(this.#parts.clock, patienceMs, all)))
    const result = await Promise.race([found.promise, Promise.race(ends).then(() => undefined)])
    if (result !== undefined) return result
    const mayLeaveOut = patienceMs !== undefined && errors.length < this.all.length
    const fatal = errors.filter((error) => !mayLeaveOut || (error as { retryable?: unknown }).retryable === false)
    if (fatal.length > 0) throw fatal[0]
    return undefined
  }

  /** Whether another log has decided a committed transaction without a row. It may then have branches outside of `resources`. */
  async isForeign(txid: Txid): Promise<boolean> {
    const logs = [...this.all.map(({ single }) => single), ...this.known.map(({ named }) => named)]
    const answers = logs.map((log) =>
      log.isUnclaimed(txid).catch((error) => error instanceof DecisionTablesError || Promise.reject(error)),
    )
    return (await Promise.all(answers)).every(Boolean)
  }

  get #named(): ReadonlyMap<ClusterId, Decider> {
    this.#byCluster ??= new Map(
      this.#parts.settings.resources
        .filter(({ decisionStore }) => decisionStore !== undefined)
        .map((each) => [namedClusterOf(each.name), this.of(each) ?? new Decider(each, this.#parts)]),
    )
    return this.#byCluster
  }

  #onServerOf(resource: AnyResource<unknown>): Decider | undefined {
    const database = tenantOf(resource)?.server ?? resource
    const address = database.server?.target?.address
    const isNear = (decider: Decider): boolean => decider.database.server?.target?.address === address
    return this.of(database) ?? (address === undefined ? undefined : this.all.find(isNear))
  }
}

function first<T, Found>(items: readonly T[], find: (item: T) => Found | undefined): Found | undefined {
  for (const item of items) {
    const found = find(item)
    if (found !== undefined) return found
  }
  return undefined
}
