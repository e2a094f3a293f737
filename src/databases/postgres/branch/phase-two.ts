import type { Gid } from '../../../base/index.ts'
import type { PhaseTwoVerb, SettleResult } from '../../sql/index.ts'
import { phaseTwoStep, withCrashPoints } from '../../sql/index.ts'
import { type DriverSession, literal, type Pipeline, type Run } from '../driver.ts'
import { isReadOnly, sqlStateOf, standbyError } from '../errors.ts'
import { confirmWait } from '../standby-wait.ts'

/**
 * COMMIT PREPARED or ROLLBACK PREPARED.
 *
 * @param resource the name under which the coordinators know the database
 * @param sync the session's probe; see standby-wait.ts
 * @param pipeline the session's, if it is a direct one
 * @throws what the driver threw when the answer is neither success, 42704 (unknown) nor 55000 (busy)
 */
export async function endPrepared(
  session: DriverSession<unknown>,
  verb: PhaseTwoVerb,
  gid: Gid,
  resource: string,
  sync: unknown,
  pipeline?: Pipeline,
): Promise<SettleResult> {
  const { run, cancelledWaits } = session
  // A gid has only [A-Za-z0-9_-]: it needs no escaping. The statement takes no parameters.
  const text = `${verb} PREPARED '${gid}'`
  const send = () => (pipeline?.isIdle === true ? pipeline.run([{ text, isUnnamed: true }]) : run(text))
  const end = () => withCrashPoints(phaseTwoStep(verb), gid, resource, send)
  try {
    await end()
  } catch (error) {
    if (sqlStateOf(error) !== '42501') return refused(error)
    try {
      await asOwner(run, gid, end, error)
    } catch (ownerError) {
      return refused(ownerError)
    }
  }
  const waiting = confirmWait(session, cancelledWaits, sync)
  if (waiting !== undefined) await waiting
  return { kind: 'done' }
}

function refused(error: unknown): SettleResult {
  const state = sqlStateOf(error)
  if (state === '42704') return { kind: 'unknownGid' }
  if (state === '55000') return { kind: 'busy' }
  throw isReadOnly(error) ? standbyError(error) : error
}

/**
 * Only the role that prepared a branch, or a superuser, may end it. A session with another role switches to the owner
 * for this statement if it may: it is the same user with a role set, or a member of the owner.
 *
 * @throws `refusal` when it may not
 */
export async function asOwner(run: Run, gid: string, end: () => Promise<unknown>, refusal: unknown): Promise<void> {
  const owner = `SELECT current_setting('role') AS role, set_config('role', owner::text, false) AS owner
    FROM pg_prepared_xacts WHERE gid = '${gid}' AND database = current_database()`
  const taken = (await run(owner).catch(() => undefined))?.rows[0]
  if (taken === undefined) throw refusal
  try {
    await end()
  } finally {
    // A session whose role can't be restored must not be used again.
    await run(`SET role = ${literal(taken.role)}`).catch(() => run(CLOSE).catch(() => {}))
  }
}

const CLOSE = 'SELECT pg_terminate_backend(pg_backend_pid())'
