// A callback's code may go on after its transaction has ended: after a timeout, or beside a member of `Promise.all` that has failed. P10
// forbids the rest of its work to commit. A wrapped database refuses such calls itself, and this file covers the ways around it.
import { atPlace, callSite } from '../call-sites.ts'
import type { AmbientTransaction } from './ambient-transaction.ts'
import { ambientTransaction } from './context.ts'
import { refuse } from './refuse.ts'

/** Refuses work that would commit by itself in code that has outlived its callback, unless the attempt has committed. */
export function refuseLateWork(tx: AmbientTransaction | undefined, what: string): Error | undefined {
  // A transaction has its `hooks` until it has an outcome.
  if (tx === undefined || (!tx.hasFailed && tx.hooks === undefined)) return undefined
  const why = tx.hasFailed
    ? 'has already failed, so this work would not be rolled back. If that is intended, run it in'
    : 'is still committing, and may yet fail. Run it in afterCommit() or in'
  return refuse(`${what}${atPlace(callSite())} in code whose transaction ${why} outside(() => …).`, 'nothing')
}

/**
 * A lazy query is sent once, and then repeats its result. If it was made before an attempt that failed, the next transaction that awaits it
 * needs its work too. A query that the attempt itself has made is not sent again, because a retry makes its own.
 *
 * @returns undefined if the result stands
 */
export function checkSentQuery(
  madeIn: AmbientTransaction | undefined,
  sentIn: AmbientTransaction | undefined,
  canResend: () => boolean = () => true,
): 'resend' | Error | undefined {
  if (sentIn?.hasFailed !== true || madeIn?.hasFailed === true) return undefined
  const tx = ambientTransaction()
  if (tx?.transaction === undefined) return undefined
  if (sentIn.isRolledBack === true && canResend()) return 'resend'
  return refuse(`this query was already sent in ${sentIn.txid}, which failed; make it inside the callback`, tx)
}
