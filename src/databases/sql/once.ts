import { type Clock, withinTime } from '../../base/index.ts'

/**
 * Remembers the first success of `work`, whatever later calls bring; a failure is forgotten, so the next call tries again
 * with what it brings itself.
 */
export function once<Given extends unknown[], T>(
  work: (...given: Given) => Promise<T>,
): (...given: Given) => Promise<T> {
  let made: Promise<T> | undefined
  return (...given) => {
    if (made !== undefined) return made
    const attempt = work(...given)
    made = attempt
    attempt.catch(() => {
      made = undefined
    })
    return attempt
  }
}

/** A resolver's call takes milliseconds; after this long its session is taken for lost, milliseconds. */
export const CALL_MS_MAX = 15_000

/** A session that can be given up. */
interface Closable {
  /** Back to its pool. */
  release(): void
  discard(): void
}

/**
 * Does `work` in a session. A session that does not answer within `limitMs` is closed: a machine that lost its power says
 * nothing more, not even that it is gone, and each call would take one session of a small pool for ever.
 *
 * @throws what `acquire` or `work` throws; an Error when the time is over
 */
export function withinCallTime<S extends Closable, T>(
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
      // Back in its pool, or closed: not ours any more.
      inUse = undefined
    }
  }
  return withinTime(clock, limitMs, all(), () => {
    isOver = true
    inUse?.discard()
    return new Error(`no answer within ${limitMs} ms`)
  })
}
