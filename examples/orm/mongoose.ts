import { Concordat } from 'concordat'
import { mongooseDatabase } from 'concordat/mongoose'
import { postgres } from 'concordat/postgres'
import mongoose from 'mongoose'
import type { Pool } from 'pg'

/** Orders in MongoDB, and their charges in PostgreSQL: a table `charges (guest text, cents int check (cents > 0))`. */
export async function openShop(mongodbUrl: string, pool: Pool) {
  const connection = await mongoose.createConnection(mongodbUrl, { monitorCommands: true }).asPromise()
  const Order = connection.model('Order', new mongoose.Schema({ guest: String, state: String }))
  // A transaction can't use a collection while Mongoose creates it or its indexes.
  await Order.init()

  const orders = mongooseDatabase(connection, { name: 'orders' })
  const payments = postgres(pool, { name: 'payments' })
  const concordat = new Concordat({ decideIn: orders, resources: [payments], create: true })

  return {
    Order,

    place: (guest: string, cents: number) =>
      concordat.transaction({ attempts: 3 }, async () => {
        const order = await Order.create({ guest, state: 'new' })
        await payments.query('insert into charges (guest, cents) values ($1, $2)', [guest, cents])
        order.state = 'paid'
        return order.save()
      }),

    /** Works in the surrounding transaction, if there is one. */
    count: (guest: string) => Order.countDocuments({ guest }),

    async close() {
      await concordat.close()
      await connection.close()
    },
  }
}
