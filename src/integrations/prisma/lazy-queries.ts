import { type AmbientTransaction, ambientTransaction, checkSentQuery } from '../../databases/sql/index.ts'
import type { LazyQuery, RootClient } from './internals.ts'

const AWAITING = ['then', 'catch', 'finally'] as const

/** P10: a retry may await a query that was made before `transaction()`. Prisma would repeat the result of the failed attempt. */
export function resendAfterFailure(root: RootClient): void {
  const create = root._createPrismaPromise
  root._createPrismaPromise = (...args) => {
    const madeIn = ambientTransaction()
    let query = create(...args)
    let sent: { readonly tx: AmbientTransaction | undefined } | undefined
    const current = (): LazyQuery => {
      const verdict = checkSentQuery(madeIn, sent?.tx)
      if (verdict === 'resend') [query, sent] = [create(...args), undefined]
      else if (verdict !== undefined) return Promise.reject(verdict)
      sent ??= { tx: ambientTransaction() }
      return query
    }
    const result = { ...query }
    for (const method of AWAITING) result[method] = (...handlers) => current()[method](...handlers)
    return result
  }
}
