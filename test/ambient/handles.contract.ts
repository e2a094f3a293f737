import { beforeAll, describe, expect, test } from 'vitest'
import type { Concordat } from '../../src/client/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { type Inbox, inbox, type Outbox, outbox } from '../../src/workflows/messages/index.ts'
import { sagas } from '../../src/workflows/saga/index.ts'
import type { AmbientWorld } from './ambient.support.ts'

export interface OwnTransactions {
  readonly database: Resource<unknown>
  /** Commits unless `work` throws. */
  readonly transaction: (work: (trx: object) => Promise<unknown>) => Promise<unknown>
}

interface Connection {
  query(sql: string): Promise<unknown>
  release(): void
}

async function byHand(connection: Connection, work: (trx: object) => Promise<unknown>): Promise<void> {
  await connection.query('BEGIN')
  try {
    await work(connection)
    await connection.query('COMMIT')
  } catch (error) {
    await connection.query('ROLLBACK')
    throw error
  } finally {
    connection.release()
  }
}

export const DRIVER_TRANSACTIONS: readonly {
  readonly name: string
  readonly mariadb: boolean
  readonly open: (world: AmbientWorld) => OwnTransactions
}[] = [
  {
    name: 'a pg client',
    mariadb: false,
    open: (world) => {
      const { database } = world.pg()
      return { database, transaction: async (work) => byHand(await database.pool.connect(), work) }
    },
  },
  {
    name: 'sql.begin of postgres.js',
    mariadb: false,
    open: (world) => {
      const { database } = world.js()
      return { database, transaction: (work) => database.sql.begin(work) }
    },
  },
  {
    name: 'a mysql2 connection',
    mariadb: true,
    open: (world) => {
      const { database } = world.promises()
      return { database, transaction: async (work) => byHand(await database.pool.getConnection(), work) }
    },
  },
]

const BREAK = new Error('sold out')
const VALUE = { text: 'é 😀 \\ \' " ? $1' }
let lastId = 0

/** `send`, `once`, `begin` and `tell` in an ORM's or a driver's own transaction. */
export function testHandles(setting: () => OwnTransactions & { readonly concordat: Concordat }): void {
  describe('send, once, begin and tell', () => {
    let concordat: Concordat
    let transaction: OwnTransactions['transaction']
    let events: Outbox
    let billing: Inbox
    let all: ReturnType<typeof sagas>
    let trip: ReturnType<typeof define>
    const define = () => all.define('trip', async (_saga, _input: object) => {})
    beforeAll(() => {
      const { database } = setting()
      ;({ concordat, transaction } = setting())
      events = outbox(concordat, { database, name: 'shop', table: 'concordat_outbox', create: true })
      billing = inbox(concordat, { database, name: 'billing', create: true })
      all = sagas(concordat, { name: 'test', database, create: true })
      trip = define()
    })

    const newId = (): string => `é😀${++lastId}`
    const callAll = async (id: string, options?: { readonly transaction: object }): Promise<void> => {
      await events.send({ topic: id, key: id, value: VALUE }, options)
      expect(await billing.once(id, () => {}, options)).toBe(true)
      expect(await billing.once(id, () => {}, options)).toBe(false)
      expect(await trip.begin(id, VALUE, options)).toBe(true)
      expect(await trip.begin(id, VALUE, options)).toBe(false)
      expect(await trip.tell(id, 'paid', VALUE, options)).toBe(true)
    }
    const sent = async (topic: string): Promise<unknown[]> =>
      (await events.list({ limit: 1_000 })).filter((each) => each.topic === topic).map(({ body }) => JSON.parse(body))
    /** Whether the message, the id, the saga and the event are there. */
    const stored = async (id: string) => ({
      messages: await sent(id),
      isProcessed: !(await billing.once(id, () => {})),
      isBegun: !(await outside(() => trip.begin(id, VALUE))),
      isTold: !(await outside(() => trip.tell(id, 'paid', 'another answer'))),
    })
    const EVERYTHING = { messages: [VALUE], isProcessed: true, isBegun: true, isTold: true }
    const NOTHING = { messages: [], isProcessed: false, isBegun: false, isTold: false }
    const rolledBack = (work: (trx: object) => Promise<unknown>): Promise<void> =>
      expect(transaction((trx) => work(trx).then(() => Promise.reject(BREAK)))).rejects.toThrow(BREAK.message)

    test('commit and roll back with the transaction whose handle they get', async () => {
      const [kept, undone] = [newId(), newId()]
      await rolledBack((trx) => callAll(undone, { transaction: trx }))
      await transaction((trx) => callAll(kept, { transaction: trx }))
      expect(await stored(kept)).toEqual(EVERYTHING)
      expect(await stored(undone)).toEqual(NOTHING)
    })

    test('take part in a transaction that is nested in one of Concordat, with and without its handle', async () => {
      const ids = [newId(), newId(), newId(), newId()] as const
      await concordat.transaction(async () => {
        await transaction((trx) => callAll(ids[0], { transaction: trx }))
        await transaction(() => callAll(ids[1]))
        await rolledBack((trx) => callAll(ids[2], { transaction: trx }))
      })
      // Without the handle, the calls may belong to other code, which relies on them.
      await expect(concordat.transaction(() => rolledBack(() => callAll(ids[3])))).rejects.toThrow('nested transaction')
      expect(await Promise.all(ids.map(stored))).toEqual([EVERYTHING, EVERYTHING, NOTHING, NOTHING])
    })

    test('refuse the handle of a transaction that has ended', async () => {
      const id = newId()
      let handle = {}
      await transaction(async (trx) => {
        handle = trx
      })
      const late = events.send({ topic: id, value: 1 }, { transaction: handle })
      await expect(late).rejects.toMatchObject({ code: 'INVALID_OPTIONS', key: 'transaction' })
      expect(await sent(id)).toEqual([])
    })

    test('store nothing after the transaction was rolled back in the middle of the call', async () => {
      const id = newId()
      const [working, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      let late: Promise<unknown> | undefined
      await rolledBack(async (trx) => {
        const work = async (): Promise<void> => {
          working.resolve()
          await ended.promise
          await events.send({ topic: id, value: 1 })
        }
        late = billing.once(id, work, { transaction: trx }).catch((error: unknown) => error)
        await working.promise
      })
      ended.resolve()
      expect(await late).toMatchObject({ code: 'INVALID_OPTIONS' })
      expect(await stored(id)).toEqual(NOTHING)
    })

    test('the work of once inherits the handle, and failed work is undone although the transaction commits', async () => {
      const [failed, kept] = [newId(), newId()]
      const send = (topic: string): Promise<unknown> => events.send({ topic, value: VALUE })
      const both = () =>
        transaction((trx) =>
          Promise.allSettled([
            billing.once(failed, () => send(failed).then(() => Promise.reject(BREAK)), { transaction: trx }),
            billing.once(kept, () => send(kept), { transaction: trx }),
          ]),
        )
      await both()
      await concordat.transaction(both)
      expect(await stored(failed)).toEqual(NOTHING)
      expect(await stored(kept)).toMatchObject({ messages: [VALUE], isProcessed: true })
    })

    test("are refused without a handle in a transaction that is not Concordat's, unless they run in outside()", async () => {
      const [refused, kept] = [newId(), newId()]
      const send = (topic: string): Promise<unknown> => events.send({ topic, value: 1 })
      await expect(transaction(() => send(refused))).rejects.toThrow('outside(')
      await rolledBack(() => outside(() => send(kept)))
      expect([await sent(refused), await sent(kept)]).toEqual([[], [1]])
    })
  })
}
