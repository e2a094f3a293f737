import { ambientTransaction } from '../../../src/databases/sql/context/context.ts'
import type { Style } from '../program.ts'
import type { Client, Entity, Row, Untyped } from './client.ts'

type Insert = (row: Row, options: { readonly transaction: Untyped }) => Promise<unknown>

/** Sequelize in its own idioms, one for each style of call. */
export async function sequelize(instance: Untyped): Promise<Client> {
  const columns = { id: { type: 'INTEGER', primaryKey: true }, who: { type: 'TEXT' } }
  const Booking = instance.define('Booking', columns, { tableName: 'bookings', timestamps: false })
  // Guests have no table: they are only the source of an association and of a hook.
  const Guest = instance.define('Guest', { who: { type: 'TEXT', primaryKey: true } }, { timestamps: false })
  Guest.hasMany(Booking, { foreignKey: 'who', constraints: false })
  Guest.beforeUpdate((_: unknown, { row, transaction }: Untyped) => Booking.create(row, { transaction }))
  // Carts have no table either.
  const Cart = instance.define('Cart', { rows: { type: 'JSON' }, due: { type: 'DATE' } })
  const guestOf = ({ who }: Row): Untyped => Guest.build({ who }, { isNewRecord: false, raw: true })

  /** Instances whose save was rolled back. A later attempt or program saves them again, under its own id. */
  const unsaved: Untyped[] = []
  const saveAgain: Insert = async ({ id, who }, options) => {
    const booking = unsaved.pop() ?? Booking.build()
    booking.setDataValue('id', id)
    await booking.set({ who }).save(options)
    ambientTransaction()?.hooks?.afterRollback(() => unsaved.push(booking))
  }

  /** A write through an association, and a lazy read of it. */
  const associate: Insert = async (row, options) => {
    await guestOf(row).createBooking({ id: row.id }, options)
    // An error of the read says nothing about the write.
    const found = await guestOf(row)
      .getBookings({ ...options, where: { id: row.id } })
      .catch(() => undefined)
    if (found?.length === 0) throw new Error(`getBookings() does not see the write ${row.id} of its own caller`)
  }
  Booking.afterCreate((_: unknown, { transaction }: Untyped) =>
    transaction?.afterCommit(() => {
      if (ambientTransaction() !== undefined)
        throw new RangeError('a commit hook ran before the end of the transaction')
    }),
  )

  const newEntity = (): Entity => {
    const booking = Booking.build()
    return { set: (row) => booking.set(row), save: async () => booking.id && booking.save() }
  }

  const idioms: Partial<Record<Style, Insert>> = {
    text: (row, options) =>
      row.id % 3 === 0 && !options.transaction
        ? Booking.findOrCreate({ where: { id: row.id }, defaults: row })
        : Booking.bulkCreate([row], options),
    callback: (row, options) => guestOf(row).save({ ...options, row }),
    events: associate,
    prepared: saveAgain,
  }
  const clientOf = (transaction?: Untyped): Client => ({
    handle: transaction,
    root: instance,
    newEntity,
    findOrCreate: (row) => Booking.findCreateFind({ where: { id: row.id }, defaults: row, transaction }),
    newCart: () => Cart.build({ rows: [], due: new Date(0) }),
    insert: (row, style) => idioms[style]?.(row, { transaction }) ?? Booking.create(row, { transaction }),
    sql: (text) => instance.query(text, { transaction }),
    // Outside of Concordat's transactions, Sequelize 6 names its third level like the second. The program then sets a savepoint itself.
    transaction:
      transaction?.parent && ambientTransaction() === undefined
        ? undefined
        : (work) => instance.transaction({ transaction }, (inner: Untyped) => work(clientOf(inner))),
  })
  return clientOf()
}
