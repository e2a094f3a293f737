import { createRequire } from 'node:module'
import type * as TypeOrm from 'typeorm'
import type * as Library from 'typeorm-transactional'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { outside } from '../../src/databases/sql/index.ts'
import { joinTransactional, typeorm } from '../../src/integrations/typeorm/index.ts'
import { ormWorld, refusal, SERVERS, tagsOf } from './orm-world.support.ts'

// As in an application, the library must patch the same copy of TypeORM.
const require = createRequire(import.meta.url)
const { DataSource, EntitySchema }: typeof TypeOrm = require('typeorm')
const library: typeof Library = require('typeorm-transactional')

interface Order {
  id?: number
  name: string
  version?: number
  deletedAt?: Date | null
  lines?: Line[]
}
interface Line {
  id?: number
  order?: Order
}
const id = { type: Number, primary: true, generated: true } as const
const Order = new EntitySchema<Order>({
  name: 'Order',
  columns: {
    id,
    name: { type: String },
    version: { type: Number, version: true },
    deletedAt: { type: Date, deleteDate: true },
  },
  relations: { lines: { type: 'one-to-many', target: 'Line', inverseSide: 'order', cascade: true } },
})
const Line = new EntitySchema<Line>({
  name: 'Line',
  columns: { id },
  relations: { order: { type: 'many-to-one', target: 'Order', onDelete: 'CASCADE' } },
})

const { transact, abort, url } = ormWorld()
const open = (type: 'postgres' | 'mariadb', more: object = { url: url(type) }) =>
  new DataSource({ type, entities: [Order, Line], synchronize: true, ...more }).initialize()

for (const server of SERVERS) {
  describe(`TypeORM on ${server}`, tagsOf(server), () => {
    let source: TypeOrm.DataSource
    let orders: TypeOrm.Repository<Order>
    const names = async () => (await orders.find({ order: { name: 'ASC' } })).map(({ name }) => name)
    const subscribe = (subscriber: TypeOrm.EntitySubscriberInterface) => source.subscribers.push(subscriber)
    beforeAll(async () => {
      source = await open(server)
      orders = source.getRepository(Order)
      typeorm(source, { name: `typeorm-${server}` })
    })
    beforeEach(async () => {
      source.subscribers.length = 0
      await orders.createQueryBuilder().delete().execute()
    })
    afterAll(() => source?.destroy())

    test('a write commits and rolls back with the transaction', async () => {
      await transact(() => orders.save({ name: 'kept' }))
      await abort(() => orders.save({ name: 'undone' }))
      expect(await names()).toEqual(['kept'])
    })

    test('a failed attempt takes back generated ids and versions, also in cascades and query builders', async () => {
      const make = (): Order[] => [{ name: 'saved', lines: [{}] }, { name: 'inserted' }, { name: 'built' }]
      const made = make()
      await abort(async () => {
        await orders.save(made[0]!, { listeners: false })
        await source.transaction((manager) => manager.insert(Order, made[1]!))
        await orders.createQueryBuilder().insert().values(made[2]!).execute()
        expect([...made, ...made[0]!.lines!].map(({ id }) => typeof id)).toEqual(Array(4).fill('number'))
      })
      expect(made).toStrictEqual(make())
    })

    test('a retry repeats remove and softRemove', async () => {
      const [removed, softly] = await orders.save([{ name: 'removed' }, { name: 'softly' }] as Order[])
      await transact(() => Promise.all([orders.remove(removed!), orders.softRemove(softly!)]), 1)
      expect(await orders.find({ withDeleted: true })).toMatchObject([{ name: 'softly', deletedAt: expect.any(Date) }])
    })

    test('the change of a listener is applied once, however many attempts there are', async () => {
      subscribe({ beforeInsert: ({ entity }) => void Object.assign(entity, { name: `hash of ${entity.name}` }) })
      const order = { name: 'secret' }
      await transact(() => orders.save(order), 2)
      expect(await names()).toEqual(['hash of secret'])
    })

    test('subscribers learn the real outcome, and can use their query runner then', async () => {
      const events: string[] = []
      const note =
        (what: string) =>
        async ({ queryRunner, manager }: TypeOrm.TransactionCommitEvent) =>
          void events.push(`${what} ${queryRunner.data.tag} with ${await manager.count(Order)}`)
      subscribe({ afterTransactionCommit: note('commit'), afterTransactionRollback: note('rollback') })
      await transact(async (attempt) => {
        await orders.save({ name: 'a' }, { data: { tag: attempt } })
        expect(events).toHaveLength(attempt - 1)
      }, 1)
      await transact(() =>
        source
          .transaction(async (manager) => {
            manager.queryRunner!.data.tag = 3
            await manager.insert(Order, { name: 'b' })
            throw new Error('undo')
          })
          .catch(() => {}),
      )
      await orders.save({ name: 'c' }, { data: { tag: 4 } })
      expect(events).toEqual(['rollback 1 with 0', 'commit 2 with 1', 'rollback 3 with 1', 'commit 4 with 2'])
    })
  })
}

describe('typeorm()', tagsOf('postgres'), () => {
  test('says what is wrong with its argument', async () => {
    const source = new DataSource({ type: 'postgres', url: url('postgres') })
    expect(() => typeorm(source, { name: 'a' })).toThrow('initialized DataSource')
    expect(() => typeorm({ isInitialized: true, options: { type: 'mssql' } }, { name: 'a' })).toThrow('mssql')
    const participant = typeorm(await source.initialize(), { name: 'a' })
    expect(typeorm(source, { name: 'a' })).toBe(participant)
    expect(() => typeorm(source, { name: 'b' })).toThrow('has already')
    await source.destroy()
    await source.initialize()
    await expect(transact(() => source.query('select 1'))).rejects.toMatchObject(refusal('initialized again'))
    await source.destroy()
  })

  test('reads from the primary in a transaction', async () => {
    const node = { url: url('postgres') }
    const source = await open('postgres', { replication: { master: node, slaves: [node] } })
    typeorm(source, { name: 'replicated' })
    await abort(async () => {
      await source.manager.insert(Order, { name: 'uncommitted' })
      expect(await source.manager.countBy(Order, { name: 'uncommitted' })).toBe(1)
    })
    await source.destroy()
  })
})

describe('typeorm-transactional', tagsOf('postgres'), () => {
  const { Propagation, runInTransaction } = library
  let source: TypeOrm.DataSource
  const add = (name: string) => source.getRepository(Order).save({ name })
  const has = (name: string) => source.getRepository(Order).existsBy({ name })
  beforeAll(async () => {
    const context = library.initializeTransactionalContext({ storageDriver: library.StorageDriver.AUTO })
    source = library.addTransactionalDataSource(await open('postgres'))
    typeorm(source, { name: 'transactional' })
    await expect(transact(() => add('early'))).rejects.toMatchObject(refusal('joinTransactional'))
    joinTransactional(context)
  })
  afterAll(() => source?.destroy())

  test.for([Propagation.REQUIRED, Propagation.MANDATORY, Propagation.SUPPORTS])('%s joins', async (propagation) => {
    const method = (name: string) => runInTransaction(() => add(`${propagation} ${name}`), { propagation })
    await transact(() => Promise.all([method('a'), runInTransaction(() => method('b'))]))
    await abort(() => method('c'))
    expect(await Promise.all(['a', 'b', 'c'].map((name) => has(`${propagation} ${name}`)))).toEqual([true, true, false])
  })

  test.for([Propagation.REQUIRES_NEW, Propagation.NESTED, Propagation.NOT_SUPPORTED, Propagation.NEVER])(
    '%s is refused before the method runs, and works in outside()',
    async (propagation) => {
      let calls = 0
      const method = () => runInTransaction(() => add(`${propagation} ${++calls}`), { propagation })
      await expect(transact(method)).rejects.toThrow(propagation)
      await expect(transact(() => runInTransaction(method))).rejects.toThrow(propagation)
      await abort(() => runInTransaction(() => outside(method)))
      expect([calls, await has(`${propagation} 1`)]).toEqual([1, true])
    },
  )

  test('hooks wait for the real outcome', async () => {
    const events: string[] = []
    const method = (attempt: number) =>
      runInTransaction(async () => {
        library.runOnTransactionCommit(() => events.push(`commit ${attempt}`))
        library.runOnTransactionRollback(() => events.push(`rollback ${attempt}`))
        library.runOnTransactionComplete((error) => events.push(error ? 'failed' : 'done'))
      })
    await transact((attempt) => method(attempt).then(() => add('hooked')), 1)
    expect(events).toEqual(['rollback 1', 'failed', 'commit 2', 'done'])
  })

  test('a method that fails aborts the transaction, even if its error is caught', async () => {
    const method = () => runInTransaction(() => add('half').then(() => Promise.reject(new Error('sold out'))))
    await expect(transact(() => method().catch(() => {}))).rejects.toThrow('sold out')
    expect(await has('half')).toBe(false)
  })

  test('a method around the transaction keeps its connection out of it', async () => {
    for (const work of [() => add('around'), () => runInTransaction(() => add('around'))])
      await runInTransaction(() => expect(transact(work)).rejects.toThrow(/began/))
    expect(await has('around')).toBe(false)
  })

  test('a method for a DataSource that is no participant is refused', async () => {
    library.addTransactionalDataSource({ name: 'other', dataSource: new DataSource({ type: 'postgres' }) })
    const method = () => runInTransaction(() => {}, { connectionName: 'other' })
    await expect(transact(method)).rejects.toMatchObject(refusal('"other"'))
  })
})
