import { hasServerSessionId, type Modes, type PoolTarget, type ServerIdentity } from '../sql/index.ts'
import type { MysqlPooledSession } from './driver.ts'
import type { Run } from './shapes.ts'
import { serverRun } from './witness.ts'

export async function identifyServer(session: MysqlPooledSession<unknown>): Promise<ServerIdentity> {
  const id = (await session.run('SELECT CONNECTION_ID() AS id'))[0]?.id
  return { run: await serverRun(session.run), isDirect: hasServerSessionId(session, id) }
}

/** Those of the session. MariaDB before 11.1 has only the names with `tx`. */
export async function readModes(run: Run): Promise<Modes> {
  const names = "'transaction_isolation', 'tx_isolation', 'transaction_read_only', 'tx_read_only'"
  const values = (await run(`SHOW SESSION VARIABLES WHERE Variable_name IN (${names})`)).map((row) => String(row.Value))
  const level = values.find((value) => value !== 'ON' && value !== 'OFF') ?? ''
  return { level: level.toLowerCase().replace('-', ' '), access: values.includes('ON') ? 'read only' : 'read write' }
}

/** @param pool mysql2's callback pool */
export function targetOf(pool: { readonly config?: { readonly connectionConfig?: object } }): PoolTarget | undefined {
  const { host, port, socketPath, user, stream } = (pool.config?.connectionConfig ?? {}) as Record<string, unknown>
  if (host === undefined || stream !== undefined) return undefined
  return { address: String(socketPath ?? `${String(host)}:${String(port)}`), user: String(user) }
}
