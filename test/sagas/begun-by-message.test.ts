import { expect, test } from 'vitest'
import { useApplication } from '../../lab/support/saga/application.ts'
import { overPg } from '../../lab/support/saga/ledgers.ts'
import { inbox } from '../../src/workflows/messages/index.ts'

const application = useApplication(async (servers) => overPg((await servers.startPostgres()).url(), 'orders'))

test('a saga that a message begins exists exactly if the message is noted, however often it arrives', async () => {
  const trips = application.start()
  const trip = trips.define('trip', () => 'booked')
  await trips.start()
  const orders = inbox(application.concordat, { database: application.ledger.resource, name: 'orders', create: true })
  const failing = orders.once('order-1', async () => {
    await trip.begin('first delivery', {})
    throw new Error('the consumer failed')
  })
  await expect(failing).rejects.toThrow('the consumer failed')
  for (const id of ['second delivery', 'third delivery']) await orders.once('order-1', () => trip.begin(id, {}))
  await expect.poll(() => trips.list()).toMatchObject([{ id: 'second delivery', state: 'done' }])
})
