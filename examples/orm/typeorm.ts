import { typeorm } from 'concordat/typeorm'
import { DataSource, EntitySchema } from 'typeorm'
import type { Bookings } from './bookings.ts'

interface Booking {
  id: number
  who: string
}

export const Booking = new EntitySchema<Booking>({
  name: 'Booking',
  tableName: 'bookings',
  columns: { id: { type: Number, primary: true }, who: { type: String, length: 40 } },
})

/** Concordat takes the initialized DataSource. */
export async function open(type: 'postgres' | 'mysql' | 'mariadb', url: string): Promise<Bookings> {
  const source = await new DataSource({ type, url, entities: [Booking] }).initialize()
  typeorm(source, { name: type === 'postgres' ? 'flights' : 'hotels' })
  return bookings(source)
}

export function bookings(source: DataSource): Bookings {
  const repository = source.getRepository(Booking)
  return {
    // save() is a SELECT, and an INSERT in a transaction of its own.
    add: (id, who) => repository.save({ id, who }),
    addNested: (id, who, fail) =>
      source.transaction(async (manager) => {
        await manager.insert(Booking, { id, who })
        if (fail !== undefined) throw fail
      }),
    transaction: (work) => source.transaction(work),
    who: async (id) => (await repository.findOneBy({ id }))?.who,
    close: () => source.destroy(),
  }
}
