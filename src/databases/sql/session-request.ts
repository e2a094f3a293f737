import { settleWithin, type Txid } from '../../base/index.ts'
import { ambience, ambientTransaction, surroundingTxid } from './context/context.ts'
import { ResourceExhaustedError, ResourceMisconfiguredError, ResourceUnavailableError } from './errors.ts'
import { type Access, CALL_MS_MAX, type PooledSession } from './pooled-session.ts'
import { type SharedPool, sessionAllocator } from './session-allocator.ts'

/** After this time, a call that waits for a connection is taken to hold up its transaction. One that is not awaited is usually served by then. */
const PATIENCE_MS = 1_000

/**
 * Begins a branch of `txid` in its own session.
 * @param open prepares the session; if it throws, the branch does not keep the session
 * @throws ResourceUnavailableError when there was no session; nothing was begun
 * @throws ResourceMisconfiguredError when the database can't take part in transactions
 * @throws ResourceExhaustedError when too many branches are prepared there
 */
export function beginInSession<Session extends PooledSession, T>(
  access: Access<Session>,
  txid: Txid,
  signal: AbortSignal | undefined,
  open: (held: Session) => T | Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => new SessionRequest(access, signal, open, resolve, reject).start(txid))
}

/** Waits for its turn (see `SessionAllocator`), then for the pool, and then opens the branch. `signal` cancels both waits. */
class SessionRequest<Session extends PooledSession, T> {
  readonly #access: Access<Session>
  readonly #signal: AbortSignal | undefined
  readonly #open: (held: Session) => T | Promise<T>
  readonly #resolve: (opened: T) => void
  readonly #reject: (error: unknown) => void
  /** The transaction for which the allocator counts the session. Undefined if it doesn't, or no longer does. */
  #holder: Txid | undefined
  #hasFailed = false

  constructor(
    access: Access<Session>,
    signal: AbortSignal | undefined,
    open: (held: Session) => T | Promise<T>,
    resolve: (opened: T) => void,
    reject: (error: unknown) => void,
  ) {
    this.#access = access
    this.#signal = signal
    this.#open = open
    this.#resolve = resolve
    this.#reject = reject
  }

  start(txid: Txid): void {
    const { pool, resource } = this.#access
    if (pool === undefined) return this.#acquire()
    const around = surroundingTxid()
    this.#holder = around !== undefined && sessionAllocator.has(around) ? around : txid
    const turn = sessionAllocator.take(this.#holder, pool, resource, this.#signal)
    if (turn === undefined) return this.#acquire()
    turn.then(
      () => this.#acquire(),
      (cause: unknown) => this.#reject(noTurn(resource, pool, cause)),
    )
  }

  #acquire(): void {
    if (this.#signal?.aborted) return this.#fail()
    this.#signal?.addEventListener('abort', this.#fail)
    try {
      this.#access.driver.acquire().then((held) => this.#acquired(held), this.#fail)
    } catch (error) {
      this.#fail(error)
    }
  }

  readonly #fail = (error?: unknown): void => {
    if (this.#hasFailed) return
    this.#hasFailed = true
    const { resource, errors } = this.#access
    const signal = this.#signal
    signal?.removeEventListener('abort', this.#fail)
    this.#giveBack()
    this.#reject(
      signal?.aborted
        ? new ResourceUnavailableError(resource, 'no session before the call was aborted', { cause: signal.reason })
        : errors.explainAccess(resource, error),
    )
  }

  #acquired(held: Session): void {
    if (this.#hasFailed) return held.release()
    this.#signal?.removeEventListener('abort', this.#fail)
    if (this.#holder !== undefined) {
      held.release = this.#end.bind(this, held, held.release)
      held.discard = this.#end.bind(this, held, held.discard)
    }
    try {
      const opened = this.#open(held)
      if (!(opened instanceof Promise)) return this.#resolve(opened)
      settleWithin(this.#access.clock, CALL_MS_MAX, opened, this.#resolve, (error) => this.#refuse(held, error))
    } catch (error) {
      this.#refuse(held, error)
    }
  }

  #refuse(held: Session, error: unknown): void {
    const { resource, errors } = this.#access
    // Concordat refused before it began anything, so the session is unchanged.
    const isOurs = error instanceof ResourceMisconfiguredError || error instanceof ResourceExhaustedError
    if (isOurs && held.lost === undefined) held.release()
    else held.discard()
    this.#reject(isOurs ? error : errors.explainAccess(resource, error))
  }

  #end(held: Session, method: () => void): void {
    method.call(held)
    this.#giveBack()
  }

  #giveBack(): void {
    const holder = this.#holder
    this.#holder = undefined
    if (holder !== undefined) sessionAllocator.giveBack(holder, this.#access.pool!)
  }
}

/**
 * A call in `outside()` or on the original pool takes a connection that the allocator does not count, and the transaction around it may
 * hold the last one. So a call that has to wait also joins the allocator's queue, which finds such deadlocks.
 *
 * @param fail called if the call would wait forever
 * @returns what to call when the pool has served it
 */
export function limitWait(
  { pool, resource, clock }: Access<PooledSession>,
  fail: (error: Error) => void,
  isWaiting = () => true,
): () => void {
  const txid = [surroundingTxid(), ambientTransaction()?.txid].find((each) => each && sessionAllocator.has(each))
  if (pool === undefined || txid === undefined || ambience() === undefined) return () => {}
  const served = new AbortController()
  const queueUp = async (): Promise<void> => {
    if (!isWaiting() || !sessionAllocator.has(txid)) return
    await sessionAllocator.take(txid, pool, resource, served.signal)
    sessionAllocator.giveBack(txid, pool)
    if (!served.signal.aborted) timer = clock.after(PATIENCE_MS, check)
  }
  const what =
    'a call in outside() or on the original pool waits for a connection, but transactions that wait themselves hold all of them; ' +
    'increase the size of the pool, or make the call in afterCommit() or afterRollback()'
  const check = (): void =>
    void queueUp().catch(() => served.signal.aborted || fail(new ResourceUnavailableError(resource, what)))
  let timer = clock.after(PATIENCE_MS, check)
  return () => {
    clock.cancel(timer)
    served.abort(null)
  }
}

function noTurn(resource: string, pool: SharedPool, cause: unknown): Error {
  if (cause instanceof ResourceUnavailableError) return cause
  const what = `no session was free before the call was aborted: ${sessionAllocator.describe(pool)}`
  return new ResourceUnavailableError(resource, what, { cause })
}
