// The private members of `pg` that have no public alternative. pipeline.ts has the optional ones, and guarded-client.ts
// follows the interface between a client and its cursors and streams.
import type { AsyncResource } from 'node:async_hooks'
import type { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import type { ConnectionOptions } from 'node:tls'
import { type Method, refuse } from '../../sql/index.ts'
import type { CancelTarget } from '../cancel-request.ts'
import type { PgPoolShape } from './shapes.ts'

/** The private members with which a statement is stopped. pg-native has none, and its own `cancel` would block the process. */
interface ClientInternals {
  readonly connection?: {
    readonly stream?: Partial<Socket>
    readonly ssl?: boolean | ConnectionOptions
    readonly sslNegotiation?: string
  }
  readonly host: string
  readonly port: number
  readonly processID: number
  readonly secretKey?: unknown
  readonly readyForQuery?: unknown
}

/** The async context in which a client calls type parsers. Undefined for the connection's own. */
export interface ParserContext {
  caller: AsyncResource | undefined
}

const parserContexts = new WeakMap<object, ParserContext>()

/** P10: with `caller`, the plain calls of a type parser join its transaction. Reset it when the query has ended. @throws UnsafeCallError */
export function parserContextOf(client: object): ParserContext {
  return parserContexts.getOrInsertComputed(client, wrapRowParsing)
}

/** Wraps the function that calls the type parsers. The option `types` can't do that: pg-native ignores it. */
function wrapRowParsing(client: object): ParserContext {
  const context: ParserContext = { caller: undefined }
  const wrapper = (parse: Method, self: object, rows: unknown): unknown =>
    context.caller === undefined ? parse.call(self, rows) : context.caller.runInAsyncScope(parse, self, rows)
  const { connection, native } = client as { connection?: EventEmitter; native?: { _consumeQueryResults?: Method } }
  // The client's own listener is the first.
  const onRow = connection?.listeners?.('dataRow')[0] as Method | undefined
  if (connection && onRow)
    connection.off('dataRow', onRow).prependListener('dataRow', (row) => wrapper(onRow, connection, row))
  const onResult = native?._consumeQueryResults
  if (native && onResult) native._consumeQueryResults = (result) => wrapper(onResult, native, result)
  if (!onRow && !onResult)
    throw refuse(
      'with this version of pg, the queries of a type parser would bypass the transaction; use a tested version',
    )
  return context
}

export function canCancel(client: object): boolean {
  return typeof (client as ClientInternals).secretKey === 'number'
}

/** Call it only if `canCancel`. */
export function cancelTarget(client: object, pool: PgPoolShape): CancelTarget {
  const {
    connection: { stream, ssl, sslNegotiation } = {},
    host,
    port,
    processID,
    secretKey,
  } = client as ClientInternals
  const make = pool.options?.stream
  const path = host.startsWith('/') ? `${host}/.s.PGSQL.${port}` : undefined
  const open = (): Socket => {
    const made = (make as (options: object) => Socket)({ ssl })
    if (path === undefined) made.connect(port, host)
    else made.connect(path)
    return made
  }
  return {
    pid: processID,
    secret: secretKey as number,
    host: path ?? host,
    port,
    address: stream?.remoteAddress,
    open: typeof make === 'function' ? open : undefined,
    tls: typeof ssl === 'object' ? ssl : ssl ? {} : undefined,
    negotiation: sslNegotiation === 'direct' ? 'direct' : 'required',
  }
}

/** False only if the server has answered all queries of the client. */
export function mayBeBusy(client: object): boolean {
  return (client as ClientInternals).readyForQuery !== true
}

/** The client's own `end` waits for the server, which may be gone. */
export function destroySocket(client: object): void {
  ;(client as ClientInternals).connection?.stream?.destroy?.()
}
