import { type ClusterId, type Txid, toError } from '../../base/index.ts'
import { holderOfClaim, type Verdict } from '../../client/index.ts'
import type { BranchIdentity, DecisionRow } from '../../databases/sql/index.ts'
import type { Decider, Usage } from './decider.ts'

/**
 * - `deciderNotGiven`: its gid names a deciding database that is not among these.
 * - `stray`: the transaction is committed, and its commit row does not list this branch of a service.
 */
export type OperatorVerdict = Verdict | 'deciderNotGiven' | 'stray'

export interface Judgement {
  readonly verdict: OperatorVerdict
  /** The database whose answer this is. */
  readonly decider?: Decider | undefined
}

export type Usages = ReadonlyMap<Decider, Usage | Error>

/** A transaction, with the cluster of its branches. */
export interface Subject {
  readonly cluster: ClusterId
  readonly txid: Txid
}

/** Directs each question to the database that decides the transaction, by the rules of the client's `Deciders`. */
export class Deciders {
  readonly all: readonly Decider[]

  constructor(all: readonly Decider[]) {
    this.all = all
  }

  /** Of all branches that they decide. That of a single `decideIn` is the first, because some services read only one. */
  get clusters(): readonly ClusterId[] {
    return [...new Set(this.all.flatMap((each) => [each.single, each.named].flatMap((own) => each.clustersOf(own))))]
  }

  /** Whether `clusters` has those of all joined calls. */
  get areIdentified(): boolean {
    return this.all.every(({ history }) => history !== undefined)
  }

  /** @returns the errors */
  async identify(): Promise<readonly Error[]> {
    return (await Promise.all(this.all.map((each) => each.identify().catch(toError)))).flatMap((error) => error ?? [])
  }

  /** The clusters that the branches of one transaction may have, if one of them has this. */
  related(cluster: ClusterId): readonly ClusterId[] {
    return [...new Set([cluster, ...this.of(cluster).flatMap((each) => each.clustersOf(each.decisionsOf(cluster)!))])]
  }

  /** Never rejects. */
  async usages(): Promise<Usages> {
    return new Map(await Promise.all(this.all.map(async (each) => [each, await each.usage().catch(toError)] as const)))
  }

  /** The databases that may decide a transaction of this cluster. */
  of(cluster: ClusterId): readonly Decider[] {
    return this.all.filter((each) => each.decisionsOf(cluster) !== undefined)
  }

  /** See `Decisions.peek` and `Decisions.inquire`. @throws the error of a database that may have the decision */
  async ask(question: 'peek' | 'inquire', subject: Subject): Promise<Judgement> {
    const decider = await this.#holderOf(subject)
    if (typeof decider === 'string') return { verdict: decider }
    const method = question === 'peek' ? question : 'inquireUnlessRunning'
    return { verdict: await decider.decisionsOf(subject.cluster)![method](subject.txid), decider }
  }

  /** Turns the verdict on a transaction into that on one of its branches in a service. */
  async inService({ verdict, decider }: Judgement, identity: BranchIdentity): Promise<OperatorVerdict> {
    if (verdict !== 'committed') return verdict
    const isListed = await decider!.single.lists(identity)
    return isListed === undefined ? 'forgotten' : isListed ? verdict : 'stray'
  }

  /** See `Decisions.fence`. If the claims don't tell which database decides, it writes to all that may. */
  async fence(subject: Subject): Promise<OperatorVerdict> {
    const holder = await this.#holderOf(subject)
    if (holder === 'deciderNotGiven') return holder
    for (const decider of typeof holder === 'string' ? this.of(subject.cluster) : [holder]) {
      const verdict = await decider.decisionsOf(subject.cluster)!.fence(subject.txid)
      if (verdict !== 'aborted') return verdict
    }
    return 'aborted'
  }

  async hasAbortRow({ cluster, txid }: Subject): Promise<boolean> {
    const rows = await Promise.all(this.of(cluster).map(({ single }) => single.read(txid)))
    return rows.some((row) => row?.isCommitted === false)
  }

  /** A commit row holds in every cluster. Undefined if none of the databases that answer has one. */
  findCommit(
    txid: Txid,
    among = this.all,
  ): Promise<{ readonly decider: Decider; readonly row: DecisionRow } | undefined> {
    const searches = among.map(async (decider) => {
      const row = await decider.single.read(txid)
      return row?.isCommitted === true ? { decider, row } : Promise.reject()
    })
    return Promise.any(searches).catch(() => undefined)
  }

  /** Whether an application with a list may have begun the transaction. It claims in each database that it uses. */
  async isOfList(txid: Txid): Promise<boolean> {
    return (await Promise.all(this.all.map(({ named }) => named.peek(txid)))).some((verdict) => verdict !== 'foreign')
  }

  async #holderOf({ cluster, txid }: Subject): Promise<Decider | OperatorVerdict> {
    const candidates = this.of(cluster)
    if (candidates.length <= 1) return candidates[0] ?? 'deciderNotGiven'
    const holder = await holderOfClaim(
      candidates.map(({ single }) => single),
      txid,
    )
    return typeof holder === 'string' ? holder : candidates.find(({ single }) => single === holder)!
  }
}
