// @module-tag slow
import { expect, test } from 'vitest'
import type { FailpointName } from '../../src/base/index.ts'
import { OutcomeUnknownError } from '../../src/client/index.ts'
import { Orders } from '../crash-points/orders.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { until } from '../support/waiting.support.ts'
import { application, BookingService, type Instance } from './booking.support.ts'

/** A transaction in two services. */
class Trip {
  readonly services: readonly BookingService[]
  readonly #fleet: Fleet
  txid = ''

  constructor(fleet: Fleet) {
    this.#fleet = fleet
    this.services = ['payments', 'hotels'].map((name) => new BookingService(fleet, name))
  }

  /** One instance of each. */
  start(): Promise<readonly Instance[]> {
    return Promise.all(this.services.map((service) => service.start('one')))
  }

  /** @returns when the client has heard the outcome */
  async book(instances: readonly Instance[], timeoutMs = 30_000): Promise<void> {
    await application(this.#fleet).transaction({ timeoutMs }, async (tx) => {
      this.txid = tx.txid
      for (const instance of instances) await instance.book(tx, 'seat')
    })
  }

  /** How many of the services have booked, when neither waits any more. */
  async booked(): Promise<number> {
    await until('nothing is set aside', () => this.services.every(({ aside }) => aside.length === 0))
    return this.services.flatMap(({ booked }) => booked).length
  }
}

/** A fleet whose leader kills itself when it comes to this point. */
async function fleetWithTrap(point: FailpointName): Promise<{ readonly fleet: Fleet; readonly orders: Orders }> {
  const folder = testFolder()
  const orders = new Orders(folder)
  const fleet = await Fleet.start({ env: orders.environmentOf('coordinator') })
  orders.give('coordinator', point)
  return { fleet, orders }
}

test('kill -9 of the leader before any record: the client repeats its request, and the next leader commits it', async () => {
  const { fleet, orders } = await fleetWithTrap('coordinator.request.received')
  const trip = new Trip(fleet)
  await trip.book(await trip.start())
  expect(orders.taken('coordinator')).toMatchObject({ txid: trip.txid })
  await until('the leader is gone', () => fleet.running.length === 2)
  expect(await trip.booked()).toBe(2)
  expect(await fleet.outcome(trip.txid)).toMatchObject({ kind: 'committed' })
})

test.each([
  ['before it told a participant', 'coordinator.decision.before-send'],
  ['when it had told one', 'coordinator.decision.sent'],
] as const)('kill -9 of the leader that has decided, %s: the next one tells the decision', async (_when, point) => {
  const { fleet, orders } = await fleetWithTrap(point)
  const trip = new Trip(fleet)
  await trip.book(await trip.start())
  expect(orders.taken('coordinator')).toMatchObject({ txid: trip.txid })
  await until('the leader is gone', () => fleet.running.length === 2)
  expect(await trip.booked()).toBe(2)
})

test('P8: with a majority of the coordinators lost, branches stay in doubt and their client hears so; they end when one is back', async () => {
  const { fleet, orders } = await fleetWithTrap('coordinator.commit.before-propose')
  const trip = new Trip(fleet)
  const instances = await trip.start()
  const { node: leader } = await fleet.leader()
  await fleet.kill(fleet.ids.find((id) => id !== leader)!)
  // All votes are in when the leader dies, and the one that is left decides nothing.
  const heard = await trip.book(instances, 5_000).catch((error: unknown) => error)
  expect(heard).toBeInstanceOf(OutcomeUnknownError)
  expect(orders.taken('coordinator')).toMatchObject({ txid: trip.txid })
  const open = await Promise.all(instances.map((instance) => instance.open()))
  expect(open.flat().map(({ state }) => state)).toEqual(['inDoubt', 'inDoubt'])
  expect((await fleet.operator('outcome', trip.txid, '--timeout', '1000')).code).toBe(3)

  // Another coordinator may have led by then.
  fleet.start(fleet.ids.find((id) => fleet.pidOf(id) === orders.taken('coordinator')?.pid)!)
  const booked = await trip.booked()
  expect([0, 2]).toContain(booked)
  expect(await fleet.outcome(trip.txid)).toMatchObject({ kind: booked === 2 ? 'committed' : 'aborted' })
})
