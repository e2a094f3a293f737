import type { Txid } from '../../../base/index.ts'
import { databasesIn } from '../../branches/branch.ts'
import type { DatabaseBranch } from '../../branches/database-branch.ts'
import { type Announcement, digestOf } from './notice.ts'
import type { ServerWatch } from './server-watch.ts'
import { reachable } from './victims.ts'
import { idleBranches, isBlocking, isInMissedCycle, type ServerOf, sessionOf, type Waiter } from './waiter.ts'

/**
 * What this process must say on each server. Only a transaction that waits and blocks others can close a cycle, so a queue for a hot row
 * causes no announcement. If such a transaction waits for a session of a pool, the holders of the sessions are announced too.
 *
 * @param holdersBefore see `SessionAllocator.holdersBefore`
 */
export function announcementsOf(
  waiters: readonly Waiter[],
  serverOf: ServerOf,
  holdersBefore: (txid: Txid) => readonly Txid[],
): ReadonlyMap<ServerWatch, readonly Announcement[]> {
  const byTxid = new Map(waiters.map((waiter) => [waiter.tx.txid, waiter]))
  const announced = new Map<Waiter, readonly Waiter[]>()
  for (const waiter of waiters.filter((each) => isBlocking(each, serverOf) || isInMissedCycle(each, serverOf))) {
    const holders = statementsOf(waiter).length > 0 ? [] : stalledHolders(waiter.tx.txid, byTxid, holdersBefore)
    if (holders === undefined) continue
    announced.set(waiter, holders)
    for (const holder of holders) announced.set(holder, [])
  }
  const byServer = new Map<ServerWatch, Announcement[]>()
  for (const [waiter, holders] of announced) {
    const servers = new Set(databasesIn(waiter.tx.branches).flatMap((branch) => serverOf(branch) ?? []))
    const waits = [waiter, ...holders].flatMap(statementsOf).flatMap((branch) => serverOf(branch)?.digest ?? [])
    const shared = { txid: waiter.tx.txid, waitsIn: sorted(waits), holders: sorted(holders.map(digestOfTxid)) }
    for (const server of servers) {
      const here = (branches: readonly DatabaseBranch[]): readonly number[] =>
        branches.filter((branch) => serverOf(branch) === server).flatMap((branch) => sessionOf(branch) ?? [])
      const [idle, waiting] = [here(idleBranches(waiter)), here(statementsOf(waiter))]
      if (idle.length + waiting.length > 0) byServer.getOrInsert(server, []).push({ ...shared, idle, waiting })
    }
  }
  return byServer
}

/**
 * The transactions that keep `txid` from getting a session, directly or by waiting for one themselves, and whose statements wait.
 *
 * @returns undefined if one of the holders makes progress
 */
function stalledHolders(
  txid: Txid,
  waiters: ReadonlyMap<Txid, Waiter>,
  holdersBefore: (txid: Txid) => readonly Txid[],
): readonly Waiter[] | undefined {
  const runsStatement = (waiter: Waiter | undefined): waiter is Waiter =>
    waiter !== undefined && statementsOf(waiter).length > 0
  const all = [...reachable([txid], (each) => (runsStatement(waiters.get(each)) ? [] : holdersBefore(each)))]
  const holders = all.map((each) => waiters.get(each)).filter(runsStatement)
  const isStalled = all.every((each) => runsStatement(waiters.get(each)) || holdersBefore(each).length > 0)
  return isStalled && holders.length > 0 ? holders : undefined
}

function statementsOf({ waits }: Waiter): readonly DatabaseBranch[] {
  return waits.map(({ branch }) => branch).filter(({ isOpening }) => !isOpening)
}

function digestOfTxid({ tx }: Waiter): number {
  return digestOf(tx.txid)
}

function sorted(numbers: readonly number[]): readonly number[] {
  return [...new Set(numbers)].sort((a, b) => a - b)
}
