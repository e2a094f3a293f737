import { hasServerSessionId, type PoolTarget, type ServerIdentity } from '../sql/index.ts'
import type { MysqlPooledSession } from './driver.ts'
import { serverRun } from './witness.ts'

export async function identifyServer(session: MysqlPooledSession<unknown>): Promise<ServerIdentity> {
  const id = (await session.run('SELECT CONNECTION_ID() AS id'))[0]?.id
  return { run: await serverRun(session.run), isDirect: hasServerSessionId(session, id) }
}

/** @param pool mysql2's callback pool */
export function targetOf(pool: { readonly config?: { readonly connectionConfig?: object } }): PoolTarget | undefined {
  const { host, port, socketPath, user, stream } = (pool.config?.connectionConfig ?? {}) as Record<string, unknown>
  if (host === undefined || stream !== undefined) return undefined
  return { address: String(socketPath ?? `${String(host)}:${String(port)}`), user: String(user) }
}
