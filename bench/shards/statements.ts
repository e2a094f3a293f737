import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { Run } from '../lib/run.ts'
import type { Server } from './server.ts'

/** Counts the statements that a server receives through `url`. */
export interface StatementCounter {
  readonly url: string
  count(): Promise<number>
}

/** PostgreSQL ends each statement with CommandComplete or ErrorResponse. */
const ENDS = [...'CE'].map((type) => type.charCodeAt(0))
const HEADER_BYTES = 5

/** MariaDB has a counter. PostgreSQL has none, so a relay reads its replies. */
export async function countStatements(run: Run, server: Server): Promise<StatementCounter> {
  if (server.kind === 'mariadb') {
    const count = async (): Promise<number> =>
      Number((await server.query("show global status like 'Questions'"))[0]!.Value) - server.ownStatements
    return { url: server.url, count }
  }
  let statements = 0
  const sockets = new Set<Socket>()
  const pass = (from: Socket, to: Socket): void => {
    sockets.add(from.setNoDelay(true))
    from.on('error', () => to.destroy()).on('close', () => sockets.delete(from))
    from.pipe(to)
  }
  const relay = createServer((near) => {
    const far = connect(server.local.port, server.local.host)
    let unread = Buffer.alloc(0)
    far.on('data', (bytes: Buffer) => {
      unread = Buffer.concat([unread, bytes])
      while (unread.length >= HEADER_BYTES && unread.length > unread.readUInt32BE(1)) {
        if (ENDS.includes(unread[0]!)) statements += 1
        unread = unread.subarray(1 + unread.readUInt32BE(1))
      }
    })
    pass(near, far)
    pass(far, near)
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  run.defer(() => {
    relay.close()
    for (const socket of sockets) socket.destroy()
  })
  return { url: withPort(server.url, (relay.address() as AddressInfo).port), count: async () => statements }
}

export function withPort(url: string, port: number): string {
  return Object.assign(new URL(url), { port }).href
}

/** Counters for all servers, and the `urls` that a replica must use. */
export async function countAll(run: Run, servers: readonly Server[]) {
  const counters = await Promise.all(servers.map((server) => countStatements(run, server)))
  const counts = (): Promise<number[]> => Promise.all(counters.map((counter) => counter.count()))
  return {
    urls: Object.fromEntries(servers.map(({ name }, at) => [name, counters[at]!.url])),
    /** @returns the statements that each server has received during `work` */
    async during(work: () => Promise<unknown>): Promise<number[]> {
      const before = await counts()
      await work()
      return (await counts()).map((after, at) => after - before[at]!)
    },
  }
}
