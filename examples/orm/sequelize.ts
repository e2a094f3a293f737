import { mysql } from 'concordat/mysql'
import { postgres } from 'concordat/postgres'
import { DataTypes, type Model, Sequelize } from 'sequelize'
import type { Bookings } from './bookings.ts'

interface Booking {
  id: number
  who: string
}

/** Sequelize has a pool of its own, so Concordat takes the whole instance. */
export function overPostgres(url: string): Bookings {
  const sequelize = new Sequelize(url, { logging: false })
  postgres(sequelize, { name: 'flights' })
  return bookings(sequelize)
}

/** The URL begins with `mysql://` for MariaDB too: that dialect uses mysql2. */
export function overMysql(url: string): Bookings {
  const sequelize = new Sequelize(url, { logging: false })
  mysql(sequelize, { name: 'hotels' })
  return bookings(sequelize)
}

function bookings(sequelize: Sequelize): Bookings {
  const Booking = sequelize.define<Model<Booking> & Booking>(
    'Booking',
    { id: { type: DataTypes.INTEGER, primaryKey: true }, who: DataTypes.STRING(40) },
    { tableName: 'bookings', timestamps: false },
  )
  return {
    add: (id, who) => Booking.create({ id, who }),
    addNested: (id, who, fail) =>
      sequelize.transaction(async (transaction) => {
        await Booking.create({ id, who }, { transaction })
        if (fail !== undefined) throw fail
      }),
    transaction: (work) => sequelize.transaction(work),
    who: async (id) => (await Booking.findByPk(id))?.who,
    close: () => sequelize.close(),
  }
}
