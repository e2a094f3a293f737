import { AsyncResource } from 'node:async_hooks'
import type { Pool } from 'pg'
import { describe, expect, onTestFinished, test } from 'vitest'
import { silentLogger } from '../../src/base/index.ts'
import { Concordat } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { inbox, type OutboxOptions, outbox } from '../../src/workflows/messages/index.ts'
import { sagas } from '../../src/workflows/saga/index.ts'
import { testFolder } from '../support/fixtures.support.ts'
import type { TableServers } from './servers.support.ts'

const UNSAFE = { code: 'UNSAFE_CALL' }
const MESSAGE = { topic: 'orders', value: 1 }

/** The refusals that are the same for every driver. */
export function testRefusals(servers: TableServers): void {
  const open = async () => {
    const pool = (await servers.schema('pg')).pool()
    const { database } = pool
    const concordat = closing(await Concordat.embedded({ data: testFolder(), resources: [database] }))
    const trips = closing(sagas(concordat, { name: 'test', database, create: true, logger: silentLogger }))
    const outboxWith = (options: Partial<OutboxOptions> = {}, client = concordat) =>
      closing(outbox(client, { database, name: 'shop', create: true, ...options }))
    return { pool, database, concordat, trips, outboxWith }
  }

  describe('Concordat', () => {
    test('refuses a call without a transaction, a handle or outside(), whatever else is open', async () => {
      const { pool, trips, outboxWith } = await open()
      const [events, trip] = [outboxWith(), trips.define('trip', (_saga, _input: number) => {})]
      const calls: readonly (() => Promise<unknown>)[] = [
        () => events.send(MESSAGE),
        () => trip.begin('1', 1),
        () => trip.tell('1', 'paid'),
      ]
      for (const call of calls) {
        await expect(pool.transaction(call)).rejects.toMatchObject(UNSAFE)
        await expect(call()).rejects.toMatchObject(UNSAFE)
        await pool.transaction(async () => expect(await outside(call)).toBeTruthy())
      }
      await pool.transaction((transaction) => events.send(MESSAGE, { transaction }))
      expect(await events.list()).toHaveLength(2)
    })

    test('P10: refuses the methods that cannot join a transaction, also after that has failed', async () => {
      const { concordat, database, trips, outboxWith } = await open()
      const events = outboxWith()
      const id = await outside(() => events.send(MESSAGE))
      const trip = trips.define('trip', (_saga, input: number) => input)
      await trips.start()
      const author = { by: 'operator', reason: 'done by hand' }
      const calls: readonly (() => Promise<unknown>)[] = [
        () => trip.run('1', 1),
        () => trip.cancel('1', 'too late'),
        () => trip.retry('1'),
        () => trip.skip('1', 'seat', author),
        () => trip.answer('1', 'seat', 1, author),
        () => trips.deleteEnded(new Date()),
        () => events.setAside(id),
        () => events.putBack(id),
        () => events.delete(id),
        () => inbox(concordat, { database, name: 'billing', create: true }).deleteBefore(new Date()),
      ]
      for (const call of calls) {
        let late = call
        const work = () => {
          late = AsyncResource.bind(call)
          return call().catch(() => {})
        }
        await expect(concordat.transaction(work)).rejects.toMatchObject(UNSAFE)
        await expect(late()).rejects.toMatchObject(UNSAFE)
      }
      expect(await events.list()).toHaveLength(1)
      expect(await concordat.transaction(() => outside(() => trip.run('1', 2)))).toBe(2)
      await concordat.transaction(async (tx) => tx.afterCommit(() => trip.run('2', 2)))
      expect(await outside(() => trip.begin('2', 2))).toBe(false)
    })

    test("does not count a saga's call as outside()", async () => {
      const { pool, trips, outboxWith } = await open()
      const events = outboxWith()
      const send = () => pool.transaction(() => events.send(MESSAGE)).catch(({ code }) => ({ code }))
      const trip = trips.define('trip', (saga, _input: number) => saga.call('send', send))
      await trips.start()
      expect(await trip.run('1', 1)).toEqual(UNSAFE)
    })

    test('runs a lone once() in a transaction of its own', async () => {
      const { concordat, database, outboxWith } = await open()
      const [events, billing] = [outboxWith(), inbox(concordat, { database, name: 'billing', create: true })]
      const send = () => events.send(MESSAGE)
      await expect(billing.once('1', () => send().then(() => Promise.reject(new Error('no'))))).rejects.toThrow('no')
      expect([await billing.once('1', send), await billing.once('1', send)]).toEqual([true, false])
      expect(await events.list()).toHaveLength(1)
    })

    test('refuses an outbox without a name', async () => {
      const { concordat, database } = await open()
      expect(() => outbox(concordat, { database } as never)).toThrow(expect.objectContaining(UNSAFE))
    })

    test('holds back messages of another log and of release 0.3.0 until waitFor is set', async () => {
      const { pool, concordat, outboxWith } = await open()
      const hotels = postgres((await servers.schema('pg')).pool().raw as Pool, { name: 'hotels' })
      const sendWith = (client: Concordat, topic: string): Promise<unknown> => {
        const events = outboxWith({}, client)
        return client.transaction(() => hotels.query('SELECT 1').then(() => events.send({ topic, value: 1 })))
      }
      await sendWith(servers.concordat, 'foreign')
      await pool.query("INSERT INTO concordat_shop_outbox (id, topic, body, headers) VALUES ('1', 'legacy', '1', '{}')")
      await sendWith(concordat, 'own')

      const [published, warnings]: [string[], object[]] = [[], []]
      const publish: OutboxOptions['publish'] = async (batch) => void published.push(...batch.map(({ topic }) => topic))
      const lacking = outboxWith({ publish, logger: { ...silentLogger, warn: (fields) => void warnings.push(fields) } })
      await lacking.start()
      await expect.poll(() => [published, warnings]).toMatchObject([['own'], [{ err: UNSAFE }]])
      await lacking.close()
      await outboxWith({ publish, waitFor: [hotels] }).start()
      await expect.poll(() => published.toSorted()).toEqual(['foreign', 'legacy', 'own'])
    })
  })
}

function closing<T extends { close(): Promise<unknown> }>(opened: T): T {
  onTestFinished(async () => void (await opened.close()))
  return opened
}
