import { Socket } from 'node:net'
import type { Concordat } from '../../../../src/exports/concordat.ts'
import { type Application, bySide } from '../../application.ts'
import { delayWrites } from '../../delay-writes.ts'
import type { Interpreter } from '../../interpreter.ts'
import { SIDES, type Side } from '../../program.ts'
import { insertSql, type Untyped } from '../../stacks/client.ts'
import { replied } from '../../trace.ts'

/** A process of a second application over the same databases. It has its own pools and its own decision table. */
export interface Replica {
  readonly concordat: Concordat
  /** What `postgres()` or `mysql()` returned. */
  readonly databases: Readonly<Record<Side, Untyped>>
  readonly pools: Readonly<Record<Side, Untyped>>
}

export interface ReplicaOptions {
  /** Default: `a`. */
  readonly decideIn?: Side
  /** A write that contains `text` waits for `delay`. */
  readonly hold?: {
    readonly text: string | RegExp
    readonly delay: (socket: Socket, written: string) => Promise<unknown>
  }
  /** Default: false. */
  readonly witness?: boolean
  /** Replaces the pools of `pg`. */
  readonly createPool?: (url: string) => Untyped
}

/** Closes the replica after `use`. */
export async function withReplica<T>(
  { environment, load, logger, setup }: Application,
  { decideIn = 'a', hold, witness = false, createPool }: ReplicaOptions,
  use: (replica: Replica) => Promise<T>,
): Promise<T> {
  const sockets: Socket[] = []
  const newSocket = (): Socket => {
    const socket = new Socket()
    const { connect } = socket
    sockets.push(socket)
    if (hold === undefined) return socket
    socket.connect = (...args: unknown[]) =>
      delayWrites(Reflect.apply(connect, socket, args), hold.text, (written) => hold.delay(socket, written))
    return socket
  }
  const kindOf = (side: Side): string => (setup.stacks[side].server === 'postgres' ? 'postgres' : 'mysql')
  const pools = await bySide((side) => {
    const url = environment.urls[side]
    return createPool?.(url) ?? (kindOf(side) === 'postgres' ? pgPool : mysqlPool)(url, newSocket)
  })
  const databases = await bySide(async (name) =>
    (await load(kindOf(name)))[kindOf(name)](pools[name], { name, witness }),
  )
  const concordat: Concordat = new (await load('concordat')).Concordat({
    decideIn: databases[decideIn],
    resources: Object.values(databases),
    table: `replica_${decideIn}_${setup.stacks.b.server}`,
    create: true,
    logger,
    timeoutMs: environment.patienceMs,
  })
  try {
    return await use({ concordat, databases, pools })
  } finally {
    await concordat.close()
    // A pool does not end if one of its listeners has thrown.
    for (const side of SIDES) void pools[side].end().catch(() => {})
    for (const socket of sockets) socket.destroy()
  }
}

/** A transaction that writes a row to each of `sides`, and then calls `rest` with its txid and the id of the last row. */
export function book(
  interpreter: Interpreter,
  { concordat, databases }: Replica,
  sides: readonly Side[],
  rest: (txid: string, id: number) => unknown = () => {},
): Promise<void> {
  return replied((reply) =>
    concordat.transaction({ attempts: 1 }, async ({ txid }) => {
      const rows = sides.map((side) => interpreter.newRow(side, reply, {}))
      for (const [index, side] of sides.entries()) await databases[side].query(insertSql(rows[index]!))
      await rest(txid, rows.at(-1)!.id)
    }),
  )
}

async function pgPool(connectionString: string, stream: () => Socket): Promise<Untyped> {
  const { Pool } = (await import('pg')).default
  const ignore = (): void => {}
  return new Pool({ connectionString, stream }).on('error', ignore).on('connect', (each) => each.on('error', ignore))
}

async function mysqlPool(uri: string, newSocket: () => Socket): Promise<Untyped> {
  const { hostname, port } = new URL(uri)
  const stream = (): Socket => newSocket().connect(Number(port), hostname).setNoDelay()
  return (await import('mysql2/promise')).createPool({ uri, stream })
}
