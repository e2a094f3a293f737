// The recipe of earlier releases, on a pool that the application has wrapped. It protects neither hooks nor retries, but must keep working.
import { mysql } from 'concordat/mysql'
import { postgres } from 'concordat/postgres'
import type { Pool as MysqlPool } from 'mysql2'
import type { Pool as PgPool } from 'pg'
import { DataSource } from 'typeorm'
import type { Bookings } from '../../../examples/orm/bookings.ts'
import { Booking, bookings } from '../../../examples/orm/typeorm.ts'

/** TypeORM makes its pool itself, by the driver that it is given: so the driver makes ours. */
export function overPostgres(pool: PgPool): Promise<Bookings> {
  const flights = postgres(pool, { name: 'flights' })
  const driver = {
    Pool: function Pool() {
      return withoutEnd(flights.pool)
    },
  }
  return new DataSource({ type: 'postgres', driver, entities: [Booking], installExtensions: false })
    .initialize()
    .then(bookings)
}

/** The pool with callbacks. For MySQL the type is `mysql`. */
export function overMysql(pool: MysqlPool): Promise<Bookings> {
  const hotels = mysql(pool, { name: 'hotels' })
  const driver = { createPool: () => withoutEnd(hotels.pool) }
  return new DataSource({ type: 'mariadb', driver, entities: [Booking] }).initialize().then(bookings)
}

/** `destroy()` ends the pool of a DataSource, and this one is not its own. */
function withoutEnd<Pool extends object>(pool: Pool): Pool {
  const end = (callback?: () => void): void => callback?.()
  return new Proxy(pool, { get: (target, key) => (key === 'end' ? end : Reflect.get(target, key)) })
}
