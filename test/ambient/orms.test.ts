// @module-tag slow
import { PrismaPg } from '@prisma/adapter-pg'
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import type { Bookings } from '../../examples/orm/bookings.ts'
import * as drizzle from '../../examples/orm/drizzle.ts'
import * as knex from '../../examples/orm/knex.ts'
import * as kysely from '../../examples/orm/kysely.ts'
import * as mikroOrm from '../../examples/orm/mikro-orm.ts'
import { PrismaClient } from '../../examples/orm/prisma/generated/client.ts'
import * as prisma from '../../examples/orm/prisma/prisma.ts'
import * as sequelize from '../../examples/orm/sequelize.ts'
import * as typeorm from '../../examples/orm/typeorm.ts'
import { bookingClient } from '../../lab/support/prisma-client.ts'
import type { ActiveTransaction } from '../../src/client/active-transaction.ts'
import { Concordat } from '../../src/client/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { protectPrisma } from '../../src/exports/prisma.ts'
import { outbox } from '../../src/workflows/messages/index.ts'
import { AmbientWorld } from './ambient.support.ts'
import { DRIVER_TRANSACTIONS, testHandles } from './handles.contract.ts'
import { createFailingTriggers, testOrmErrors } from './orm-errors.contract.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
  await world.createTable('bookings (id int PRIMARY KEY, who varchar(40) NOT NULL)')
  await createFailingTriggers(world)
})
afterAll(() => world?.close())

interface Case {
  readonly name: string
  readonly mariadb: boolean
  /** The code by which it tells a key that is taken, where it is not the database's. */
  readonly takenCode?: string
  open(): Bookings | Promise<Bookings>
}

/** Each example, over each kind of pool that it takes. */
const CASES: readonly Case[] = [
  { name: 'Kysely over pg', mariadb: false, open: () => kysely.overPostgres(world.pg().pool) },
  { name: 'Kysely over mysql2', mariadb: true, open: () => kysely.overMysql(world.callbacks().pool) },
  { name: 'Drizzle over pg', mariadb: false, open: () => drizzle.overPostgres(world.pg().pool) },
  { name: 'Drizzle over postgres.js', mariadb: false, open: () => drizzle.overPostgresJs(world.js().pool) },
  { name: 'Drizzle over mysql2', mariadb: true, open: () => drizzle.overMysql(world.promises().pool) },
  { name: 'Knex over pg', mariadb: false, open: () => knex.overPostgres(world.pg().pool) },
  { name: 'Knex over mysql2', mariadb: true, open: () => knex.overMysql(world.callbacks().pool) },
  { name: 'typeorm()', mariadb: false, open: () => typeorm.open('postgres', world.firstUrl) },
  { name: 'mikroOrm()', mariadb: false, open: () => mikroOrm.open('postgres', world.firstUrl) },
  { name: 'Sequelize over pg', mariadb: false, open: () => sequelize.overPostgres(world.firstUrl) },
  {
    name: 'Sequelize over mysql2',
    mariadb: true,
    open: () => sequelize.overMysql(world.eastUrl!.replace(/^\w+/, 'mysql')),
  },
  {
    name: 'Prisma over pg',
    mariadb: false,
    takenCode: 'P2002',
    open: () => prisma.overPostgres(world.pg().pool),
  },
  {
    name: 'Prisma over mysql2',
    mariadb: true,
    takenCode: 'P2002',
    open: () =>
      prisma.overMysql(world.promises().pool, (options) =>
        bookingClient('mysql', { ...options, transactionOptions: { maxWait: 600_000, timeout: 600_000 } }),
      ),
  },
]

const BREAK = new Error('the application changed its mind')
let last = 0

/** An id that no test had before, with room for nine more after it. */
function freshId(): number {
  last += 10
  return last
}

/** The examples keep their database to themselves. */
function databaseOf(orm: Bookings): Promise<Resource<unknown>> {
  return world.concordat.transaction(async (tx) => {
    const branchIn = vi.spyOn(tx as ActiveTransaction, 'branchIn')
    await orm.who(0)
    return branchIn.mock.calls[0]?.[0] as Resource<unknown>
  })
}

/** The codes of an error and of all its causes: ORMs wrap what a driver throws. */
function codes(thrown: unknown): readonly unknown[] {
  const { code, cause, driverError, original } = (thrown ?? {}) as Record<string, unknown>
  return thrown === undefined || thrown === null ? [] : [code, ...codes(cause ?? driverError ?? original)]
}

for (const { name, mariadb, takenCode = mariadb ? 'ER_DUP_ENTRY' : '23505', open } of CASES) {
  describe(name, { tags: mariadb ? ['mariadb'] : [] }, () => {
    let orm: Bookings
    let database: Resource<unknown>
    let other: ReturnType<AmbientWorld['pg']>
    beforeAll(async () => {
      orm = await open()
      database = await databaseOf(orm)
      other = world.second()
    })
    afterAll(() => orm?.close())
    afterEach(() => world.clear())

    describe('handles', () =>
      testHandles(() => ({ concordat: world.concordat, database, transaction: orm.transaction })))

    const otherAdds = (key: number) => other.database.query('INSERT INTO notes VALUES ($1)', [`orm ${key}`])
    const found = (...ids: number[]) => Promise.all(ids.map((one) => orm.who(one)))

    test('P1: its database can decide a transaction', async () => {
      await using concordat = new Concordat({ decideIn: database, resources: [other.database], create: true })
      const id = freshId()
      const txid = await concordat.transaction(async (tx) => {
        await orm.addNested(id, 'Ann')
        await otherAdds(id)
        return tx.txid
      })
      expect([await orm.who(id), await concordat.outcome(txid)]).toEqual(['Ann', 'committed'])
      expect((await other.database.query('SELECT * FROM notes')).rows.map(Object.values)).toEqual([[`orm ${id}`]])
    })

    test('P1: its writes commit and roll back together with another database; outside of a transaction they commit by themselves', async () => {
      const kept = freshId()
      const [undone, ordinary] = [kept + 1, kept + 2]
      await world.concordat.transaction(async () => {
        await orm.add(kept, 'ann')
        expect(await orm.who(kept)).toBe('ann')
        await otherAdds(kept)
      })
      const failed = world.concordat.transaction(async () => {
        await orm.add(undone, 'bob')
        await otherAdds(kept)
      })
      await expect(failed).rejects.toMatchObject({ code: '23505' })
      await orm.add(ordinary, 'cem')
      expect(await found(kept, undone, ordinary)).toEqual(['ann', undefined, 'cem'])
      expect(await world.notes('orm')).toEqual([`orm ${kept}`])
    })

    test('a transaction of its own is a savepoint, and many at a time take turns', async () => {
      const first = freshId()
      await world.concordat.transaction(async () => {
        await orm.add(first, 'before')
        await Promise.all([
          expect(orm.addNested(first + 1, 'undone', BREAK)).rejects.toThrow(BREAK.message),
          orm.addNested(first + 2, 'nested'),
          orm.add(first + 3, 'beside'),
          orm.add(first + 4, 'also'),
        ])
        await otherAdds(first)
      })
      const ids = [0, 1, 2, 3, 4].map((plus) => first + plus)
      expect(await found(...ids)).toEqual(['before', undefined, 'nested', 'beside', 'also'])
    })

    test("the database's error comes through it, and one that is caught around its transaction is undone with that", async () => {
      const taken = freshId()
      const kept = taken + 1
      await orm.add(taken, 'ann')
      const again = () => orm.addNested(taken, 'bob')
      const thrown = await world.concordat.transaction(again).catch((error: unknown) => error)
      expect(codes(thrown)).toContain(takenCode)
      await world.concordat.transaction(async () => {
        await orm.add(kept, 'cem')
        await again().catch(() => {})
        await orm.add(kept + 1, 'dan')
        await otherAdds(kept)
      })
      expect(await found(taken, kept, kept + 1)).toEqual(['ann', 'cem', 'dan'])
      expect(await world.notes('orm')).toEqual([`orm ${kept}`])
    })

    test('after the end of the transaction it is refused', async () => {
      const late = freshId()
      const gate = Promise.withResolvers<void>()
      let writing: Promise<unknown> | undefined
      await world.concordat.transaction(() => {
        writing = gate.promise.then(() => orm.add(late, 'late'))
        writing.catch(() => {})
      })
      gate.resolve()
      expect(codes(await writing?.catch((error: unknown) => error))).toContain('TXN_ENDED')
      expect(await orm.who(late)).toBeUndefined()
    })

    describe('errors', () => testOrmErrors(() => ({ concordat: world.concordat, orm, freshId })))
  })
}

/** The drivers' own transactions, without an ORM. */
for (const { name, mariadb, open } of DRIVER_TRANSACTIONS) {
  describe(name, { tags: mariadb ? ['mariadb'] : [] }, () => {
    let opened: ReturnType<typeof open>
    beforeAll(() => {
      opened = open(world)
    })
    testHandles(() => ({ concordat: world.concordat, ...opened }))
  })
}

test('an ORM itself, and a transaction in another database that has an outbox too, are refused as handles', async () => {
  const [{ database }, second] = [world.pg(), world.second().database]
  const events = outbox(world.concordat, { database, create: true, name: 'refusing' })
  const others = outbox(world.concordat, { database: second, create: true, name: 'refusing' })
  await using client = disposing(protectPrisma(new PrismaClient({ adapter: new PrismaPg(second.pool) })))
  const send = (transaction: object): Promise<unknown> => events.send({ topic: 'trips', value: 1 }, { transaction })
  await expect(send(client.prisma)).rejects.toThrow('a pool or an ORM itself')
  await expect(client.prisma.$transaction(send)).rejects.toThrow('one of another database')
  await expect(drizzle.overPostgres(world.second().pool).transaction(send)).rejects.toThrow('one of another database')
  expect([await events.list(), await others.list()]).toEqual([[], []])
})

function disposing(prisma: PrismaClient) {
  return { prisma, [Symbol.asyncDispose]: () => prisma.$disconnect() }
}
