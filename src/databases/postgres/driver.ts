import type { ApplicationSession, SparePool } from '../sql/index.ts'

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

/** One statement of Concordat. */
export interface OwnStatement {
  readonly text: string
  /** For `$1`, `$2` … */
  readonly values?: readonly string[]
  /** Whether the server parses it each time, as it must if the text has an id. All others are prepared once in a session. */
  readonly isUnnamed?: boolean
}

/** Sends several statements with one Sync, as prepared statements. Not through a proxy, which may not keep those. */
export interface Pipeline {
  /** Whether its methods may be called now. */
  readonly isIdle: boolean
  /** Counts the server's answers which show that a transaction has ended. It includes those to the client's own queries. */
  readonly ends: number
  run(statements: readonly OwnStatement[]): Promise<PostgresResult>
  /**
   * Sends statements without rows in the same write as `query`, and before that query's Sync.
   *
   * @param ended called before `query` gets its answer. After an error the connection is closed
   */
  precede<T>(statements: readonly OwnStatement[], query: () => T, ended: (error: Error | undefined) => void): T
}

/** One session from a pool. `Client` is what the application uses in a branch. */
export interface DriverSession<Client> extends ApplicationSession<Client> {
  readonly run: Run
  /** The same object for as long as the connection stays open, across its uses. Undefined if the driver has not told yet. */
  readonly backend: object | undefined
  /** How often the connection was warned of a cancelled wait for a standby. Undefined if the driver hides warnings. */
  readonly cancelledWaits: number | undefined
  /** Whether `discard` can stop a running statement. */
  readonly canCancel: boolean
  /** The status in the server's last ReadyForQuery. Undefined if the driver does not tell. */
  readonly isInTransaction?: boolean | undefined
  /** Absent if the driver can't do it. */
  readonly pipeline?: Pipeline | undefined
}

/** What Concordat needs of a PostgreSQL driver. */
export interface PostgresDriver<Client> {
  /** Takes a session out of the pool. */
  acquire(): Promise<DriverSession<Client>>
  openSpare?(): Promise<SparePool<DriverSession<Client>>>
}

/** The name of a schema may contain `$1`. */
const QUOTED_OR_PARAMETER = /'[^']*'|"[^"]*"|\$(\d)/g

/** The statements with their values as literals, for `Run`. */
export function asOneString(statements: readonly OwnStatement[]): string {
  const inlined = ({ text, values }: OwnStatement): string =>
    values === undefined
      ? text
      : text.replace(QUOTED_OR_PARAMETER, (quoted, number) => (number ? literal(values[number - 1]) : quoted))
  return statements.map(inlined).join('; ')
}

/** An SQL string literal. */
export function literal(text: unknown): string {
  return `'${String(text).replaceAll("'", "''")}'`
}
