// @module-tag search
// @module-tag slow
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import * as fc from 'fast-check'
import { DataTypes, Sequelize, type Transaction } from 'sequelize'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import type { Untyped } from '../../lab/programs/stacks/client.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { packagesFolder } from '../../scripts/lib/packages.ts'
import { afterCommit, Concordat, runNested } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { keptOfImport } from '../integrations/orm-world.support.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
})
afterAll(() => world?.close())

const CONFLICT = Object.assign(new Error('a conflict'), { retryable: true })

async function open(dialect: string) {
  const url = dialect === 'postgres' ? world.firstUrl : world.eastUrl!.replace(/^\w+/, 'mysql')
  const sequelize = new Sequelize(url, { logging: false })
  onTestFinished(() => sequelize.close())
  const columns = { cents: DataTypes.INTEGER, data: DataTypes.JSON }
  const Account: Untyped = sequelize.define('Account', columns, { paranoid: true, version: true })
  const Owner: Untyped = sequelize.define('Owner', { name: DataTypes.STRING })
  Account.belongsTo(Owner, { constraints: false })
  Owner.hasMany(Account, { constraints: false })
  // Models may be defined before or after.
  ;(dialect === 'postgres' ? postgres : mysql)(sequelize, { name: 'bank' })
  await sequelize.sync({ force: true })
  return { sequelize, Account, Owner }
}

/** Runs `work` in two attempts, of which the first fails after it. */
function retried(work: () => Promise<unknown>): Promise<void> {
  let attempts = 0
  return world.concordat.transaction({ attempts: 2 }, async () => {
    await work()
    if (++attempts === 1) throw CONFLICT
  })
}

const stateOf = (instance: Untyped): unknown =>
  JSON.parse(JSON.stringify([instance, instance.isNewRecord, instance.changed(), instance.previous()]))

const IDIOMS: Readonly<Record<string, (account: Untyped, owner: Untyped) => Promise<unknown>>> = {
  save: (account) => account.save(),
  subtract: (account) => account.set('cents', account.cents - 10).save(),
  // For a new instance, Sequelize would insert only this column.
  update: async (account) => (await account.save()).update({ cents: 7 }),
  'change JSON in place': (account) => {
    account.data.list.push(1)
    return account.changed('data', true).save()
  },
  'set a JSON path': (account) => account.set('data.n', account.data.n + 1).save(),
  increment: async (account) => (await (await account.save()).increment('cents')).reload({ paranoid: false }),
  destroy: async (account) => (await account.save()).destroy(),
  restore: async (account) => (await account.save()).restore(),
  associate: async (account, owner) => (await account.save()).setOwner(await owner.save()),
}

describe.for(['postgres', 'mysql'])('Sequelize with %s', { tags: ['mariadb'] }, (dialect) => {
  /** Instances and hooks do not depend on the server, so CI generates programs for one. */
  const anyServer = { tags: dialect === 'mysql' ? ['long'] : [] }

  test('P10: an inner transaction may undo its own writes, but not a parallel one of the outer transaction', async () => {
    const { sequelize, Owner } = await open(dialect)
    const beside = (other: (transaction: Transaction) => Promise<unknown>) =>
      world.concordat.transaction(() =>
        sequelize.transaction(async (transaction) => {
          const parallel = AsyncResource.bind(() => other(transaction))
          const inner = sequelize.transaction({ transaction }, async () => {
            await Owner.create({ name: 'undone' }, { transaction })
            await parallel()
            throw new Error('sold out')
          })
          await expect(inner).rejects.toThrow('sold out')
          await Owner.create({ name: 'kept' }, { transaction })
        }),
      )
    const write = beside((transaction) => Owner.create({ name: 'parallel' }, { transaction }))
    await expect(write).rejects.toThrow('also undid')
    await beside((transaction) => Owner.count({ transaction }))
    expect(await Owner.findAll()).toMatchObject([{ name: 'kept' }])
  })

  test(
    'P10: a retried transaction stores what a single run stores, and a failed one leaves its instances as they were',
    anyServer,
    async () => {
      const { Account, Owner } = await open(dialect)
      // MariaDB returns JSON as a string.
      Account.afterFind((found: Untyped) => {
        if (typeof found?.data === 'string') found.dataValues.data = JSON.parse(found.data)
      })
      const steps = fc.array(fc.constantFrom(...Object.keys(IDIOMS)), { minLength: 1, maxLength: 4 })
      const property = fc.property(steps, fc.boolean(), async (names, isStored) => {
        const prepare = async () => {
          const [account, owner] = [Account.build({ cents: 1, data: { n: 0, list: [] } }), Owner.build()]
          if (isStored) await account.save()
          account.cents = 100
          const work = async (): Promise<void> => {
            for (const name of names) await IDIOMS[name]!(account, owner)
          }
          const stored = async (): Promise<unknown> => {
            const { cents, data, version, deletedAt, OwnerId } = await Account.findByPk(account.id, { paranoid: false })
            return [
              cents,
              data,
              version,
              deletedAt === null,
              OwnerId === owner.id,
              await Owner.count({ where: { id: OwnerId } }),
            ]
          }
          return { work, stored, state: () => [account, owner].map(stateOf) }
        }
        const [plain, repeated] = [await prepare(), await prepare()]
        await plain.work()
        const before = repeated.state()
        const failing = world.concordat.transaction(() => repeated.work().then(() => Promise.reject(CONFLICT)))
        await expect(failing).rejects.toBe(CONFLICT)
        expect(repeated.state()).toEqual(before)
        await retried(repeated.work)
        expect(await repeated.stored()).toEqual(await plain.stored())
      })
      await fc.assert(property, { seed: SEED, numRuns: amount(20, 80) })
    },
  )

  test('a retry inserts included instances again, but not one that was saved in outside()', async () => {
    const { Account, Owner } = await open(dialect)
    const owner = Owner.build({ Accounts: [{ cents: 1 }, { cents: 2 }] }, { include: [Account] })
    const audit = Owner.build()
    await retried(async () => {
      audit.name = 'audit'
      await outside(() => audit.save())
      await owner.save()
    })
    expect([await Owner.count(), await Account.count(), await owner.countAccounts()]).toEqual([2, 2, 2])
  })

  test('a nested method that fails takes its rows, changes and hooks with it', async () => {
    const { sequelize, Account } = await open(dialect)
    const account = await Account.create({ cents: 100 })
    const heard: number[] = []
    const pay = async (cents: number): Promise<void> => {
      await account.update({ cents: account.cents - cents })
      afterCommit(() => heard.push(cents))
      await sequelize.transaction(async (transaction) => {
        await Account.create({ cents }, { transaction })
        transaction.afterCommit(() => void heard.push(-cents))
      })
    }
    await retried(async () => {
      await pay(1)
      await expect(runNested(() => pay(2).then(() => Account.create({ id: account.id })))).rejects.toThrow('Validation')
      await runNested(() => pay(4))
    })
    const stored = (await Account.findAll({ order: ['id'] })).map(({ cents }: Untyped) => cents)
    expect([stored, heard]).toEqual([
      [95, 1, 4],
      [1, -1, 4, -4],
    ])
  })

  test('findOrCreate finds the row of a rival that was faster, and the transaction survives a real violation', async () => {
    const { Owner } = await open(dialect)
    Owner.beforeCreate(({ id }: Untyped) => outside(() => id === 2 && Owner.bulkCreate([{ id, name: 'rival' }])))
    await world.concordat.transaction(async () => {
      await Owner.create({ id: 1, name: 'Ann' })
      const found = [await Owner.findOrCreate({ where: { id: 2 } }), await Owner.findOrCreate({ where: { id: 3 } })]
      expect(found).toMatchObject([
        [{ name: 'rival' }, false],
        [{ id: 3 }, true],
      ])
      const violating = Owner.findOrCreate({ where: { name: 'Bob' }, defaults: { id: 1 } })
      await expect(violating).rejects.toMatchObject({ name: 'SequelizeUniqueConstraintError' })
    })
    expect(await Owner.count()).toBe(3)
  })

  test('findCreateFind finds the row of a faster rival or parallel call, and its hooks can use the database', async () => {
    const { sequelize, Account, Owner } = await open(dialect)
    Object.assign((sequelize as Untyped).options, { isolationLevel: 'SERIALIZABLE' })
    Owner.beforeCreate(({ id }: Untyped) => outside(() => id === 1 && Owner.bulkCreate([{ id, name: 'rival' }])))
    Owner.afterCreate(() => Account.create())
    const find = (id: number) => Owner.findCreateFind(Object.freeze({ where: { id } }))
    const other = world.second().database
    await world.concordat.transaction(async () => {
      // With a second database, the branch must prepare.
      await other.query('insert into notes values ($1)', [`beside ${dialect}`])
      expect(await find(1)).toMatchObject([{ name: 'rival' }, false])
      const found = await Promise.all([2, 2, 3].map(find))
      expect(found.map(([{ id }, isNew]) => `${id} ${isNew}`).sort()).toEqual(['2 false', '2 true', '3 true'])
      await sequelize.transaction({ isolationLevel: null as never }, (transaction) =>
        Owner.findCreateFind({ where: { id: 4 }, hooks: false, transaction }),
      )
    })
    expect([await Owner.count(), await Account.count()]).toEqual([4, 2])
  })

  test(
    'P10: the hooks of nested transactions at any depth run after the commit, if and only if their rows exist',
    anyServer,
    async () => {
      const { sequelize, Owner } = await open(dialect)
      type Block = {
        readonly steps: readonly (Block | 'write')[]
        readonly fails: boolean
        readonly isManaged: boolean
      }
      const { block } = fc.letrec<{ step: Block | 'write'; block: Block }>((tie) => ({
        step: fc.oneof({ maxDepth: 3 }, fc.constant('write' as const), tie('block')),
        block: fc.record({
          steps: fc.array(tie('step'), { minLength: 1, maxLength: 2 }),
          fails: fc.boolean(),
          isManaged: fc.boolean(),
        }),
      }))
      let [heard, written]: [string[], number] = [[], 0]
      Owner.afterCreate(({ name }: Untyped, { transaction }: Untyped) =>
        transaction.afterCommit(() => heard.push(name)),
      )
      /** @returns the names that it keeps */
      const run = async ({ steps, fails, isManaged }: Block, parent?: Transaction): Promise<string[]> => {
        const kept: string[] = []
        const work = async (transaction: Transaction): Promise<void> => {
          for (const step of ['write' as const, ...steps]) {
            if (step !== 'write') kept.push(...(await run(step, transaction)))
            else kept.push((await Owner.create({ name: `${++written}` }, { transaction })).name)
          }
          if (fails && isManaged) throw CONFLICT
        }
        const options = { transaction: parent ?? null }
        if (isManaged) await sequelize.transaction(options, work).catch((error) => expect(error).toBe(CONFLICT))
        else {
          const transaction = await sequelize.transaction(options)
          await work(transaction)
          await (fails ? transaction.rollback() : transaction.commit())
        }
        return fails ? [] : kept
      }
      const level = (fails: boolean, ...steps: Block[]): Block => ({ steps, fails, isManaged: true })
      const property = fc.property(block, async (root) => {
        await Owner.destroy({ where: {} })
        let kept: string[] = []
        heard = []
        await retried(async () => {
          kept = await run(root)
          expect(heard).toEqual([])
        })
        const names = (await Owner.findAll({ order: ['id'] })).map(({ name }: Untyped) => name)
        expect([heard, names]).toEqual([kept, kept])
      })
      const examples: [Block][] = [[level(false, level(true, level(false)))]]
      await fc.assert(property, { seed: SEED, numRuns: amount(20, 80), examples })
    },
  )
})

describe('Sequelize', () => {
  test('with CLS, a commit hook waits for the commit, and outside of a transaction runs as before', async () => {
    const { sequelize, Owner } = await open('postgres')
    const storage = new AsyncLocalStorage<Map<string, unknown>>()
    Sequelize.useCLS({
      run: (work: () => void) => storage.run(new Map(storage.getStore()), work),
      get: (key: string) => storage.getStore()?.get(key),
      set: (key: string, value: unknown) => storage.getStore()?.set(key, value),
      bind: AsyncLocalStorage.bind,
    })
    onTestFinished(() => void Reflect.deleteProperty(Sequelize, '_cls'))
    const counts: number[] = []
    Owner.afterCreate((_: unknown, { transaction }: Untyped) =>
      transaction.afterCommit(async () => counts.push(await Owner.count())),
    )
    await retried(() =>
      sequelize.transaction(() => Owner.create().then(() => Owner.findOrCreate({ where: { name: 'Ann' } }))),
    )
    await sequelize.transaction(() => Owner.create())
    expect(counts).toEqual([2, 2, 3])
  })

  test('a save that outlasts its failed attempt is undone when it ends, and no attempt uses its instance until then', async () => {
    const { Owner } = await open('postgres')
    const [inHook, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    Owner.afterCreate(() => {
      inHook.resolve()
      return mayEnd.promise
    })
    const owner = Owner.build()
    const saves: Promise<unknown>[] = []
    const failing = retried(() => {
      saves.push(owner.save())
      return Promise.race([saves.at(-1), saves.length === 1 ? inHook.promise : saves.at(-1)])
    })
    await expect(failing).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
    mayEnd.resolve()
    await saves[0]!.then(() => setImmediate())
    expect(owner.isNewRecord).toBe(true)
    await world.concordat.transaction(() => owner.save())
    expect(await Owner.count()).toBe(1)
  })

  test('code that outlives a failed attempt cannot change an instance that the retry changes too', async () => {
    const { sequelize, Account } = await open('postgres')
    const concordat = new Concordat({ decideIn: postgres(sequelize, { name: 'bank' }) })
    onTestFinished(() => concordat.close())
    const account = await Account.create({ cents: 100 })
    const debit = () => account.set('cents', account.cents - 10).save()
    const retrying = Promise.withResolvers<void>()
    let late: Promise<unknown> | undefined
    await concordat.transaction({ attempts: 2 }, async () => {
      if (late === undefined) {
        late = retrying.promise.then(debit)
        throw CONFLICT
      }
      retrying.resolve()
      await late.catch(() => {})
      await debit()
    })
    expect((await account.reload()).cents).toBe(90)
  })

  test('an unmarked change in a JSON value is undone', async () => {
    const { sequelize, Account } = await open('postgres')
    await using concordat = new Concordat({ decideIn: postgres(sequelize, { name: 'bank' }) })
    const account = await Account.create({ data: { n: 0 } })
    const count = (load: () => Untyped, attempts = 0) =>
      concordat.transaction({ attempts: 2 }, async () => {
        const loaded = await load()
        loaded.data.n += 1
        if (++attempts === 1) throw CONFLICT
        await loaded.changed('data', true).save()
      })
    await count(() => account)
    await count(() => account.reload())
    await count(() => Account.findByPk(account.id))
    expect((await account.reload()).data).toEqual({ n: 3 })

    const undone = () => runNested(() => Promise.reject(new Error(`${++account.data.n}`)))
    expect(await concordat.transaction(() => undone().catch(() => account.data))).toEqual({ n: 3 })
  })

  test('code that outlives a failed attempt cannot get a JSON value, which it could change', async () => {
    const { sequelize, Account } = await open('postgres')
    await using concordat = new Concordat({ decideIn: postgres(sequelize, { name: 'bank' }) })
    const account = await Account.create({ data: { n: 0 } })
    let late!: ReturnType<typeof AsyncLocalStorage.snapshot>
    const fail = () => {
      late = AsyncLocalStorage.snapshot()
      throw CONFLICT
    }
    await expect(concordat.transaction({ attempts: 1 }, fail)).rejects.toBe(CONFLICT)
    expect(() => late(() => ++account.data.n)).toThrow('already failed')
    expect(await concordat.transaction(() => account.data.n)).toBe(0)
  })

  test("a retry may read a JSON value with another request's marked change", async () => {
    const { sequelize, Account } = await open('postgres')
    await using concordat = new Concordat({ decideIn: postgres(sequelize, { name: 'bank' }) })
    const account = await Account.create({ data: { list: [] } })
    const otherRequest = AsyncLocalStorage.bind(() => IDIOMS['change JSON in place']!(account, undefined))
    await concordat.transaction({ attempts: 2 }, async () => {
      if (account.data.list.length === 0) await otherRequest().then(() => Promise.reject(CONFLICT))
    })
    expect(account.data).toEqual({ list: [1] })
  })

  test('a transaction does not keep the instances that the application has dropped', async () => {
    const { Owner } = await open('postgres')
    const importing = () =>
      keptOfImport<Untyped>(
        () => Owner.build(),
        (chunk) => Promise.all(chunk.map((each) => each.save())),
      )
    expect(await world.concordat.transaction(() => runNested(importing))).toBe(0)
  })

  test('version 7 is refused at startup', { tags: ['sequelize-7'] }, () => {
    const core = createRequire(join(packagesFolder('sequelize-7'), 'package.json'))('@sequelize/core')
    const sequelize = new core.Sequelize({ dialect: 'postgres', url: world.firstUrl })
    for (const wrap of [postgres, mysql])
      expect(() => wrap(sequelize, { name: 'bank' })).toThrow(
        /a Sequelize 6 instance, but got another version of Sequelize \(7\./,
      )
  })
})
