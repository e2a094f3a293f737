import { AsyncResource } from 'node:async_hooks'
import { toError } from '../../base/index.ts'
import { type AmbientTransaction, ambience, ambientTransaction, UnsafeCallError } from '../../databases/sql/index.ts'
import type { Loaders, Request } from './internals.ts'

interface Caller {
  readonly context: AsyncResource
  readonly tx: AmbientTransaction | undefined
}

const MIXED =
  'the queries of one $transaction([…]) belong to different transactions, because a Prisma extension runs some of them in outside() or ' +
  'in another transaction. Send those queries separately.'

/** A txid would not do: a service that joins a transaction of its own process has the same one. */
const numbers = new WeakMap<AmbientTransaction, number>()
let lastNumber = 0

/**
 * Prisma queues `$transaction([…])`, `findUnique()` and all queries of interactive transactions, and sends the whole queue in the async
 * context of the tick's first caller. After this call:
 *
 * 1. Only requests of the same transaction, or of none, share a batch.
 * 2. A batch is sent in the context of its own first request.
 * 3. A `$transaction([…])` is never split.
 * 4. Each query of an interactive transaction is sent, or fails. Prisma stops at a batch's first error, and resolves the rest with undefined.
 */
export function separateBatches(loaders: Loaders): void {
  const { batchBy, singleLoader, batchLoader } = loaders
  const callers = new WeakMap<Request, Caller>()
  const asCallerOf = (request: Request, send: () => Promise<unknown>): Promise<unknown> =>
    callers.get(request)?.context.runInAsyncScope(send) ?? send()

  const sendAll = async (requests: readonly Request[]): Promise<unknown> => {
    const results = await batchLoader(requests)
    if (requests[0]!.transaction?.kind !== 'itx' || !Array.isArray(results)) return results
    const error: unknown = results.at(-1)
    // Outside of a branch, a deadlock in MySQL has ended the transaction, and further queries would commit by themselves.
    for (const skipped of requests.slice(results.length))
      results.push(ambientTransaction() === undefined ? error : await singleLoader(skipped).catch(toError))
    return results
  }

  loaders.batchBy = (request) => {
    const key = batchBy(request)
    if (!key) return key
    callers.set(request, { context: new AsyncResource('concordat.prisma'), tx: ambientTransaction() })
    return request.transaction?.kind === 'batch' ? key : key + contextSuffix()
  }
  loaders.singleLoader = (request) => asCallerOf(request, () => singleLoader(request))
  loaders.batchLoader = (requests) => {
    const transactions = new Set(requests.map((request) => callers.get(request)?.tx))
    if (transactions.size === 1) return asCallerOf(requests[0]!, () => sendAll(requests))
    const error = new UnsafeCallError(MIXED)
    for (const tx of transactions) tx?.abortWith?.(error)
    return Promise.reject(error)
  }
}

function contextSuffix(): string {
  const found = ambience()
  if (found === undefined) return ''
  if (found === 'outside') return ' outside'
  if (!numbers.has(found)) numbers.set(found, ++lastNumber)
  return ` in ${numbers.get(found)}`
}
