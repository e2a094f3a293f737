import { systemClock, waitAtMost } from '../../base/index.ts'
import type { Send, SqlKind } from '../../databases/sql/index.ts'
import {
  type Ask,
  ambientTransaction,
  askThrough,
  type IsolationLevel,
  outside,
  PoolWatch,
  type Resource,
  readFacts,
  type SessionFacts,
  TableLocation,
} from '../../databases/sql/index.ts'
import { mysqlPoolSend, mysqlSend } from './mysql-send.ts'
import { type PostgresQuirks, postgresSend } from './postgres-send.ts'

/**
 * How long a transaction waits for a second session. All of them may be held by transactions that wait in the same way.
 */
export const SECOND_SESSION_MS = 1_000

const NO_QUIRKS: PostgresQuirks = { mayRecode: () => false, transformsRows: false }

interface AnyPool {
  readonly options?: { readonly transform?: { readonly row?: { readonly from?: unknown } } }
  readonly pool?: AnyPool
  readonly config?: { readonly connectionConfig?: { readonly database?: string } }
}

/** The settings of a fresh session, for each pool. They are read once, as early as possible. */
const poolFacts = new WeakMap<object, SessionFacts>()

/**
 * Creates each `Send` for one group of tables. A session is *fresh* if Concordat took it from the pool and no
 * application code has run in it since. Only a fresh session reliably shows which schema holds the tables.
 */
export class TableSessions {
  readonly watch: PoolWatch | undefined
  readonly #resource: Resource<unknown>
  readonly #meta: string
  readonly #pool: AnyPool | undefined
  readonly #quirks: PostgresQuirks
  #location: TableLocation | undefined
  #overPool: Send | undefined
  #plainly: Send | undefined

  /** @param meta see `TableLocation.find` */
  constructor(resource: Resource<unknown>, meta: string) {
    this.#resource = resource
    this.#meta = meta
    this.#pool = (resource as { readonly pool?: AnyPool }).pool
    this.watch = PoolWatch.of(resource)
    this.#quirks = {
      mayRecode: () => this.watch?.sawOtherEncoding === true || (this.facts?.encoding ?? 'UTF8') !== 'UTF8',
      transformsRows: this.#pool?.options?.transform?.row?.from !== undefined,
    }
  }

  get hasPool(): boolean {
    return this.#pool !== undefined
  }

  get isLocated(): boolean {
    return this.#location !== undefined
  }

  get facts(): SessionFacts | undefined {
    return poolFacts.get(this.watch ?? this.#resource)
  }

  /**
   * For Concordat's own transactions. At a higher default level PostgreSQL would abort them, and the application's, for
   * no gain.
   */
  get ownIsolation(): IsolationLevel | undefined {
    return (this.facts?.isolation ?? 'read committed') === 'read committed' ? undefined : 'read committed'
  }

  /**
   * Sends through the pool: in the enclosing transaction if there is one, and otherwise in autocommit mode. Does not
   * qualify table names.
   */
  get overPool(): Send {
    this.#overPool ??= this.#poolSend()
    return this.#overPool
  }

  /** Like `overPool`, but qualifies table names. */
  get plainly(): Send {
    this.#plainly ??= this.qualified(this.overPool, () => ambientTransaction() === undefined)
    return this.#plainly
  }

  /**
   * Sends through a driver's connection. Does not qualify table names.
   *
   * @param isForeign whether the connection may belong to another pool, whose encoding is not tracked
   */
  over(client: unknown, isForeign = false): Send {
    return sendIn(this.#resource.kind, client, isForeign ? { ...this.#quirks, mayRecode: () => true } : this.#quirks)
  }

  /**
   * Wraps `send` so that it qualifies table names. While the tables are missing, names stay unqualified and the
   * database reports the error.
   */
  qualified(send: Send, isFresh: () => boolean): Send {
    return (text, ...values) => {
      if (this.#location !== undefined) return send(this.#location.qualify(text), ...values)
      return this.locate(askThrough(send), isFresh()).then((found) => send(found?.qualify(text) ?? text, ...values))
    }
  }

  /** Finds the tables through the session of `ask`. */
  async locate(ask: Ask, isFresh: boolean): Promise<TableLocation | undefined> {
    const find = (facts: SessionFacts): Promise<TableLocation | undefined> =>
      TableLocation.find(this.#resource.kind, this.#meta, facts, ask)
    const known = this.facts
    let found = await find(known ?? (await (isFresh ? this.#readPoolFacts(ask) : this.factsFor(ask))))
    // A schema of the search path may have been created since.
    if (found === undefined && isFresh && known !== undefined) found = await find(await this.#readPoolFacts(ask))
    this.#location = found
    return found
  }

  /** The pool's facts, for a caller that holds the session of `ask`. */
  async factsFor(ask: Ask): Promise<SessionFacts> {
    if (this.facts !== undefined) return this.facts
    // The caller took its session before these tables were declared, or from another pool.
    const learning = this.#inFreshSession((fresh) => this.#readPoolFacts(fresh))
    const learned = await waitAtMost(systemClock, SECOND_SESSION_MS, learning)
    if (learned !== undefined) return learned
    const facts = await readFacts(this.#resource.kind, ask)
    const configured = (this.#pool?.pool ?? this.#pool)?.config?.connectionConfig?.database
    return (facts.hasInitialPath ?? facts.schemas[0] === configured) ? facts : learning
  }

  /** Whether a session that may be of another pool is connected to this database. */
  async isSameDatabase(ask: Ask): Promise<boolean> {
    const ours = await this.factsFor(ask)
    const theirs = await readFacts(this.#resource.kind, ask)
    if (theirs.database !== ours.database) return false
    if (theirs.server === ours.server) return true
    // The server may have been restarted or replaced.
    const reading = this.#inFreshSession(async (fresh) => {
      const { server } = await readFacts(this.#resource.kind, fresh)
      poolFacts.set(this.watch ?? this.#resource, { ...ours, server })
      return server
    })
    // If the pool has no session left, the caller most likely holds one of them.
    return ((await waitAtMost(systemClock, SECOND_SESSION_MS, reading)) ?? theirs.server) === theirs.server
  }

  /** P10: a query of the pool itself could run in a transaction that the session's previous user left open. */
  #poolSend(): Send {
    // An operator's `UrlDatabase` may open its pool on demand.
    const { send: own } = this.#resource as { readonly send?: Send }
    if (own !== undefined) return own
    const send = this.#resource.kind === 'mysql' ? mysqlPoolSend(this.#pool) : postgresSend(this.#pool, this.#quirks)
    const autocommit = this.watch?.autocommit
    if (autocommit === undefined) return send
    return (...statement) =>
      ambientTransaction() === undefined ? autocommit((client) => this.over(client)(...statement)) : send(...statement)
  }

  #inFreshSession<T>(work: (ask: Ask) => Promise<T>): Promise<T> {
    return outside(() => work(askThrough(this.overPool)))
  }

  async #readPoolFacts(fresh: Ask): Promise<SessionFacts> {
    const facts = await readFacts(this.#resource.kind, fresh)
    poolFacts.set(this.watch ?? this.#resource, facts)
    return facts
  }
}

/** Sends through a connection of any supported driver. Does not qualify table names. */
export function sendIn(kind: SqlKind, client: unknown, quirks: PostgresQuirks = NO_QUIRKS): Send {
  return kind === 'mysql' ? mysqlSend(client) : postgresSend(client, quirks)
}
