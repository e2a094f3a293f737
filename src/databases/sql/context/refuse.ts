import { UnsafeCallError } from '../errors.ts'
import { ambientTransaction } from './context.ts'

/** Work that a refusal keeps from committing: an attempt, or one branch of it. */
export interface Refusable {
  abortWith(error: Error): void
}

/**
 * P10: every refusal goes through here. Like a failed statement, it aborts the transaction even if the application catches the error,
 * because the rest of the work must not commit without the refused part.
 *
 * @param reason the message of an `UnsafeCallError`, or a more specific error
 * @param victim default: the transaction in whose callback this code runs. Code that has outlived its callback aborts nothing.
 * Pass `nothing` if the refused work is no part of the transaction, such as the rest of a nested one that was rolled back
 * @returns the error, for the caller to throw or to report as its driver would
 */
export function refuse(reason: string | Error, victim?: Refusable | 'nothing', options?: ErrorOptions): Error {
  const error = typeof reason === 'string' ? new UnsafeCallError(reason, options) : reason
  if (victim === 'nothing') return error
  const tx = ambientTransaction()
  if (victim !== undefined) victim.abortWith(error)
  else if (tx?.transaction !== undefined) tx.abortWith(error)
  return error
}
