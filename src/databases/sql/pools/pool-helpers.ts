import { AsyncLocalStorage } from 'node:async_hooks'
import type { AmbientTransaction } from '../context/ambient-transaction.ts'
import { ambientTransaction } from '../context/context.ts'

/** A method that was called on a wrapped pool, but has the original one as `this`. */
interface HelperCall {
  readonly tx: AmbientTransaction
  readonly original: object
  readonly wrapped: object
}

const calls = new AsyncLocalStorage<readonly HelperCall[]>()

/** The original pools, with the names under which they were first wrapped. */
export const resources = new WeakMap<object, string>()

/**
 * P10: in the async context of `helper`, an original pool hands out the connections of its view `self`. A connection needs nothing here,
 * because it knows its branch.
 */
export function callRawHelper(target: { pool?: object }, self: { pool?: object }, helper: () => unknown): unknown {
  const tx = ambientTransaction()
  // A promise pool of mysql2 takes its connections from its member `pool`.
  const [original, wrapped] = resources.has(target) ? [target, self] : [target.pool, self.pool]
  if (!tx || !original || !wrapped || original === wrapped) return helper()
  return calls.run([{ tx, original, wrapped }, ...(calls.getStore() ?? [])], helper)
}

/** The wrapped pool, if the running code is one of its helpers and has not left the transaction. */
export function helperPool(original: object): object | undefined {
  return calls.getStore()?.find((call) => call.original === original && call.tx === ambientTransaction())?.wrapped
}
