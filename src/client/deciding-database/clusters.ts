// The cluster id in a branch's gid names the tables that decide it.
import { hash } from 'node:crypto'
import type { ClusterId, IssuerId } from '../../base/index.ts'
import type { History } from '../../databases/sql/index.ts'

/** The cluster id with a single `decideIn`. All applications share it: claims tell their transactions apart. */
export const DECIDING_CLUSTER = 'decide-in' as ClusterId

const PREFIX = 'in-'
const NAMED = /^in-[0-9a-f]{9}$/

/** The cluster id of a database in a list of deciding ones. */
export function namedClusterOf(database: string): ClusterId {
  return `${PREFIX}${hash('sha256', database).slice(0, 9)}` as ClusterId
}

/**
 * The cluster id in the gids of joined calls. Applications share services, so it depends on the random id of the decision tables.
 *
 * @param cluster the transaction's
 */
export function callerClusterOf(cluster: ClusterId, { tables }: History): ClusterId {
  // The id is a UUID. The rest changes at a restore, after which the branches must still be found, and reported.
  return `at-${hash('sha256', `${cluster} ${tables.slice(0, 36)}`).slice(0, 9)}` as ClusterId
}

export function isCallerCluster(cluster: string): boolean {
  return /^at-[0-9a-f]{9}$/.test(cluster)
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
