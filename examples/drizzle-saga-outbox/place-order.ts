import { setTimeout as sleep } from 'node:timers/promises'
import { Refused } from 'concordat/saga'
import { and, eq, gt, sql } from 'drizzle-orm'
import { db, events, workflows } from './db.ts'
import { orders, stock } from './schema.ts'

export interface Order {
  item: string
  card: string
}

export const placeOrder = workflows.define('place-order', async (saga, order: Order) => {
  await saga.step('reserve', () => reserve(saga.id, order.item), {
    compensate: () => release(saga.id, order.item),
  })
  const receipt = await saga.call('charge', ({ key }) => charge(order.card, key), {
    compensate: (_receipt, { key }) => refund(key),
  })
  await saga.step('confirm', () => setState(saga.id, 'confirmed'))
  return receipt
})

async function reserve(id: string, item: string) {
  const reserved = await db
    .update(stock)
    .set({ available: sql`${stock.available} - 1` })
    .where(and(eq(stock.item, item), gt(stock.available, 0)))
    .returning()
  if (reserved.length === 0) throw new Refused(`${item} is sold out`)
  await db.insert(orders).values({ id, item, state: 'reserved' })
  await events.send({ topic: 'orders', key: id, value: { id, state: 'reserved' } })
}

async function release(id: string, item: string) {
  await db
    .update(stock)
    .set({ available: sql`${stock.available} + 1` })
    .where(eq(stock.item, item))
  await setState(id, 'cancelled')
}

async function setState(id: string, state: string) {
  await db.update(orders).set({ state }).where(eq(orders.id, id))
  await events.send({ topic: 'orders', key: id, value: { id, state } })
}

// Replace these two with calls to your payment provider, and send it `key` as the idempotency key.
async function charge(card: string, key: string) {
  console.log(`charging with the key ${key}`)
  await sleep(3_000)
  if (card === 'declined') throw new Refused('the card was declined')
  return `receipt for ${key}`
}

async function refund(key: string) {
  console.log(`refunding ${key}, if it was charged`)
}
