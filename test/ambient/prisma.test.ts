// @module-tag slow
import { PrismaMariaDb } from '@prisma/adapter-mariadb'
import { PrismaPg } from '@prisma/adapter-pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { prismaClass } from '../../lab/support/prisma-client.ts'
import { afterCommit, Concordat, runNested } from '../../src/client/index.ts'
import { outside, type Resource } from '../../src/databases/sql/index.ts'
import { mariadbPool, protectPrisma } from '../../src/exports/prisma.ts'
import { outbox } from '../../src/workflows/messages/index.ts'
import { AmbientWorld } from './ambient.support.ts'

const MODELS = `model Trip {\n id Int @id\n legs Leg[]\n @@map("trips")\n}
  model Leg {\n id Int @id\n tripid Int\n trip Trip @relation(fields: [tripid], references: [id])\n @@map("legs")\n}`
const PATIENT = { maxWait: 600_000, timeout: 600_000 }
const CLASSES = { postgres: prismaClass('postgresql', MODELS), mariadb: prismaClass('mysql', MODELS) }
const BREAK = new Error('the application changed its mind')

type Client = InstanceType<typeof CLASSES.postgres>
interface Query {
  readonly args: object
  readonly query: (args: object) => Promise<unknown>
}

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
  await world.createTable('trips (id int PRIMARY KEY)')
  await world.createTable('legs (id int PRIMARY KEY, tripid int NOT NULL)')
})
afterAll(() => world?.close())

let lastId = 0
const freshIds = (count: number): number[] => Array.from({ length: count }, () => ++lastId)

/** A function whose `size` callers continue in the same tick, in the order of their places. */
function meeting(size: number): (place: number) => Promise<void> {
  const gates = Array.from({ length: size }, () => Promise.withResolvers<void>())
  let arrived = 0
  return (place) => {
    if (++arrived === size) queueMicrotask(() => gates.map((gate) => gate.resolve()))
    return gates[place]!.promise
  }
}

function decidingIn(database: Resource<unknown>): Concordat {
  const concordat = new Concordat({ decideIn: database, resources: [], create: true })
  onTestFinished(() => concordat.close())
  return concordat
}

function disconnecting(client: Client): Client {
  onTestFinished(() => client.$disconnect())
  return client
}

for (const kind of ['postgres', 'mariadb'] as const) {
  describe(`a protected client on ${kind}`, { tags: kind === 'postgres' ? [] : [kind] }, () => {
    const open = () => {
      const { database } = kind === 'postgres' ? world.pg(6) : world.callbacks()
      const adapter =
        kind === 'postgres' ? new PrismaPg(database.pool as never) : new PrismaMariaDb(mariadbPool(database))
      const bare = disconnecting(new CLASSES[kind]({ adapter, transactionOptions: PATIENT }))
      return { bare, adapter, concordat: decidingIn(database), database }
    }
    const existing = async (prisma: Client, ids: readonly number[]): Promise<number[]> =>
      (await prisma.trip.findMany({ where: { id: { in: ids } }, orderBy: { id: 'asc' } })).map(
        ({ id }: { id: number }) => id,
      )

    /** Prisma's recipe for row-level security wraps each query in a batch. */
    const withTenant = (prisma: Client): Client =>
      prisma.$extends({
        query: {
          $allModels: {
            $allOperations: async ({ args, query }: Query) => {
              const first =
                kind === 'postgres'
                  ? prisma.$executeRaw`select set_config('app.tenant', 'a', true)`
                  : prisma.$queryRaw`select 1`
              return (await prisma.$transaction([first, query(args)]))[1]
            },
          },
        },
      })

    test('P10: the batches of one tick run in the transactions of their own callers, or in none, also at the first connect', async () => {
      const { bare, concordat } = open()
      const before = withTenant(bare)
      const prisma = protectPrisma(protectPrisma(bare.$extends({})))
      const writes = [
        (id: number) => prisma.$transaction([prisma.trip.create({ data: { id } })]),
        (id: number) =>
          prisma.$transaction([prisma.$executeRaw`insert into trips values (${id})`, prisma.trip.count()]),
        (id: number) => before.trip.create({ data: { id, legs: { create: [{ id }] } } }),
        (id: number) => withTenant(bare).trip.create({ data: { id } }),
      ]
      for (const [turn, write] of writes.entries()) {
        const ids = freshIds(4)
        const meet = meeting(4)
        // Each kind of caller is the first of the tick once.
        const book = (index: number) => meet((index + turn) % 4).then(() => write(ids[index]!))
        const fail = () => Promise.reject(BREAK)
        await Promise.all([
          expect(concordat.transaction(() => book(0).then(fail))).rejects.toBe(BREAK),
          concordat.transaction(() => book(1)),
          book(2),
          expect(concordat.transaction(() => outside(() => book(3)).then(fail))).rejects.toBe(BREAK),
        ])
        expect(await existing(bare, ids)).toEqual(ids.slice(1))
      }
    })

    test('P10: the client of an interactive transaction is refused in another transaction, also in a tick of its owner', async () => {
      const { bare, concordat } = open()
      const prisma = protectPrisma(bare)
      const ids = freshIds(2)
      const [meet, shared] = [meeting(2), Promise.withResolvers<{ trx: Client }>()]
      const write = (trx: Client, place: number) =>
        meet(place).then(() => trx.trip.create({ data: { id: ids[place] } }))
      const other = concordat.transaction(() => shared.promise.then(({ trx }) => write(trx, 0)))
      const own = (trx: Client) => {
        shared.resolve({ trx })
        return Promise.all([write(trx, 1), expect(other).rejects.toThrow('another transaction')])
      }
      await concordat.transaction(() => prisma.$transaction(own))
      expect(await existing(prisma, ids)).toEqual([ids[1]])
    })

    test('P10: a write is not skipped because a parallel query found no record', async () => {
      const { bare, concordat } = open()
      const prisma = protectPrisma(bare)
      const [missing, ...ids] = freshIds(3)
      const work = async (transaction: Client): Promise<void> => {
        const deleting = transaction.trip.delete({ where: { id: missing } })
        const creating = ids.map((id) => transaction.trip.create({ data: { id } }))
        const results = await Promise.allSettled([deleting, ...creating])
        expect(results).toMatchObject([{ reason: { code: 'P2025' } }, ...ids.map((id) => ({ value: { id } }))])
      }
      await concordat.transaction(() => prisma.$transaction(work))
      expect(await existing(bare, ids)).toEqual(ids)
    })

    test('outside of a transaction, the write that Prisma skips fails', async () => {
      const prisma = protectPrisma(open().bare)
      const [missing, id] = freshIds(2)
      const work = ({ trip }: Client) =>
        Promise.allSettled([trip.delete({ where: { id: missing } }), trip.create({ data: { id } })])
      expect(await prisma.$transaction(work)).toMatchObject([{ status: 'rejected' }, { status: 'rejected' }])
    })

    test('findUnique() and the fluent API see the writes of their own transaction only, and are still merged within it', async () => {
      const { bare, concordat } = open()
      const prisma = protectPrisma(bare)
      const ids = freshIds(2)
      const [written, read] = [meeting(3), meeting(3)]
      const look = async (place: number) => {
        await written(place)
        const trips = ids.map((id) => prisma.trip.findUnique({ where: { id } }))
        const legs = ids.map((id) => prisma.trip.findUnique({ where: { id } }).legs())
        const found = await Promise.all([...trips, ...legs])
        await read(place)
        return found.map((each) => each !== null)
      }
      const book = (place: number) =>
        concordat.transaction(async () => {
          await prisma.trip.create({ data: { id: ids[place], legs: { create: [{ id: ids[place] }] } } })
          return look(place)
        })
      const batches = vi.spyOn(bare._engine, 'requestBatch')
      expect(await Promise.all([book(0), book(1), look(2)])).toEqual([
        [true, false, true, false],
        [false, true, false, true],
        [false, false, false, false],
      ])
      expect(batches).toHaveBeenCalledTimes(6)
    })

    test('nested interactive transactions are savepoints, and take their messages and hooks with them', async () => {
      const { bare, concordat, database } = open()
      const prisma = protectPrisma(bare)
      const events = outbox(concordat, { database, name: 'trips', create: true })
      onTestFinished(() => events.close())
      await events.list()
      const ids = freshIds(3)
      const committed: number[] = []
      await concordat.transaction(async (tx) => {
        const book = async (trx: Client, id: number): Promise<void> => {
          await trx.trip.create({ data: { id } })
          await events.send({ topic: `é${id}`, value: id }, { transaction: trx })
          tx.afterCommit(() => committed.push(id))
        }
        await prisma.$transaction(async (trx: Client) => {
          await book(trx, ids[0]!)
          await expect(
            trx.$transaction((inner: Client) => book(inner, ids[1]!).then(() => Promise.reject(BREAK))),
          ).rejects.toBe(BREAK)
          await trx.$transaction((inner: Client) => book(inner, ids[2]!))
        })
      })
      const kept = [ids[0], ids[2]]
      expect([await existing(prisma, ids), committed]).toEqual([kept, kept])
      expect((await events.list()).map(({ topic }) => topic).sort()).toEqual(kept.map((id) => `é${id}`).sort())
    })

    test('P10: the client of a failed inner transaction cannot write, nor can one within it, but all others can', async () => {
      const { bare, concordat } = open()
      const prisma = protectPrisma(bare)
      const ids = freshIds(4)
      const work = async (trx: Client): Promise<void> => {
        const clients = [trx]
        const keep = async (client: Client) => clients.push(client)
        await trx.$transaction(keep)
        const failing = trx.$transaction(async (inner: Client) => {
          await keep(inner)
          await inner.$transaction(keep)
          throw BREAK
        })
        await expect(failing).rejects.toBe(BREAK)
        const writes = clients.map((client, index) => client.trip.create({ data: { id: ids[index] } }))
        const [done, refused] = [{ status: 'fulfilled' }, { reason: { code: 'P2028' } }]
        expect(await Promise.allSettled(writes)).toMatchObject([done, done, refused, refused])
      }
      await concordat.transaction(() => prisma.$transaction(work))
      expect(await existing(prisma, ids)).toEqual(ids.slice(0, 2))
    })

    test('P10: the writes that are running when an inner transaction fails leave no part of themselves', async () => {
      const { bare, concordat } = open()
      const prisma = protectPrisma(bare)
      const ids = freshIds(2)
      const work = async (trx: Client): Promise<void> => {
        let writing: Promise<unknown> | undefined
        const failing = trx.$transaction(async (inner: Client) => {
          writing = Promise.allSettled(ids.map((id) => inner.trip.create({ data: { id, legs: { create: [{ id }] } } })))
          // This query is not in the batch of the writes, so it ends between their statements.
          await inner.trip.findUnique({ where: { id: 0 } })
          throw BREAK
        })
        await expect(failing).rejects.toBe(BREAK)
        await writing
      }
      await concordat.transaction(() => prisma.$transaction(work))
      expect([await existing(prisma, ids), await prisma.leg.count({ where: { id: { in: ids } } })]).toEqual([[], 0])
    })

    test('many parallel nested writes do not look like a listener leak', async () => {
      const { bare, concordat } = open()
      const prisma = protectPrisma(bare)
      using warn = vi.spyOn(process, 'emitWarning')
      const create = (id: number) => prisma.trip.create({ data: { id, legs: { create: [{ id }] } } })
      await concordat.transaction(() => Promise.all(freshIds(40).map(create)))
      expect(warn.mock.calls.join()).not.toContain('MaxListeners')
    })

    test('a nested method that fails takes its batches, transactions and hooks with it', async () => {
      const { bare, concordat } = open()
      const prisma = protectPrisma(bare)
      const ids = freshIds(6)
      const committed: number[] = []
      const book = async (id: number): Promise<void> => {
        await prisma.$transaction([prisma.trip.create({ data: { id, legs: { create: [{ id }] } } })])
        await prisma.$transaction((trx: Client) => trx.trip.create({ data: { id: id + 1 } }))
        afterCommit(() => committed.push(id))
      }
      await concordat.transaction(async () => {
        await book(ids[0]!)
        const failing = runNested(() => book(ids[2]!).then(() => prisma.trip.create({ data: { id: ids[0] } })))
        await Promise.all([expect(failing).rejects.toMatchObject({ code: 'P2002' }), runNested(() => book(ids[4]!))])
        expect(await prisma.trip.findUnique({ where: { id: ids[2] } })).toBeNull()
      })
      expect([await existing(prisma, ids), committed]).toEqual([ids.toSpliced(2, 2), [ids[0], ids[4]]])
    })

    test('a batch that fails in the client or the server leaves nothing, and the transaction goes on', async () => {
      const { bare, concordat } = open()
      const prisma = protectPrisma(bare)
      const [id, kept] = freshIds(2)
      const failures = [
        () => prisma.trip.create({ data: { id: 'invalid' } }),
        () => prisma.trip.findFirstOrThrow({ where: { id: -1 } }),
        () => prisma.trip.delete({ where: { id: -1 } }),
        () => prisma.trip.create({ data: { id } }),
      ]
      await concordat.transaction(async () => {
        for (const fail of failures)
          await expect(prisma.$transaction([prisma.trip.create({ data: { id } }), fail()])).rejects.toThrow()
        await prisma.trip.create({ data: { id: kept } })
      })
      expect(await existing(prisma, [id!, kept!])).toEqual([kept])
    })

    test('the wait for the session does not count against maxWait', async () => {
      const { bare, concordat } = open()
      const prisma = protectPrisma(bare)
      const ids = freshIds(2)
      const options = { maxWait: 1 }
      await concordat.transaction(async () => {
        const [held, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
        const holder = prisma.$transaction(async () => {
          held.resolve()
          await mayEnd.promise
        })
        await held.promise
        setTimeout(mayEnd.resolve, 50)
        await Promise.all([
          holder,
          prisma.$transaction([prisma.trip.create({ data: { id: ids[0] } }), prisma.trip.count()], options),
          prisma.$transaction((trx: Client) => trx.trip.create({ data: { id: ids[1] } }), options),
        ])
      })
      expect(await existing(prisma, ids)).toEqual(ids)
    })

    test('clients may share an adapter, and one of them without protection is refused', async () => {
      const { bare, adapter, concordat } = open()
      const [first, second] = [1, 2].map(() => protectPrisma(disconnecting(new CLASSES[kind]({ adapter }))))
      const count = (client: Client) => concordat.transaction(() => client.trip.count())
      await count(first)
      await expect(count(bare)).rejects.toThrow('protectPrisma()')
      await Promise.all([bare.$disconnect(), first.$disconnect()])
      expect(await count(second)).toBe(await count(first))
    })

    test('P10: a nested write whose interactive transaction times out leaves no part of itself', async () => {
      const { bare, concordat } = open()
      const prisma = protectPrisma(bare)
      const [id] = freshIds(1)
      const timeout = 987_654
      const timers = vi.spyOn(globalThis, 'setTimeout')
      onTestFinished(() => timers.mockRestore())
      // Another session holds the key of the trip, so the timeout strikes between the two inserts.
      const [held, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      const holder = prisma.$transaction(async (trx: Client) => {
        await trx.trip.create({ data: { id } })
        held.resolve()
        await mayEnd.promise.then(() => Promise.reject(BREAK))
      })
      holder.catch(() => {})
      await held.promise
      await concordat.transaction(async () => {
        const write = async (trx: Client): Promise<void> => {
          const writing = trx.trip.create({ data: { id, legs: { create: [{ id }] } } }).then()
          await new Promise(setImmediate)
          const expire = timers.mock.calls.find(([, ms]) => ms === timeout)![0] as () => Promise<void>
          const expiring = expire()
          await new Promise(setImmediate)
          mayEnd.resolve()
          await Promise.all([writing, expiring])
        }
        await expect(prisma.$transaction(write, { timeout })).rejects.toMatchObject({ code: 'P2028' })
      })
      expect([await existing(prisma, [id!]), await prisma.leg.count({ where: { id } })]).toEqual([[], 0])
    })

    test('a batch that an extension spreads over two transactions is refused whole', async () => {
      const { bare, concordat } = open()
      const prisma = protectPrisma(bare).$extends({
        query: { leg: { create: ({ args, query }: Query) => outside(() => query(args)) } },
      })
      const [id] = freshIds(1)
      const batch = () =>
        prisma.$transaction([prisma.leg.create({ data: { id, tripid: id } }), prisma.trip.create({ data: { id } })])
      await expect(concordat.transaction(batch)).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
      expect([await existing(prisma, [id!]), await prisma.leg.count({ where: { id } })]).toEqual([[], 0])
    })

    test('a client without protection is refused, and a subclass can protect itself', async () => {
      const { bare, concordat, database } = open()
      const [refused, kept] = freshIds(2)
      const unsafe = concordat.transaction(() => bare.$transaction([bare.trip.create({ data: { id: refused } })]))
      await expect(unsafe).rejects.toThrow('protectPrisma()')
      await bare.$disconnect()
      const PrismaClient = CLASSES[kind]
      class PrismaService extends PrismaClient {
        constructor() {
          super({
            adapter:
              kind === 'postgres' ? new PrismaPg(database.pool as never) : new PrismaMariaDb(mariadbPool(database)),
          })
          protectPrisma(this as Client)
        }
      }
      const service = disconnecting(new PrismaService())
      await service.$connect()
      await service.$disconnect()
      await concordat.transaction(() => service.trip.create({ data: { id: kept } }))
      expect(await existing(service, [refused!, kept!])).toEqual([kept])
    })
  })
}

describe('mistakes in the set-up', () => {
  test('an unprotected client cannot connect to a wrapped pool, whose other users are not affected', async () => {
    const { database } = world.pg()
    const prisma = disconnecting(new CLASSES.postgres({ adapter: new PrismaPg(database.pool) }))
    await expect(prisma.$connect()).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
    await world.concordat.transaction(() => database.query('SELECT 1'))
    await world.concordat.transaction(() => protectPrisma(prisma).trip.count())
  })

  test('a client over another pool, another version of Prisma, and something else are refused', () => {
    for (const pool of [world.pg().pool, { connectionString: world.firstUrl }])
      expect(() => protectPrisma(new CLASSES.postgres({ adapter: new PrismaPg(pool) }))).toThrow('another pool')
    expect(() => protectPrisma({ _clientVersion: '6.19.0' } as never)).toThrow('Prisma 6.19.0')
    expect(() => protectPrisma({ _clientVersion: '7.99.0' } as never)).toThrow('unknown way')
    expect(() => protectPrisma({ contract: {} } as never)).toThrow('Prisma 8')
    expect(() => protectPrisma(undefined as never)).toThrow('something else')
    expect(() => mariadbPool(world.pg().database)).toThrow('the result of mysql(')
  })

  test('a message that an unprotected client skips after the failure of a parallel query is reported', async () => {
    const { database } = world.pg()
    const adapter = new PrismaPg({ connectionString: world.firstUrl })
    const events = outbox(world.concordat, { database, name: 'skipped', create: true })
    onTestFinished(() => events.close())
    const client = disconnecting(new CLASSES.postgres({ adapter }))
    const send = (handle: Client) => {
      const afterFailure = (text: string, ...values: unknown[]) => {
        if (/^\s*INSERT/i.test(text)) handle.trip.delete({ where: { id: -1 } }).catch(() => {})
        return handle.$executeRawUnsafe(text, ...values)
      }
      const transaction = { $queryRawUnsafe: handle.$queryRawUnsafe.bind(handle), $executeRawUnsafe: afterFailure }
      return events.send({ topic: 'trips', value: 1 }, { transaction })
    }
    await expect(client.$transaction(send, PATIENT)).rejects.toThrow('Prisma skipped')
  })

  test('the handle of a client of the other kind of database is refused', { tags: ['mariadb'] }, async () => {
    const [flights, hotels] = [world.pg().database, world.promises().database]
    const pairs = [
      [hotels, new CLASSES.postgres({ adapter: new PrismaPg(flights.pool) })],
      [flights, new CLASSES.mariadb({ adapter: new PrismaMariaDb(mariadbPool(hotels)) })],
    ] as const
    for (const [database, client] of pairs) {
      const events = outbox(world.concordat, { database, name: 'other', create: true })
      onTestFinished(() => events.close())
      const send = (transaction: object) => events.send({ topic: 'trips', value: 1 }, { transaction })
      const sending = disconnecting(protectPrisma(client)).$transaction(send, PATIENT)
      await expect(sending).rejects.toThrow('one of another database')
    }
  })

  test('the MariaDB adapter is refused without mariadbPool()', { tags: ['mariadb'] }, async () => {
    const { database } = world.promises()
    expect(() => mariadbPool(database.pool as never)).toThrow('the result of mysql(')
    const open = () => disconnecting(new CLASSES.mariadb({ adapter: new PrismaMariaDb(database.pool as never) }))
    const prisma = open()
    const [id] = freshIds(1)
    await expect(prisma.trip.count()).rejects.toThrow('mariadbPool(')
    await expect(world.concordat.transaction(() => prisma.trip.create({ data: { id } }))).rejects.toThrow(
      'mariadbPool(',
    )
    await expect(protectPrisma(open()).$connect()).rejects.toThrow('mariadbPool(')
  })
})
