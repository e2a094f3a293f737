import { AsyncLocalStorage } from 'node:async_hooks'
import type * as base from '../../src/base/index.ts'
import type { Transfer } from '../lib/accounts.ts'
import { built } from '../lib/built.ts'
import { type AdapterTransfer, inOneDatabase, overAdapter } from './adapter.ts'
import type { Shared, Transfers } from './rows.ts'

const { systemClock } = await built<typeof base>('base')

const TIMEOUT_MS = 30_000

const storage = new AsyncLocalStorage<object>()

/** The transfer over the adapter, inside the async context and the deadline that `transaction()` gives it. */
export async function openRows(shared: Shared): Promise<Transfers<'context'>> {
  const [two, one] = [overAdapter(shared, true), inOneDatabase(shared)]
  return {
    context: withContext(two),
    deadline: withDeadline(two),
    oneContext: withContext(one),
    oneDeadline: withDeadline(one),
  }
}

function withContext(transfer: AdapterTransfer): Transfer {
  return (account) => storage.run({}, transfer, account, { mayDeferBegin: true })
}

function withDeadline(transfer: AdapterTransfer): Transfer {
  return (account) => {
    const controller = new AbortController()
    const timer = systemClock.after(TIMEOUT_MS, () => controller.abort(new Error('the deadline has passed')))
    const options = { signal: controller.signal, mayDeferBegin: true }
    return storage.run({}, transfer, account, options).then(() => systemClock.cancel(timer))
  }
}
