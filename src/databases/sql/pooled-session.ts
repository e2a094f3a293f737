import type { Clock, Txid } from '../../base/index.ts'
import { withinTime } from '../../base/index.ts'
import { surroundingTxid } from './ambient/context.ts'
import { type Cancellable, untilSignal } from './cancellation.ts'
import { ResourceExhaustedError, ResourceMisconfiguredError, ResourceUnavailableError } from './errors.ts'
import type { Observation } from './inspection.ts'
import type { SetupProblem } from './resource.ts'
import { type SharedPool, sessionAllocator } from './session-allocator.ts'

/** A resolver's call normally takes milliseconds. After this timeout its session counts as lost. */
export const CALL_MS_MAX = 15_000

/** One session from a database's pool, in any driver. */
export interface PooledSession {
  /** The server's id of the session, if the driver knows it. */
  readonly id: string | undefined
  /** Why the connection was lost, if it was. A lost session can only be discarded. */
  readonly lost: Error | undefined
  /** True when a connection that the server closes makes the pool's next session fail. */
  readonly closesBadly?: boolean
  /** Returns the session to its pool. */
  release(): void
  /**
   * Returns the session to its pool without the settings that its user made. Undefined when only closing it removes
   * them.
   */
  renew?(): void
  /** Closes the connection. It never returns to its pool. */
  discard(): void
}

/** How to interpret a database's errors. */
export interface ErrorClassifier {
  /** Whether the error proves that the statement had no effect. */
  isRefusal(error: unknown): boolean
  /** Whether the answer to a COMMIT proves that nothing was committed. Some refusals come after a part of the work. */
  provesNoCommit(error: unknown): boolean
  /** Converts a failure to connect, or of a statement outside a branch, into a Concordat error. */
  explainAccess(resource: string, thrown: unknown): Error
}

/** How an application or a resolver reaches one database. */
export interface Access<Session extends PooledSession> {
  /** The name by which the coordinators know this database. */
  readonly resource: string
  readonly driver: { acquire(): Promise<Session> }
  readonly errors: ErrorClassifier
  /** For timeouts. */
  readonly clock: Clock
  /** The pool whose sessions transactions share. Undefined when it has no limit, or an unknown one. */
  readonly pool?: SharedPool | undefined
}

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
  signal: Cancellable | undefined,
  open: (held: Session) => T | Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const refuse = (held: Session, error: unknown): void => {
      // Concordat refused before it began anything, so the session is unchanged.
      const isOurs = error instanceof ResourceMisconfiguredError || error instanceof ResourceExhaustedError
      if (isOurs && held.lost === undefined) held.release()
      else held.discard()
      reject(isOurs ? error : access.errors.explainAccess(access.resource, error))
    }
    const begin = (held: Session): void => {
      try {
        const opened = open(held)
        if (opened instanceof Promise) opened.then(resolve, (error) => refuse(held, error))
        else resolve(opened)
      } catch (error) {
        refuse(held, error)
      }
    }
    acquireShared(access, txid, signal, begin, reject)
  })
}

/** Runs `survey` in a session. Never throws: an unreachable database is reported as a fatal problem. */
export async function checkInSession<Session extends PooledSession>(
  access: Access<Session>,
  survey: (session: Session) => Promise<readonly SetupProblem[]>,
): Promise<readonly SetupProblem[]> {
  let session: Session | undefined
  try {
    session = await new Promise<Session>((resolve, reject) => acquire(access, undefined, resolve, reject))
    const findings = await survey(session)
    session.release()
    return findings
  } catch (error) {
    session?.discard()
    const isRefused = access.errors.isRefusal(error) || error instanceof ResourceMisconfiguredError
    const what = isRefused ? 'refused' : 'unreachable'
    return [{ severity: 'fatal', what, message: (error as Error).message }]
  }
}

/** Runs `examine` in a session. Never throws: an unreachable database is reported as an observation. */
export async function examineInSession<Session extends PooledSession>(
  access: Access<Session>,
  callMs: number,
  examine: (session: Session) => Promise<readonly Observation[]>,
): Promise<readonly Observation[]> {
  try {
    return await withSession(access, callMs, examine)
  } catch (error) {
    const isRefused = error instanceof ResourceMisconfiguredError
    return [
      {
        level: 'error',
        what: isRefused ? 'refused' : 'unreachable',
        message: (error as Error).message,
        advice: isRefused
          ? "Correct the user, its privileges or the URL in the configuration's resources."
          : 'Is it running, and can this machine reach it at the URL in the configuration?',
      },
    ]
  }
}

/**
 * Runs `work` in a pooled session, outside of any branch.
 * @param callMs timeout, after which the session counts as lost
 * @throws ResourceUnavailableError, ResourceMisconfiguredError
 */
export async function withSession<Session extends PooledSession, T>(
  { resource, driver, errors, clock }: Access<Session>,
  callMs: number,
  work: (session: Session) => Promise<T>,
): Promise<T> {
  try {
    return await withSessionTimeout(
      clock,
      () => driver.acquire(),
      callMs,
      (session) => runAndRelease(session, errors, work),
    )
  } catch (error) {
    throw errors.explainAccess(resource, error)
  }
}

/**
 * Whether the driver's session id is the server's own. A proxy gives its clients different ids, which on the server may
 * belong to other clients' sessions.
 * @param id the session id that the server reports
 */
export function hasServerSessionId(session: PooledSession, id: unknown): boolean {
  return session.id !== undefined && session.id === String(id)
}

/** @throws ResourceMisconfiguredError with the first fatal problem */
export function assertUsable(resource: string, findings: readonly SetupProblem[]): void {
  const fatal = findings.find(({ severity }) => severity === 'fatal')
  if (fatal !== undefined) throw new ResourceMisconfiguredError(resource, fatal.message)
}

async function runAndRelease<Session extends PooledSession, T>(
  session: Session,
  errors: ErrorClassifier,
  work: (session: Session) => Promise<T>,
): Promise<T> {
  try {
    const result = await work(session)
    session.release()
    return result
  } catch (error) {
    if (errors.isRefusal(error) && session.lost === undefined) session.release()
    else session.discard()
    throw error
  }
}

/** Waits for its turn first: see `SessionAllocator`. */
function acquireShared<Session extends PooledSession>(
  access: Access<Session>,
  txid: Txid,
  signal: Cancellable | undefined,
  acquired: (held: Session) => void,
  failed: (error: unknown) => void,
): void {
  const { pool, resource } = access
  if (pool === undefined) return acquire(access, signal, acquired, failed)
  const around = surroundingTxid()
  const holder = around !== undefined && sessionAllocator.has(around) ? around : txid
  let isOver = false
  const giveBack = (): void => {
    if (!isOver) sessionAllocator.giveBack(holder, pool)
    isOver = true
  }
  const counted = (held: Session): void => {
    const { release, discard } = held
    held.release = () => {
      release.call(held)
      giveBack()
    }
    held.discard = () => {
      discard.call(held)
      giveBack()
    }
    acquired(held)
  }
  const take = (): void =>
    acquire(access, signal, counted, (error) => {
      giveBack()
      failed(error)
    })
  const turn = sessionAllocator.take(holder, pool, resource, signal)
  if (turn === undefined) return take()
  turn.then(take, (cause: unknown) => {
    const what = `no session was free before the call was aborted: ${sessionAllocator.describe(pool)}`
    failed(cause instanceof ResourceUnavailableError ? cause : new ResourceUnavailableError(resource, what, { cause }))
  })
}

function acquire<Session extends PooledSession>(
  { resource, driver, errors }: Access<Session>,
  signal: Cancellable | undefined,
  acquired: (held: Session) => void,
  failed: (error: unknown) => void,
): void {
  const explain = (cause: unknown): void =>
    failed(
      signal?.aborted
        ? new ResourceUnavailableError(resource, 'no session before the call was aborted', { cause })
        : errors.explainAccess(resource, cause),
    )
  untilSignal(
    () => driver.acquire(),
    signal,
    (late) => late.release(),
    acquired,
    explain,
  )
}

interface Closable {
  release(): void
  discard(): void
}

/**
 * Runs `work` in a session, and closes the session if that takes longer than `limitMs`. A host that lost power never
 * closes its connections, so each call would otherwise hold one session of a small pool forever.
 *
 * @throws what `acquire` or `work` throws; an Error on timeout
 */
export function withSessionTimeout<S extends Closable, T>(
  clock: Clock,
  acquire: () => Promise<S>,
  limitMs: number,
  work: (session: S) => Promise<T>,
): Promise<T> {
  let inUse: S | undefined
  let isOver = false
  const all = async (): Promise<T> => {
    const session = await acquire()
    if (isOver) {
      session.release()
      throw new Error('the session came too late')
    }
    inUse = session
    try {
      return await work(session)
    } finally {
      // `work` has released or closed it.
      inUse = undefined
    }
  }
  return withinTime(clock, limitMs, all(), () => {
    isOver = true
    inUse?.discard()
    return new Error(`no answer within ${limitMs} ms`)
  })
}
