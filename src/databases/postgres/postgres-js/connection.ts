import { subscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { DriverMissingError } from '../../sql/index.ts'
import type { CancelTarget } from '../cancel-request.ts'
import { isTermination, TERMINATION } from '../errors.ts'
import { WAIT_ROUTINE } from '../standby-wait.ts'
import { internalsOf } from './internals.ts'
import { type Reconnecting, reclaimFromRejected } from './rejected-reserve.ts'
import { isVersion3, type JsFunction, type JsQueryShape, type JsSqlShape } from './shapes.ts'

/** The connection of a reserved session, which only private members reveal. It is known once a query was sent. */
export interface JsConnection {
  query(text: string): JsQueryShape
  cancelTarget(): CancelTarget | undefined
  /** @returns false if only the server can close it */
  close(): boolean
  closedBy(): Error | undefined
  /** See `DriverSession.cancelledWaits`. */
  cancelledWaits(): number | undefined
  /** See `PooledSession`. */
  wasTerminatedInTransaction(error: unknown): boolean
  /** @throws DriverMissingError if a loss would go unnoticed. Call it after a query */
  assertWatched(): void
  unwatch(): void
}

/** @param lost called at once if version 3 loses the connection */
export function connectionOf(session: JsFunction, pool: JsSqlShape, lost: (error: Error) => void): JsConnection {
  return isVersion3(session) ? version3Connection(session, pool, lost) : version4Connection(session, pool)
}

type Peer = { readonly [Key in 'host' | 'port' | 'address']?: CancelTarget[Key] | undefined }

/** @param query any that was sent in the session */
function targetOf({ options }: JsSqlShape, query: object | undefined, peer: Peer): CancelTarget | undefined {
  const { pid, secret } = (query as { state?: { pid?: unknown; secret?: unknown } } | undefined)?.state ?? {}
  const { ssl, sslnegotiation, path, socket } = options
  const [host, port] = [path || (peer.host ?? options.host?.[0]), peer.port ?? options.port?.[0]]
  if (typeof pid !== 'number' || typeof secret !== 'number' || host === undefined || port === undefined)
    return undefined
  const isOptional = ssl === 'prefer' || ssl === 'allow'
  const tls = typeof ssl === 'object' ? ssl : isOptional || ssl === 'require' ? { rejectUnauthorized: false } : {}
  return {
    pid,
    secret,
    host,
    port,
    address: peer.address,
    open: socket && (() => socket(options, host, port)),
    tls: ssl && ssl !== 'disable' ? tls : undefined,
    negotiation: sslnegotiation === 'direct' ? 'direct' : isOptional ? 'optional' : 'required',
  }
}

interface Connection3 extends Reconnecting {
  onclose: ((error: Error) => void) | null
  execute(query: object): unknown
}

interface Socket3 {
  /** Undefined if it could not be found. */
  readonly socket: Duplex | undefined
  cancelledWaits: number
  /** The last two chunks from the server. The driver drops an error that no ReadyForQuery follows. */
  readonly received: [Buffer, Buffer]
}

const sockets = new WeakMap<Connection3, Socket3>()
const repaired = new WeakSet<Connection3>()

/** Finds the connection in the same way as the driver's own `begin`. */
function version3Connection(session: JsFunction, pool: JsSqlShape, lost: (error: Error) => void): JsConnection {
  let first: object | undefined
  let connection: Connection3 | undefined
  let watched: Socket3 | undefined
  let isClosed = false
  const onclose = (error: Error): void => {
    // The pool may give the object to another caller now.
    isClosed = true
    allowEnd(connection!)
    lost(error)
  }
  const onexecute = (found: Connection3): boolean => {
    connection = Object.assign(found, { onclose })
    if (watched !== undefined) return true
    reclaimFromRejected(found)
    // Also if the last search has failed, as it does in a connection that was lost before its first query.
    if (sockets.get(found)?.socket?.destroyed !== false) sockets.set(found, watchSocket(found, session))
    watched = sockets.get(found)
    return true
  }
  return {
    query(text) {
      const query = session.unsafe(text, [], { onexecute })
      first ??= query
      return query
    },
    cancelTarget() {
      if (connection === undefined || isClosed) return undefined
      // With several hosts, only the socket shows which one it is.
      const socket = sockets.get(connection)?.socket as Socket | undefined
      const { servername } = (socket ?? {}) as { readonly servername?: string }
      const host = servername || (pool.options.host?.length === 1 ? undefined : socket?.remoteAddress)
      return targetOf(pool, first, { host, port: socket?.remotePort, address: socket?.remoteAddress })
    },
    close() {
      if (connection === undefined) return false
      // After the driver's pending write. It would keep that, and never write to its next socket.
      setImmediate(() => {
        if (isClosed) return
        connection!.terminate()
        sockets.get(connection!)?.socket?.destroy()
      })
      return true
    },
    closedBy: () => undefined,
    cancelledWaits: () => watched?.socket && watched.cancelledWaits,
    wasTerminatedInTransaction: () => TERMINATED.test(Buffer.concat(watched?.received ?? []).toString('latin1')),
    assertWatched() {
      if (connection === undefined) throw new DriverMissingError('this postgres.js 3 does not report lost connections')
    },
    unwatch() {
      if (connection !== undefined) connection.onclose = null
    },
  }
}

/** A closed connection keeps its unanswered query, and `sql.end()` would wait for that forever. `terminate` ends the wait. */
function allowEnd(connection: Connection3): void {
  connection.terminate()
  if (repaired.has(connection)) return
  repaired.add(connection)
  const { end, queue: closed } = connection
  connection.end = () => {
    const isClosed = connection.queue === closed
    const ending = end()
    if (isClosed) connection.terminate()
    return ending
  }
}

/** The driver writes this much at once, and not in the next turn. */
const FLUSHING_QUERY = ' '.repeat(1_024)
const ROUTINE_BYTES = Buffer.from(WAIT_ROUTINE)
const READY_FOR_QUERY = 'Z'.charCodeAt(0)
/** The end of a stream: ReadyForQuery inside a transaction, and directly after it the ErrorResponse of a termination. */
const TERMINATED = new RegExp(
  String.raw`Z\0{3}\x05TE\0\0[^]{2}(?:[^\0]+\0)+C${TERMINATION.code}\0(?:[^\0]+\0)+R${TERMINATION.routine}\0\0$`,
)
const NO_BYTES = Buffer.alloc(0)

/**
 * The driver hides its socket. It can't close one whose server is gone, and passes warnings only to a function that it read when the pool
 * was created. So an empty query is sent once, to see which stream it is written to.
 */
function watchSocket(connection: Connection3, session: JsFunction): Socket3 {
  const query = Object.assign(session.unsafe(FLUSHING_QUERY), { executed: true })
  query.catch(() => {})
  const { write } = Duplex.prototype
  let socket: Duplex | undefined
  Duplex.prototype.write = function (this: Duplex, ...args: unknown[]) {
    // The option `debug` may write to another stream first, and a custom socket to an inner one afterwards.
    if (args[0] instanceof Buffer && args[0].includes(FLUSHING_QUERY) && args[0].at(-1) === 0) socket ??= this
    return Reflect.apply(write, this, args)
  }
  try {
    connection.execute(query)
  } finally {
    Duplex.prototype.write = write
  }
  const watched: Socket3 = { socket, cancelledWaits: 0, received: [NO_BYTES, NO_BYTES] }
  let tail: Buffer | undefined
  // A row with the same bytes costs only a needless write.
  socket?.prependListener('data', (chunk: Buffer) => {
    watched.received[0] = watched.received[1]
    watched.received[1] = chunk
    const seam = tail && Buffer.concat([tail, chunk.subarray(0, ROUTINE_BYTES.length)])
    if (chunk.includes(ROUTINE_BYTES) || seam?.includes(ROUTINE_BYTES)) watched.cancelledWaits += 1
    const rest = chunk.length < ROUTINE_BYTES.length ? (seam ?? chunk) : chunk
    tail = chunk.at(-6) === READY_FOR_QUERY && chunk.at(-2) === 5 ? undefined : rest.subarray(1 - ROUTINE_BYTES.length)
  })
  return watched
}

interface Connection4 {
  readonly id?: number
  readonly host?: string
  readonly port?: number
  readonly closed: Error | null
  /** That of the last ReadyForQuery. */
  readonly status?: string
  destroy?(): void
}

/** By the id of a connection, if it has had any. */
let waitsOfVersion4: Map<number, number> | undefined

function countCancelledWaits(): Map<number, number> {
  const counts = new Map<number, number>()
  subscribe('postgres:notice', (message) => {
    const { notice, connection } = message as { readonly notice?: { readonly routine?: string }; connection: number }
    if (notice?.routine === WAIT_ROUTINE) counts.set(connection, (counts.get(connection) ?? 0) + 1)
  })
  return counts
}

function version4Connection(session: JsFunction, pool: JsSqlShape): JsConnection {
  waitsOfVersion4 ??= countCancelledWaits()
  let sent: { readonly connection?: Connection4 } = {}
  /** It has a `source` once one of its commands has completed. */
  let latest: { readonly source?: unknown } = {}
  return {
    query(text) {
      const query = session.unsafe(text)
      latest = query as typeof latest
      if (sent.connection === undefined) sent = query as typeof sent
      return query
    },
    cancelTarget: () => targetOf(pool, sent, sent.connection ?? {}),
    close() {
      if (sent.connection?.destroy === undefined) return false
      sent.connection.destroy()
      return true
    },
    closedBy: () => (sent.connection?.closed instanceof Error ? sent.connection.closed : undefined),
    cancelledWaits() {
      const id = sent.connection?.id
      return id === undefined ? undefined : (waitsOfVersion4!.get(id) ?? 0)
    },
    wasTerminatedInTransaction(error) {
      const isReported = isTermination(error) || isTermination(sent.connection?.closed?.cause)
      return isReported && internalsOf(pool).isTested && sent.connection?.status === 'T' && !latest.source
    },
    assertWatched() {},
    unwatch() {},
  }
}
