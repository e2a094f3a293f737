/**
 * The wait-for graph of one database. A transaction over several databases may be in a cycle of which each database
 * sees only a part.
 */
export interface LockWaitSource {
  /**
   * Lists the lock waits of these sessions and, transitively, of their blockers: another program's session may be
   * between two of ours. Other waits may be listed too. One cheap query that takes no lock.
   *
   * @param sessions as `BranchSession.sessionId` names them
   * @throws ResourceUnavailableError, also when the user lacks the privilege
   */
  list(sessions: readonly string[]): Promise<readonly LockWait[]>

  /**
   * Cancels the waiting statement, if it is still in the same wait. Its transaction can then only roll back. The
   * cancellation may arrive late and hit whatever the session runs by then, so the session must not be reused
   * (`BranchSession.closeAtEnd`).
   *
   * @returns whether it was still waiting and was cancelled
   * @throws ResourceUnavailableError, also when the user lacks the privilege
   */
  cancel(wait: LockWait): Promise<boolean>

  /** Whether the server may miss a cycle among its own sessions. MySQL searches its row locks and its metadata locks separately. */
  missesCycles?(): boolean

  /** If absent, only coordinators detect deadlocks in this database. */
  readonly view?: LockView
}

/** One session that waits for a lock. */
export interface LockWait {
  readonly session: string
  /** Distinguishes this wait from earlier and later ones in the same session. */
  readonly wait: string
  /**
   * The sessions that it waits for. Omits prepared branches, which have no session, and those that the database does
   * not identify.
   */
  readonly blockers: readonly string[]
  /** Present if it waits for a prepared branch that has no session. */
  readonly isForPrepared?: true
  /** Present if it waits for one of MySQL's metadata locks. */
  readonly isForMetadata?: true
}

/** Session ids are interpolated into SQL, so only positive integers are kept. */
export function sessionNumbers(sessions: readonly string[]): readonly number[] {
  return sessions.map(Number).filter((number) => Number.isSafeInteger(number) && number > 0)
}

/** Timeout of a query about lock waits. It is short because blocked transactions wait for the result. */
export const LOCK_QUERY_MS_MAX = 2_000

/**
 * The lock waits of a whole server, for any number of processes that read them at the same time, and that tell each other through
 * **notices** whose sessions these are. Each call uses a pooled session for one moment, and leaves nothing in it.
 */
export interface LockView {
  /** Plans a reading in `delayMs` or later. Returns a promise only if it asks the server. */
  plan(delayMs: number): PlannedReading | Promise<PlannedReading>
  /** Shows a notice to all clients of the server, from now until `durationMs` is over. @param words unsigned 32-bit numbers */
  post(words: readonly number[], durationMs: number): Promise<void>
  /** The notices that are shown now. One may lack some of its words, or be another program's data. */
  notices(): Promise<readonly (readonly number[])[]>
  /** What an operator must do, if a call failed with `error` because of privileges or settings. */
  adviceOn(error: Error): string | undefined
}

export interface PlannedReading {
  readonly delayMs: number
  /** Call it after `delayMs`. @returns the waits as of that time or later; undefined if the server shows older ones */
  read(): Promise<readonly LockWait[] | undefined>
}
