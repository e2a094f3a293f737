import { pendingCommit } from '../../client/index.ts'
import { ambientTransaction, refuse, refuseLateWork } from '../../databases/sql/index.ts'

/**
 * P10: for a method whose write cannot join the caller's transaction.
 *
 * @param alternative a method that does join
 * @throws UnsafeCallError in a running or failed transaction
 */
export async function assertOutsideTransaction(method: string, alternative?: string): Promise<void> {
  const tx = ambientTransaction()
  if (tx?.transaction === undefined) {
    await pendingCommit()
    const refusal = refuseLateWork(tx, `${method}() was called`)
    if (refusal !== undefined) throw refusal
    return
  }
  const message =
    `${method}() was called in a transaction, but would not roll back with it. ` +
    `Call it after the commit or in outside(() => …)${alternative === undefined ? '' : `, or use ${alternative}()`}.`
  throw refuse(message, tx)
}
