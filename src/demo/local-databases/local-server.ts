import { ConcordatError } from '../../base/index.ts'

/** A private, throw-away database server on 127.0.0.1. */
export interface LocalServer {
  readonly kind: 'postgres' | 'mariadb' | 'mysql'
  readonly host: string
  /** Stays the same over restarts. */
  readonly port: number
  /** The superuser. It has no password. */
  readonly user: string
  /** The server's own process while it runs. */
  readonly pid: number | undefined
  /** A URL for drivers. @param database `postgres` (PostgreSQL) or `app` (MariaDB, MySQL) when left out */
  url(database?: string): string
  /** Shuts the server down cleanly and removes its directory. It can't be restarted. Idempotent. */
  stop(): Promise<void>
  /** Kills all processes of the server with SIGKILL, as a crash would, and keeps its directory. */
  kill(): Promise<void>
  /** Restarts the server with the same data and port. A running server is first shut down cleanly. */
  restart(): Promise<void>
}

/** A required database program is not installed. The message names what to install. */
export class LocalServerMissingError extends ConcordatError {
  readonly code = 'LOCAL_SERVER_MISSING'
}

/** A private database server exited or timed out before it was ready. The message ends with its output. */
export class LocalServerFailedError extends ConcordatError {
  readonly code = 'LOCAL_SERVER_FAILED'
}

/** How to start a private server. */
export interface LocalServerOptions {
  /**
   * Server settings by their name in the database, for example `{ max_connections: '200' }`. They override the
   * defaults.
   */
  readonly settings?: Readonly<Record<string, string>>
}
