import { type Logger, logError, makeGid, type Txid } from '../../base/index.ts'
import { BranchEscapedError } from '../../databases/sql/index.ts'
import { withoutEscapeMark } from '../../protocol/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import { databasesIn } from '../branches/branch.ts'
import type { DatabaseBranch } from '../branches/database-branch.ts'
import type { Outcomes } from '../outcomes.ts'

/**
 * The error of a transaction that failed with `thrown`. Call it after the rollback, which may reveal an escape.
 * P10: a transaction in which a branch escaped is never reported as aborted, because part of its work may be committed.
 */
export function errorOfAttempt(
  tx: ActiveTransaction,
  thrown: unknown,
  outcomes: Pick<Outcomes, 'remember'>,
  logger: Logger,
): unknown {
  // A rollback may outlast the caller's wait.
  for (const branch of databasesIn(tx.branches).filter(({ escaped }) => escaped === undefined)) {
    branch.onEscape((error) => {
      outcomes.remember(tx.txid, { kind: 'escaped' })
      logEscape(logger, tx.txid, error)
    })
  }
  const all = escapesOf(tx)
  const [first] = all
  // The outcome is unknown.
  if (tx.calls?.escapes.onAbort.length) outcomes.remember(tx.txid, { kind: 'escapesOnAbort' })
  if (first === undefined) return thrown
  outcomes.remember(tx.txid, { kind: 'escaped' })
  return all.length === 1 && thrown === first ? first : new BranchEscapedError(first.gid, { all, cause: thrown })
}

/** The known escapes in this process, and in the services that it called. */
export function escapesOf({ branches, calls }: ActiveTransaction): readonly BranchEscapedError[] {
  return [...databasesIn(branches).flatMap(({ escaped }) => escaped ?? []), ...(calls?.escapes.actual ?? [])]
}

/**
 * Notes the escape that a service's vote to abort has reported, if any.
 *
 * @param marked the participant that the outcome names
 * @returns its name without the mark, or undefined without an escape
 */
export async function noteVotedEscape(tx: ActiveTransaction, marked = ''): Promise<string | undefined> {
  const voter = withoutEscapeMark(marked)
  if (voter === marked) return undefined
  const cluster = await tx.cluster()
  for (const { branch, kind, participant } of tx.branches.map(({ record }) => record)) {
    if (kind === 'service' && participant === voter)
      tx.addServiceEscape({ gid: makeGid(cluster, tx.txid, branch), resource: participant, isOnAbort: false })
  }
  return voter
}

/**
 * What `errorOfAttempt` must wait for, even beyond `finishWaitMs`. InnoDB undoes a transaction row by row, and only then reports what it
 * could not undo. In the other databases, a slow rollback means that the server is unreachable.
 *
 * @param isRolledBack false if the outcome is unknown
 */
export function revealingRollbacks(
  { txid, branches }: ActiveTransaction,
  isRolledBack: boolean,
  outcomes: Pick<Outcomes, 'remember'>,
): readonly Promise<void>[] {
  const examine = async (branch: DatabaseBranch): Promise<void> => {
    if (isRolledBack) await branch.examineRollback()
    else if (await branch.session?.escapesOnAbort?.()) outcomes.remember(txid, { kind: 'escapesOnAbort' })
  }
  return databasesIn(branches).flatMap((branch) => (branch.resource.kind === 'mysql' ? examine(branch) : []))
}

/** Reports an escape that no caller may receive. Without a logger it becomes a process warning. */
export function logEscape(logger: Logger, txid: Txid, err: BranchEscapedError): void {
  logError(logger, { txid, resource: err.resource, err }, `${err.code}: ${err.message}`)
}
