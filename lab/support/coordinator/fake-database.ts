import { type BranchId, type ClusterId, type Gid, makeGid, type Txid } from '../../../src/base/index.ts'
import type {
  BranchIdentity,
  Evidence,
  PreparedBranch,
  PreparedBranches,
  SettleResult,
} from '../../../src/databases/sql/index.ts'
import { ResourceMisconfiguredError, ResourceUnavailableError } from '../../../src/databases/sql/index.ts'
import { CLUSTER } from './coordinator.ts'

/** A database whose lists, answers and evidence the test determines. */
export class FakeDatabase implements PreparedBranches {
  readonly prepared = new Map<Gid, PreparedBranch>()
  readonly evidenceOf = new Map<Gid, Evidence>()
  /** Everything that was done to branches, as `commit gid`. */
  readonly done: string[] = []
  readonly tokens: (string | undefined)[] = []
  readonly forgotten: number[] = []
  scans = 0
  /** The maximal number of branches that were being ended at the same time. */
  atOnceMax = 0
  #atOnce = 0
  down = false
  hangs = false
  /** Branches that a session still holds. */
  readonly busy = new Set<Gid>()

  /** Branches that another user prepared. */
  readonly denied = new Set<Gid>()

  /** @param age `unknown`: the database does not record times */
  prepare(txid: Txid, branch: number, age: number | 'unknown' = 60_000, isPromised = true, cluster = CLUSTER): Gid {
    const ageMs = age === 'unknown' ? undefined : age
    const gid = makeGid(cluster, txid, branch as BranchId)
    this.prepared.set(gid, { gid, cluster, txid, branch: branch as BranchId, ageMs, isPromised })
    return gid
  }

  async list(cluster?: ClusterId): Promise<readonly PreparedBranch[]> {
    this.scans++
    await this.#answer()
    return [...this.prepared.values()].filter((branch) => branch.cluster === (cluster ?? branch.cluster))
  }

  commit(identity: BranchIdentity): Promise<SettleResult> {
    return this.#end('commit', identity)
  }

  abort(identity: BranchIdentity): Promise<SettleResult> {
    return this.#end('abort', identity)
  }

  async evidence(identity: BranchIdentity, token: string | undefined): Promise<Evidence> {
    await this.#answer()
    this.tokens.push(token)
    return this.evidenceOf.get(gidOf(identity)) ?? 'none'
  }

  async witnessed(gids: readonly Gid[]): Promise<readonly Gid[]> {
    return gids.filter((gid) => this.evidenceOf.get(gid) === 'committed')
  }

  async forgetEvidence(_cluster: ClusterId, beforeMs: number): Promise<void> {
    this.forgotten.push(beforeMs)
  }

  async close(): Promise<void> {}

  async #end(verb: 'commit' | 'abort', identity: BranchIdentity): Promise<SettleResult> {
    this.atOnceMax = Math.max(this.atOnceMax, ++this.#atOnce)
    await this.#answer()
    await Promise.resolve()
    this.#atOnce--
    const gid = gidOf(identity)
    if (this.denied.has(gid)) throw new ResourceMisconfiguredError('fake', 'the user may not do this')
    if (this.busy.has(gid)) return { kind: 'busy' }
    if (!this.prepared.delete(gid)) return { kind: 'unknownGid' }
    this.done.push(`${verb} ${gid}`)
    this.evidenceOf.set(gid, verb === 'commit' ? 'committed' : 'aborted')
    return { kind: 'done' }
  }

  async #answer(): Promise<void> {
    if (this.hangs) await new Promise(() => {})
    if (this.down) throw new ResourceUnavailableError('fake', 'it is down')
  }
}

function gidOf({ cluster, txid, branch }: BranchIdentity): Gid {
  return makeGid(cluster, txid, branch)
}
