import { AsyncResource } from 'node:async_hooks'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import type * as TypeOrm from 'typeorm'
import type * as Library from 'typeorm-transactional'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { Concordat, runNested } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { joinTransactional, typeorm } from '../../src/integrations/typeorm/index.ts'
import { outbox } from '../../src/workflows/messages/index.ts'
import { testFolder, testPool } from '../support/fixtures.support.ts'
import { keptOfImport, ormWorld, refusal } from './orm-world.support.ts'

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

const { transact, abort, url, concordat, onEachServer } = ormWorld()
const fail = () => Promise.reject(new Error('sold out'))
const open = (type: 'postgres' | 'mariadb', more: object = { url: url(type) }) =>
  new DataSource({ type, entities: [Order, Line], synchronize: true, ...more }).initialize()

onEachServer('TypeORM', (server) => {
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

  test.for(['save', 'remove', 'softRemove', 'recover'] as const)(
    'P10: a failed %s may undo the writes of its subscribers, but not a parallel one on its query runner',
    async (method) => {
      const stored = await orders.save({ name: 'stored', deletedAt: method === 'recover' ? new Date() : null })
      const beside = (other: (repository: typeof orders) => Promise<unknown>) =>
        transact(async () => {
          const runner = source.createQueryRunner()
          const repository = runner.manager.getRepository(Order)
          const parallel = AsyncResource.bind(() => other(repository))
          await repository.save({ name: 'before' })
          subscribe({ beforeTransactionCommit: () => repository.save({ name: 'undone' }).then(parallel).then(fail) })
          const order = method === 'save' ? { name: 'undone' } : { ...stored }
          await expect(repository[method as 'remove'](order)).rejects.toThrow('sold out')
          source.subscribers.length = 0
          await runner.release()
        })
      await expect(beside((each) => each.save({ name: 'parallel' }))).rejects.toMatchObject({
        cause: refusal('also undid'),
      })
      await beside((each) => each.find())
      expect(await names()).toEqual(method === 'recover' ? ['before'] : ['before', 'stored'])
    },
  )

  test('P10: parallel saves on a new query runner commit, unless the first one rolls back the others', async () => {
    const saveAll = (end: () => unknown) =>
      transact(async () => {
        const runner = source.createQueryRunner()
        const saves = ['a', 'b', 'c'].map((name) => runner.manager.save(Order, { name }))
        const started = Promise.withResolvers<void>()
        source.subscribers[0] = {
          afterTransactionStart: () => started.resolve(),
          beforeInsert: () => started.promise,
          beforeTransactionCommit: () => Promise.all(saves.slice(1)).then(end),
        }
        await Promise.allSettled(saves)
        await runner.release()
      })
    await expect(saveAll(fail)).rejects.toMatchObject({ cause: refusal('also undid') })
    await saveAll(() => {})
    expect(await names()).toEqual(['a', 'b', 'c'])
  })

  test('a transaction does not keep the entities that the application has dropped', async () => {
    for (const method of ['save', 'insert'] as const) {
      const importing = () =>
        keptOfImport(
          () => ({ name: 'a' }),
          (chunk) => orders[method as 'save'](chunk),
        )
      await transact(async () => expect(await runNested(importing)).toBe(0), 0, { attempts: 2 })
    }
  })

  test('many parallel saves do not look like a listener leak', async () => {
    using warn = vi.spyOn(process, 'emitWarning')
    await transact(() => Promise.all(Array.from({ length: 40 }, () => orders.save({ name: 'a' }))))
    expect(warn.mock.calls.join()).not.toContain('MaxListeners')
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

  test('the same holds for the values of a query builder or an update', async () => {
    const hash = ({ entity }: { entity: unknown }) =>
      void Object.assign(entity!, { name: `#${(entity as Order).name}` })
    subscribe({ beforeInsert: hash, beforeUpdate: hash })
    const [inserted, updated] = [{ name: 'first' }, { name: 'second' }]
    await transact(() => orders.createQueryBuilder().insert().values(inserted).execute(), 1)
    expect(await names()).toEqual(['#first'])
    await transact(() => orders.update({ name: '#first' }, updated), 1)
    expect(await names()).toEqual(['#second'])
  })

  test('P10: the result cache stores nothing that a transaction has read', async () => {
    const cache = { connect() {}, disconnect() {}, getFromCache() {}, storeInCache: vi.fn() }
    const { storeInCache } = cache
    const caching = await open(server, { url: url(server), synchronize: false, cache: { provider: () => cache } })
    onTestFinished(() => caching.destroy())
    typeorm(caching, { name: `caching-${server}` })
    const find = () => caching.manager.find(Order, { cache: 60_000 })
    await abort(find)
    expect(storeInCache).not.toHaveBeenCalled()
    await abort(() => outside(find))
    expect(storeInCache).toHaveBeenCalledOnce()
  })

  const rename = (order: Order) => orders.save(Object.assign(order, { name: `${order.name}!` }))
  const OLDER_USES: Record<string, (older: Order, attempt: number) => unknown> = {
    'changes and saves it': rename,
    'would skip the save': (older) => older.name === 'a' && rename(older),
    'failed between the change and the save': (older, attempt) =>
      attempt === 1 ? Object.assign(older, { name: 'a!' }) : rename(older),
    'passes it to update()': (older) => orders.update(older.id!, Object.assign(older, { name: `${older.name}!` })),
    'reaches it by a cascade': (older) => orders.save({ name: 'b', lines: older.lines ?? [] }),
  }
  test.for(Object.keys(OLDER_USES))('with an older entity, a retry is refused if the callback %s', async (name) => {
    const saved = await orders.save({ name: 'a', ...(name.includes('cascade') && { lines: [{}] }) })
    const query = orders.createQueryBuilder().callListeners(false)
    const loaded = await (saved.lines ? query.setFindOptions({ relations: { lines: true } }) : query).getOneOrFail()
    for (const older of [saved, loaded]) {
      const retried = transact((attempt) => OLDER_USES[name]!(older, attempt), 1)
      await expect(retried).rejects.toMatchObject(refusal('load the entity in the callback'))
    }
    expect(await names()).toEqual(['a'])
  })

  test('an older entity is saved if no retry is needed, and the error of a failed attempt is kept', async () => {
    const older = await orders.save({ name: 'a' })
    await transact(() => rename(older), 0, { attempts: 2 })
    await expect(transact(() => rename(older).then(fail), 1)).rejects.toThrow('sold out')
    await expect(transact(() => rename(older), 1)).rejects.toMatchObject({ cause: { message: 'conflict' } })
    expect(await names()).toEqual(['a!'])
  })

  test('entities that the callback loads or creates are retried', async () => {
    const id = (await orders.save({ name: 'a' })).id!
    await transact(async () => {
      await rename(await rename(await orders.findOneByOrFail({ id })))
      await rename(await orders.save(orders.create({ name: 'b' })))
      await orders.save({ id, lines: [{}] })
    }, 2)
    expect(await names()).toEqual(['a!!', 'b!'])
  })

  test('a retry is refused if it saves the same new entity with other values', async () => {
    const [renamed, extended] = [orders.create({ name: 'a' }), orders.create({ name: 'b', lines: [] })]
    for (const work of [() => rename(renamed), () => extended.lines!.push({}) && orders.save(extended)])
      await expect(transact(work, 1)).rejects.toMatchObject(refusal('other values'))
  })

  test('a pessimistic lock needs no transaction of TypeORM, and lasts until the end', async () => {
    const id = (await orders.save({ name: 'a' })).id!
    const lock = (manager = source.manager) =>
      manager.findOne(Order, { where: { id }, lock: { mode: 'pessimistic_write', onLocked: 'nowait' } })
    await transact(async () => {
      await lock()
      await expect(outside(() => source.transaction(lock))).rejects.toThrow(/obtain lock|Lock wait/)
    })
    await expect(lock()).rejects.toThrow('open transaction is required')
  })

  test("a nested method's rollback undoes its writes, restores its entities and is reported to subscribers", async () => {
    const events: string[] = []
    subscribe({
      afterTransactionCommit: ({ queryRunner }) => void events.push(`commit ${queryRunner.data.tag}`),
      afterTransactionRollback: ({ queryRunner }) => void events.push(`rollback ${queryRunner.data.tag}`),
    })
    const save = (order: Order, tag: number) => orders.save(order, { data: { tag } })
    await transact(async () => {
      const again = { name: 'again' }
      await runNested(() => save({ name: 'kept' }, 1))
      await runNested(() => Promise.all([save(again, 2), save({ name: 'undone' }, 2)]).then(fail)).catch(() => {})
      expect([again, events]).toStrictEqual([{ name: 'again' }, []])
      await save(again, 3)
    })
    expect(events).toEqual(['commit 1', 'rollback 2', 'rollback 2', 'commit 3'])
    expect(await names()).toEqual(['again', 'kept'])
  })

  test.for(['outermost', 'inner', 'nested method'])(
    'P10: a rollback subscriber can write, but not the code that outlives the failed transaction (%s)',
    async (kind) => {
      const decideIn = typeorm(source, { name: `typeorm-${server}` })
      await using client = new Concordat({ decideIn, create: true })
      let rest: () => Promise<unknown>
      const outcomes: string[] = []
      subscribe({
        async afterTransactionRollback({ manager }) {
          await manager.insert(Order, { name: 'first' })
          outcomes.push(await rest().then(() => 'written', String))
          await manager.insert(Order, { name: 'second' })
        },
      })
      const failing = (manager: TypeOrm.EntityManager) => {
        rest = AsyncResource.bind(() => manager.insert(Order, { name: 'rest' }))
        return fail()
      }
      await client.transaction(() => {
        if (kind === 'inner') return source.transaction((outer) => outer.transaction(failing).catch(() => {}))
        const work = () => source.transaction(failing)
        return (kind === 'outermost' ? work() : runNested(work)).catch(() => {})
      })
      expect(await names()).toEqual(['first', 'second'])
      expect(outcomes).toEqual([expect.stringMatching(/already released|outlived/)])
    },
  )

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

describe('typeorm()', { tags: ['slow'] }, () => {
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

  test('is named in the refusal of the hooks and retries of a DataSource that only has a wrapped pool', async () => {
    const { pool } = postgres(testPool({ connectionString: url('postgres') }), { name: 'unjoined' })
    const source = await open('postgres', { driver: { Pool: new Proxy(Object, { construct: () => pool }) } })
    library.initializeTransactionalContext({ storageDriver: library.StorageDriver.AUTO })
    library.addTransactionalDataSource({ name: 'unjoined', dataSource: source })
    const hook = vi.fn()
    const method = () =>
      library.runInTransaction(() => library.runOnTransactionCommit(hook), { connectionName: 'unjoined' })
    const save = () => source.manager.save(Order, { name: 'unjoined' })
    await expect(transact(method)).rejects.toMatchObject(refusal('typeorm()'))
    await expect(transact(save, 1)).rejects.toMatchObject(refusal('typeorm()'))
    source.subscribers.push({ afterTransactionCommit: hook })
    await expect(transact(save)).rejects.toMatchObject(refusal('typeorm()'))
    expect([await source.manager.countBy(Order, { name: 'unjoined' }), hook.mock.calls]).toEqual([0, []])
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

describe('typeorm-transactional', { tags: ['slow'] }, () => {
  const { Propagation, runInTransaction } = library
  let source: TypeOrm.DataSource
  let participant: ReturnType<typeof typeorm>
  const add = (name: string) => source.getRepository(Order).save({ name })
  const has = (name: string) => source.getRepository(Order).existsBy({ name })
  beforeAll(async () => {
    const context = library.initializeTransactionalContext({ storageDriver: library.StorageDriver.AUTO })
    source = library.addTransactionalDataSource(await open('postgres'))
    participant = typeorm(source, { name: 'transactional' })
    await expect(transact(() => add('early'))).rejects.toMatchObject(refusal('joinTransactional'))
    joinTransactional(context)
  })
  beforeEach(() => void source.subscribers.splice(0))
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
    const method = () => runInTransaction(() => add('half').then(fail))
    await expect(transact(() => method().catch(() => {}))).rejects.toThrow('sold out')
    expect(await has('half')).toBe(false)
  })

  test('in a nested method, a method that fails rolls back only that, even if its error is caught', async () => {
    const events: string[] = []
    const method = () =>
      runInTransaction(async () => {
        library.runOnTransactionCommit(() => events.push('commit'))
        library.runOnTransactionRollback(() => events.push('rollback'))
        await add('nested').then(fail)
      })
    const caller = async () => {
      await add('caller')
      await expect(runNested(() => method().catch(() => {}))).rejects.toThrow('sold out')
    }
    await transact(() => runInTransaction(caller))
    expect([await has('caller'), await has('nested'), events]).toEqual([true, false, ['rollback']])
  })

  test('a method can lock, and its subscribers get the same events as without Concordat', async () => {
    const orders = source.getRepository(Order)
    const events: string[] = []
    const note =
      (event: string) =>
      ({ queryRunner: { data } }: { queryRunner: TypeOrm.QueryRunner }) => {
        data.count = (data.count ?? 0) + 1
        events.push(`${data.count} ${event}`)
      }
    const names = ['Start', 'Commit', 'Rollback'].flatMap((verb) => [
      `beforeTransaction${verb}`,
      `afterTransaction${verb}`,
    ])
    source.subscribers.push(
      Object.fromEntries([...names, 'afterInsert', 'afterUpdate'].map((name) => [name, note(name)])),
      {
        // Through a repository, as an injected service would.
        afterInsert: () => orders.count(),
      },
    )
    const method = (end?: () => unknown) =>
      runInTransaction(async () => {
        const [locked] = await Promise.all([add('locked'), orders.insert({ name: 'inserted' })])
        const id = locked.id!
        await orders.findOneOrFail({ where: { id }, lock: { mode: 'pessimistic_write' } })
        await runInTransaction(() => orders.update(id, { name: 'updated' }))
        await end?.()
      })
    for (const end of [undefined, fail]) {
      await method(end).catch(() => {})
      const expected = events.splice(0)
      await transact(() => method(end).finally(() => events.push('end'))).catch(() => {})
      expect(events.splice(0)).toEqual(expected.toSpliced(-1, 0, 'end'))
      expect(expected).toHaveLength(7)
    }
  })

  test.for(['separate', 'shared'])(
    "P10: a savepoint must not undo a parallel method's write (%s query runner)",
    async (runner) => {
      const both = () => {
        const parallel = AsyncResource.bind(() => runInTransaction(() => add('parallel')))
        return runInTransaction(() => source.manager.transaction(() => parallel().then(fail)).catch(() => {}))
      }
      const work = runner === 'shared' ? () => runInTransaction(both) : both
      await expect(transact(work)).rejects.toMatchObject({ cause: refusal('also undid') })
    },
  )

  test("P10: nor may one that is set with the method's query runner", async () => {
    const work = () => {
      const parallel = AsyncResource.bind(() => add('parallel'))
      return runInTransaction(async () => {
        await source.manager.queryRunner!.startTransaction()
        await parallel()
        await source.manager.queryRunner!.rollbackTransaction()
      })
    }
    await expect(transact(work)).rejects.toMatchObject({ cause: refusal('also undid') })
  })

  test('P10: code that outlives a failed savepoint cannot write the rest of its work', async () => {
    const client = new Concordat({ decideIn: participant })
    onTestFinished(() => client.close())
    const work = () =>
      source.transaction(async (outer) => {
        let rest = async (): Promise<unknown> => undefined
        const failing = outer.transaction((inner) => {
          rest = AsyncResource.bind(() => inner.insert(Order, { name: 'rest' }))
          return fail()
        })
        await failing.catch(() => rest())
      })
    await expect(client.transaction(work)).rejects.toMatchObject(refusal('outlived'))
    expect(await has('rest')).toBe(false)
  })

  test("P10: a method's savepoint in SQL must not undo the method's own parallel write", async () => {
    const client = new Concordat({ decideIn: participant })
    onTestFinished(() => client.close())
    const work = async () => {
      await Promise.all([source.query('SAVEPOINT s'), source.manager.insert(Order, { name: 'beside' })])
      await source.query('ROLLBACK TO s')
    }
    const calling = client.transaction(() => runInTransaction(work))
    await expect(calling).rejects.toMatchObject({ cause: refusal('parallel code') })
  })

  test('a savepoint undoes the work of its own callback, whichever sender that uses', async () => {
    const work = async () => {
      await runNested(() => runInTransaction(() => add('own')))
      await source.transaction((manager) => manager.insert(Order, { name: 'own' }))
      await source.manager.transaction(() => add('own'))
      await fail()
    }
    await transact(() => runInTransaction(() => expect(source.manager.transaction(work)).rejects.toThrow('sold out')))
    expect(await has('own')).toBe(false)
  })

  test('a method can use savepoints, the outbox and outside()', async () => {
    const messages = outbox(concordat(), { database: participant, name: 'orders', create: true })
    const count = async () => (await source.query('select from concordat_orders_outbox')).length
    await messages.list()
    const message = { topic: 'orders', value: 1 }
    const method = async (manager = source.manager) => {
      await source.transaction((inner) => inner.save(Order, { name: 'inner' }).then(fail)).catch(() => {})
      await manager.transaction(() => add('inner').then(fail)).catch(() => {})
      await messages.send(message)
      await messages.send(message, { transaction: manager })
      await outside(() => add('apart'))
    }
    await abort(() => runInTransaction(method))
    expect([await has('apart'), await count()]).toEqual([true, 0])
    await transact(() => runInTransaction(method))
    expect([await has('inner'), await count()]).toEqual([false, 2])
    await messages.close()
  })

  test("an isolation level above the transaction's is refused, and each method runs once", async () => {
    const { READ_COMMITTED, REPEATABLE_READ, SERIALIZABLE } = library.IsolationLevel
    let calls = 0
    const method =
      (isolationLevel: Library.IsolationLevel, propagation = Propagation.REQUIRED) =>
      () =>
        runInTransaction(() => add(`level ${++calls}`), { isolationLevel, propagation })
    const options = { isolation: { transactional: 'repeatable read' } } as const
    await transact(method(READ_COMMITTED))
    await transact(method(REPEATABLE_READ), 0, options)
    // The library itself ignores their levels.
    for (const each of [Propagation.SUPPORTS, Propagation.MANDATORY]) await transact(method(SERIALIZABLE, each))
    await expect(transact(method(REPEATABLE_READ))).rejects.toMatchObject(refusal('repeatable read'))
    const caught = () => runInTransaction(() => method(SERIALIZABLE)().catch(() => {}))
    await expect(transact(caught, 0, options)).rejects.toMatchObject(refusal('serializable'))
    expect([calls, await has('level 5'), await has('level 6')]).toEqual([6, false, false])
  })

  test('a method that is not awaited aborts the transaction', async () => {
    const calls: Promise<unknown>[] = []
    const method = () => runInTransaction(() => add('forgotten')).catch(() => {})
    await expect(transact(() => calls.push(method()))).rejects.toMatchObject({ reason: 'notAwaited' })
    await Promise.all(calls)
    expect(await has('forgotten')).toBe(false)
  })

  test('a method around the transaction keeps its connection out of it', async () => {
    for (const work of [() => add('around'), () => runInTransaction(() => add('around'))])
      await runInTransaction(() => expect(transact(work)).rejects.toThrow('not part of the transaction'))
    expect(await has('around')).toBe(false)
  })

  test('a method for a DataSource that is no participant is refused', async () => {
    library.addTransactionalDataSource({ name: 'other', dataSource: new DataSource({ type: 'postgres' }) })
    const method = () => runInTransaction(() => {}, { connectionName: 'other' })
    await expect(transact(method)).rejects.toMatchObject(refusal('"other"'))
  })
})

describe('a minified typeorm-transactional', { tags: ['slow'] }, () => {
  test.for([false, true])('joins, and shows its isolation levels (keepNames: %s)', async (keepNames) => {
    const outfile = join(testFolder(), 'library.cjs')
    const typeormPath = require.resolve('typeorm')
    const shared = { alias: { typeorm: typeormPath }, external: [typeormPath], platform: 'node' as const }
    buildSync({
      ...shared,
      entryPoints: [require.resolve('typeorm-transactional')],
      bundle: true,
      minify: true,
      keepNames,
      outfile,
    })
    const minified: typeof Library = require(outfile)
    joinTransactional(minified.initializeTransactionalContext({ storageDriver: minified.StorageDriver.AUTO }))
    const source = minified.addTransactionalDataSource(await open('postgres'))
    onTestFinished(() => source.destroy())
    typeorm(source, { name: 'minified' })
    const add = vi.fn(() => source.manager.insert(Order, { name: `minified ${keepNames}` }))
    const call = (options: object) => transact(() => minified.runInTransaction(add, options))
    await call({})
    await call({ propagation: 'SUPPORTS', isolationLevel: 'SERIALIZABLE' })
    await expect(call({ isolationLevel: 'SERIALIZABLE' })).rejects.toMatchObject(refusal('level serializable'))
    expect([add.mock.calls.length, await source.manager.countBy(Order, { name: `minified ${keepNames}` })]).toEqual([
      3, 2,
    ])
  })
})
