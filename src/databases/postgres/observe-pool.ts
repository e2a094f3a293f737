import type { EventEmitter } from 'node:events'
import type { PoolWatch } from '../sql/index.ts'
import { announceUse, POSTGRES_SYNTAX, track, trackerOf } from '../sql/index.ts'
import { RawSqlWatch } from './postgres-js/raw-pool.ts'

const UTF8 = /^(?:utf-?8|unicode)$/i

interface PgClient extends EventEmitter {
  /** pg-native has none. */
  readonly connection?: EventEmitter
}

/** Reports what happens in the sessions of a `pg` pool. */
export function observePgPool(pool: object, watch: PoolWatch): void {
  announceUse(pool, 'connect', watch)
  ;(pool as Partial<EventEmitter>).on?.('acquire', (client: PgClient) => {
    if (trackerOf(client)?.pool !== undefined) return
    const tracker = track(client, POSTGRES_SYNTAX)
    tracker.pool = watch.open
    client.once('end', () => tracker.end())
    client.connection?.on('parameterStatus', (status: { parameterName: string; parameterValue: string }) => {
      if (status.parameterName === 'client_encoding') watch.sawOtherEncoding ||= !UTF8.test(status.parameterValue)
    })
  })
}

/** The same for a postgres.js function. */
export function observeSql(pool: object, watch: PoolWatch): void {
  RawSqlWatch.of(pool).observer = watch
  observeEncoding((pool as { readonly parameters?: object }).parameters, watch)
}

/** The driver stores each setting that a server reports in one object for the whole pool. */
function observeEncoding(parameters: { client_encoding?: string } | undefined, watch: PoolWatch): void {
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
