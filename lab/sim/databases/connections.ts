import { toError } from '../../../src/base/index.ts'
import type { PooledSession } from '../../../src/databases/sql/index.ts'
import type { HostProcess } from './host.ts'
import { ConnectionLostError } from './refusal.ts'
import type { DatabaseRequest, RequestResults } from './requests.ts'
import { DatabaseChannel } from './wire.ts'

/** `acquire` fails after this time without a free session. */
const ACQUIRE_MS_MAX = 5_000

/** An adapter's session: see PooledSession. */
export class DatabaseConnection implements PooledSession {
  readonly #wire: DatabaseChannel
  readonly #pool: ConnectionPool

  constructor(wire: DatabaseChannel, pool: ConnectionPool) {
    this.#wire = wire
    this.#pool = pool
  }

  get id(): string {
    return String(this.#wire.id)
  }

  get lost(): Error | undefined {
    return this.#wire.lost
  }

  /** @throws DatabaseRefusedError, ConnectionLostError */
  run<R extends DatabaseRequest>(request: R): Promise<RequestResults[R['kind']]> {
    return this.#wire.send(request)
  }

  wasTerminatedInTransaction(): boolean {
    return this.#wire.wasTerminated
  }

  release(): void {
    this.#pool.giveBack(this)
  }

  discard(): void {
    this.#pool.discard(this)
  }

  close(): void {
    this.#wire.close()
  }
}

interface Waiter {
  readonly resolve: (connection: DatabaseConnection) => void
  readonly reject: (error: Error) => void
}

/** A process's pool of sessions in one database. Callers wait in a queue when all sessions are in use. */
export class ConnectionPool {
  readonly #host: HostProcess
  readonly #database: string
  readonly #max: number
  readonly #idle: DatabaseConnection[] = []
  readonly #waiting: Waiter[] = []
  readonly #all = new Set<DatabaseConnection>()
  #opening = 0

  constructor(host: HostProcess, database: string, max: number) {
    this.#host = host
    this.#database = database
    this.#max = max
  }

  /** @throws ConnectionLostError, or what the network throws */
  acquire(): Promise<DatabaseConnection> {
    return new Promise((resolve, reject) => {
      const { clock } = this.#host
      const timer = clock.after(ACQUIRE_MS_MAX, () => {
        this.#waiting.splice(this.#waiting.indexOf(waiter), 1)
        reject(new ConnectionLostError('no session was free'))
      })
      const waiter: Waiter = {
        resolve: (connection) => {
          clock.cancel(timer)
          resolve(connection)
        },
        reject: (error) => {
          clock.cancel(timer)
          reject(error)
        },
      }
      this.#waiting.push(waiter)
      this.#serve()
    })
  }

  giveBack(connection: DatabaseConnection): void {
    if (!this.#all.has(connection)) return
    if (connection.lost === undefined) this.#idle.push(connection)
    else this.discard(connection)
    this.#serve()
  }

  /** Closes the connection and removes it from the pool. */
  discard(connection: DatabaseConnection): void {
    if (!this.#all.delete(connection)) return
    const index = this.#idle.indexOf(connection)
    if (index >= 0) this.#idle.splice(index, 1)
    connection.close()
    this.#serve()
  }

  #serve(): void {
    while (this.#waiting.length > 0) {
      const connection = this.#idle.pop()
      if (connection !== undefined) this.#waiting.shift()!.resolve(connection)
      else if (this.#all.size + this.#opening >= this.#max || this.#opening >= this.#waiting.length) return
      else void this.#open()
    }
  }

  async #open(): Promise<void> {
    this.#opening += 1
    try {
      const wire = await DatabaseChannel.open(this.#host, this.#database, () => this.discard(connection))
      const connection = new DatabaseConnection(wire, this)
      this.#opening -= 1
      this.#all.add(connection)
      this.giveBack(connection)
    } catch (thrown) {
      this.#opening -= 1
      this.#waiting.shift()?.reject(toError(thrown))
      this.#serve()
    }
  }
}
