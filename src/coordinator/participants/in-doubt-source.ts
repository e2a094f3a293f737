import { type BranchId, type ClusterId, makeGid, type Txid } from '../../base/index.ts'
import {
  type BranchInDoubt,
  type DatabaseInspector,
  type InDoubtReport,
  NOTHING_BLOCKED,
  type ResourceKind,
} from '../../databases/sql/index.ts'
import type { RemoteParticipant } from '../commit/index.ts'

/** Something that can list branches in doubt: a database, a service with a URL, or a connected participant. */
export interface InDoubtSource {
  readonly name: string
  readonly kind: ResourceKind | 'service' | 'participant'
  /** The participant's name, if `name` also contains one of its URLs. */
  readonly participant?: string | undefined
  /** @throws Error if it can't be read */
  read(cluster: ClusterId): Promise<InDoubtReport>
  /** Why a service does not acknowledge a decision, although it can be read. */
  readonly obstacle?: (() => string | undefined) | undefined
}

/** A database of this fleet. */
export interface InspectedDatabase {
  readonly name: string
  /** @throws Error if it can't be read */
  look(): Promise<InDoubtReport>
}

/**
 * Adapts a remote participant for the in-doubt survey. With an inspection the report is detailed; without one it
 * contains what the resolver sees.
 */
export function inDoubtSourceOf(
  remote: RemoteParticipant,
  source: Pick<InDoubtSource, 'kind' | 'participant' | 'obstacle'>,
  inspection?: Pick<DatabaseInspector, 'inDoubt'>,
): InDoubtSource {
  return { ...source, name: remote.name, read: (cluster) => inspection?.inDoubt(cluster) ?? list(remote, cluster) }
}

async function list(remote: RemoteParticipant, cluster: ClusterId): Promise<InDoubtReport> {
  const listed = await remote.inDoubt(cluster)
  const all = listed.map((each) => ({ ...each, ...NOTHING_BLOCKED, owner: undefined, vacuum: undefined }))
  const otherClusters = all.filter((each) => each.cluster !== cluster)
  return { ...reportOf(all.filter((each) => each.cluster === cluster)), otherClusters }
}

/** A report with nothing but branches. */
export function reportOf(branches: InDoubtReport['branches'], notes: readonly string[] = []): InDoubtReport {
  return { branches, unattributed: NOTHING_BLOCKED, foreign: { here: 0, elsewhere: 0 }, slots: undefined, notes }
}

/** A branch of which only the identity is known. */
export function bareBranch(cluster: ClusterId, txid: Txid, branch: BranchId): BranchInDoubt {
  const gid = makeGid(cluster, txid, branch)
  return { gid, cluster, txid, branch, ageMs: undefined, ...NOTHING_BLOCKED, owner: undefined, vacuum: undefined }
}
