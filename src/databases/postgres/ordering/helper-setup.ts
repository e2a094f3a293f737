import type { Observation } from '../../sql/index.ts'
import { GLOBALLY_SERIALIZABLE, hasServerSessionId, ok, warning } from '../../sql/index.ts'
import type { DriverSession, Run } from '../driver.ts'
import { isReadOnly, isRefusal, standbyError } from '../errors.ts'
import { surveyPostgres } from '../setup-check.ts'
import { CONFLICT_TABLE, GATE_TABLE, grantTo, helperPrefix, SCHEMA, TABLES } from './helper-sql.ts'
import { listHelpers } from './retirement.ts'

const SESSION = `SELECT pg_backend_pid() AS id, oid::text AS database FROM pg_database WHERE datname = current_database()`

/** IF NOT EXISTS alone fails if two processes run it at the same time, and ALTER TABLE would wait for the first one's helper. */
const CREATE = `SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SELECT pg_advisory_xact_lock(hashtext('${CONFLICT_TABLE}'));
  SET LOCAL lock_timeout = 100; ${SCHEMA}`

const LEVEL = `isolation: '${GLOBALLY_SERIALIZABLE}'`
const POOLER = `${LEVEL} needs a session that is not shared through a pooler. Give postgres() a small pool that bypasses the pooler, as the option settle.`

/** A helper in use is replaced several times a second, and recovery retires an abandoned one within seconds. */
const FORGOTTEN_MS = 60_000

/** Creates the tables if they are missing. @returns the beginning of the helpers' gids, or why the database can't give the level */
export async function setUpHelpers(
  session: DriverSession<unknown>,
): Promise<{ readonly prefix: string } | { readonly obstacle: string }> {
  const { run } = session
  const fatal = (await surveyPostgres(run)).find(({ severity }) => severity === 'fatal')
  if (fatal?.what === 'standby') throw standbyError()
  if (fatal !== undefined)
    return { obstacle: `${LEVEL} prepares transactions in every PostgreSQL database, but ${fatal.message}` }
  const { id, database } = (await run(SESSION)).rows[0] ?? {}
  if (!hasServerSessionId(session, id)) return { obstacle: POOLER }
  if ((await run(TABLES)).rows[0]?.exist !== true) {
    await run(CREATE).catch((error: unknown) => {
      if (!isRefusal(error) || isReadOnly(error)) throw error
    })
  }
  const { may_use, username } = (await run(TABLES)).rows[0] ?? {}
  return may_use === true ? { prefix: helperPrefix(String(database)) } : { obstacle: `${UNUSABLE} ${advice(username)}` }
}

const UNUSABLE = `${LEVEL} needs the tables ${CONFLICT_TABLE} and ${GATE_TABLE}, which this user can't create or use.`

function advice(user: unknown): string {
  return `As a privileged user, run: ${SCHEMA}; ${grantTo(String(user))}; and leave row-level security off for both.`
}

/** For `doctor`. Reports nothing until the level has been used here, because the first use explains its own refusal. */
export async function examineHelpers(session: DriverSession<unknown>): Promise<readonly Observation[]> {
  const { run } = session
  const { exist, may_use, username } = (await run(TABLES)).rows[0] ?? {}
  if (exist !== true) return []
  const isPooled = !hasServerSessionId(session, (await run(SESSION)).rows[0]?.id)
  const found = [
    ...(may_use === true
      ? []
      : [warning('serializableTables', UNUSABLE, `If applications connect as this user: ${advice(username)}`)]),
    ...(isPooled
      ? [warning('serializablePooler', `This URL leads through a pooler, so ${LEVEL} can't keep its helpers.`, BYPASS)]
      : []),
    ...(await forgottenHelpers(run)),
  ]
  return found.length > 0 ? found : [ok('globallySerializable', `The tables of ${LEVEL} are usable.`)]
}

const BYPASS = "Bypass the pooler in the coordinators' configuration, and in the applications' option settle."

async function forgottenHelpers(run: Run): Promise<readonly Observation[]> {
  const oldest = (await listHelpers(run)).at(-1)
  if (oldest === undefined || oldest.ageMs < FORGOTTEN_MS) return []
  const message = `The helper transaction ${oldest.gid} has held back vacuum for ${Math.round(oldest.ageMs / 1_000)} s.`
  const remedy = oldest.isOurs
    ? 'End the branches that concordat in-doubt lists. Then recovery retires it.'
    : 'Grant its owner (see pg_prepared_xacts) to the user that runs recovery.'
  return [warning('helperForgotten', message, remedy)]
}
