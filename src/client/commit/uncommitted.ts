import type { Txid } from '../../base/index.ts'
import type { Reply } from '../../protocol/index.ts'
import { CoordinatorUnavailableError, RequestRefusedError } from '../errors.ts'
import type { Searchable } from '../outcomes.ts'

/**
 * The participants that have not committed yet, according to the coordinators' reply. If another log has decided the transaction,
 * they can't tell. Then databases are searched for prepared branches.
 *
 * @param own the databases of this log
 * @param listed those that other logs use
 */
export async function uncommittedBy(
  reply: Reply,
  txid: Txid,
  own: readonly Searchable[],
  listed: readonly Searchable[],
  beforeSearch?: () => Promise<void>,
): Promise<readonly string[]> {
  if (reply.kind === 'outcome' && reply.uncommitted !== undefined) return reply.uncommitted
  // A log forgets its own transactions only when they are complete, but gives the same answer for an old one of another log.
  if (reply.kind === 'outcome' && reply.outcome.kind === 'forgotten') return preparedIn(listed, txid)
  if (reply.kind === 'refused' && reply.code === 'ACCESS_DENIED') throw new RequestRefusedError(reply)
  if (reply.kind === 'refused' && reply.retryable) {
    const message = `no coordinator could tell whether ${txid} is committed everywhere (${reply.message})`
    throw new CoordinatorUnavailableError(message, { cause: new RequestRefusedError(reply) })
  }
  await beforeSearch?.()
  return preparedIn([...own, ...listed], txid)
}

async function preparedIn(databases: readonly Searchable[], txid: Txid): Promise<readonly string[]> {
  const found = [...new Set(databases)].map(async ({ name, inDoubt }) =>
    (await inDoubt.list()).some((branch) => branch.txid === txid) ? [name] : [],
  )
  return (await Promise.all(found)).flat()
}
