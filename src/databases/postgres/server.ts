import { hasServerSessionId, type Modes, type PoolTarget, type ServerIdentity } from '../sql/index.ts'
import type { DriverSession } from './driver.ts'

const IDENTIFY = `SELECT pg_backend_pid() AS id, current_database()::text AS database,
  (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint::text AS run`

/** The server truncates a longer name. */
const NAME_BYTES_MAX = 63

export async function identifyServer(session: DriverSession<unknown>): Promise<ServerIdentity> {
  const { id, database, run } = (await session.run(IDENTIFY)).rows[0] ?? {}
  return { run: String(run), database: String(database), isDirect: hasServerSessionId(session, id) }
}

/** Those of the running transaction. Unlike a SELECT, SHOW takes no snapshot. */
export async function modesOf({ run }: DriverSession<unknown>): Promise<Modes> {
  const show = async (name: string): Promise<string> => String((await run(`SHOW ${name}`)).rows[0]?.[name])
  const level = await show('transaction_isolation')
  return { level, access: (await show('transaction_read_only')) === 'on' ? 'read only' : 'read write' }
}

type Settings = Readonly<Record<string, unknown>>

/** @param pool a `pg` Pool or a postgres.js `sql` function */
export function targetOf(pool: object): PoolTarget | undefined {
  const { Client, options } = pool as { Client?: new (options: Settings) => Settings; options?: Settings }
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
