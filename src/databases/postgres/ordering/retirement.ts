import { asOwner } from '../branch/phase-two.ts'
import { type DriverSession, literal, type Row, type Run } from '../driver.ts'
import { isRefusal, sqlStateOf } from '../errors.ts'
import { isHelper, LIST, pinKey } from './helper-sql.ts'

/** A process that uses the level replaces its helper much sooner. */
export const ABANDONED_MS = 3_000

export interface Helper {
  readonly gid: string
  readonly ageMs: number
  /** False if an earlier run of the server prepared it. */
  readonly isLive: boolean
  /** Whether this user may roll it back. */
  readonly isOurs: boolean
}

type Session = Pick<DriverSession<unknown>, 'id' | 'run'>

/** Newest first. */
export async function listHelpers(run: Run): Promise<readonly Helper[]> {
  const { rows } = await run(LIST)
  return rows
    .filter(({ gid }) => isHelper(gid))
    .map(({ gid, age, live, ours }) => ({
      gid: String(gid),
      ageMs: Number(age),
      isLive: live === true,
      isOurs: ours === true,
    }))
}

export function isAbandonedHelper({ gid, age }: Row): boolean {
  return Math.abs(Number(age)) >= ABANDONED_MS && isHelper(gid)
}

/** Retires the helpers that have at least this age, or don't count any more. */
export async function retireOlder(session: Session, ageMsMin: number): Promise<void> {
  const helpers = await listHelpers(session.run)
  return retire(
    session,
    helpers.filter(({ ageMs, isLive }) => ageMs >= ageMsMin || !isLive),
  )
}

/** Rolls back those of `helpers` that no branch has pinned. Any process may do that at any time. */
export async function retire(session: Session, helpers: readonly Helper[]): Promise<void> {
  for (const { gid, isOurs } of helpers) if (isOurs) await retireUnlessPinned(session, gid)
}

async function retireUnlessPinned({ id, run }: Session, gid: string): Promise<void> {
  const key = pinKey(`'${gid}'`)
  // ROLLBACK PREPARED can't run in a transaction, so the lock is the session's. Behind a pooler it would be another session's.
  const lock = `SELECT CASE WHEN pg_backend_pid()::text = ${literal(id)} THEN pg_try_advisory_lock(${key}) END AS locked`
  if ((await run(lock)).rows[0]?.locked !== true) return
  try {
    const end = () => run(`ROLLBACK PREPARED '${gid}'`)
    await end().catch((error) =>
      sqlStateOf(error) === '42501' ? asOwner(run, gid, end, error) : Promise.reject(error),
    )
  } catch (error) {
    // Another process was first, or this user may not take the owner's role.
    if (!isRefusal(error)) throw error
  }
  await run(`SELECT pg_advisory_unlock(${key})`)
}
