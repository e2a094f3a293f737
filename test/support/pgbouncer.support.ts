import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { programOf } from '../../scripts/lib/needs.ts'
import { DatabaseProcess } from '../../src/demo/local-databases/database-process.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { workspace } from '../../src/demo/local-databases/workspace.ts'

/** Starts PgBouncer in transaction mode for the test that runs now. Each transaction gets the next server connection. @returns its URL */
export async function startPgBouncer(databaseUrl: string, serverConnections: number): Promise<string> {
  const [url, folder, [port]] = [new URL(databaseUrl), workspace().folder(), await freePorts(1)]
  const configuration = `[databases]
${url.pathname.slice(1)} = host=127.0.0.1 port=${url.port} user=postgres
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = any
pool_mode = transaction
default_pool_size = ${serverConnections}
server_round_robin = 1
query_wait_timeout = 0
`
  writeFileSync(join(folder, 'pgbouncer.ini'), configuration, { mode: 0o644 })
  const pooler = await DatabaseProcess.start({
    program: programOf('pgbouncer'),
    args: ['pgbouncer.ini'],
    folder,
    readyText: 'process up',
    stopSignal: 'SIGTERM',
    orphanSignal: 'KILL',
  })
  onTestFinished(() => pooler.kill())
  url.port = String(port)
  return url.href
}
