// The cluster id in a branch's gid names the tables that decide it.
import { createHash } from 'node:crypto'
import type { ClusterId, IssuerId } from '../../base/index.ts'

/** The cluster id with a single `decideIn`. All applications share it: claims tell their transactions apart. */
export const DECIDING_CLUSTER = 'decide-in' as ClusterId

const PREFIX = 'in-'
const NAMED = /^in-[0-9a-f]{9}$/

/** The cluster id of a database in a list of deciding ones. */
export function namedClusterOf(database: string): ClusterId {
  return `${PREFIX}${createHash('sha256').update(database).digest('hex').slice(0, 9)}` as ClusterId
}

export function isDecidingCluster(cluster: string): boolean {
  return cluster === DECIDING_CLUSTER || NAMED.test(cluster)
}

/**
 * The key under which an issuer's claims are stored. One issuer claims in several databases, so the key depends on the cluster. Then a
 * copy of another shard, or a release that knows only `DECIDING_CLUSTER`, finds no claim and presumes no abort.
 */
export function claimKeyOf(cluster: ClusterId, issuer: IssuerId): IssuerId {
  if (!NAMED.test(cluster)) return issuer
  return ((issuer ^ Number.parseInt(cluster.slice(-8), 16)) >>> 0) as IssuerId
}
