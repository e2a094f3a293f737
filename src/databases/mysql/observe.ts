import type { EventEmitter } from 'node:events'
import type { PoolWatch } from '../sql/index.ts'
import { announceUse, track, trackerOf } from '../sql/index.ts'

/** Reports the transactions in the sessions of mysql2's callback pool. */
export function observeMysqlPool(pool: object, watch: PoolWatch): void {
  announceUse(pool, 'getConnection', watch)
  ;(pool as Partial<EventEmitter>).on?.('acquire', (connection: { readonly stream?: EventEmitter }) => {
    if (trackerOf(connection)?.pool !== undefined) return
    const tracker = track(connection)
    tracker.pool = watch.open
    connection.stream?.once('close', () => tracker.end())
  })
}
