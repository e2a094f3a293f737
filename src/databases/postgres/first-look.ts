import { hasServerSessionId } from '../sql/index.ts'
import type { DriverSession } from './driver.ts'
import { powerlessCoordinators } from './privileges.ts'
import { tellsPlace, WITH_PLACE, WITH_RUN } from './wal-position.ts'

/** What the first branch learns about the server and the pool's sessions, for all later ones. */
export interface FirstLook {
  /** Whether a session's number is the database's own. */
  readonly hasServerSessionId: boolean
  /** The role that the pool's sessions have outside of branches; `none` is the user that logged in. */
  readonly role: string
  /** See WITH_PLACE and WITH_RUN. */
  readonly withPlace: string
}

const SESSION = `SELECT pg_backend_pid() AS id, current_setting('role') AS role`

export async function firstLook(resource: string, session: DriverSession<unknown>): Promise<FirstLook> {
  const { run } = session
  const { id, role } = (await run(SESSION)).rows[0] ?? {}
  const known = { hasServerSessionId: hasServerSessionId(session, id), role: String(role) }
  const warning = await powerlessCoordinators(run)
  if (warning !== undefined) {
    process.emitWarning(`database "${resource}": ${warning}`, 'ConcordatWarning')
  }
  return { ...known, withPlace: (await tellsPlace(run)) ? WITH_PLACE : WITH_RUN }
}
