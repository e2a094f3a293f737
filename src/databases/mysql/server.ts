import {
  type Access,
  CALL_MS_MAX,
  closeSessionOf,
  type DatabaseServer,
  hasServerSessionId,
  type PoolTarget,
  withSession,
} from '../sql/index.ts'
import type { MysqlPooledSession } from './driver.ts'
import { serverRun } from './witness.ts'

/** @param pool mysql2's callback pool */
export function mysqlServer(access: Access<MysqlPooledSession<unknown>>, pool: object | undefined): DatabaseServer {
  return {
    target: pool && targetOf(pool),
    identify: () =>
      withSession(access, CALL_MS_MAX, async (session) => {
        const id = (await session.run('SELECT CONNECTION_ID() AS id'))[0]?.id
        return { run: await serverRun(session.run), isDirect: hasServerSessionId(session, id) }
      }),
    closeSession: () => closeSessionOf(access.driver),
  }
}

function targetOf(pool: { readonly config?: { readonly connectionConfig?: object } }): PoolTarget | undefined {
  const { host, port, socketPath, user, stream } = (pool.config?.connectionConfig ?? {}) as Record<string, unknown>
  if (host === undefined || stream !== undefined) return undefined
  return { address: String(socketPath ?? `${String(host)}:${String(port)}`), user: String(user) }
}
