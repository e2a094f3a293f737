import type { EventEmitter } from 'node:events'
import type { PoolWatch } from '../sql/index.ts'

const UTF8 = /^(?:utf-?8|unicode)$/i

interface PgClient extends EventEmitter {
  /** pg-native has none. */
  readonly connection?: EventEmitter
}

/** Reports the encodings of the sessions of a `pg` pool. */
export function observePgPool(pool: object, watch: PoolWatch): void {
  const observed = new WeakSet<object>()
  ;(pool as Partial<EventEmitter>).on?.('acquire', (client: PgClient) => {
    if (observed.has(client)) return
    observed.add(client)
    client.connection?.on('parameterStatus', (status: { parameterName: string; parameterValue: string }) => {
      if (status.parameterName === 'client_encoding') watch.sawOtherEncoding ||= !UTF8.test(status.parameterValue)
    })
  })
}

/** The same for postgres.js, which stores each setting that a server reports in one object for the whole pool. */
export function observeSql(pool: object, watch: PoolWatch): void {
  const { parameters } = pool as { readonly parameters?: { client_encoding?: string } }
  if (parameters === undefined) return
  let encoding = parameters.client_encoding
  const set = (value: string): void => {
    encoding = value
    watch.sawOtherEncoding ||= !UTF8.test(value)
  }
  Object.defineProperty(parameters, 'client_encoding', {
    get: () => encoding,
    set,
    enumerable: true,
    configurable: true,
  })
}
