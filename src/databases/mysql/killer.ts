import { type Clock, waitAtMost } from '../../base/index.ts'
import { CANCEL_MS_MAX, detached, END_MS_MAX } from '../sql/index.ts'
import { connectLike } from './internals.ts'
import type { CoreConnectionShape, Row } from './shapes.ts'
import { closeAside } from './statements/side-connection.ts'

/** Identifies one run of one server. The high bits of UUID_SHORT() are its start time. */
const SERVER = "HEX(CONCAT_WS(' ', @@hostname, @@port, @@server_id, UUID_SHORT() >> 24))"

/**
 * An id alone is not safe to kill: after a restart, after a failover and behind a load balancer, it is another client's. A user-level lock
 * would name a session exactly, but MySQL does not resolve deadlocks on metadata locks for a session that holds one.
 */
export interface SessionIdentity {
  readonly id: number
  readonly server: string
}

export const IDENTIFY_SESSION = `SELECT CONNECTION_ID() AS id, ${SERVER} AS server, DATABASE() AS db LIMIT 1`

/**
 * P10: a rollback waits for KILL QUERY, and only that rollback reports an escape. Connecting to a busy server takes time, and MariaDB may
 * need two seconds for one KILL, behind which the others wait.
 */
const ANSWER_MS_MAX = { QUERY: END_MS_MAX, CONNECTION: CANCEL_MS_MAX }

interface Shared {
  readonly connection: CoreConnectionShape
  /** The requests that wait for an answer. */
  readonly waiting: Record<'QUERY' | 'CONNECTION', number>
}

/** Sends KILL for the sessions of a pool. The pool may be full, so concurrent requests share one connection outside of it. */
export class Killer {
  #shared: Shared | undefined
  /** A proxy that numbers sessions itself may move them between clients, and may translate KILL. Then nothing is killed. */
  #isProxied = false

  /** @param row the session's answer to `IDENTIFY_SESSION` */
  identify({ threadId }: CoreConnectionShape, row: Row | undefined): SessionIdentity {
    const [id, server] = [Number(row?.id), String(row?.server)]
    this.#isProxied ||= id !== threadId || !/^[0-9A-F]+$/.test(server)
    return { id, server }
  }

  /**
   * @param target the session's connection, whose settings lead to its server
   * @returns whether the server has found the session. Never rejects
   */
  async kill(
    what: 'QUERY' | 'CONNECTION',
    { id, server }: SessionIdentity,
    target: CoreConnectionShape,
    clock: Clock,
  ): Promise<boolean> {
    if (this.#isProxied) return false
    const shared = this.#shared ?? this.#open(target)
    if (shared === undefined) return false
    const { connection, waiting } = shared
    waiting[what] += 1
    const answer = new Promise<boolean>((resolve) =>
      connection.query(`KILL ${what} IF(${SERVER} = '${server}', ${id}, -1)`, [], (error) => resolve(!error)),
    )
    const isKilled = await waitAtMost(clock, ANSWER_MS_MAX[what], answer).catch(() => false)
    waiting[what] -= 1
    const isUnused = waiting.QUERY + waiting.CONNECTION === 0
    // A KILL QUERY would keep the connection open, so each shorter timeout would add another one.
    const isSilent = isKilled === undefined && (what === 'QUERY' || waiting.QUERY === 0)
    if (this.#shared === shared && (isUnused || isSilent)) this.#shared = undefined
    if (isUnused) closeAside(connection, isKilled !== undefined, clock)
    return isKilled === true
  }

  #open(target: CoreConnectionShape): Shared | undefined {
    const connection = detached(() => connectLike(target))
    // Each request gets the error too.
    connection?.on('error', () => {})
    this.#shared = connection && { connection, waiting: { QUERY: 0, CONNECTION: 0 } }
    return this.#shared
  }
}
