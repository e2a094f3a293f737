import type { Duplex } from 'node:stream'

/** The public members of postgres.js's `sql` that this adapter uses. */
export interface JsSqlShape {
  readonly options: {
    /** The maximum number of connections. */
    readonly max: number
    readonly host?: readonly string[]
    readonly port?: readonly number[]
    readonly database?: string | null
    readonly path?: string | false
    readonly ssl?: boolean | string | object
    readonly sslnegotiation?: string | null
    readonly socket?: (options: object, host: string, port: number) => Duplex | Promise<Duplex>
    /** By type OID. */
    readonly parsers?: Readonly<Record<number, ((text: string) => unknown) | undefined>>
    readonly transform?: JsTransform | undefined
  }
  readonly parameters?: object
  /** The callback of a cursor returns it to stop. */
  readonly CLOSE?: unknown
  reserve(): Promise<JsReservedShape>
  end(options?: { readonly timeout?: number }): Promise<void>
}

/** The application's transformations of everything that it reads. */
export interface JsTransform {
  readonly column?: Readonly<Partial<Record<'from' | 'to', ((name: string) => string) | undefined>>>
  readonly row?: { readonly from?: unknown }
  readonly value?: { readonly from?: ((value: unknown, column: object) => unknown) | undefined }
}

/** A tag function: a pool, a session, or the argument of the callback of `begin`. */
export interface JsFunction {
  (...args: unknown[]): JsQueryShape
  unsafe(text: string, values?: readonly unknown[], options?: object): JsQueryShape
  file(...args: unknown[]): JsQueryShape
  batch(queries: readonly object[]): JsQueryShape
}

/** A session from the pool. */
export interface JsReservedShape extends JsFunction {
  release(): void
}

/** A query: a promise that is sent when it is awaited. Fragments are queries that are never awaited. */
export interface JsQueryShape extends Promise<unknown> {
  /** Returns rows of bytes, as the server sent them. */
  raw(): this
  /** Returns rows of values, parsed by the pool's parsers. */
  values(): this
  cancel(): unknown
  signal(signal: AbortSignal): this
}

/** The call that made a query. */
export type QuerySource =
  | { readonly kind: 'template'; readonly strings: readonly string[]; readonly values: readonly unknown[] }
  | { readonly kind: 'text'; readonly text: string; readonly values: readonly unknown[]; readonly options: object }
  | { readonly kind: 'file'; readonly path: string; readonly values: readonly unknown[]; readonly options: object }
  | { readonly kind: 'join'; readonly separator: object; readonly values: readonly unknown[] }
  | { readonly kind: 'batch'; readonly values: readonly object[] }

/** The same for anything that adds SQL to a template: also `sql('name')` and `sql({ column: value })`. */
export type Source =
  | QuerySource
  | { readonly kind: 'name'; readonly quoted: string }
  | { readonly kind: 'helper'; readonly content: unknown }

/** A call of a query's method, such as `values()`. */
export type Modifier = readonly [method: string, args: readonly unknown[]]

/** Whether the first argument of a call is the strings of a tagged template. */
export function isTemplate(first: unknown): boolean {
  return Array.isArray((first as { readonly raw?: unknown } | null | undefined)?.raw)
}
