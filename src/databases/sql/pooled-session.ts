import type { Clock } from '../../base/index.ts'
import { settleWithin, withinTime } from '../../base/index.ts'
import type { Lendable } from './branch/statement-gate.ts'
import type { StatementQueue } from './branch/statement-queue.ts'
import { ResourceMisconfiguredError } from './errors.ts'
import type { SetupProblem } from './resource.ts'
import type { SharedPool } from './session-allocator.ts'

/** A resolver's call normally takes milliseconds. After this timeout its session counts as lost. */
export const CALL_MS_MAX = 15_000

/** After this time without an answer to a commit, a rollback or an interrupted statement, the session counts as lost. */
export const END_MS_MAX = 30_000

/** How long one attempt to stop a statement on the server may take. */
export const CANCEL_MS_MAX = 2_000

/** The limit of a statement of sagas or messages outside a transaction. Some read a whole table. */
const AUTOCOMMIT_MS_MAX = 60_000

/** One session from a database's pool, in any driver. */
export interface PooledSession {
  /** The server's id of the session, if the driver knows it. */
  readonly id: string | undefined
  /** Why the connection was lost, if it was. A lost session can only be discarded. */
  readonly lost: Error | undefined
  /** Returns the session to its pool. */
  release(): void
  /**
   * Returns the session to its pool without the settings that its user made. Undefined when only closing it removes
   * them.
   */
  renew?(): void
  /**
   * Closes the connection, which never returns to its pool. A server does not notice that while a statement waits for a lock, so it is
   * first asked to stop the statement. A COMMIT is left alone: it would become visible before a synchronous standby has it.
   */
  discard(): void
  /**
   * Stops the running statement, but keeps the session for its rollback. Afterwards it can only be closed. Absent if a rollback reports
   * nothing of interest.
   *
   * @returns whether the server has accepted the request. Never rejects
   */
  interrupt?(): Promise<boolean>
  /** The end of a running stream that `interrupt` would stop. The queue does not wait for one whose reader has gone. */
  readonly stream?: Promise<void> | undefined
  /**
   * Whether the server has reported that it terminated the session inside a transaction, and had completed no COMMIT before that. Ask
   * when a statement has failed with `error`, before the session is closed. False also if the driver hides the order of the replies.
   */
  wasTerminatedInTransaction?(error: unknown): boolean
}

/** A session whose driver the application's own code can use. `Client` is what it gets in a transaction. */
export interface ApplicationSession<Client = unknown> extends PooledSession {
  /** Assigns the session to the transaction whose statements pass through `queue`. */
  lend(queue: StatementQueue): Lendable
  /** The application's client in that transaction. */
  guarded(lendable: Lendable): Client
  /** Lets `send` pass one statement to the driver's own client, as the session's first. It is repeated if it met abandoned work. */
  sendFirst<T>(send: (client: object) => Promise<T>): Promise<T>
}

/** Whether one of Concordat's own statements may be cancelled; see `PooledSession.discard`. */
export function mayCancel(sql: string | undefined): boolean {
  return !/\bCOMMIT\b/.test(sql ?? '')
}

function noAnswer(ms: number): Error {
  return Object.assign(new Error(`no answer within ${ms} ms`), { retryable: true })
}

/** See `PoolWatch.autocommit`. @param keepsSession whether the session is usable after an error */
export async function autocommit<T>(
  { driver, clock }: Access<ApplicationSession>,
  keepsSession: (error: unknown) => boolean,
  send: (client: object) => Promise<T>,
): Promise<T> {
  const session = await driver.acquire()
  let result: T
  try {
    result = await withinTime(clock, AUTOCOMMIT_MS_MAX, session.sendFirst(send), noAnswer)
  } catch (error) {
    if (keepsSession(error)) session.release()
    else session.discard()
    throw error
  }
  session.release()
  return result
}

/** Returns the session to its pool when `resetting` has succeeded, and closes it otherwise. */
export function releaseAfter(session: PooledSession, clock: Clock, resetting: Promise<unknown>): void {
  settleWithin(
    clock,
    CALL_MS_MAX,
    resetting,
    () => session.release(),
    () => session.discard(),
  )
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

/** An empty pool with the settings of the application's. */
export interface SparePool<Session> {
  acquire(): Promise<Session>
  close(): Promise<unknown>
}

/** How an application or a resolver reaches one database. */
export interface Access<Session extends PooledSession> {
  /** The name by which the coordinators know this database. */
  readonly resource: string
  readonly driver: { acquire(): Promise<Session>; openSpare?(): Promise<SparePool<Session>> }
  readonly errors: ErrorClassifier
  /** For timeouts. */
  readonly clock: Clock
  /** The pool whose sessions transactions share. Undefined when it has no limit, or an unknown one. */
  readonly pool?: SharedPool | undefined
}

/** Runs `survey` in a session. Never throws: an unreachable database is reported as a fatal problem. */
export async function checkInSession<Session extends PooledSession>(
  access: Access<Session>,
  survey: (session: Session) => Promise<readonly SetupProblem[]>,
): Promise<readonly SetupProblem[]> {
  const { resource, driver, errors, clock } = access
  const acquire = () => driver.acquire().catch((error) => Promise.reject(errors.explainAccess(resource, error)))
  try {
    return await withSessionTimeout(clock, acquire, CALL_MS_MAX, (session) => runAndRelease(session, errors, survey))
  } catch (error) {
    const isRefused = errors.isRefusal(error) || error instanceof ResourceMisconfiguredError
    const what = isRefused ? 'refused' : 'unreachable'
    return [{ severity: 'fatal', what, message: (error as Error).message }]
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

/**
 * P10: a helper that has the raw connection could release it, and the pool would give the open branch to another request. So its
 * `release` does nothing until the session puts the result back.
 */
export function takeRelease<Connection extends { release(): void }>(connection: Connection): Connection['release'] {
  const { release } = connection
  connection.release = keep
  return release
}

export function isReleaseTaken(connection: { release(): void }): boolean {
  return connection.release === keep
}

function keep(): void {}
