// @module-tag search
import * as onMysql from '@mikro-orm/mysql'
import * as onPostgres from '@mikro-orm/postgresql'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Untyped } from '../../lab/programs/stacks/client.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { Concordat, runNested } from '../../src/client/index.ts'
import { mikroOrm } from '../../src/integrations/mikro-orm/index.ts'
import { shopModel, shopValues } from './mikro-orm-flush.support.ts'
import { keptOfImport, ormWorld } from './orm-world.support.ts'

type Step = (em: Untyped, shop?: Untyped) => unknown
const { url, onEachServer } = ormWorld()

function suite(server: 'postgres' | 'mariadb'): void {
  const { entities, Shop, Item, Note, Memo, Tag, Owner, Stock, Rate, Secret, Contact } = shopModel()
  let orm: Untyped
  let concordat: Concordat
  let writes = 0
  const onNextWrite: (() => unknown)[] = []
  beforeAll(async () => {
    const { MikroORM }: Untyped = server === 'postgres' ? onPostgres : onMysql
    const logger = (line: string) => {
      if (!/(insert|update|delete) /.test(line)) return
      writes += 1
      onNextWrite.pop()?.()
    }
    orm = await MikroORM.init({ clientUrl: url(server), entities, debug: ['query'], logger })
    await orm.schema.execute(await orm.schema.getCreateSchemaSQL())
    const decideIn = await mikroOrm(orm, { name: `mikro-${server}` })
    concordat = new Concordat({ decideIn, create: true })
    const em = orm.em.fork()
    const tags = [1, 2, 3].map((name) => em.create(Tag, { name: `${name}` })).slice(0, 2)
    const related = { owner: { name: 'a' }, items: [{ name: 'a' }, { name: 'b' }], tags, ranking: tags }
    em.create(Shop, { ...shopValues(), ...related })
    em.create(Shop, {})
    em.create(Secret, { name: 'a', code: 'a' })
    await em.flush()
    await em.insert(Stock, { tag: 3, code: 1n })
    await em.execute("insert into note (kind, shop_id) values ('memo', 1), ('note', 1)")
    await em.insert(Rate, { id: 1 })
  })
  afterAll(async () => {
    await concordat?.close()
    await orm?.close()
  })

  const load = (em: Untyped) => em.findOne(Shop, 1, { populate: ['items', 'notes', 'tags', 'ranking', 'owner'] })
  const fresh = (em: Untyped, type: unknown) => em.create(type, { name: 'new' }, { persist: false })
  const soldOut = () => Promise.reject(new Error('sold out'))

  /** Whether the commit is refused. A savepoint keeps the rows the same for the next program. */
  const isRefused = (work: Step, em = orm.em.fork()): Promise<boolean> =>
    concordat
      .transaction(async () => {
        await orm.em.execute('savepoint program')
        await work(em)
        await orm.em.execute('rollback to savepoint program')
      })
      .then(
        () => false,
        (error) => error.message.includes('needed flush()') || Promise.reject(error),
      )

  async function failuresOf(steps: readonly Step[], fails: (step: Step) => Promise<boolean>): Promise<string[]> {
    const failures: string[] = []
    for (const step of steps) {
      const failure = await fails(step).catch(String)
      if (failure) failures.push(`${step}: ${failure}`)
    }
    return failures
  }

  const READS: Step[] = [
    ...[Shop, Item, Note, Tag, Owner, Stock, Rate, Secret].flatMap((type): Step[] => [
      (em) => em.findAll(type),
      (em) => em.findAll(type, { fields: ['name'], populate: ['*'] }),
      (em) => Promise.all([em.findAll(type), em.findAll(type)]),
      (em) => em.findAll(type, { populate: ['*'] }),
      (em) => em.createQueryBuilder(type).getResultList(),
      async (em) => em.refresh((await em.findAll(type))[0]),
    ]),
    (em) => em.findAll(Shop, { fields: ['name', 'address.city', 'items.name'] }),
    (em) => em.findAll(Secret, { fields: ['name'] }).then(() => em.findAll(Secret)),
    (em) => em.findAll(Item, { fields: ['name'] }).then(() => load(em)),
    (em) => em.findAll(Shop, { fields: ['name'] }).then(() => em.findAll(Owner)),
    (em) => em.findAll(Shop, { fields: ['name'] }).then(() => em.findAll(Owner, { populate: ['shop'] })),
    (em) => em.findAll(Shop, { fields: ['items.name', 'owner.name'], strategy: 'select-in' }),
    (em) => em.findAll(Owner, { fields: ['shop.name'] }),
    async (em) => (await em.findOne(Shop, 1)).items.load({ ref: true }),
    async (em) => (await em.findOne(Shop, 1)).tags.load({ where: { id: 1 } }),
    async (em) => (await em.findOne(Shop, 1)).items.matching({ limit: 1, store: true }),
    (em) => em.findAll(Shop, { fields: ['name'] }).then(() => em.findAll(Shop)),
    (em) => em.findAll(Shop, { populate: ['items:ref', 'tags:ref', 'notes:ref'] }),
    (em) => em.findAll(Tag, { populate: ['shops.owner', 'shops.items'], strategy: 'joined' }),
    (em) => em.findAll(Shop, { cache: 60_000 }).then(() => em.fork().findAll(Shop, { cache: 60_000 })),
    (em) => em.createQueryBuilder(Item, 'i').leftJoinAndSelect('i.shop', 's').getResultList(),
    async (em) => em.populate(await load(em), ['story']),
    async (em) => (await em.findOne(Item, 1)).shop.load(),
    (em) => [em.getReference(Shop, 2), em.getReference(Memo, 1), em.getReference(Stock, [1, 1n])],
  ]
  // A flush writes for it, although no row changes.
  const addAndRemove: Step = (em, shop) => [shop.items.add(fresh(em, Item)), shop.items.remove(shop.items[2])]
  const CHANGES: Step[] = [
    (_, shop) => (shop.balance -= 10),
    (_, shop) => (shop.balance = onPostgres.raw('balance - 10')),
    (_, shop) => (shop.name = null),
    (_, shop) => (shop.name = undefined),
    (_, shop) => (shop.name = 'first'),
    (_, shop) => (shop.price = '1.5'),
    (_, shop) => (shop.price = '1.51'),
    (_, shop) => (shop.big += 1n),
    (_, shop) => (shop.at = new Date(shop.at)),
    (_, shop) => shop.at.setFullYear(2010),
    (_, shop) => (shop.extra = { a: [1], zz: 1 }),
    (_, shop) => (shop.extra = { zz: 1, a: [1] }),
    (_, shop) => shop.extra.a.push(2),
    (_, shop) => shop.list.push('c'),
    (_, shop) => (shop.bytes = Buffer.from('ab')),
    (_, shop) => (shop.bytes = Buffer.from('cd')),
    (_, shop) => shop.flags.add('b'),
    (_, shop) => (shop.story = 'short'),
    (_, shop) => (shop.twice = 3),
    (_, shop) => (shop.label = 'shown'),
    (_, shop) => (shop.address.city = 'Rome'),
    (_, shop) => (shop.billing.city = 'Rome'),
    (_, shop) => (shop.depots[0].city = 'Rome'),
    (_, shop) => (shop.owner = null),
    (_, shop) => shop.items.remove(shop.items[0]),
    (_, shop) => shop.notes.removeAll(),
    (_, shop) => shop.tags.remove(shop.tags[0]),
    (_, shop) => shop.tags.set(shop.tags.getItems().reverse()),
    (_, shop) => shop.ranking.set(shop.ranking.getItems().reverse()),
    (em, shop) => shop.tags.add(em.getReference(Tag, 3)),
    (em, shop) => [shop.tags.add(em.getReference(Tag, 3)), shop.tags.remove(em.getReference(Tag, 3))],
    (em, shop) => shop.tags[0].shops.add(em.getReference(Shop, 2)),
    (em, shop) => shop.tags.add(fresh(em, Tag)),
    (em, shop) => shop.items.add(fresh(em, Item)),
    (em, shop) => shop.notes.add(fresh(em, Note)),
    (em, shop) => (shop.notes[0].shop = fresh(em, Shop)),
    (em) => (em.getReference(Tag, 3).name = 'new'),
    async (em) => ((await em.findOne(Shop, 2)).owner = fresh(em, Owner)),
    async (em) => (await em.findOne(Shop, 2)).items.removeAll(),
    async (em) => (await em.findOne(Shop, 2)).tags.add(em.getReference(Tag, 3)),
    async (em) => ((await em.findOne(Rate, 1)).name = 'new'),
    async (em) => ((await em.findOne(Secret, 1)).name = 'new'),
    async (em) => ((await em.findAll(Stock))[0].name = 'new'),
    async (em) => ((await em.findOne(Shop, 2, { disableIdentityMap: true })).name = 'shown'),
  ]
  const SEQUENCES: Step[] = [
    (em, shop) => em.refresh(Object.assign(shop, { balance: 0 })),
    (em, shop) => [shop.balance--, em.clear()],
    (em, shop) => shop.balance-- && em.findAll(Item, { populate: ['shop'] }),
    (em, shop) => shop.balance-- && em.findAll(Shop),
    (em, shop) => shop.balance-- && em.fork({ clear: false }).findAll(Rate),
    (em, shop) => shop.balance-- && em.transactional(soldOut).catch(() => {}),
    async (em) => {
      Object.assign(await em.createQueryBuilder(Tag).where({ id: 3 }).getSingleResult(), { name: 'new' })
      await em.findAll(Tag, { flushMode: 'commit' })
    },
    async (em) => {
      Object.assign(await em.findOne(Shop, 2, { fields: ['name'] }), { name: 'new' })
      await em.findAll(Shop, { flushMode: 'commit' })
    },
    (em, shop) => shop.balance-- && em.populate(shop, ['story']),
    (em, shop) => shop.balance-- && em.upsert(Shop, { id: 1, name: 'new' }),
    (em, shop) => em.flush().then(() => shop.balance--),
    (em, shop) => em.transactional(() => shop.balance--).then(() => shop.balance--),
  ]
  const WRITES: Step[] = [
    (em) => em.upsert(Shop, { ...shopValues(), id: 1, balance: 0 }),
    (em) => em.upsert(Shop, { ...shopValues(), id: 900 }),
    (em) => em.upsert(Secret, { id: 1, name: 'new' }),
    (em) => em.upsert(Item, { id: 1, shop: 2 }),
    (em) => em.upsert(Shop, { id: 1, balance: 0 }, { onConflictAction: 'ignore' }),
    (em) => em.insert(em.create(Shop, { tags: [3] })),
    (em) => em.nativeUpdate(Item, 1, { shop: 2 }).then(() => em.findAll(Shop, { populate: ['items'] })),
    (em, shop) => em.nativeDelete(Item, 1).then(() => em.refresh(shop, { populate: ['items'] })),
    (em, shop) => em.nativeUpdate(Shop, 1, { owner: null }).then(() => em.refresh(shop)),
    (em) => em.upsert(Tag, { id: 1, name: 'new' }),
    (em) => em.upsert(em.create(Shop, { ...shopValues(), id: 900 })),
    (em) => em.upsertMany(Shop, [{ ...shopValues(), id: 900 }]),
    (em) => em.insert(em.create(Shop, { ...shopValues(), id: 900 })),
    (em) => em.insert(em.create(Shop, shopValues())),
    (em, shop) => em.insert(em.create(Item, { shop })),
    (em) => em.insertMany([em.create(Shop, shopValues()), em.create(Shop, {})]),
    (em) => em.nativeUpdate(Shop, 1, { balance: 0 }).then(() => em.findAll(Shop)),
    (em, shop) => em.nativeUpdate(Shop, 1, { balance: 0, extra: { b: 1 } }).then(() => em.refresh(shop)),
    (em) => em.persist(em.create(Shop, shopValues())).flush(),
    (em, shop) => em.remove(shop.owner).flush(),
    (em, shop) => em.remove(shop.items[0]).flush(),
    (em, shop) => em.remove(shop).flush(),
    (em) => em.persist([1, 2].map(() => em.create(Shop, { ...shopValues(), owner: {}, items: [{}] }))).flush(),
    (em) => em.persist([em.create(Contact, { id: 2, email: 'A' }), em.create(Secret, { code: 'a' })]).flush(),
    async (em) => {
      for (const shop of await em.findAll(Shop)) em.assign(shop, { price: '2.5', balance: onPostgres.raw('1 + 1') })
      await em.flush()
    },
    (em, shop) => em.remove(shop.tags[0]).flush(),
    (em, shop) => em.transactional((inner: Untyped) => inner.remove(shop)),
  ]

  /** An `EntityManager`, and the shop that a failed attempt has loaded into it. */
  async function afterFailure(): Promise<[em: Untyped, shop: Untyped]> {
    const em = orm.em.fork()
    let shop: Untyped
    const attempt = async () => {
      shop = await load(em)
      await soldOut()
    }
    await expect(concordat.transaction(attempt)).rejects.toThrow('sold out')
    return [em, shop]
  }
  /** The number of writes of a flush after `work`. */
  async function flushed(work: Step, em?: Untyped): Promise<number> {
    await isRefused(async (own) => {
      await work(own)
      writes = 0
      await own.flush()
    }, em)
    return writes
  }

  test.for(['before', 'in'])(
    'P10: a change to a detached entity %s the next transaction is not ignored',
    async (when) => {
      const isIgnored = async (step: Step) => {
        const expected = await flushed(async (em) => step(em, await load(em)))
        const [em, shop] = await afterFailure()
        if (when === 'before') await step(em, shop)
        return flushed(() => when === 'in' && step(em, shop), em).then(
          (count) => count < expected,
          (error) => !error.message.includes('out of date') && Promise.reject(error),
        )
      }
      expect(
        await failuresOf(
          CHANGES.filter((step) => step.length === 2),
          isIgnored,
        ),
      ).toEqual([])
    },
  )

  test('the forks of an import can be collected, but one that was not flushed still aborts the transaction', async () => {
    const write = (chunk: unknown[]) => orm.em.fork().persist(chunk).flush()
    const importing = async (em: Untyped, isFlushed: boolean) => {
      Object.assign(await load(em.fork()), isFlushed || { balance: 0 })
      expect(await keptOfImport(() => new Owner(), write, 300)).toBe(0)
    }
    expect([await isRefused((em) => importing(em, true)), await isRefused((em) => importing(em, false))]).toEqual([
      false,
      true,
    ])
  })

  test.for([true, false])(
    'a retry that loads its entities again may repeat any change (flushed: %s)',
    async (isFlushed) => {
      const differs = async (step: Step) => {
        const work: Step = async (em) => step(em, await load(em))
        const em = orm.em.fork()
        let attempts = 0
        const attempt = async () => {
          const isFirst = ++attempts === 1
          await work(em)
          writes = 0
          if (isFlushed || !isFirst) await em.flush()
          throw Object.assign(new Error('would commit'), { retryable: isFirst })
        }
        await expect(concordat.transaction({ attempts: 2 }, attempt)).rejects.toThrow('would commit')
        return writes !== (await flushed(work))
      }
      expect(await failuresOf(CHANGES, differs)).toEqual([])
    },
  )

  test.for([true, false])(
    'P10: a retry cannot repeat a change to an entity that it has kept (flushed: %s)',
    async (isFlushed) => {
      const commits = async (step: Step) => {
        if ((await flushed(async (em) => step(em, await load(em)))) === 0) return false
        const em = orm.em.fork()
        let shop: Untyped
        const attempt = async () => {
          const isFirst = shop === undefined
          shop ??= await load(em)
          await step(em, shop)
          if (isFlushed || !isFirst) await em.flush()
          throw Object.assign(new Error('would commit'), { retryable: isFirst })
        }
        return !(await concordat.transaction({ attempts: 2 }, attempt).catch(String)).includes('out of date')
      }
      expect(
        await failuresOf(
          CHANGES.filter((step) => step.length === 2),
          commits,
        ),
      ).toEqual([])
    },
  )

  test('P10: the refresh of a detached entity does not delete the former target of its relation', async () => {
    const [em, shop] = await afterFailure()
    em.clear()
    await em.refresh(shop)
    await em.flush().catch((error: Error) => expect(error.message).toContain('out of date'))
    expect(await orm.em.fork().count(Owner)).toBe(1)
  })

  test("a caller may change a JSON value that it has shared with a failed method's fork", async () => {
    const errors: string[] = []
    const method = async () => {
      Object.assign(await load(orm.em.fork()), { extra: { errors } })
      await soldOut()
    }
    expect(await isRefused(() => runNested(method).catch((error) => errors.push(error.message)))).toBe(false)
    expect(errors).toEqual(['sold out'])
  })

  test('P10: the commit is refused if and only if a flush would write', async () => {
    const disagrees = async (step: Step) => {
      const work = async (em: Untyped) => step(em, await load(em))
      await isRefused(async (em) => {
        await work(em)
        writes = 0
        await em.flush()
      })
      const wouldWrite = writes > 0
      return wouldWrite !== (await isRefused(work))
    }
    expect(await failuresOf([...CHANGES, ...SEQUENCES], disagrees)).toEqual([])
  })

  test('a callback that only reads commits', async () => {
    expect(await failuresOf(READS, isRefused)).toEqual([])
    expect(await failuresOf(READS, (read) => isRefused((em) => load(em).then(() => read(em))))).toEqual([])
  })

  test('a second load through a normalizing setter needs no flush, and hides no change', async () => {
    await orm.em.execute("insert into contact (id, email) values (1, 'ann@example.com')")
    const loads: Step[] = [(em) => em.findAll(Contact), (em) => em.findOne(Contact, { name: null })]
    const loadTwice = (again: Step, fields: string[], change: object) =>
      isRefused(
        async (em) => {
          Object.assign(await em.findOne(Contact, 1, { fields }), change)
          await em.execute("update contact set email = 'Bob@Example.com'")
          await again(em)
        },
        orm.em.fork({ flushMode: 'commit' }),
      )
    for (const fields of [['*'], ['name']]) {
      expect(await failuresOf(loads, (again) => loadTwice(again, fields, {}))).toEqual([])
      for (const change of [{ name: 'new' }, { email: 'new' }])
        expect(await failuresOf(loads, (again) => loadTwice(again, fields, change))).toHaveLength(loads.length)
    }
  })

  test('a callback whose writes have been sent commits', async () => {
    expect(await failuresOf(WRITES, (write) => isRefused(async (em) => write(em, await load(em))))).toEqual([])
  })

  /** Runs `step` while a flush of the shop waits for its first write. */
  async function besideFlush(em: Untyped, step: Step): Promise<void> {
    const shop = await load(em)
    shop.balance = 90
    onNextWrite.push(() => step(em, shop))
    await em.flush()
  }

  test('parallel flushes, a load beside a flush, and the changes of its subscribers are not refused', async () => {
    const steps: Step[] = [
      (em, shop) => Promise.all([1, 2, 3].map(() => shop.balance-- && em.persist(fresh(em, Tag)).flush())),
      (em) => besideFlush(em, () => em.getEntityFactory().create(Shop, { id: 1, story: 'long' })),
      async (outer) => {
        const em = outer.fork({ cloneEventManager: true })
        const shop = await load(em)
        const onFlush = ({ uow }: Untyped) => {
          uow.recomputeSingleChangeSet(Object.assign(shop, { name: 'audited' }))
          uow.computeChangeSet(em.create(Tag, { name: 'audit' }))
        }
        em.getEventManager().registerSubscriber({ onFlush, afterFlush() {} })
        shop.balance--
        await em.remove(shop.tags[0]).flush()
      },
      ...['beforeFlush', 'beforeUpdate', 'afterUpdate', 'afterFlush'].map(
        (event): Step =>
          async (outer) => {
            const em = outer.fork({ cloneEventManager: true })
            const shop = await load(em)
            em.getEventManager().registerSubscriber({ [event]: async () => (shop.name = await event) })
            shop.balance--
            await em.flush()
          },
      ),
    ]
    expect(await failuresOf(steps, (step) => isRefused(async (em) => step(em, await load(em))))).toEqual([])
  })

  test('P10: a fork with keepTransactionContext needs its own flush, unless that transaction rolls back', async () => {
    const change = async (outer: Untyped) => {
      const em = outer.fork({ keepTransactionContext: true, disableContextResolution: true })
      Object.assign(await load(em), { name: 'new' })
      return em
    }
    const failing = (em: Untyped, work: typeof change) =>
      expect(em.transactional((inner: Untyped) => work(inner).then(soldOut))).rejects.toThrow('sold out')
    expect(await isRefused((em) => em.transactional(change))).toBe(true)
    const correct: Step[] = [
      (em) => em.transactional(async (inner: Untyped) => (await change(inner)).flush()),
      (em) => failing(em, change),
      (em) => failing(em, (inner) => inner.transactional(change)),
      // MikroORM makes such forks itself.
      (em) =>
        em.transactional(async (inner: Untyped) =>
          Object.assign(await inner.refresh(await load(inner)), { name: 'new' }),
        ),
      (em) =>
        em.transactional(
          async (inner: Untyped) => (await inner.findOne(Shop, 1, { disableIdentityMap: true })).balance--,
        ),
    ]
    expect(await failuresOf(correct, (step) => isRefused(step))).toEqual([])
  })

  const ENDINGS: Record<string, (em: Untyped, change: (em: Untyped) => Promise<unknown>) => unknown> = {
    'before flush()': (em, change) => change(em).then(() => em.flush()),
    'before flush() and a read': async (em, change) => {
      await change(em)
      await em.flush()
      await em.findAll(Tag, { populate: ['*'] })
    },
    "before a fork's flush()": (em, change) => change(em).then(() => em.fork({ clear: false }).flush()),
    'before transactional()': (em, change) => change(em).then(() => em.transactional(() => {})),
    'in transactional()': (em, change) => em.transactional(change),
    'in transactional() with its own entities': (em, change) => em.transactional(change, { clear: true }),
    'in a failed transactional()': (em, change) =>
      expect(em.transactional((inner: Untyped) => change(inner).then(soldOut))).rejects.toThrow('sold out'),
    'before rollback()': async (em, change) => {
      await em.begin()
      await change(em)
      await em.rollback()
    },
    'in a failed nested method': (em, change) =>
      expect(runNested(() => change(em.fork()).then(soldOut))).rejects.toThrow('sold out'),
  }
  test.for(Object.keys(ENDINGS))('a change %s is not refused', async (name) => {
    // In CI, each change meets a third of the endings.
    const offset = SEED + Object.keys(ENDINGS).indexOf(name)
    const changes = [...CHANGES, addAndRemove].filter((_, at) => (at + offset) % amount(3, 1) === 0)
    const refuses = (step: Step) =>
      isRefused((em) => load(em).then(() => ENDINGS[name]!(em, async (inner) => step(inner, await load(inner)))))
    expect(await failuresOf(changes, refuses)).toEqual([])
  })

  test('P10: persist() needs a flush, even if the change precedes the first use of the EntityManager', async () => {
    const after = async (work: Step) => {
      const em = orm.em.fork()
      const shop = await load(em)
      return isRefused(() => work(em, shop), em)
    }
    expect(await after((em, shop) => shop.balance-- && em.persist(shop))).toBe(true)
    expect(await after((em, shop) => shop.balance-- && em.persist(shop).flush())).toBe(false)
    expect(await after((em, shop) => em.persist(shop))).toBe(false)
  })

  test('a change from before the transaction needs no flush, but a further one does', async () => {
    const after = async (earlier: Step, work: Step) => {
      const em = orm.em.fork({ flushMode: 'commit' })
      const shop = await load(em)
      await earlier(em, shop)
      return isRefused(() => em.findAll(Shop, { populate: ['*'] }).then(() => work(em, shop)), em)
    }
    expect(await failuresOf(CHANGES, (step) => after(step, () => {}))).toEqual([])
    const debit: Step = (_, shop) => shop.balance--
    expect(await after(debit, debit)).toBe(true)
  })
}

// The check compares entities in memory, so CI runs it on one server.
onEachServer('a forgotten flush of MikroORM', suite, ['long'])
