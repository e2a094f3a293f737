import { type Clock, toError, waitAtMost } from '../../base/index.ts'
import { ResourceUnavailableError } from '../../databases/sql/index.ts'

export interface OpenDatabasesOptions<Database, Pool> {
  readonly max: number
  /** Must not connect. */
  readonly open: (database: Database) => Promise<Pool>
  readonly close: (pool: Pool) => Promise<unknown>
  /** How long callers wait for an answer. */
  readonly waitMs: number
  readonly clock: Clock
}

interface Entry<Pool> {
  readonly pool: Promise<Pool>
  users: number
}

interface Waiter<Database, Pool> {
  readonly database: Database
  readonly resolve: (entry: Entry<Pool>) => void
  readonly reject: (error: Error) => void
}

/** A call that fails after this long has met a timeout: the drivers give up on a connection after five seconds. */
const SILENT_MS_MAX = 4_000
/** How long a silent server is not asked about further databases. */
const PAUSE_MS = 1_000

/**
 * Keeps at most `max` databases of one server open. A call for another one waits until it can close an idle pool.
 *
 * A server that hangs would cost a timeout for each database. So when a call times out and no other has succeeded meanwhile, the waiting
 * calls fail too.
 */
export class OpenDatabases<Database extends { readonly name: string }, Pool> {
  readonly #options: OpenDatabasesOptions<Database, Pool>
  /** The least recently used first. */
  readonly #entries = new Map<Database, Entry<Pool>>()
  readonly #waiting: Waiter<Database, Pool>[] = []
  #answeredMs = Number.NEGATIVE_INFINITY
  #silence: { readonly cause: Error; readonly untilMs: number } | undefined
  #isClosed = false

  constructor(options: OpenDatabasesOptions<Database, Pool>) {
    this.#options = options
  }

  /** `work` must not call this again. @throws ResourceUnavailableError, and the errors of `open` and `work` */
  async use<T>(database: Database, work: (pool: Pool) => Promise<T>): Promise<T> {
    const entry = await this.#acquire(database)
    try {
      return await this.#watch(work(await entry.pool))
    } finally {
      entry.users -= 1
      this.#admitWaiters()
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const { database, reject } of this.#waiting.splice(0)) reject(closed(database))
    await Promise.all([...this.#entries.values()].map((entry) => this.#closePool(entry)))
  }

  async #acquire(database: Database): Promise<Entry<Pool>> {
    const { max, clock } = this.#options
    if (this.#isClosed) throw closed(database)
    const needsRoom = !this.#entries.has(database) && this.#entries.size === max
    if (needsRoom && this.#silence !== undefined && clock.monotonicMs() < this.#silence.untilMs)
      throw silent(database, this.#silence.cause)
    return this.#take(database) ?? new Promise((resolve, reject) => this.#waiting.push({ database, resolve, reject }))
  }

  #admitWaiters(): void {
    while (this.#waiting[0] !== undefined) {
      const entry = this.#take(this.#waiting[0].database)
      if (entry === undefined) return
      this.#waiting.shift()!.resolve(entry)
    }
  }

  #take(database: Database): Entry<Pool> | undefined {
    const entry = this.#entries.get(database) ?? this.#create(database)
    if (entry === undefined) return undefined
    entry.users += 1
    this.#entries.delete(database)
    this.#entries.set(database, entry)
    return entry
  }

  #create(database: Database): Entry<Pool> | undefined {
    const { max, open } = this.#options
    if (this.#entries.size < max) return { pool: open(database), users: 0 }
    const idle = [...this.#entries].find(([, { users }]) => users === 0)
    if (idle === undefined) return undefined
    this.#entries.delete(idle[0])
    return { pool: this.#closePool(idle[1]).then(() => open(database)), users: 0 }
  }

  /** A pool waits for the statements that its callers have given up on. */
  async #closePool({ pool }: Entry<Pool>): Promise<void> {
    const { close, waitMs, clock } = this.#options
    await waitAtMost(clock, waitMs, pool.then(close)).catch(() => {})
  }

  async #watch<T>(call: Promise<T>): Promise<T> {
    const { clock, waitMs } = this.#options
    const startedMs = clock.monotonicMs()
    try {
      const result = await call
      this.#answeredMs = clock.monotonicMs()
      this.#silence = undefined
      return result
    } catch (thrown) {
      const [cause, nowMs] = [toError(thrown), clock.monotonicMs()]
      // Calls that began at the same time as this one may have been answered just before the server went silent.
      if (nowMs - Math.max(startedMs, this.#answeredMs) >= Math.min(waitMs / 2, SILENT_MS_MAX)) {
        this.#silence = { cause, untilMs: nowMs + PAUSE_MS }
        for (const { database, reject } of this.#waiting.splice(0)) reject(silent(database, cause))
      }
      throw thrown
    }
  }
}

function silent({ name }: { readonly name: string }, cause: Error): Error {
  return new ResourceUnavailableError(name, 'its server does not answer', { cause })
}

function closed({ name }: { readonly name: string }): Error {
  return new ResourceUnavailableError(name, 'the command is ending')
}
