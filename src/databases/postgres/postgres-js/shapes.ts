/** The parts of postgres.js's `sql` that this adapter uses. */
export interface JsSqlShape {
  /** The driver's own object, not a copy, because the driver reads it when it needs an option. */
  readonly options: {
    /** The maximum number of connections. */
    readonly max: number
    readonly fetch_types?: boolean
    /** Called for each connection that has closed. */
    onclose?: ((connectionId: number, error: never) => void) | undefined
    readonly transform?: JsTransform | undefined
  }
  reserve(): Promise<JsReservedShape>
  end(options?: { readonly timeout?: number }): Promise<void>
}

/** The application's transformations of everything that it reads. */
export interface JsTransform {
  readonly column?: { readonly from?: ((name: string) => string) | undefined }
  readonly row?: { readonly from?: unknown }
  readonly value?: { readonly from?: ((value: unknown, column: object) => unknown) | undefined }
}

/** A session from the pool: a tag function. */
export interface JsReservedShape {
  (...args: unknown[]): unknown
  unsafe(text: string, args: unknown[], options: JsQueryOptions): Promise<unknown> & JsOwnQuery
  release(): void
}

/** A query of Concordat. Each row of its result is an array. */
export interface JsOwnQuery {
  /** In version 4, once it was sent. */
  readonly connection?: { readonly closed: Error | null; destroy(): void } | undefined
  /** Rows of bytes, as the server sent them. */
  raw(): PromiseLike<unknown>
  /** Rows of values, parsed by the pool's parsers. */
  values(): PromiseLike<unknown>
}

export interface JsQueryOptions {
  /**
   * Version 3 calls it when the query is sent; the driver's own `begin` finds its connection in this way. False delays
   * later queries.
   */
  readonly onexecute: (connection: JsConnectionShape) => boolean
}

/** The driver's connection. It calls `onclose` once, when it closes. */
export interface JsConnectionShape {
  onclose: ((error: Error) => void) | null
  terminate(): void
}

/** A query: a promise that is sent when it is awaited. Fragments are queries that are never awaited. */
export interface JsQueryShape {
  handler: JsHandler
  readonly strings: readonly string[]
  readonly args: readonly unknown[]
  /** The queries of a `batch`, in version 4. */
  readonly parts?: readonly JsQueryShape[] | undefined
  /** Takes the rows of a cursor. */
  readonly cursorFn?: unknown
  /** Whether it became a part of another query. */
  fragment?: boolean
  readonly tagged?: boolean
  /** True if it was cancelled before it was sent. */
  readonly cancelled?: unknown
  cursor(...args: unknown[]): unknown
  forEach(...args: unknown[]): unknown
  resolve(result: unknown): void
  reject(error: unknown): void
}

/** Sends a query. */
export type JsHandler = (query: JsQueryShape) => void

/**
 * Version 4 has a new pool, which needs none of our precautions for lost connections.
 * @param sql a pool or a session
 */
export function isVersion3(sql: object): boolean {
  return !('batch' in sql)
}
