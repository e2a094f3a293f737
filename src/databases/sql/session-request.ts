import { settleWithin, type Txid } from '../../base/index.ts'
import { ambience, ambientTransaction, surroundingTxid } from './context/context.ts'
import { ResourceExhaustedError, ResourceMisconfiguredError, ResourceUnavailableError } from './errors.ts'
import { type Access, CALL_MS_MAX, type PooledSession } from './pooled-session.ts'
import { type SharedPool, sessionAllocator } from './session-allocator.ts'

/** After this time, a call that waits for a connection is taken to hold up its transaction. One that is not awaited is usually served by then. */
const PATIENCE_MS = 1_000

/**
 * Begins a branch of `txid` in its own session. It waits for its turn (see `SessionAllocator`), and then for the pool. `signal` cancels
 * both waits.
 *
 * @param open prepares the session; if it throws, the branch does not keep the session
 * @throws ResourceUnavailableError when there was no session; nothing was begun
 * @throws ResourceMisconfiguredError when the database can't take part in transactions
 * @throws ResourceExhaustedError when too many branches are prepared there
 */
export function beginInSession<Session extends PooledSession, T>(
  { resource, driver, errors, clock, pool }: Access<Session>,
  txid: Txid,
  signal: AbortSignal | undefined,
  open: (held: Session) => T | Promise<T>,
): Promise<T> {
  const { promise, resolve, reject } = Promise.withResolvers<T>()
  const around = surroundingTxid()
  /** The transaction for which the allocator counts the session. Undefined if it doesn't, or no longer does. */
  let holder = pool && (around !== undefined && sessionAllocator.has(around) ? around : txid)
  let hasFailed = false
  const turn = holder && sessionAllocator.take(holder, pool!, resource, signal)
  if (turn === undefined) acquire()
  else turn.then(acquire, (cause: unknown) => reject(noTurn(resource, pool!, cause)))
  return promise

  function acquire(): void {
    if (signal?.aborted) return fail()
    signal?.addEventListener('abort', fail)
    try {
      driver.acquire().then(acquired, fail)
    } catch (error) {
      fail(error)
    }
  }

  function fail(error?: unknown): void {
    if (hasFailed) return
    hasFailed = true
    signal?.removeEventListener('abort', fail)
    giveBack()
    const what = 'no session before the call was aborted'
    reject(
      signal?.aborted
        ? new ResourceUnavailableError(resource, what, { cause: signal.reason })
        : errors.explainAccess(resource, error),
    )
  }

  function acquired(held: Session): void {
    if (hasFailed) return held.release()
    signal?.removeEventListener('abort', fail)
    if (holder !== undefined)
      Object.assign(held, { release: end.bind(held, held.release), discard: end.bind(held, held.discard) })
    try {
      const opened = open(held)
      if (!(opened instanceof Promise)) return resolve(opened)
      settleWithin(clock, CALL_MS_MAX, opened, resolve, (error) => refuse(held, error))
    } catch (error) {
      refuse(held, error)
    }
  }

  function refuse(held: Session, error: unknown): void {
    // Concordat refused before it began anything, so the session is unchanged.
    const isOurs = error instanceof ResourceMisconfiguredError || error instanceof ResourceExhaustedError
    if (isOurs && held.lost === undefined) held.release()
    else held.discard()
    reject(isOurs ? error : errors.explainAccess(resource, error))
  }

  function end(this: Session, method: () => void): void {
    method.call(this)
    giveBack()
  }

  function giveBack(): void {
    const counted = holder
    holder = undefined
    if (counted !== undefined) sessionAllocator.giveBack(counted, pool!)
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
