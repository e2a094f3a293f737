import type { StatementQueue } from '../../../src/databases/sql/index.ts'
import type { DatabaseConnection } from './connections.ts'
import type { RequestResults, Statement } from './requests.ts'
import type { Row } from './store/index.ts'

/** The client that applications use in a branch, instead of a driver's. */
export class SimSession {
  readonly #connection: DatabaseConnection
  readonly #queue: StatementQueue

  constructor(connection: DatabaseConnection, queue: StatementQueue) {
    this.#connection = connection
    this.#queue = queue
  }

  read(table: string, key: string | number): Promise<Row | undefined> {
    return this.#send('read', 'SELECT', { kind: 'read', table, key, isLocked: false })
  }

  /** The row stays locked until the branch ends. */
  lock(table: string, key: string | number): Promise<Row | undefined> {
    return this.#send('lock', 'SELECT', { kind: 'read', table, key, isLocked: true })
  }

  async add(table: string, key: string | number, column: string, by: number): Promise<void> {
    await this.#send('add', 'UPDATE', { kind: 'add', table, key, column, by })
  }

  async insert(table: string, row: Row): Promise<void> {
    await this.#send('insert', 'INSERT', { kind: 'insert', table, row })
  }

  /** Writes the row of a key, or removes it. */
  async put(table: string, key: string | number, row: Row | undefined): Promise<void> {
    await this.#send('put', 'UPDATE', { kind: 'put', table, key, row })
  }

  scan(table: string): Promise<readonly Row[]> {
    return this.#send('scan', 'SELECT', { kind: 'scan', table })
  }

  /** Sends a statement that the database refuses. */
  async fail(): Promise<void> {
    await this.#send('nonsense', 'SELECT', { kind: 'nonsense' })
  }

  /** The same, but neither the queue nor the application sees the error. A driver's plug-in may cause this. */
  failUnheard(): void {
    this.#connection.run({ kind: 'nonsense' }).catch(() => {})
  }

  /** @param command the tag that a database returns for such a statement */
  #send<S extends Statement>(text: string, command: string, statement: S): Promise<RequestResults[S['kind']]> {
    return this.#queue.run({ text, send: () => this.#connection.run(statement), commandsOf: () => [command] })
  }
}
