import type { Address } from '../../sql/index.ts'

/** The parts of a `pg` pool this adapter uses; any driver of this shape will do. */
export interface PgPoolShape {
  connect(callback: (error: Error | undefined, client: PgClientShape | undefined) => void): void
  prependListener?(event: 'connect' | 'acquire', listener: (client: PgClientShape) => void): unknown
  end(): Promise<void>
  readonly options?: { readonly stream?: unknown }
  readonly Client?: new (options: unknown) => PgClientShape
}

/** The parts of a `pg` client. */
export interface PgClientShape extends Address {
  query(text: string): Promise<PgResultShape | PgResultShape[]>
  query(config: { readonly text: string; readonly types: object }): Promise<PgResultShape | PgResultShape[]>
  query(...args: readonly unknown[]): unknown
  release(error?: Error | boolean): void
  on(event: 'error' | 'end', listener: (error: Error) => void): unknown
  on(event: 'notice', listener: (notice: { readonly routine?: string }) => void): unknown
  removeListener(event: 'error', listener: (error: Error) => void): unknown
  /** Passed to a submittable's `handleError`. */
  readonly connection?: {
    on?(
      event: 'parameterStatus',
      listener: (status: Record<'parameterName' | 'parameterValue', string>) => void,
    ): unknown
  }
  /** `I`, `T` or `E`. Older versions lack it. */
  getTransactionStatus?(): string | null
  getTypeParser?(type: number): (text: string) => unknown
  /** Only in pg-native. */
  readonly native?: unknown
  /** The backend's pid. */
  readonly processID?: number | null
}

export interface PgResultShape {
  readonly command: string
  readonly rows: Record<string, unknown>[]
  readonly fields?: readonly { readonly name: string; readonly dataTypeID: number }[]
}

/** A query object that sends itself: pg-cursor, pg-query-stream, pg's own Query. */
export interface PgSubmittableShape {
  submit(connection: unknown): unknown
  handleError(error: unknown, connection: unknown): void
  handleCommandComplete?(message: { readonly text?: string }, connection: unknown): void
  handleReadyForQuery?(connection: unknown): void
}
