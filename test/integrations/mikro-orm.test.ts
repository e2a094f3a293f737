import { AsyncResource } from 'node:async_hooks'
import * as onMysql from '@mikro-orm/mysql'
import * as onPostgres from '@mikro-orm/postgresql'
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import { Concordat, runNested } from '../../src/client/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { mikroOrm } from '../../src/integrations/mikro-orm/index.ts'
import { keptOfImport, ormWorld, refusal } from './orm-world.support.ts'

const { EntitySchema, RequestContext, TransactionPropagation } = onPostgres
const { transact, abort, url, onEachServer } = ormWorld()

onEachServer('MikroORM', (server) => {
  class Account {
    id!: number
    balance = 100
    opened = '2020-02-29'
  }
  const schema = new EntitySchema<Account>({
    class: Account,
    properties: { id: { type: 'integer', primary: true }, balance: { type: 'integer' }, opened: { type: 'date' } },
  })
  class Note {
    id!: number
    account!: Account
  }
  const notes = new EntitySchema<Note>({
    class: Note,
    properties: { id: { type: 'integer', primary: true }, account: { kind: 'm:1', entity: () => Account } },
  })
  type Manager = onPostgres.EntityManager
  let orm: onPostgres.MikroORM
  let events: string[]
  const balances = async () =>
    (await orm.em.fork().findAll(Account, { orderBy: { id: 'asc' } })).map(({ balance }) => balance)
  const debit = async (em: Manager) => {
    const account = await em.findOneOrFail(Account, 1001)
    account.balance -= 10
    await em.flush()
  }
  beforeAll(async () => {
    const subscriber = {
      afterTransactionCommit: () => void events?.push('commit'),
      afterTransactionRollback: () => void events?.push('rollback'),
    }
    const { MikroORM } = (server === 'postgres' ? onPostgres : onMysql) as typeof onPostgres
    const clientUrl = url(server)
    orm = await MikroORM.init({
      clientUrl,
      replicas: [{ clientUrl }],
      entities: [schema, notes],
      subscribers: [subscriber],
    })
    await mikroOrm(orm, { name: `mikro-${server}` })
    await orm.em.execute('create table account (id serial primary key, balance int, opened date)')
    await orm.em.execute('create table note (id serial primary key, account_id int)')
  })
  beforeEach(async () => {
    await orm.em.execute('delete from account')
    await orm.em.execute("insert into account values (1001, 100, '2020-02-29'), (1002, 100, '2020-02-29')")
    events = []
  })
  afterAll(() => orm?.close())

  test("a flush commits and rolls back with the transaction, which reads its own writes with MikroORM's types", async () => {
    await transact(() => debit(orm.em.fork()))
    await abort(async () => {
      await debit(orm.em.fork())
      expect(await balances()).toEqual([80, 100])
      expect(await orm.em.execute('select min(opened) as day from account')).toEqual([{ day: '2020-02-29' }])
    })
    expect(await balances()).toEqual([90, 100])
  })

  test("a retry with the request's EntityManager loads its entities again", async () => {
    await RequestContext.create(orm.em, async () => {
      await orm.em.findOneOrFail(Account, 1002)
      await transact(() => debit(orm.em), 1)
    })
    await RequestContext.create(orm.em, () => transact(() => orm.em.transactional(debit), 2))
    expect(await balances()).toEqual([80, 100])
  })

  test('P10: an inner transaction may undo its own write, but not one of parallel code', async () => {
    const run = (isParallel: boolean) =>
      transact(() =>
        orm.em.fork().transactional(async (outer) => {
          const parallel = AsyncResource.bind(() => outer.nativeUpdate(Account, 1002, { balance: 0 }))
          const failing = outer.transactional(async (inner) => {
            await (isParallel ? parallel() : debit(inner))
            throw new Error('sold out')
          })
          await expect(failing).rejects.toThrow('sold out')
        }),
      )
    await run(false)
    await expect(run(true)).rejects.toMatchObject({ cause: refusal('also undid') })
    expect(await balances()).toEqual([100, 100])
  })

  test('a retry does not flush what the failed attempt only persisted', async () => {
    const em = orm.em.fork()
    await transact((attempt) => (attempt === 1 ? em.persist(new Account()) : em.persist(new Account()).flush()), 1)
    expect(await balances()).toHaveLength(3)
  })

  const STALE_USES: Record<string, (em: Manager, older: Account, kept: { account?: Account }) => unknown> = {
    'changes an older entity': (em, older) => em.persist(Object.assign(older, { balance: 0 })).flush(),
    'changes an older entity in a fork': (em, older) => em.transactional(async () => (older.balance = 0)),
    'removes an older entity': (em, older) => em.remove(older).flush(),
    'inserts the same object'(_em, _older, kept) {
      kept.account ??= new Account()
      return orm.em.fork().persist(kept.account).flush()
    },
    async 'changes an entity of the failed attempt'(em, _older, kept) {
      kept.account ??= await em.findOneOrFail(Account, 1002)
      kept.account.balance = 0
      await em.flush()
    },
    async 'changes an older entity, which the failed attempt did not flush'(em) {
      const account = await em.findOneOrFail(Account, 1001)
      account.balance -= 10
    },
  }
  test.for(Object.keys(STALE_USES))('a retry is refused if it %s', async (name) => {
    const em = orm.em.fork()
    const older = await em.findOneOrFail(Account, 1001)
    const kept = {}
    await expect(transact(() => STALE_USES[name]!(em, older, kept), 1)).rejects.toMatchObject(refusal('out of date'))
    em.clear()
    await transact(() => debit(em))
    expect(await balances()).toEqual([90, 100])
  })

  test('a retry is refused if the failed attempt changed an entity before it called the EntityManager', async () => {
    const em = orm.em.fork()
    const older = await em.findOneOrFail(Account, 1001)
    const work = async (attempt: number) => {
      older.balance -= 10
      if (attempt > 1) await em.flush()
    }
    await expect(transact(work, 1)).rejects.toMatchObject(refusal('out of date'))
    expect(await balances()).toEqual([100, 100])
  })

  test("code that outlives a failed attempt adds nothing to the retry's flush", async () => {
    const em = orm.em.fork()
    const retrying = Promise.withResolvers<void>()
    let late: Promise<unknown> | undefined
    await transact(async (attempt) => {
      late ??= retrying.promise.then(() => em.persist(new Account()))
      if (attempt === 1) return
      retrying.resolve()
      await expect(late).rejects.toMatchObject(refusal('already failed'))
      await em.persist(new Account()).flush()
    }, 1)
    expect(await balances()).toHaveLength(3)
  })

  test.for(['removed', 'changed'])('a flush after an abort does not write an entity that was %s in it', async (how) => {
    const em = orm.em.fork()
    const older = await em.findOneOrFail(Account, 1001)
    await abort(() => (how === 'removed' ? em.remove(older) : em.assign(older, { balance: 0 })))
    await expect(em.flush()).rejects.toMatchObject(refusal('out of date'))
    expect(await balances()).toEqual([100, 100])
  })

  const LATER_FLUSHES: Record<string, (em: Manager, account: Account) => Promise<unknown>> = {
    'by itself': (em) => em.flush(),
    'in a transaction': (em) => transact(() => em.flush()),
    'in a transaction of MikroORM': (em) => em.transactional(async () => {}),
    'after persist()': (em, account) => em.persist(account).flush(),
    'in another fork': (em, account) => em.fork().persist(account).flush(),
  }
  test.for(Object.keys(LATER_FLUSHES))(
    'a flush %s refuses a change to an entity of an aborted callback',
    async (how) => {
      const em = orm.em.fork()
      let account!: Account
      await abort(async () => {
        account = await em.findOneOrFail(Account, 1001)
        account.balance = 0
      })
      account.opened = '2024-02-29'
      await expect(LATER_FLUSHES[how]!(em, account)).rejects.toMatchObject(refusal('out of date'))
      em.clear()
      await debit(em)
      expect(await balances()).toEqual([90, 100])
    },
  )

  test.for(['outside', 'inside'])('P10: a cascade %s a transaction does not write an aborted change', async (where) => {
    const em = orm.em.fork()
    let account!: Account
    await abort(async () => {
      account = await em.findOneOrFail(Account, 1001)
      account.balance = 0
    })
    em.clear()
    const note = () => em.persist(em.create(Note, { account })).flush()
    const error = await (where === 'inside' ? transact(note) : note()).catch((thrown) => thrown)
    expect(await balances()).toEqual([100, 100])
    expect(error).toMatchObject(refusal('out of date'))
  })

  test('a flush does not ignore an assignment that repeats a write of an aborted callback', async () => {
    const em = orm.em.fork()
    let account!: Account
    await abort(async () => {
      account = await em.findOneOrFail(Account, 1001)
      await debit(em)
    })
    account.balance = 90
    await expect(em.flush()).rejects.toMatchObject(refusal('out of date'))
    em.clear()
    await expect(em.persist(account).flush()).rejects.toMatchObject(refusal('out of date'))
  })

  test('a flush refuses to update an entity whose insertion was rolled back', async () => {
    const [em, account] = [orm.em.fork(), new Account()]
    await abort(() => em.persist(account).flush())
    account.balance = 0
    await expect(em.persist(account).flush()).rejects.toMatchObject(refusal('out of date'))
  })

  test('P10: a flush does not write an aborted change to a reference', async () => {
    const em = orm.em.fork()
    let account!: Account
    await abort(() => {
      account = em.getReference(Account, 1001)
      account.balance = 0
    })
    await expect(em.persist(account).flush()).rejects.toMatchObject(refusal('out of date'))
    expect(await balances()).toEqual([100, 100])
  })

  test('P10: an entity whose values cannot be read does not hide the others', async () => {
    const em = orm.em.fork()
    await abort(async () => {
      const [broken, other] = await em.findAll(Account, { orderBy: { id: 'asc' } })
      Object.defineProperty(broken, 'balance', { get: () => JSON.parse('') })
      other!.balance = 0
    })
    await expect(em.flush()).rejects.toMatchObject(refusal('out of date'))
    expect(await balances()).toEqual([100, 100])
  })

  test('a note of the failure needs clear(), and may then refer to the row', async () => {
    const em = orm.em.fork()
    let account!: Account
    await abort(async () => {
      account = await em.findOneOrFail(Account, 1001)
      await debit(em)
    })
    const before = await em.count(Note)
    await expect(em.flush()).rejects.toMatchObject(refusal('em.clear()'))
    em.clear()
    await em.persist(em.create(Note, { account: account.id })).flush()
    expect([await em.count(Note), await balances()]).toEqual([before + 1, [100, 100]])
  })

  test('an entity of an aborted callback can be refreshed and persisted', async () => {
    const em = orm.em.fork()
    let account!: Account
    await abort(async () => {
      account = await em.findOneOrFail(Account, 1001)
      await debit(em)
    })
    em.clear()
    await em.refresh(account)
    await em.flush()
    account.balance += 1
    await em.persist(account).flush()
    expect(await balances()).toEqual([101, 100])
  })

  test('a retry is refused if an entity was queued before the transaction, because the failed attempt may have changed it', async () => {
    const [em, account] = [orm.em.fork(), new Account()]
    em.persist(account)
    const work = async (attempt: number) => {
      account.balance -= 10
      if (attempt > 1) await em.flush()
    }
    await expect(transact(work, 1)).rejects.toMatchObject(refusal('out of date'))
  })

  test("a transaction of MikroORM does not suspect a retry's own changes", async () => {
    const em = orm.em.fork()
    await transact(async () => {
      Object.assign(await em.findOneOrFail(Account, 1001), { balance: 0 })
      await em.persist(new Account()).transactional(() => {})
    }, 1)
    expect((await balances()).sort()).toEqual([0, 100, 100])
  })

  test('P10: a retry cannot skip the insertion of an entity that the failed attempt has flushed and cleared', async () => {
    const [em, account] = [orm.em.fork(), new Account()]
    const work = () =>
      em
        .persist(account)
        .flush()
        .then(() => em.clear())
    await expect(transact(work, 1)).rejects.toMatchObject(refusal('out of date'))
  })

  test('after an abort, an EntityManager whose older entity was changed cannot even read until it is cleared', async () => {
    const em = orm.em.fork()
    await em.findOneOrFail(Account, 1001)
    await abort(() => debit(em))
    await expect(em.findOne(Account, 1001)).rejects.toMatchObject(refusal('em.clear()'))
    em.clear()
    await debit(em)
    expect(await balances()).toEqual([90, 100])
  })

  test('a transaction does not keep the entities that were flushed and cleared', async () => {
    const em = orm.em.fork()
    const write = (chunk: Account[]) =>
      em
        .persist(chunk)
        .flush()
        .then(() => em.clear())
    await transact(async () => expect(await keptOfImport(() => new Account(), write)).toBe(0))
  })

  test('the rest of a nested method that was rolled back does not reach the outer flush', async () => {
    const em = orm.em.fork()
    const isUndone = Promise.withResolvers<void>()
    let late: Promise<unknown> | undefined
    const work = async (): Promise<void> => {
      await runNested(() => {
        late = isUndone.promise.then(() => em.persist(new Account()))
        throw new Error('sold out')
      }).catch(() => isUndone.resolve())
      await late
      await em.flush()
    }
    await expect(transact(work)).rejects.toMatchObject(refusal('after its rollback'))
    expect(await balances()).toHaveLength(2)
  })

  test('an EntityManager serves one transaction at a time', async () => {
    const em = orm.em.fork()
    const [changed, tried] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const first = abort(async () => {
      const account = await em.findOneOrFail(Account, 1002)
      account.balance = 0
      changed.resolve()
      await tried.promise
    })
    await changed.promise
    await expect(transact(() => debit(em))).rejects.toMatchObject(refusal('shared'))
    await expect(em.flush()).rejects.toMatchObject(refusal('shared'))
    tried.resolve()
    await first
    expect(await balances()).toEqual([100, 100])
  })

  test('a transaction does not queue its flush behind one from outside', async () => {
    const em = orm.em.fork()
    const work = () => Promise.all([outside(() => em.flush()), em.flush()])
    await expect(transact(work)).rejects.toMatchObject(refusal('shared'))
  })

  test('subscribers learn the real outcome', async () => {
    await transact(async (attempt) => {
      await debit(orm.em.fork())
      expect(events).toHaveLength(attempt - 1)
    }, 1)
    const undone = () => orm.em.transactional(() => Promise.reject(new Error('undo')))
    await transact(() => undone().catch(() => {}))
    await debit(orm.em.fork())
    expect(events).toEqual(['rollback', 'commit', 'rollback', 'commit'])
  })

  test("a nested method's rollback is refused if it undoes a flush of its caller's EntityManager", async () => {
    const run = (managerOf: (em: Manager) => Manager) =>
      transact(async () => {
        const em = orm.em.fork()
        const account = await em.findOneOrFail(Account, 1002)
        account.balance += 10
        await runNested(() => debit(managerOf(em)).then(() => Promise.reject(new Error('no')))).catch(() => {})
        await em.flush()
      })
    await expect(run((em) => em)).rejects.toMatchObject(refusal('nested method'))
    await run((em) => em.fork())
    expect(await balances()).toEqual([100, 110])
  })

  test("a nested method's rollback undoes its writes, detaches its entities and is reported to subscribers", async () => {
    await transact(async () => {
      const em = orm.em.fork()
      await runNested(() => debit(orm.em.fork()))
      await runNested(() => debit(em).then(() => Promise.reject(new Error('no')))).catch(() => {})
      expect([await balances(), events]).toEqual([[90, 100], []])
      await debit(em)
    })
    expect(events).toEqual(['commit', 'rollback', 'commit'])
    expect(await balances()).toEqual([80, 100])
  })

  test('after a nested method has rolled back, an older entity that it saved is refused', async () => {
    const em = orm.em.fork()
    const older = await em.findOneOrFail(Account, 1001)
    const work = async () => {
      await runNested(() => debit(em).then(() => Promise.reject(new Error('no')))).catch(() => {})
      older.balance = 90
      await em.flush()
    }
    await expect(transact(work)).rejects.toMatchObject(refusal('out of date'))
  })

  test("an EntityManager that a nested method has used first is still protected from its caller's retry", async () => {
    const em = orm.em.fork()
    await transact(async () => {
      await runNested(() => em.count(Account).then(() => Promise.reject(new Error('no')))).catch(() => {})
      await debit(em)
      await runNested(() => em.count(Account))
    }, 1)
    expect(await balances()).toEqual([90, 100])
  })

  test('a pessimistic lock in a transaction of MikroORM lasts until the end', async () => {
    const lockMode = onPostgres.LockMode.PESSIMISTIC_WRITE_OR_FAIL
    const lock = () => orm.em.fork().transactional((em) => em.findOne(Account, 1001, { lockMode }))
    await transact(async () => {
      await lock()
      await expect(outside(lock)).rejects.toThrow(/obtain lock|Lock wait/)
    })
  })

  test('a propagation that would leave the transaction is refused, and works in outside()', async () => {
    const { REQUIRES_NEW, NOT_SUPPORTED, NEVER } = TransactionPropagation
    for (const propagation of [REQUIRES_NEW, NOT_SUPPORTED, NEVER]) {
      const method = () => orm.em.fork().transactional(debit, { propagation })
      await expect(transact(method)).rejects.toMatchObject(refusal(propagation))
      await abort(() => outside(method))
    }
    expect(await balances()).toEqual([70, 100])
  })

  test('P10: an EntityManager whose own transaction is open around the callback is refused', async () => {
    const refused = (em: Manager) =>
      expect(transact(() => em.persist(new Account()))).rejects.toMatchObject(refusal('began outside'))
    await orm.em.fork().transactional(async (em) => {
      await refused(em)
      await refused(orm.em)
      await em.transactional(refused)
      await transact(() => debit(em.fork()))
    })
    const em = orm.em.fork()
    await em.begin()
    await refused(em).finally(() => em.commit())
    await transact(() => debit(em))
    expect(await balances()).toEqual([80, 100])
  })

  test.for(
    Object.entries<(em: Manager, account: Account) => unknown>({
      insert: (em) => em.persist(new Account()),
      removal: (em, account) => em.remove(account),
      change: async (em) => Object.assign(await em.findOneOrFail(Account, 1002), { balance: 0 }),
      upsert: (em) => em.upsert(Account, { ...new Account(), id: 2000 }),
    }),
  )("P10: a failed nested method can't leave its %s in the EntityManager of its caller", async ([, work]) => {
    const after = (method: typeof work) =>
      transact(async () => {
        const em = orm.em.fork()
        const account = await em.findOneOrFail(Account, 1001)
        account.balance -= 10
        await runNested(async () => {
          await method(em, account)
          throw new Error('sold out')
        }).catch(() => {})
        await em.flush()
      })
    await expect(after(work)).rejects.toThrow('nested method')
    await after((em) => em.getReference(Account, 1002))
    expect(await balances()).toEqual([90, 100])
  })

  test('P10: an aborted upsert does not stay in the identity map', async () => {
    const [em, row] = [orm.em.fork(), { ...new Account(), id: 2000 }]
    for (const upsert of [() => em.upsert(Account, { ...row }), () => em.upsertMany(Account, [{ ...row }])]) {
      await abort(upsert)
      expect(await em.findOne(Account, 2000)).toBeNull()
      em.clear()
    }
    await em.findOneOrFail(Account, 1001)
    await abort(() => em.upsert(Account, { ...row, id: 1001, balance: 0 }))
    await expect(transact(() => debit(em))).rejects.toMatchObject(refusal('out of date'))
  })

  test('P10: neither the identity map nor the result cache keeps a row that a nested method has undone', async () => {
    await transact(async () => {
      const em = orm.em.fork()
      const find = () => em.findOne(Account, 2000, { cache: 600_000 })
      await em.findOneOrFail(Account, 1001)
      const nested = runNested(async () => {
        await em.insert(Account, { ...new Account(), id: 2000 })
        throw new Error(`found ${(await find())?.id}`)
      })
      await expect(nested).rejects.toThrow('found 2000')
      expect(await find()).toBeNull()
      await debit(em)
    })
  })

  test('an upsert without the identity map may use the EntityManager of another transaction', async () => {
    const em = orm.em.fork()
    const upsert = () => em.upsert(Account, { ...new Account(), id: 2000 }, { disableIdentityMap: true })
    await transact(() => debit(em).then(() => outside(() => transact(upsert))))
    expect(await balances()).toEqual([90, 100, 100])
  })

  const openDeciding = async () =>
    new Concordat({ decideIn: await mikroOrm(orm, { name: `mikro-${server}` }), create: true })

  test('P10: a forgotten flush aborts the transaction', async () => {
    await using concordat = await openDeciding()
    const forgotten = { reason: 'notAwaited', message: expect.stringContaining('flush()') }
    const em = orm.em.fork()
    await expect(concordat.transaction(async () => em.persist(new Account()))).rejects.toMatchObject(forgotten)
    em.clear()
    await expect(concordat.transaction(async () => em.remove(em.getReference(Account, 1001)))).rejects.toMatchObject(
      forgotten,
    )
    em.clear()
    const change = async () => Object.assign(await em.findOneOrFail(Account, 1001), { balance: 0 })
    await expect(concordat.transaction(change)).rejects.toMatchObject(forgotten)
    await expect(em.flush()).rejects.toMatchObject(refusal('out of date'))
    expect(await balances()).toEqual([100, 100])
  })

  test('no flush is needed for work that was written, discarded, or queued earlier', async () => {
    await using concordat = await openDeciding()
    const failing = async (em: Manager) => {
      em.persist(new Account())
      throw new Error('sold out')
    }
    const draft = (em: Manager, id: number) => em.create(Account, { ...new Account(), id })
    const programs: ((em: Manager) => unknown)[] = [
      (em) => em.persist(new Account()).clear(),
      (em) => em.persist(draft(em, 2000)).transactional(() => {}),
      (em) => em.insert(draft(em, 2001)),
      (em) => em.insertMany([draft(em, 2002)]),
      (em) => em.upsert(draft(em, 2003)),
      (em) => em.remove(draft(em, 2004)),
      (em) => em.remove(em.getReference(Account, 1002)).flush(),
      (em) => expect(em.persist(draft(em, 1001)).flush()).rejects.toThrow(/duplicate/i),
      (em) => em.transactional(failing).catch(() => {}),
      (em) =>
        em
          .begin()
          .then(() => failing(em))
          .catch(() => em.rollback()),
      (em) => runNested(() => failing(em)).catch(() => {}),
    ]
    const refused: string[] = []
    for (const program of programs)
      await concordat
        .transaction(async () => program(orm.em.fork()))
        .catch((error) => refused.push(`${program}: ${error}`))
    expect(refused).toEqual([])
    const em = orm.em.fork().persist(new Account())
    await concordat.transaction(async () => em.getReference(Account, 1001))
  })

  test('mikroOrm() says what is wrong with its argument', async () => {
    await expect(mikroOrm({} as never, { name: 'a' })).rejects.toThrow('MikroORM.init')
    await expect(mikroOrm(orm, { name: 'another' })).rejects.toThrow('has already')
  })

  test('a transaction refuses an instance that has reconnected', async () => {
    await orm.reconnect()
    await expect(transact(() => debit(orm.em.fork()))).rejects.toThrow('reconnected')
  })
})
