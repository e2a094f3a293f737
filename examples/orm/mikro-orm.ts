import { EntitySchema, MikroORM as MysqlOrm, type SqlEntityManager } from '@mikro-orm/mysql'
import { MikroORM as PgOrm } from '@mikro-orm/postgresql'
import { mikroOrm } from 'concordat/mikro-orm'
import type { Bookings } from './bookings.ts'

interface Booking {
  id: number
  who: string
}

export const Booking = new EntitySchema<Booking>({
  name: 'Booking',
  tableName: 'bookings',
  properties: { id: { type: 'integer', primary: true, autoincrement: false }, who: { type: 'string', length: 40 } },
})

/** Concordat takes the instance, before its EntityManager is forked. `mysql` also serves MariaDB. */
export async function open(type: 'postgres' | 'mysql', clientUrl: string): Promise<Bookings> {
  const options = { clientUrl, entities: [Booking] }
  const orm = type === 'postgres' ? await PgOrm.init(options) : await MysqlOrm.init(options)
  await mikroOrm(orm, { name: type === 'postgres' ? 'flights' : 'hotels' })
  return bookings(orm.em, () => orm.close())
}

export function bookings(em: SqlEntityManager, close: () => Promise<void>): Bookings {
  return {
    // A fork for each piece of work, as for each request of a server.
    add: async (id, who) => {
      const fork = em.fork()
      fork.create(Booking, { id, who })
      await fork.flush() // a transaction of its own
    },
    addNested: (id, who, fail) =>
      em.fork().transactional(async (fork) => {
        fork.create(Booking, { id, who })
        await fork.flush()
        if (fail !== undefined) throw fail
      }),
    transaction: (work) => em.fork().transactional(work),
    who: async (id) => (await em.fork().findOne(Booking, { id }))?.who,
    close,
  }
}
