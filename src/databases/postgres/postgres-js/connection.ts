import { subscribe } from 'node:diagnostics_channel'
import type { CancelTarget } from '../cancel-request.ts'
import { isTermination } from '../errors.ts'
import { WAIT_ROUTINE } from '../standby-wait.ts'
import { internalsOf, markOwnSession } from './internals.ts'
import type { JsFunction, JsQueryShape, JsSqlShape } from './shapes.ts'

interface Connection {
  readonly id?: number
  readonly host?: string
  readonly port?: number
  readonly closed: Error | null
  /** That of the last ReadyForQuery. */
  readonly status?: string
  destroy?(): void
}

interface SentQuery {
  readonly connection?: Connection
  readonly state?: { readonly pid?: unknown; readonly secret?: unknown } | null
  /** Set once one of its commands has completed. */
  readonly source?: unknown
}

/** By the id of a connection, if it has had any. */
let waits: Map<number, number> | undefined

function countCancelledWaits(): Map<number, number> {
  const counts = new Map<number, number>()
  subscribe('postgres:notice', (message) => {
    const { notice, connection } = message as { readonly notice?: { readonly routine?: string }; connection: number }
    if (notice?.routine === WAIT_ROUTINE) counts.set(connection, (counts.get(connection) ?? 0) + 1)
  })
  return counts
}

/** The connection of a reserved session, which only private members reveal. It is known once a query was sent. */
export class JsConnection {
  readonly #session: JsFunction
  readonly #pool: JsSqlShape
  /** The first query that has reached the connection. */
  #sent: SentQuery = {}
  #latest: SentQuery = {}

  constructor(session: JsFunction, pool: JsSqlShape) {
    waits ??= countCancelledWaits()
    this.#session = session
    this.#pool = pool
  }

  get closedBy(): Error | undefined {
    const closed = this.#sent.connection?.closed
    return closed instanceof Error ? closed : undefined
  }

  /** See `DriverSession.cancelledWaits`. */
  get cancelledWaits(): number | undefined {
    const id = this.#sent.connection?.id
    return id === undefined ? undefined : (waits!.get(id) ?? 0)
  }

  query(text: string): JsQueryShape {
    const query = this.#session.unsafe(text)
    this.#latest = query as SentQuery
    if (this.#sent.connection !== undefined) return query
    this.#sent = this.#latest
    markOwnSession(query)
    return query
  }

  cancelTarget(): CancelTarget | undefined {
    const { options } = this.#pool
    const { ssl, sslnegotiation, path, socket } = options
    const { state, connection } = this.#sent
    const { pid, secret } = state ?? {}
    const [host, port] = [path || (connection?.host ?? options.host?.[0]), connection?.port ?? options.port?.[0]]
    if (typeof pid !== 'number' || typeof secret !== 'number' || host === undefined || port === undefined)
      return undefined
    const isOptional = ssl === 'prefer' || ssl === 'allow'
    const tls = typeof ssl === 'object' ? ssl : isOptional || ssl === 'require' ? { rejectUnauthorized: false } : {}
    return {
      pid,
      secret,
      host,
      port,
      open: socket && (() => socket(options, host, port)),
      tls: ssl && ssl !== 'disable' ? tls : undefined,
      negotiation: sslnegotiation === 'direct' ? 'direct' : isOptional ? 'optional' : 'required',
    }
  }

  /** @returns false if only the server can close it */
  close(): boolean {
    const { connection } = this.#sent
    connection?.destroy?.()
    return connection?.destroy !== undefined
  }

  /** See `PooledSession`. */
  wasTerminatedInTransaction(error: unknown): boolean {
    const { connection } = this.#sent
    const isReported = isTermination(error) || isTermination(connection?.closed?.cause)
    return isReported && internalsOf(this.#pool).isTested && connection?.status === 'T' && !this.#latest.source
  }
}
