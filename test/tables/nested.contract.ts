import { describe, expect, onTestFinished, test } from 'vitest'
import { TXIDS } from '../../lab/support/base/txids.ts'
import { joinedCall } from '../../lab/support/joined-call.ts'
import { Concordat } from '../../src/client/index.ts'
import { inbox, outbox } from '../../src/workflows/messages/index.ts'
import { sagas } from '../../src/workflows/saga/index.ts'
import type { Driver, TableServers } from './servers.support.ts'

const BREAK = new Error('sold out')
const MESSAGE = { topic: 'orders', key: 'ann', value: 1 }
const ignore = (): void => {}

/** `send`, `once`, `begin` and `tell` at the same time as a savepoint. */
export function testNested(servers: TableServers, driver: Driver): void {
  describe('beside a savepoint', () => {
    const open = async () => {
      const pool = (await servers.schema(driver)).pool()
      const { database } = pool
      const concordat = new Concordat({ decideIn: database })
      const events = outbox(concordat, { database, name: 'shop', create: true })
      const billing = inbox(concordat, { database, name: 'billing', create: true })
      onTestFinished(() => events.close().then(() => concordat.close()))
      await Promise.all([events.list(), billing.deleteBefore(new Date(0))])
      const count = async (table: string) => (await pool.query(`SELECT 1 FROM concordat_${table}`)).length
      /** Starts `beside` while a `once` is working, and then lets that fail. */
      const failOnce = async (transaction: object, beside: () => Promise<unknown>, pause: () => Promise<unknown>) => {
        const working = Promise.withResolvers<void>()
        const work = async (): Promise<never> => {
          working.resolve()
          for (let turn = 0; turn < 8; turn++) await pause()
          throw BREAK
        }
        await Promise.all([billing.once('1', work, { transaction }).catch(ignore), working.promise.then(beside)])
      }
      return { pool, concordat, events, billing, count, failOnce }
    }

    test('P10: calls beside a nested rollback are stored if and only if the transaction commits', async () => {
      const { pool, concordat, events, billing, count } = await open()
      const trips = sagas(concordat, { name: 'test', database: pool.database, create: true })
      const trip = trips.define('trip', (_saga, _input: number) => {})
      await trips.open()
      const calls: Record<string, (id: string) => Promise<unknown>> = {
        shop_outbox: () => events.send(MESSAGE),
        inbox: (id) => billing.once(id, ignore),
        saga: (id) => trip.begin(id, 1),
        saga_event: (id) => trip.tell(id, 'paid'),
      }
      // The call starts before the nested transaction (-1), or this many statements before its end.
      for (const overlap of [-1, 0, 1, 6]) {
        for (const [table, call] of Object.entries(calls)) {
          const before = await count(table)
          const work = concordat.transaction(async () => {
            const start = (): Promise<unknown> => call(String(overlap)).catch(ignore)
            let running = overlap < 0 ? start() : undefined
            const nested = pool.transaction(async (_, query) => {
              running ??= start()
              for (let turn = 0; turn < overlap; turn++) await query('SELECT 1')
              throw BREAK
            })
            await nested.catch(() => running)
          })
          const isCommitted = await work.then(
            () => true,
            () => false,
          )
          expect([table, overlap, (await count(table)) - before]).toEqual([table, overlap, Number(isCommitted)])
          expect(isCommitted).toBe(true)
        }
      }
    })

    test('P10: the rollback of once keeps a concurrent send, and aborts if it undoes a statement', async () => {
      const { pool, concordat, events, count, failOnce } = await open()
      const besideSend = () =>
        pool.transaction((transaction, query) =>
          failOnce(
            transaction,
            () => events.send(MESSAGE, { transaction }),
            () => query('SELECT 1'),
          ),
        )
      await besideSend()
      await concordat.transaction(besideSend)
      expect([await count('shop_outbox'), await count('inbox')]).toEqual([2, 0])

      const write = 'DELETE FROM concordat_shop_outbox'
      const nested = concordat.transaction(() =>
        pool.transaction((transaction, query) =>
          failOnce(
            transaction,
            () => query(write),
            () => query('SELECT 1'),
          ),
        ),
      )
      await expect(nested).rejects.toThrow('also undid')
      const enlisted = concordat.transaction(async (tx) =>
        failOnce(
          (await tx.enlist(pool.database)) as object,
          () => pool.query(write),
          () => pool.query('SELECT 1'),
        ),
      )
      await expect(enlisted).rejects.toThrow('also undid')
    })

    test('a joined service records its txid through the handle', async () => {
      const { pool, events, count } = await open()
      const trip = sagas(servers.concordat, { name: 'test', database: pool.database, create: true }).define(
        'trip',
        ignore,
      )
      const joined = joinedCall(TXIDS[1]!, [pool.database])
      const marks = await joined.call(async () => {
        await pool.transaction(async (transaction) => {
          await events.send({ topic: 'orders', value: 1 }, { transaction })
          await trip.begin('1', 1, { transaction })
        })
        return [await count('shop_outbox_key'), await count('saga_event')]
      })
      // The saga also has the note with the random part of its keys.
      expect(marks).toEqual([1, 2])
    })

    test('P10: a call that outlasts the commit of its nested transaction aborts the transaction', async () => {
      const { pool, concordat, billing, count } = await open()
      const [working, committed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      const work = concordat.transaction(async () => {
        let running: Promise<unknown> | undefined
        await pool.transaction(async (transaction) => {
          const fail = (): Promise<never> => {
            working.resolve()
            return committed.promise.then(() => Promise.reject(BREAK))
          }
          running = billing.once('1', fail, { transaction }).catch(ignore)
          await working.promise
        })
        committed.resolve()
        await running
      })
      await expect(work).rejects.toThrow()
      expect(await count('inbox')).toBe(0)
    })
  })
}
