import { type ClusterId, type Gid, makeGid, sleep } from '../../base/index.ts'
import type {
  BranchIdentity,
  BranchPlace,
  Evidence,
  PhaseTwoVerb,
  PreparedBranch,
  PreparedBranches,
  SettleResult,
  UnlistedBranch,
  WitnessRows,
} from '../sql/index.ts'
import { type Access, CALL_MS_MAX, ResourceMisconfiguredError, withCrashPoints, withSession } from '../sql/index.ts'
import type { MysqlPooledSession } from './driver.ts'
import { FLUSHES, isReplica } from './setup-check.ts'
import type { Run } from './shapes.ts'
import type { Witness } from './witness.ts'
import { DETACH_MS, endPrepared, findHidden, isListed, ownBranches, xaRecover } from './xa.ts'

/** PreparedBranches over XA RECOVER and the witness table. */
export class MysqlInDoubt implements PreparedBranches {
  /** False once the server is known to be MySQL, which hides no branches; see xa.ts. */
  mayHideBranches = true
  readonly witnesses: WitnessRows | undefined
  readonly #access: Access<MysqlPooledSession<unknown>>
  readonly #witness: Witness | undefined
  readonly #close: () => Promise<void>
  readonly #callMs: number
  readonly #allowsUnflushed: boolean
  /** The branches whose sessions were still connected at the last attempt. The next one is often caused by their closing. */
  readonly #attached = new Set<Gid>()

  /** @param callMs timeout, after which a session counts as lost */
  constructor(
    access: Access<MysqlPooledSession<unknown>>,
    witness: Witness | undefined,
    close: () => Promise<void>,
    callMs = CALL_MS_MAX,
    allowsUnflushed = false,
  ) {
    this.#access = access
    this.#witness = witness
    this.#close = close
    this.#callMs = callMs
    this.#allowsUnflushed = allowsUnflushed
    this.witnesses = witness?.rows((work) => this.#run(work))
  }

  list(cluster?: ClusterId): Promise<readonly PreparedBranch[]> {
    return this.#run(async (run) => {
      const rows = await xaRecover(run)
      for (const gid of this.#attached) if (!isListed(rows, gid)) this.#attached.delete(gid)
      return ownBranches(rows, cluster)
    })
  }

  listOnPrimary(cluster: ClusterId | undefined): Promise<readonly PreparedBranch[] | undefined> {
    return this.#run(async (run) => ((await isReplica(run)) ? undefined : ownBranches(await xaRecover(run), cluster)))
  }

  /** P3: a branch that may not be on disk does not count as prepared. */
  find({ cluster, txid, branch }: BranchIdentity): Promise<{ readonly evidence: string | undefined } | undefined> {
    const gid = makeGid(cluster, txid, branch)
    return this.#run(async (run) => {
      const isDurable = this.#allowsUnflushed || (await run(`SELECT ${FLUSHES} AS flushes`))[0]?.flushes === 1
      if (!isDurable || !isListed(await xaRecover(run), gid)) return undefined
      const unlessUnusable = (error: unknown) =>
        error instanceof ResourceMisconfiguredError ? undefined : Promise.reject(error)
      return { evidence: await this.#witness?.tokenOf(run, gid).catch(unlessUnusable) }
    })
  }

  commit(identity: BranchIdentity): Promise<SettleResult> {
    return this.#end('COMMIT', identity)
  }

  abort(identity: BranchIdentity): Promise<SettleResult> {
    return this.#end('ROLLBACK', identity)
  }

  async confirmEnded(branches: readonly UnlistedBranch[], place: BranchPlace = {}): Promise<void> {
    const table = this.#witness?.tableOf(place)
    const hidden = table && (await this.#run((run) => findHidden(run, this.#access.resource, table, branches)))
    if (hidden !== undefined) throw hidden
  }

  /**
   * A visible witness row proves a commit. A missing one proves an abort only when `token` says where the branch wrote
   * one and the branch is not prepared any more; the list is read first, since a branch may leave it and commit in
   * between. There is no evidence for a branch whose row was deleted as old.
   */
  async evidence(identity: BranchIdentity, token: string | undefined): Promise<Evidence> {
    const witness = this.#witness
    if (witness === undefined) return 'none'
    const gid = makeGid(identity.cluster, identity.txid, identity.branch)
    const read = async (run: Run) => ({
      isPrepared: token !== undefined && isListed(await xaRecover(run), gid),
      wasCommitted: await witness.provesCommit(run, gid, identity, token),
    })
    const { isPrepared, wasCommitted } = await withCrashPoints('evidence', identity.txid, this.#access.resource, () =>
      this.#run(read),
    )
    if (wasCommitted === true) return 'committed'
    if (token !== undefined && !isPrepared) await this.confirmEnded([identity], { token })
    return wasCommitted === false && !isPrepared ? 'aborted' : 'none'
  }

  async witnessed(gids: readonly Gid[]): Promise<readonly Gid[]> {
    const table = this.#witness?.table
    if (table === undefined) return []
    return await this.#run(async (run) => ((await table.exists(run)) ? table.present(run, gids) : []))
  }

  async forgetEvidence(cluster: ClusterId, beforeMs: number, { needsHorizon = false } = {}): Promise<void> {
    const witness = this.#witness
    if (witness === undefined) return
    await this.#run((run) => witness.forget(run, cluster, beforeMs, needsHorizon))
  }

  close(): Promise<void> {
    return this.#close()
  }

  async #end(verb: PhaseTwoVerb, identity: BranchIdentity): Promise<SettleResult> {
    const { resource, clock } = this.#access
    const gid = makeGid(identity.cluster, identity.txid, identity.branch)
    if (this.#attached.has(gid)) await sleep(clock, DETACH_MS)
    const table = this.mayHideBranches ? this.#witness?.table : undefined
    const [result, hidden] = await this.#run(async (run) => {
      const ended = await endPrepared(run, verb, identity, resource)
      return [
        ended,
        ended.kind === 'done' && table ? await findHidden(run, resource, table, [identity]) : undefined,
      ] as const
    })
    if (result.kind === 'busy') this.#attached.add(gid)
    if (hidden !== undefined) throw hidden
    return result
  }

  #run<T>(work: (run: Run) => Promise<T>): Promise<T> {
    return withSession(this.#access, this.#callMs, ({ run }) => work(run))
  }
}
