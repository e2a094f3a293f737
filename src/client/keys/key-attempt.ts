import { assert, makeGid } from '../../base/index.ts'
import {
  ambientTransaction,
  BranchEscapedError,
  canKeepKeys,
  detached,
  formatNames,
  KEY_VERSION,
  type KeyRow,
  KeyTableError,
  type StoredKey,
  within,
} from '../../databases/sql/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import { databasesIn, remotesIn } from '../branches/branch.ts'
import { votedAbort } from '../commit/abort-errors.ts'
import { UnsupportedTransactionError } from '../errors.ts'
import type { TransactionCallback } from '../transaction-runner.ts'
import type { Home } from './key-homes.ts'
import { encodeResult, parseOthers } from './stored-values.ts'

/** What a call asks for. The key and the fingerprint are digests. */
export interface KeyRequest extends Omit<KeyRow, 'txid'> {
  /** As `scopeMarkOf` returns it. */
  readonly scope: string
  readonly timeoutMs: number
  readonly home: Home
  readonly callback: TransactionCallback<unknown>
}

/** A row without a scope answers every scope until it expires, because any call may be the repeat of its request. */
export function isOfOtherScope(stored: StoredKey, { scope }: KeyRequest): boolean {
  return (parseOthers(stored).scope ?? scope) !== scope
}

/**
 * - `opening`: the branch in the key's home is not open yet.
 * - `reserving`: the reservation is not answered, has failed, or found the key busy.
 * - `working`: the key is new, and the callback was started.
 * - `repeating`: the key is committed, and the transaction only writes its row again.
 */
export type AttemptPhase = 'opening' | 'reserving' | 'working' | 'repeating'

/** Rolls back a transaction whose key is busy. No caller receives it. */
export class KeyBusyError extends Error {
  override readonly name = 'KeyBusyError'
  /** The wait does not use up `attempts`. */
  readonly retryable = false
}

/**
 * One transaction of a call with a key. P11:
 *
 * 1. The key's row is written in the transaction's own branch, so it commits if and only if the work does. So is the result.
 * 2. The row is that branch's first statement. Its lock excludes every other attempt until the branch has ended, also while it is
 *    prepared, and no savepoint of the callback precedes it.
 * 3. An attempt that finds a committed row writes it again, and its own commit precedes the answer: a commit can be visible before a
 *    synchronous standby has it.
 * 4. The first scope that uses a key takes the key's own row, which is also where 0.5.0 looks for it. Every other scope finds that row
 *    first, and then uses a second one. The first row must outlive the second, or a repeat would take it and run again.
 */
export class KeyAttempt {
  phase: AttemptPhase = 'opening'
  readonly tx: ActiveTransaction
  readonly #request: KeyRequest

  constructor(tx: ActiveTransaction, request: KeyRequest) {
    this.tx = tx
    this.#request = request
  }

  /** Runs as the transaction's callback. @returns the key's row, which counts only when the transaction has committed */
  async run(): Promise<StoredKey> {
    const { tx } = this
    const { home, id, scope, fingerprint, keepMs, timeoutMs, callback } = this.#request
    const { resource, store } = home
    const ambient = ambientTransaction()
    assert(ambient !== undefined, 'an attempt runs in its transaction')
    await detached(() => store.open())
    const session = await tx.branchIn(resource)
    if (!canKeepKeys(session))
      throw new UnsupportedTransactionError(`the branches of "${resource.name}" can't keep keys`)

    const row = { id, fingerprint, keepMs, txid: tx.txid }
    this.phase = 'reserving'
    const reservation = await detached(() => store.reserve(session, row)).catch((error: unknown) => {
      throw error instanceof KeyTableError ? error : votedAbort(tx.txid, resource.name, error)
    })
    // `transaction()` may have thrown meanwhile.
    if (tx.abortCause !== undefined) throw tx.abortCause
    if (reservation === 'busy') throw new KeyBusyError('another transaction holds the idempotency key')
    if (reservation !== 'reserved') {
      this.phase = 'repeating'
      if (isOfOtherScope(reservation, this.#request))
        store.store(session, { ...row, keepMs: keepMs + timeoutMs, others: '', result: '' })
      return this.#checked(reservation)
    }

    this.phase = 'working'
    const result = encodeResult(await within(ambient, () => callback(tx)))
    const names = databasesIn(tx.branches).flatMap((each) => (each.resource === resource ? [] : each.resource.name))
    const others = formatNames([scope, ...names, ...remotesIn(tx.branches).map(({ record }) => record.participant)])
    store.store(session, { ...row, others, result })
    return { version: KEY_VERSION, txid: tx.txid, fingerprint, others, result }
  }

  async #checked(stored: StoredKey): Promise<StoredKey> {
    const { version, txid, result } = stored
    const resource = this.#request.home.resource.name
    if (version !== KEY_VERSION)
      throw new KeyTableError(resource, `the key has version ${version}, and this release needs version ${KEY_VERSION}`)
    if (result !== '') return stored
    const advice =
      'That was an earlier call with this key, which therefore has no result. Check the data before you use a new key.'
    throw new BranchEscapedError(makeGid(await this.tx.cluster(), txid, this.tx.branches[0]!.record.branch), {
      resource,
      advice,
    })
  }
}
