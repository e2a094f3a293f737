// The entries in `others` of a commit row or a claim. Earlier releases take each for the name of a database, and keep a row that names one
// which they don't know. So they delete no row whose branches they could not see.
//
//   hotels              a database of `resources`
//   eu NUL acme         the tenant `acme`, on the server of the database `eu`
//   NUL in-0123abcde    the cluster of the branches, unless it is `DECIDING_CLUSTER`
import type { ClusterId } from '../../base/index.ts'
import { DECIDING_CLUSTER } from './clusters.ts'

const SEPARATOR = '\0'

/** Where a branch was prepared. */
export interface Place {
  /** The name of a database in `resources`. */
  readonly resource: string
  /** Defined if the branch is in this other database of the same server. */
  readonly tenant?: string
}

export function entryOf({ resource, tenant }: Place): string {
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
    const [resource = '', tenant] = entry.split(SEPARATOR)
    if (resource === '' && tenant !== undefined) return []
    return tenant === undefined ? { resource } : { resource, tenant }
  })
}
