// The entries in `others` of a commit row or a claim. Earlier releases take each for the name of a database, and keep a row that names one
// which they don't know. So they delete no row whose branches they could not see.
//
//   hotels              a database of `resources`
//   eu NUL acme         the tenant `acme`, on the server of the database `eu`
//   stock NUL NUL 71    the branch with the number 71 in the service `stock`
//   NUL in-0123abcde    the cluster of the branches, unless it is `DECIDING_CLUSTER`
import type { BranchId, ClusterId } from '../../base/index.ts'
import { DECIDING_CLUSTER } from './clusters.ts'

const SEPARATOR = '\0'

/** Where a branch was prepared. */
export interface Place {
  /** The name of a database or a service in `resources`. */
  readonly resource: string
  /** Defined if the branch is in this other database of the same server. */
  readonly tenant?: string
  /** Defined in a service. */
  readonly branch?: BranchId
}

export function entryOf({ resource, tenant, branch }: Place): string {
  if (branch !== undefined) return [resource, '', branch].join(SEPARATOR)
  return tenant === undefined ? resource : `${resource}${SEPARATOR}${tenant}`
}

export function withCluster(entries: readonly string[], cluster: ClusterId): readonly string[] {
  return cluster === DECIDING_CLUSTER ? entries : [...entries, `${SEPARATOR}${cluster}`]
}

export function clusterIn(entries: readonly string[]): ClusterId {
  return (entries.find((entry) => entry.startsWith(SEPARATOR))?.slice(1) as ClusterId | undefined) ?? DECIDING_CLUSTER
}

export function placesIn(entries: readonly string[]): readonly Place[] {
  return entries.flatMap((entry) => {
    const [resource = '', tenant, branch] = entry.split(SEPARATOR)
    if (resource === '' && tenant !== undefined) return []
    if (branch !== undefined) return { resource, branch: Number(branch) as BranchId }
    return tenant === undefined ? { resource } : { resource, tenant }
  })
}
