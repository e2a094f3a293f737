import type { PooledSession, StatementQueue } from '../sql/index.ts'

export type Row = Readonly<Record<string, unknown>>

/** The result of a string with one or more statements. */
export interface PostgresResult {
  /** The command tag of the last statement, for example `COMMIT` or `PREPARE`. */
  readonly command: string
  /** The rows of the first statement. */
  readonly rows: readonly Row[]
}

/** Sends a string of one or more statements without parameters, in one round trip. */
export type Run = (sql: string) => Promise<PostgresResult>

/** One session from a pool. `Client` is what the application uses in a branch. */
export interface DriverSession<Client> extends PooledSession {
  /** The application's client in the running transaction. Its statements pass through `queue`. */
  guarded(queue: StatementQueue): Client
  readonly run: Run
}

/** What Concordat needs of a PostgreSQL driver. */
export interface PostgresDriver<Client> {
  /** Takes a session out of the pool. */
  acquire(): Promise<DriverSession<Client>>
}
