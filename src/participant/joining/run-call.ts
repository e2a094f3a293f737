import { InvalidOptionsError, option } from '../../base/index.ts'
import { type Carried, carriedString, packReport, type Transaction } from '../../client/index.ts'
import { type CallAdmission, spendInCarrier } from './call-admission.ts'

/** The work of a service for one call. `tx` is undefined if the call has no ticket. */
export type JoinHandler<T> = (tx: Transaction | undefined) => T | PromiseLike<T>

/** Options of `Joining.run`. */
export interface RunOptions {
  /** Fire it when the caller has cancelled the call or is gone. The call's work is then rolled back at once. */
  readonly signal?: AbortSignal | undefined
}

/** How a call has ended. Send `report` to the caller in both cases, unless it is undefined. */
export type JoinResult<T> =
  | { readonly ok: true; readonly value: T; readonly error?: undefined; readonly report: string | undefined }
  | { readonly ok: false; readonly value?: undefined; readonly error: unknown; readonly report: string | undefined }

const checkOptions = option.object({
  signal: option.optional(option.methods<AbortSignal>('an AbortSignal', ['addEventListener'])),
})

/** See `Joining.run`. */
export async function runCall<T>(
  admission: CallAdmission,
  ticket: Carried,
  handler: JoinHandler<T>,
  options: RunOptions,
): Promise<JoinResult<T>> {
  if (typeof handler !== 'function') throw new InvalidOptionsError('handler', 'a function', handler)
  checkOptions(options)
  const { signal } = options
  const admitted = admission.admit({}, carriedString(ticket), (spent) => spendInCarrier(ticket, spent))
  if (admitted.kind === 'refused') return { ok: false, error: admitted.error, report: admitted.report }
  if (admitted.kind === 'plain') return settle(() => handler(undefined))

  const { joined } = admitted
  const hangUp = (): void => joined.hungUp()
  signal?.addEventListener('abort', hangUp, { once: true })
  const result = await joined.call(() =>
    settle(async () => {
      signal?.throwIfAborted()
      return refuseLazy(await handler(joined.tx))
    }),
  )
  // An ORM may send the first statement of a call only after a few promises. Such a call must be found if it was not awaited.
  await new Promise<void>((resolve) => process.nextTick(resolve))
  signal?.removeEventListener('abort', hangUp)
  const report = packReport(await joined.answer(result.ok))
  if (result.ok && joined.phase === 'failed') return { ok: false, error: joined.failure, report }
  return { ...result, report }
}

async function settle<T>(work: () => T | PromiseLike<T>): Promise<JoinResult<T>> {
  try {
    return { ok: true, value: await work(), report: undefined }
  } catch (error) {
    return { ok: false, error, report: undefined }
  }
}

/** An Observable or a generator does its work when it is consumed. That would be outside the transaction, and commit by itself. */
function refuseLazy<T>(value: T): T {
  const { subscribe, next } = (value ?? {}) as { subscribe?: unknown; next?: unknown }
  if (typeof subscribe !== 'function' && typeof next !== 'function') return value
  const expected = 'a function that finishes its work before it resolves, for example with lastValueFrom()'
  throw new InvalidOptionsError('handler', expected, value, 'one that returns an Observable or an iterator')
}
