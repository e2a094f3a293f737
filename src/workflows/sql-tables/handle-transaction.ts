import { withCauses } from '../../base/index.ts'
import type { Resource, Send } from '../../databases/sql/index.ts'
import { askThrough } from '../../databases/sql/index.ts'
import { connectionOf, ENDED, type HandleConnection, OTHER_DATABASE, refusedHandle } from './orm-handles.ts'
import type { TableSessions } from './table-sessions.ts'

/**
 * The error codes with which PostgreSQL, MySQL, postgres.js, Prisma and a branch report that no transaction is open.
 */
const NO_TRANSACTION = new Set<unknown>([
  '25P01',
  'ER_SP_DOES_NOT_EXIST',
  'UNSAFE_TRANSACTION',
  'P2028',
  'CONNECTION_RELEASED',
])
/** The error codes with which PostgreSQL and MySQL reject each other's SQL. Prisma has MySQL's as a number. */
const OTHER_DIALECT = new Set<unknown>(['42601', '42703', '42883', 'ER_PARSE_ERROR', 1064])

/** For single-use handles: how many transactions had ended on the connection when the handle was first seen. */
const firstSeen = new WeakMap<object, number>()
/** For each resource, the connections that were verified to reach its database. */
const verified = new WeakMap<object, WeakSet<object>>()

/** An ORM's or a driver's own transaction, for the duration of one call. */
export class HandleTransaction {
  readonly connection: HandleConnection
  readonly #resource: Resource<unknown>
  readonly #endedBefore: number | undefined

  private constructor(connection: HandleConnection, resource: Resource<unknown>, endedBefore: number | undefined) {
    this.connection = connection
    this.#resource = resource
    this.#endedBefore = endedBefore
  }

  /** @throws InvalidOptionsError */
  static async of(handle: unknown, resource: Resource<unknown>, sessions: TableSessions): Promise<HandleTransaction> {
    const connection = await connectionOf(handle, resource.kind, (client) => sessions.over(client, true))
    const { tracker, isSingleUse } = connection
    if (tracker !== undefined && isSingleUse) {
      if (tracker.isOpen === false) throw refusedHandle(ENDED)
      firstSeen.getOrInsert(handle as object, tracker.ended)
    }
    return new HandleTransaction(connection, resource, firstSeen.get(handle as object) ?? tracker?.ended)
  }

  /**
   * Does not qualify table names. Rejects statements once COMMIT or ROLLBACK was sent, for example because a sibling in
   * `Promise.all` failed: they would autocommit, or run in the connection's next transaction.
   */
  readonly send: Send = async (text, ...values) => {
    if (this.connection.tracker?.ended !== this.#endedBefore) throw refusedHandle(ENDED)
    try {
      return await this.connection.send(text, ...values)
    } catch (error) {
      throw hasCode(error, NO_TRANSACTION) ? refusedHandle(ENDED) : error
    }
  }

  /**
   * Queries the database, because the server can also end a transaction on its own, as InnoDB does after a deadlock.
   *
   * @param send must qualify table names
   * @param table any of Concordat's tables
   */
  async assertOpen(send: Send, table: string): Promise<void> {
    if (this.#resource.kind === 'postgres') await send(`LOCK TABLE ${table} IN ACCESS SHARE MODE`)
    // Queued together, so that no savepoint of the application comes between them.
    else await Promise.all([send('SAVEPOINT concordat_probe'), send('RELEASE SAVEPOINT concordat_probe')])
  }

  /** @throws InvalidOptionsError unless the handle is connected to the resource's database */
  async assertDatabase(send: Send, sessions: TableSessions): Promise<void> {
    if (!(await this.#leadsToDatabase(send, sessions))) throw refusedHandle(OTHER_DATABASE)
  }

  async #leadsToDatabase(send: Send, sessions: TableSessions): Promise<boolean> {
    const { identity, tracker, branchOf } = this.connection
    if (branchOf !== undefined) return branchOf === this.#resource.name
    if (tracker?.pool !== undefined && tracker.pool === sessions.watch) return true
    const known = verified.getOrInsertComputed(this.#resource, () => new WeakSet())
    if (known.has(identity)) return true
    const isSame = await sessions
      .isSameDatabase(askThrough(send))
      .catch((error: unknown) => (hasCode(error, OTHER_DIALECT) ? false : Promise.reject(error)))
    if (isSame) known.add(identity)
    return isSame
  }
}

function hasCode(thrown: unknown, codes: ReadonlySet<unknown>): boolean {
  return [...withCauses(thrown)].some((error) => codes.has((error as { readonly code?: unknown }).code))
}
