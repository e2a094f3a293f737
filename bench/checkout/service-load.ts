import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type * as joiningModule from '../../src/exports/joining.ts'
import type * as mysqlModule from '../../src/exports/mysql.ts'
import type * as postgresModule from '../../src/exports/postgres.ts'
import { credit, MARIADB_CREDIT, openPool } from '../lib/accounts.ts'
import { type Build, exported } from './build.ts'

export interface ServiceOptions {
  readonly build: Build
  readonly name: string
  readonly database: string
  readonly sessions: number
}

/** A load process: a service that credits the account in its path. */
export async function open(options: ServiceOptions) {
  const { build, name } = options
  const { resource, update } = await (options.database.startsWith('mysql:') ? openMariadb : openPostgres)(options)
  const handle = (request: IncomingMessage, response: ServerResponse): Promise<unknown> =>
    update(Number(request.url?.slice(1))).then(
      () => response.end(),
      (error: unknown) => response.writeHead(500).end(String(error)),
    )
  const { joining } = await exported<typeof joiningModule>(build, 'joining')
  const { folder: _, isPlain, fleet, ...secret } = build
  const given = { ...(fleet ?? { name, create: true }), ...secret, resources: [resource] }
  const joins = isPlain ? undefined : await joining(given as joiningModule.JoiningOptions)
  // Connections stay open while the other applications take their turns.
  const server = createServer({ keepAliveTimeout: 600_000 }, joins?.node(handle) ?? handle)
  let requests = 0
  server.on('request', () => requests++)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: async (): Promise<string> => `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** All HTTP requests so far. */
    requests: async (): Promise<number> => requests,
  }
}

async function openPostgres({ build, name, database, sessions }: ServiceOptions) {
  const { postgres } = await exported<typeof postgresModule>(build, 'postgres')
  const pool = openPool(database, sessions)
  const resource = postgres(build.isPlain ? openPool(database, 1) : pool, { name })
  const update = (id: number): Promise<unknown> => (build.isPlain ? pool.query(credit(id)) : resource.query(credit(id)))
  return { resource, update }
}

async function openMariadb({ build, name, database, sessions }: ServiceOptions) {
  const [{ mysql }, { createPool }] = [
    await exported<typeof mysqlModule>(build, 'mysql'),
    await import('mysql2/promise'),
  ]
  const resource = mysql(createPool({ uri: database, connectionLimit: sessions }), { name })
  return { resource, update: (id: number): Promise<unknown> => resource.query(MARIADB_CREDIT, [id]) }
}
