import { ConcordatError, emitWarning, type Txid, toError, withCauses } from '../base/index.ts'
import {
  type AmbientTransaction,
  type AnyResource,
  ambientTransaction,
  atPlace,
  type Enlistable,
  type Hook,
  neededSite,
  type OrmHooks,
  refuseLateWork,
  usualSite,
} from '../databases/sql/index.ts'
import type { ActiveTransaction, Scopes } from './active-transaction.ts'
import { NestedTransactionError, TransactionEndedError, TransactionRequiredError } from './errors.ts'
import { notAwaited, type Unawaited } from './not-awaited.ts'
import type { Transaction } from './transaction.ts'

/** How many statements run in one resource, and which line started the first, if that was recorded. */
interface UnderWay {
  count: number
  readonly site: Error | undefined
}

/** A statement that its driver sends only when the application awaits it. */
interface Unsent {
  readonly kind: 'unsent' | 'unflushed'
  readonly participant: string
  /** Whether it became a part of another statement, so it is not sent by itself. */
  readonly isPart: () => boolean
  readonly site: Error | undefined
}

/**
 * Connects plain calls in a callback with its transaction, through the async context. Code that outlives the callback (a timer, a
 * promise that was not awaited) still has this object, which refuses its calls: they must run neither by themselves nor in another
 * transaction. `release()` drops the transaction, because such code may keep this object for ever.
 */
export class Ambient implements AmbientTransaction {
  readonly txid: Txid
  readonly attempt: AmbientTransaction['attempt']
  /** Defined once the attempt has failed. Its callback may still run, and register a clean-up. */
  failedHooks: OrmHooks | undefined
  isRolledBack = false
  /** Why no attempt may follow this one. */
  repeatObjection: string | undefined
  /** Defined until `release()`. */
  #tx: ActiveTransaction | undefined
  #isClosed = false
  /** Its nested transactions, once the callback has ended. */
  #endedScopes: Scopes | undefined
  /** Running statements by the resource's name. */
  readonly #underWay = new Map<string, UnderWay>()
  #unsent: Set<Unsent> | undefined
  /** Rejected promises that no code has handled yet. */
  #unhandled: Set<{ readonly reason: unknown }> | undefined
  /** Whether calls still ran at the end, so they may fail afterwards. */
  #hasLeftWork = false
  #onRelease: (() => void)[] | undefined

  constructor(transaction: ActiveTransaction, attempt?: AmbientTransaction['attempt']) {
    this.attempt = attempt
    this.txid = transaction.txid
    this.#tx = transaction
  }

  /** The transaction, while its callback runs. */
  get transaction(): Transaction | undefined {
    return this.#isClosed ? undefined : this.#tx
  }

  get hasFailed(): boolean {
    return this.failedHooks !== undefined || this.#endedScopes?.isCallerRolledBack === true
  }

  get hooks(): OrmHooks | undefined {
    return this.#tx?.scopes?.ormHooks ?? this.#tx?.hooks
  }

  get scope(): object | undefined {
    return this.#tx?.scopes?.current
  }

  checkScope(): void {
    this.#tx?.scopes?.checkCaller()
  }

  hasParallelWork(): boolean {
    return this.#tx?.hasParallelWork() === true
  }

  enlist<Session>(participant: Enlistable<Session>): Promise<Session> {
    const { transaction } = this
    if (transaction === undefined) return Promise.reject(new TransactionEndedError(this.txid))
    // `enlist` has an overload for each kind, and returns that kind's session.
    return transaction.enlist(participant as AnyResource<Session>)
  }

  branchIn(resource: AnyResource<unknown>): Promise<{ readonly session: unknown }> {
    if (this.#isClosed || this.#tx === undefined) return Promise.reject(new TransactionEndedError(this.txid))
    return this.#tx.branchIn(resource)
  }

  started(resource: string): () => void {
    if (this.transaction === undefined) throw new TransactionEndedError(this.txid)
    const underWay = this.#underWay.get(resource) ?? { count: 0, site: usualSite() }
    underWay.count += 1
    this.#underWay.set(resource, underWay)
    let isOver = false
    return () => {
      if (isOver) return
      isOver = true
      underWay.count -= 1
      if (underWay.count === 0) this.#underWay.delete(resource)
    }
  }

  abortWith(error: Error): void {
    this.#tx?.abortWith(error)
  }

  interrupt(error: Error): void {
    this.#tx?.interrupt(error)
  }

  forbidRepeat(reason: string): void {
    this.repeatObjection ??= reason
  }

  isolationOf(participant: string): string | undefined {
    return this.#tx?.isolationOf(participant)
  }

  unsent(participant: string, isPart: () => boolean, kind: Unsent['kind'] = 'unsent'): () => void {
    const unsent = { kind, participant, isPart, site: usualSite() }
    // Until it is read, a stack keeps the receivers of its calls, such as each `EntityManager` of an import.
    if (kind === 'unflushed') void unsent.site?.stack
    this.#unsent ??= new Set()
    this.#unsent.add(unsent)
    return () => void this.#unsent?.delete(unsent)
  }

  unhandled(reason: unknown): (() => void) | undefined {
    if (this.transaction !== undefined) {
      const rejection = { reason }
      this.#unhandled ??= new Set()
      this.#unhandled.add(rejection)
      return () => void this.#unhandled?.delete(rejection)
    }
    if (this.#tx?.isDeciding === false) {
      this.#tx.abortWith(notAwaited(this.txid, rejected(reason)))
      return () => {}
    }
    const isOurs = saysTransactionEnded(reason, this.txid)
    // Calls that still ran now fail because the transaction has ended, and its error has reported them. Other errors need a warning.
    if (this.#hasLeftWork && isOurs) return () => {}
    if (!this.#hasLeftWork && !isOurs) return undefined
    this.#warn(toError(reason))
    return () => {}
  }

  /**
   * Refuses new calls, because the callback has returned.
   *
   * @throws TransactionAbortedError when a call was not awaited, because only a part of its work may be done
   */
  end(): void {
    const { unawaited } = this
    this.close()
    if (unawaited !== undefined) throw notAwaited(this.txid, unawaited)
  }

  /** A statement that still runs. */
  get running(): Unawaited | undefined {
    for (const [participant, { site }] of this.#underWay) {
      return { kind: 'running', participant, place: atPlace(neededSite(site)) }
    }
    return undefined
  }

  /** The first call that the callback did not await. */
  get unawaited(): Unawaited | undefined {
    if (this.running !== undefined) return this.running
    for (const { kind, participant, isPart, site } of this.#unsent ?? []) {
      if (!isPart()) return { kind, participant, place: atPlace(neededSite(site)) }
    }
    for (const { reason } of this.#unhandled ?? []) return rejected(reason)
    return undefined
  }

  /**
   * Refuses new calls.
   *
   * @param hasLeftWork whether calls may still run, and fail later because the transaction has ended
   */
  close(hasLeftWork = false): void {
    this.#hasLeftWork ||= hasLeftWork || this.#underWay.size > 0
    this.#isClosed = true
    this.#endedScopes ??= this.#tx?.scopes
    this.#unsent = this.#unhandled = undefined
  }

  onRelease(listener: () => void): void {
    this.#onRelease ??= []
    this.#onRelease.push(listener)
  }

  /** Drops the transaction, after it has ended. */
  release(): void {
    this.#tx = undefined
    if (this.#onRelease !== undefined) for (const listener of this.#onRelease.splice(0)) listener()
  }

  #warn(error: Error): void {
    const { code } = error as { code?: unknown }
    emitWarning(
      `a call of transaction ${this.txid} that the callback did not await failed after the transaction's end` +
        `${atPlace(error)}: ${typeof code === 'string' ? `${code}: ` : ''}${error.message}`,
      error.stack,
    )
  }
}

function rejected(reason: unknown): Unawaited {
  const cause = toError(reason)
  return { kind: 'rejected', participant: undefined, place: atPlace(cause), cause }
}

/** Whether an error means that the transaction has ended. ORMs wrap Concordat's error, or only repeat its message. */
function saysTransactionEnded(thrown: unknown, txid: Txid): boolean {
  return [...withCauses(thrown)].some(
    (error) => error instanceof ConcordatError || (error instanceof Error && error.message.includes(txid)),
  )
}

/**
 * Returns the transaction in whose callback this code runs. Returns undefined outside of transactions, in `outside()`, and in code that
 * outlives its callback.
 *
 * @example
 * import { currentTransaction } from 'concordat'
 *
 * // Joins the running transaction, or begins one if there is none.
 * function atomically<T>(work: () => Promise<T>): Promise<T> {
 *   return currentTransaction() ? work() : concordat.transaction(work)
 * }
 */
export function currentTransaction(): Transaction | undefined {
  return ambientTransaction()?.transaction as Transaction | undefined
}

/**
 * Calls `afterCommit` of the current transaction.
 *
 * @throws TransactionRequiredError outside of a transaction
 * @example
 * import { afterCommit } from 'concordat'
 *
 * await concordat.transaction(async () => {
 *   await flights.query('insert into seats values ($1, $2)', [7, 'Ann'])
 *   afterCommit(() => console.log('booked'))
 * })
 */
export function afterCommit(hook: Hook): void {
  requiredTransaction('afterCommit()').afterCommit(hook)
}

/**
 * Calls `afterRollback` of the current transaction.
 *
 * @throws TransactionRequiredError outside of a transaction
 * @example
 * import { afterRollback } from 'concordat'
 *
 * await concordat.transaction(async () => {
 *   afterRollback(() => console.log('not booked'))
 *   await flights.query('insert into seats values ($1, $2)', [7, 'Ann'])
 * })
 */
export function afterRollback(hook: Hook): void {
  const failed = (ambientTransaction() as Partial<Ambient> | undefined)?.failedHooks
  const target = failed ?? requiredTransaction('afterRollback()')
  target.afterRollback(hook)
}

/** @throws TransactionRequiredError, TransactionEndedError */
export function requiredTransaction(what: string): Transaction {
  const ambient = ambientTransaction()
  if (ambient === undefined) throw new TransactionRequiredError(what)
  if (ambient.transaction === undefined) throw new TransactionEndedError(ambient.txid)
  return ambient.transaction as Transaction
}

/** P10: code that outlives a failed attempt must not commit the rest of its work in a new transaction. @throws TransactionEndedError */
export function refuseAfterFailure(): void {
  const ambient = ambientTransaction()
  if (ambient?.hasFailed === true) throw new TransactionEndedError(ambient.txid)
}

/** Late code waits while its transaction commits, because it may begin another one only if that succeeds. */
export function pendingCommit(): Promise<void> | undefined {
  const ambient = ambientTransaction()
  if (ambient === undefined || ambient.transaction !== undefined || ambient.hooks === undefined) return undefined
  return new Promise((resolve) => ambient.onRelease(resolve))
}

/** @throws NestedTransactionError inside the callback of a running transaction; UnsafeCallError in that of a failed one */
export function refuseNested(): void {
  const ambient = ambientTransaction()
  if (ambient?.transaction !== undefined) throw new NestedTransactionError(ambient.txid)
  const refusal = refuseLateWork(ambient, 'transaction() was called')
  if (refusal !== undefined) throw refusal
}
