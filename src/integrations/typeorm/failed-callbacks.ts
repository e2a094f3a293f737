import { AsyncLocalStorage } from 'node:async_hooks'
import {
  ambientTransaction,
  classify,
  interceptMethods,
  type Method,
  MYSQL_SYNTAX,
  POSTGRES_SYNTAX,
  UnsafeCallError,
  warnOnce,
} from '../../databases/sql/index.ts'
import type { Runner } from './internals.ts'

/** The callbacks of `transaction()` around the running code. Subscribers of the rollback run outside of them. */
const callbacks = new AsyncLocalStorage<readonly { failedOn?: Runner }[]>()

const OUTLIVED =
  'code has outlived its failed transaction of TypeORM, and the rest of its work would not be rolled back. Await all work inside the callback'

/** P10: TypeORM releases only a runner that `transaction()` has created. Any other stays usable for the code of a failed callback. */
export function notingFailure(runner: Runner, callback: Method): Method {
  return async (...args) => {
    const call: { failedOn?: Runner } = {}
    try {
      return await callbacks.run([call, ...(callbacks.getStore() ?? [])], callback, ...args)
    } catch (error) {
      call.failedOn = runner
      throw error
    }
  }
}

export function refuseFailedCallbacks(runner: Runner): void {
  interceptMethods(runner, ['query'], (_, send, [text]) => {
    const tx = ambientTransaction()
    const isLate = tx !== undefined && callbacks.getStore()?.some(({ failedOn }) => failedOn === runner)
    if (!isLate || [POSTGRES_SYNTAX, MYSQL_SYNTAX].every((syntax) => classify(String(text), syntax).isPlainRead))
      return send()
    if (tx.isStrict === true) return Promise.reject(new UnsafeCallError(OUTLIVED))
    warnOnce(OUTLIVED)
    return send()
  })
}
