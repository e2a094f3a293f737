import type { Gid, Txid } from '../../base/index.ts'
import { refuseUnsafe } from './ambient/ambient-transaction.ts'
import { ambientTransaction } from './ambient/context.ts'

const WARNED_MAX = 1_000
const warned = new Set<string>()

/** Emits a `ConcordatWarning`, unless the process has emitted one with the same key. */
export function warnOnce(message: string, key = message): void {
  if (warned.has(key) || warned.size >= WARNED_MAX) return
  warned.add(key)
  process.emitWarning(message, 'ConcordatWarning')
}

export function warnOfAbandonedWork(): void {
  warnOnce(
    'A connection was returned to its pool with an open transaction, so Concordat rolled that back before it used the connection. ' +
      'End each transaction before you release its connection, also after an error.',
  )
}

/**
 * As `refuseForeign`, for a participant without SQL.
 *
 * @param owner the branch that gets the write, or its transaction
 */
export function refuseForeignWrite(participant: string, owner: Gid | Txid): Error | undefined {
  const tx = ambientTransaction()
  if (tx?.transaction === undefined || owner.includes(tx.txid)) return undefined
  const message = `this session of "${participant}" belongs to another transaction, so its write would not commit with this one; call tx.enlist() again`
  return tx.isStrict === true ? refuseUnsafe(tx, message) : void warnOnce(message)
}
