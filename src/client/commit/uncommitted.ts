import type { Txid } from '../../base/index.ts'
import type { Reply } from '../../protocol/index.ts'
import { CoordinatorUnavailableError, RequestRefusedError } from '../errors.ts'
import type { Searchable } from '../outcomes.ts'

/**
 * The participants that have not committed yet, according to the coordinators' reply. If another log has decided the transaction, or the
 * coordinators run an older release, they can't tell. Then `databases` are searched for prepared branches.
 */
export async function uncommittedBy(
  reply: Reply,
  txid: Txid,
  databases: readonly Searchable[],
  onSearch?: () => void,
): Promise<readonly string[]> {
  if (reply.kind === 'outcome' && reply.uncommitted !== undefined) return reply.uncommitted
  if (reply.kind === 'outcome' && reply.outcome.kind === 'forgotten') return []
  if (reply.kind === 'refused' && reply.code === 'ACCESS_DENIED') throw new RequestRefusedError(reply)
  if (reply.kind === 'refused' && reply.retryable) {
    const message = `no coordinator could tell whether ${txid} is committed everywhere (${reply.message})`
    throw new CoordinatorUnavailableError(message, { cause: new RequestRefusedError(reply) })
  }
  onSearch?.()
  const found = [...new Set(databases)].map(async ({ name, inDoubt }) =>
    (await inDoubt.list()).some((branch) => branch.txid === txid) ? [name] : [],
  )
  return (await Promise.all(found)).flat()
}
