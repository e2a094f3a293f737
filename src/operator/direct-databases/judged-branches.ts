import { type ClusterId, isExecution, parseGid, systemClock, type Txid, toError } from '../../base/index.ts'
import { isCallerCluster, namedClusterOf } from '../../client/index.ts'
import { type Knowledge, untilOrphanMs } from '../../protocol/index.ts'
import type { Deciders, Judgement, OperatorVerdict, Subject, Usages } from './deciders.ts'
import type { ListedBranch } from './server-listing.ts'

/** A prepared branch. It is `guarded` if the tables can't be relied on for it. */
export interface DeploymentBranch extends ListedBranch {
  /** `unavailable`: the decision tables could not be read. */
  readonly verdict: OperatorVerdict | 'unavailable'
  /** The name of the database that decides it, if that is known. */
  readonly decider: string | undefined
  /** For how long a guarded branch may still belong to a running transaction that these tables know nothing of. */
  readonly mayRunMs: number
}

export interface JudgedBranches {
  readonly branches: readonly DeploymentBranch[]
  /** Of the tables that failed after `usages` was read. */
  readonly errors: readonly Error[]
}

type Judged = Pick<DeploymentBranch, 'verdict' | 'decider'>

/** Adds to each branch what the tables say about it. Changes nothing, and never rejects. */
export async function judgeBranches(
  listed: readonly ListedBranch[],
  deciders: Deciders,
  usages: Usages,
): Promise<JudgedBranches> {
  const judged = new Map<ListedBranch, Judged>()
  const errors: Error[] = []
  const judgeCluster = async ([cluster, branches]: [ClusterId, ListedBranch[]]): Promise<void> => {
    const decider = nameOfDecider(cluster, deciders, usages)
    const known = new Map<Txid, Judgement | undefined>()
    for (const each of branches) judged.set(each, { verdict: 'unavailable', decider })
    for (const each of branches) {
      const { txid } = each
      if (!known.has(txid)) known.set(txid, await judge({ cluster, txid }, deciders, usages))
      const found = known.get(txid)
      if (found === undefined) continue
      const isOfService = each.isInService === true || isExecution(each.branch)
      const verdict = isOfService ? await deciders.inService(found, parseGid(each.gid)!) : found.verdict
      judged.set(each, { verdict, decider: found.decider?.name ?? decider })
    }
  }
  const clusters = [...Map.groupBy(listed, ({ gid }) => parseGid(gid)!.cluster)]
  await Promise.all(clusters.map((each) => judgeCluster(each).catch((thrown) => errors.push(toError(thrown)))))
  return { branches: listed.map((each) => withVerdict(each, judged.get(each)!)), errors }
}

/** @returns undefined if tables that can't be read may have the decision */
async function judge(subject: Subject, deciders: Deciders, usages: Usages): Promise<Judgement | undefined> {
  const candidates = deciders.of(subject.cluster)
  if (candidates.length === 0 && isCallerCluster(subject.cluster) && !deciders.areIdentified) return undefined
  const readable = candidates.filter((each) => !(usages.get(each) instanceof Error))
  if (readable.length < candidates.length) {
    const found = await deciders.findCommit(subject.txid, readable)
    return found && { verdict: 'committed', decider: found.decider }
  }
  const { verdict, decider } = await deciders.ask('peek', subject)
  if (decider === undefined) return { verdict }
  const usage = usages.get(decider)!
  // An abort row in another shard's tables would fence nothing.
  const isMisnamed = subject.cluster === decider.named.cluster && !(usage instanceof Error) && usage.isMisnamed
  return { verdict: verdict === 'foreign' && isMisnamed ? 'deciderNotGiven' : verdict, decider }
}

/** A cluster id is a hash of the name, which the claims in other shards reveal. */
function nameOfDecider(cluster: ClusterId, deciders: Deciders, usages: Usages): string | undefined {
  const given = deciders.of(cluster)
  if (given.length > 0) return given.length === 1 ? given[0]!.name : undefined
  const names = [...usages.values()].flatMap((usage) => (usage instanceof Error ? [] : usage.names))
  return names.find((name) => namedClusterOf(name) === cluster)
}

const RELIABLE: readonly DeploymentBranch['verdict'][] = ['committed', 'stray', 'aborted', 'undecided']

function withVerdict({ orphan: _, ...branch }: ListedBranch, { verdict, decider }: Judged): DeploymentBranch {
  const { txid, ageMs, committedSiblings = [] } = branch
  const isContradicted = verdict !== 'committed' && verdict !== 'stray' && committedSiblings.length > 0
  const guarded = isContradicted || !RELIABLE.includes(verdict)
  const nowMs = systemClock.wallMs()
  const mayRunMs = guarded ? untilOrphanMs({ txid, preparedMs: ageMs, nowMs, startedMs: nowMs }) : 0
  return { ...branch, verdict, decider, decision: knowledgeOf(verdict), guarded, mayRunMs }
}

function knowledgeOf(verdict: DeploymentBranch['verdict']): Knowledge {
  if (verdict === 'aborted' || verdict === 'stray')
    return { kind: 'aborted', reason: 'presumed', participant: undefined }
  return { kind: verdict === 'committed' ? verdict : 'unknown' }
}
