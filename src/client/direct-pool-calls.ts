import type { Clock } from '../base/index.ts'
import { atPlace, type RawUse, warnOnce } from '../databases/sql/index.ts'
import { type Branch, databasesIn } from './branches/branch.ts'

/** The parts of a transaction that this file uses. */
export interface SurroundingTransaction {
  readonly txid: string
  readonly isOpen: boolean
  readonly branches: readonly Branch[]
  abortSelfDeadlock(resource: string, place: string, goal: string): void
}

/** The interval between checks. A statement that runs longer may be waiting for a lock. */
const CHECK_EVERY_MS = 500
/** A call that has no session after this many checks may wait for ever. */
const CHECKS_WITHOUT_SESSION = 4
/** For each database: the transactions that hold one of its sessions while their direct call waits for another one. */
const waitingForSession = new WeakMap<object, Set<string>>()

/**
 * Handles a direct call of the application's own pool inside a transaction. This is nearly always a mistake, because such a call commits
 * by itself. Warns once for each line of code. If the call waits for a lock of the surrounding transaction, or for a session that only such
 * transactions hold, it would wait until the transaction's deadline; so the transaction aborts at once.
 */
export function noteRawUse(tx: SurroundingTransaction, use: RawUse, clock: Clock): void {
  warnOfRawUse(tx.txid, use.resource, atPlace(use.site))
  let checks = 0
  const check = async (): Promise<void> => {
    const isPoolStuck = ++checks >= CHECKS_WITHOUT_SESSION && holdsUpPool(tx, use)
    if (use.isOver || !tx.isOpen) return
    const abort = (goal: string): void => tx.abortSelfDeadlock(use.resource, atPlace(use.site), goal)
    if (isPoolStuck) abort('a session, while transactions that wait like this one hold all sessions of the pool')
    else if (await waitsForOwnLock(tx, use).catch(() => false)) abort('a lock of this transaction')
    else clock.after(CHECK_EVERY_MS, check)
  }
  clock.after(CHECK_EVERY_MS, check)
}

/** Whether the call waits for a session while transactions with such calls hold every session of the pool. */
function holdsUpPool({ txid, isOpen, branches }: SurroundingTransaction, use: RawUse): boolean {
  const own = databasesIn(branches).find(({ resource }) => resource.name === use.resource)
  if (own === undefined) return false
  const waiting = waitingForSession.getOrInsertComputed(own.resource, () => new Set())
  // If a statement still runs, it may be the last one. Then the transaction ends and frees its session.
  const isStuck = isOpen && !use.isOver && use.session === undefined && own.session?.isBusy === false
  if (isStuck) waiting.add(txid)
  else waiting.delete(txid)
  const isLast = isStuck && waiting.size >= (own.resource.sessionsMax ?? Number.POSITIVE_INFINITY)
  if (isLast) waiting.delete(txid)
  return isLast
}

async function waitsForOwnLock(
  { branches }: SurroundingTransaction,
  { resource: name, session }: RawUse,
): Promise<boolean> {
  const branch = databasesIn(branches).find(({ resource }) => resource.name === name)
  const own = branch?.session?.sessionId
  const id = session?.id
  if (id === undefined || own === undefined) return false
  const waits = (await branch?.resource.lockWaits?.list([id, own])) ?? []
  return waits.some((wait) => wait.session === id && wait.blockers.includes(own))
}

function warnOfRawUse(txid: string, resource: string, place: string): void {
  warnOnce(
    `the pool of "${resource}" was used directly in transaction ${txid}${place}: that work is not part of the transaction, ` +
      'stays when it is rolled back, and may wait for its locks. Call the database that postgres() or mysql() returned, ' +
      'or, if this is intended, call the pool in outside(() => …).',
    `${resource}${place}`,
  )
}
