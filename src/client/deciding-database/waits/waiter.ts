import type { ActiveTransaction } from '../../active-transaction.ts'
import { databasesIn } from '../../branches/branch.ts'
import type { DatabaseBranch } from '../../branches/database-branch.ts'
import type { ServerWatch } from './server-watch.ts'
import { isInCycle } from './victims.ts'

/** A transaction whose callback has been waiting for a while. */
export interface Waiter {
  readonly tx: Pick<ActiveTransaction, 'txid' | 'isOpen' | 'branches' | 'abortWait'>
  readonly waits: readonly Wait[]
}

/** A slow statement; or, if the branch has no session yet, the request for one. */
export interface Wait {
  readonly branch: DatabaseBranch
  /** It began before this time. */
  readonly sinceMs: number
}

/** Returns the watch of a branch's server, if its waits can be read. */
export type ServerOf = (branch: DatabaseBranch) => ServerWatch | undefined

/** The server's id of the branch's session, unless it has none yet or a proxy hides it. */
export function sessionOf({ session }: DatabaseBranch): number | undefined {
  return session?.sessionId === undefined ? undefined : Number(session.sessionId)
}

/** The branches that may hold locks, and run no statement. */
export function idleBranches({ tx }: Waiter): readonly DatabaseBranch[] {
  return databasesIn(tx.branches).filter(({ isOpening, isBusy }) => !isOpening && !isBusy)
}

/** Whether the transaction waits in a cycle within one server, which that server has missed. */
export function isInMissedCycle({ waits }: Waiter, serverOf: ServerOf): boolean {
  return waits.some(({ branch }) => {
    const [session, seen] = [sessionOf(branch), serverOf(branch)?.observations]
    return session !== undefined && seen?.mayMissCycle && isInCycle(session, seen.stateAt(seen.readMs))
  })
}

/** Whether a session waits for a lock that the transaction holds in one database, while it waits itself in another. */
export function isBlocking(waiter: Waiter, serverOf: ServerOf): boolean {
  return idleBranches(waiter).some((branch) => {
    const [session, seen] = [sessionOf(branch), serverOf(branch)?.observations]
    // An older reading may show the previous user of the session.
    return session !== undefined && seen?.isBlocking(session) && seen.readMs >= waiter.waits[0]!.sinceMs
  })
}
