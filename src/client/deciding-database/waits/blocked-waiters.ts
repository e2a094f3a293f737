import type { AnyResource } from '../../../databases/sql/index.ts'
import { databasesIn } from '../../branches/branch.ts'
import type { DatabaseBranch } from '../../branches/database-branch.ts'
import { isBlocking, type ServerOf, sessionOf, type Wait, type Waiter } from './waiter.ts'

/** Blocked transactions may hold one in this many sessions of a pool, and at least one. */
const SESSIONS_PER_BLOCKED = 5
/** The default of every driver. */
const UNKNOWN_POOL_SIZE = 10

/**
 * Keeps an outage of one server from spreading. A transaction that waits for a branch in doubt, or for a silent server, would hold its
 * sessions and locks until its deadline. The oldest may do so within a share of each pool, unless others wait for their locks. The rest
 * abort.
 *
 * @param waiters oldest first
 * @returns those that go on waiting
 */
export function limitBlocked(waiters: readonly Waiter[], serverOf: ServerOf): readonly Waiter[] {
  const held = new Map<AnyResource<unknown>, number>()
  return waiters.filter((waiter) => {
    const { tx, waits } = waiter
    const silent = waits.find(({ branch }) => serverOf(branch)?.isSilent)
    const wait = silent ?? waits.find((each) => isBehindBranchInDoubt(each, serverOf))
    if (wait === undefined) return true
    const isUseful = (branch: DatabaseBranch): boolean => !branch.isOpening && serverOf(branch)?.isSilent !== true
    const pools = databasesIn(tx.branches).flatMap((branch) => (isUseful(branch) ? [branch.resource] : []))
    const full = pools.find((pool) => (held.get(pool) ?? 0) >= shareOf(pool))
    if (full === undefined && !isBlocking(waiter, serverOf)) {
      for (const pool of pools) held.set(pool, (held.get(pool) ?? 0) + 1)
      return true
    }
    const { name } = wait.branch.resource
    const cause = silent
      ? `for "${name}", which has not answered for seconds`
      : `in "${name}" for a branch in doubt (see concordat in-doubt)`
    const harm = full
      ? `such transactions already hold their share of the pool of "${full.name}"`
      : 'others waited for its locks'
    tx.abortWait('unavailable', `it waited ${cause}, and ${harm}`, name)
    return false
  })
}

function isBehindBranchInDoubt({ branch, sinceMs }: Wait, serverOf: ServerOf): boolean {
  const [server, session] = [serverOf(branch), sessionOf(branch)]
  if (server === undefined || session === undefined) return false
  return server.observations.readMs >= sinceMs && server.behindInDoubt.has(session)
}

function shareOf({ sessionsMax = UNKNOWN_POOL_SIZE }: AnyResource<unknown>): number {
  return Math.max(1, Math.floor(sessionsMax / SESSIONS_PER_BLOCKED))
}
