import { AsyncLocalStorage } from 'node:async_hooks'
import {
  type AmbientTransaction,
  interceptMethods,
  LENDABLE,
  type Lendable,
  refuse,
} from '../../databases/sql/index.ts'
import type { Runner } from './internals.ts'

interface Call {
  readonly tx: AmbientTransaction
  /** Undefined after the call, whose async context may live on. */
  runner: Runner | undefined
  stopWatching?: (() => void) | undefined
}

/** The calls of `owningImplicitTransaction` around the running code, innermost first. */
const calls = new AsyncLocalStorage<readonly Call[]>()

const UNDONE =
  'the rollback of a failed save() or remove() also undid a statement of other code on the same QueryRunner. ' +
  'Await each call before the next, or run them all in one transaction of TypeORM'

/** P10: `save` and the like begin a transaction if their runner has none. Parallel code joins it, and is not notified of its rollback. */
export async function owningImplicitTransaction(
  tx: AmbientTransaction,
  runner: Runner,
  work: () => unknown,
): Promise<unknown> {
  const call: Call = { tx, runner }
  try {
    return await calls.run([call, ...(calls.getStore() ?? [])], work)
  } finally {
    call.runner = undefined
    call.stopWatching?.()
  }
}

export function watchImplicitTransactions(runner: Runner): void {
  interceptMethods(runner, ['startTransaction'], (_, start) => {
    const call = calls.getStore()?.[0]
    // Not awaited, because the runner must become active at once. `start` waits for the same connection, and reports its error.
    if (call?.runner === runner && !runner.isTransactionActive) watch(call, runner).catch(() => {})
    return start()
  })
}

async function watch(call: Call, runner: Runner): Promise<void> {
  const connection = (await runner.connect()) as { readonly [LENDABLE]?: Lendable }
  const isInside = (): boolean => calls.getStore()?.includes(call) === true
  // The borrowed connection chooses the name.
  const isOwn = (name: string): boolean => /^concordat_\d+$/.test(name) && isInside()
  call.stopWatching ??= connection[LENDABLE]?.queue.watchSavepoint(isOwn, isInside, () => refuse(UNDONE, call.tx))
}
