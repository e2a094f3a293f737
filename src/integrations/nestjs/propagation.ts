import { option } from '../../base/index.ts'
import {
  currentTransaction,
  NestedTransactionError,
  refuseAfterFailure,
  runJoined,
  runNested,
} from '../../client/index.ts'
import { outside } from '../../databases/sql/index.ts'

const PROPAGATIONS = ['required', 'requiresNew', 'nested', 'supports', 'notSupported', 'mandatory', 'never'] as const

/** How a method relates to its caller's transaction, as in Spring. See docs/guides/nestjs.md. */
export type Propagation = (typeof PROPAGATIONS)[number]

export const checkPropagation = option.oneOf(PROPAGATIONS)

/** One call of a decorated method. */
export interface Invocation {
  /** For example `Trips.book()`. */
  readonly name: string
  readonly work: () => unknown
  /** Runs `work` in a new transaction. Throws NestedTransactionError inside another one. */
  readonly begin: () => Promise<unknown>
  /** An idempotency key needs a transaction of its own. */
  readonly hasKey: boolean
}

/** @throws TransactionRequiredError, NestedTransactionError, and what the method throws */
export function propagate(propagation: Propagation, { name, work, begin, hasKey }: Invocation): unknown {
  if (propagation === 'required' || propagation === 'nested') refuseAfterFailure()
  const tx = currentTransaction()
  switch (propagation) {
    case 'required':
      return tx === undefined || hasKey ? begin() : runJoined(name, work)
    case 'requiresNew':
      return outside(begin)
    case 'nested':
      return tx === undefined || hasKey ? begin() : runNested(work, name)
    case 'supports':
      return tx === undefined ? work() : runJoined(name, work)
    case 'notSupported':
      return outside(work)
    case 'mandatory':
      return runJoined(name, work)
    case 'never':
      if (tx !== undefined) throw new NestedTransactionError(tx.txid, name)
      return work()
  }
}
