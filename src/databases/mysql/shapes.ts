export type Row = Readonly<Record<string, unknown>>

/** Sends SQL without parameters. */
export type Run = (sql: string) => Promise<readonly Row[]>

/** The parts of mysql2's callback pool this adapter uses; any driver of this shape will do. */
export interface CorePoolShape {
  getConnection(callback: (error: Error | null, connection: CoreConnectionShape) => void): void
}

/** mysql2's promise pool: a wrapper with the callback pool inside. */
export interface PromisePoolShape {
  getConnection(): Promise<PromiseConnectionShape>
  readonly pool: unknown
}

/** mysql2's promise connection: a wrapper with the callback connection inside. */
export interface PromiseConnectionShape {
  readonly connection: CoreConnectionShape
}

/** mysql2's callback connection. */
export interface CoreConnectionShape {
  query(
    options: string | QueryOptions,
    values: readonly unknown[],
    callback: (error: Error | null, result: unknown) => void,
  ): unknown
  format(sql: string, values: unknown): string
  pause(): void
  resume(): void
  release(): void
  end(callback: () => void): void
  destroy(): void
  on(event: string | symbol, listener: (error: Error) => void): unknown
  removeListener(event: 'error', listener: (error: Error) => void): unknown
  promise(): object
  /** The server's connection id. */
  readonly threadId?: number | null
  readonly config?: ConnectionConfig
}

export interface ConnectionConfig {
  readonly host?: string
  readonly port?: number
  readonly socketPath?: string
  readonly database?: string
  readonly multipleStatements?: boolean
}

/** Set explicitly, because the application's pool may have other defaults. */
export interface QueryOptions {
  readonly sql: string
  readonly rowsAsArray: false
  readonly nestTables: false
  /** Converts a column into a value. */
  readonly typeCast: (field: FieldShape) => unknown
}

/** A value as the server sent it. */
export interface FieldShape {
  /** The column's type as mysql2 names it, such as `LONGLONG`. */
  readonly type: string
  buffer(): Uint8Array | null
}
