/** The server of a database, which other databases may share. */
export interface DatabaseServer {
  /** Where the pool connects. Undefined if its configuration does not tell. Opens no connection. */
  readonly target: PoolTarget | undefined
  /** @throws ResourceUnavailableError, ResourceMisconfiguredError */
  identify(): Promise<ServerIdentity>
  /** Closes one session of the pool, after work that the application did not ask for has opened it. Never rejects. */
  closeSession(): Promise<void>
}

export interface PoolTarget {
  /** `host:port`, or the path of a socket. */
  readonly address: string
  readonly user: string
  /** Only where a prepared branch must be ended from its own database, as in PostgreSQL. */
  readonly database?: string
}

export interface ServerIdentity {
  /** The same in all databases of one server, until it restarts. */
  readonly run: string
  /** See `PoolTarget`. */
  readonly database?: string
  /** False behind a pooler, which may send each database of one address to another server. */
  readonly isDirect: boolean
}
