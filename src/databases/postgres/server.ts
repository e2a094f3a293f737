import {
  type Access,
  CALL_MS_MAX,
  closeSessionOf,
  type DatabaseServer,
  hasServerSessionId,
  type PoolTarget,
  withSession,
} from '../sql/index.ts'
import type { DriverSession } from './driver.ts'

const IDENTIFY = `SELECT pg_backend_pid() AS id, current_database()::text AS database,
  (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint::text AS run`

/** The server truncates a longer name. */
const NAME_BYTES_MAX = 63

/** @param pool a `pg` Pool or a postgres.js `sql` function */
export function postgresServer(access: Access<DriverSession<unknown>>, pool: object | undefined): DatabaseServer {
  let target: PoolTarget | undefined
  return {
    get target() {
      target ??= pool && targetOf(pool)
      return target
    },
    identify: () =>
      withSession(access, CALL_MS_MAX, async (session) => {
        const { id, database, run } = (await session.run(IDENTIFY)).rows[0] ?? {}
        return { run: String(run), database: String(database), isDirect: hasServerSessionId(session, id) }
      }),
    closeSession: () => closeSessionOf(access.driver),
  }
}

type Settings = Readonly<Record<string, unknown>>

function targetOf(pool: { readonly Client?: new (options: Settings) => Settings; readonly options?: Settings }) {
  const { Client, options } = pool
  // The application opens the sockets itself.
  if (options === undefined || options.stream !== undefined || options.socket !== undefined) return undefined
  try {
    // A client of `pg` applies the URL and the environment, and connects only when it is asked to.
    const { host, port, path, user, database } = Client === undefined ? options : new Client(options)
    if (typeof database !== 'string' || Buffer.byteLength(database) > NAME_BYTES_MAX) return undefined
    return { address: String(path || `${String(host)}:${String(port)}`), user: String(user), database }
  } catch {
    // The first connection reports the mistake.
    return undefined
  }
}
