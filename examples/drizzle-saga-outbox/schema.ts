import { integer, pgTable, text } from 'drizzle-orm/pg-core'

export const stock = pgTable('stock', {
  item: text().primaryKey(),
  available: integer().notNull(),
})

export const orders = pgTable('orders', {
  id: text().primaryKey(),
  item: text().notNull(),
  state: text().notNull(),
})
