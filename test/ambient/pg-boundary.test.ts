// @module-tag slow
import { promisify } from 'node:util'
import * as fc from 'fast-check'
import pg from 'pg'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Gid, systemClock } from '../../src/base/index.ts'
import { Concordat, currentTransaction, runNested, type Transaction } from '../../src/client/index.ts'
import { kv } from '../../src/databases/kv/index.ts'
import { LocalDatabase, postgresLocalDriver } from '../../src/databases/local/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { classify, outside } from '../../src/databases/sql/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { inbox, outbox } from '../../src/exports/messages.ts'
import { sendIn } from '../../src/workflows/sql-tables/table-sessions.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start({ mariadb: false })
})
afterEach(() => world.admin.query('DELETE FROM notes'))
afterAll(() => world?.close())

const INSERT = 'INSERT INTO notes VALUES ($1)'
const UNSAFE = { code: 'UNSAFE_CALL' }
const REFUSED = { code: 'BRANCH_STATEMENT_REFUSED' }
const notes = async () => (await world.admin.query('SELECT what FROM notes ORDER BY 1')).rows.map(({ what }) => what)

function open(options: object = {}, onConnect: (client: pg.PoolClient) => void = () => {}, name = 'shop') {
  const pool = new pg.Pool({ connectionString: world.firstUrl, max: 2, ...options }).on('connect', onConnect)
  const database = postgres(pool, { name })
  const concordat = new Concordat({ decideIn: database })
  onTestFinished(() => concordat.close().then(() => pool.end()))
  const transaction = <T>(work: (tx: Transaction) => Promise<T>) => concordat.transaction(work)
  const aborted = (work: (tx: Transaction) => Promise<unknown>) =>
    expect(transaction((tx) => work(tx).then(() => Promise.reject(new Error('sold out'))))).rejects.toThrow('sold out')
  return { pool, database, concordat, transaction, aborted }
}

test.each([false, true])(
  'strings are split as the server splits them (backslash escapes: %s)',
  async (hasBackslashEscapes) => {
    const { pool } = open({
      options: `-c standard_conforming_strings=${!hasBackslashEscapes} -c escape_string_warning=off`,
    })
    const client = await pool.connect()
    const pieces = [
      ';',
      '; select 1',
      "'",
      "''",
      '"',
      '\\',
      '$$',
      '$a$',
      '--',
      '/*',
      '*/',
      '\n',
      '\r',
      "'\n'",
      ' ',
      'é',
      'e',
      '#',
    ]
    const inner = fc.array(fc.constantFrom(...pieces), { maxLength: 4 }).map((parts) => parts.join(''))
    const forms = ["'%'", "E'%'", "name'%'", '$$%$$', '$a$%$a$', '1 "a%"', '1 /*%*/', '1 --%\n', '1 a$a$%', '1 # 2%']
    const statement = fc
      .tuple(fc.constantFrom(...forms), inner)
      .map(([form, text]) => `select ${form.replace('%', () => text)}`)
    let accepted = 0
    const agrees = fc.property(fc.array(statement, { minLength: 1, maxLength: 3 }), async (statements) => {
      const text = statements.join(';')
      const results = await client.query(text).catch(() => undefined)
      if (results === undefined) return
      accepted += 1
      expect(classify(text, { kind: 'postgres', hasBackslashEscapes }).statements).toHaveLength([results].flat().length)
    })
    await fc.assert(agrees, { numRuns: 1_500 }).finally(() => client.release())
    expect(accepted).toBeGreaterThan(200)
  },
)

test.each([
  'commit',
  'END WORK',
  '/* a /* b */ */ abort',
  '-- a\rrollback and chain',
  "prepare/**/transaction 'own'",
  'create function f() returns int language sql begin atomic select 1; end; end',
])('P10: %j is refused behind another statement', async (ending) => {
  const { database, transaction } = open()
  await expect(transaction(() => database.query(`INSERT INTO notes VALUES ('a'); ${ending}`))).rejects.toMatchObject(
    REFUSED,
  )
  expect(await notes()).toEqual([])
})

test('text that only looks like the end of a transaction is sent', async () => {
  const { database, transaction } = open()
  const text = String.raw`INSERT INTO notes VALUES ('a\'), ('b; commit --'); DO $$ BEGIN NULL; END $$; SAVEPOINT s; ROLLBACK /**/ TO s`
  await transaction(() => database.query(text))
  expect(await notes()).toEqual(['a\\', 'b; commit --'])
})

class Shop extends pg.Client {
  readonly #insert = INSERT
  byThis(what: string) {
    return this.query(INSERT, [what])
  }
  bySuper(what: string) {
    return super.query(INSERT, [what])
  }
  byPrivateField(what: string) {
    return this.query(this.#insert, [what])
  }
  get byGetter() {
    return (what: string) => this.query(INSERT, [what])
  }
  byArrow = (what: string) => this.query(INSERT, [what])
  bySuperAndPrivateField(what: string) {
    return super.query(this.#insert, [what])
  }
  _bySuper(what: string) {
    return super.query(INSERT, [what])
  }
  bySuperInArrow = (what: string) => super.query(INSERT, [what])
}

test.each(['byThis', 'byGetter'])('P10: a helper method is part of the transaction: %s', async (helper) => {
  const { database, transaction, aborted } = open({ Client: Shop })
  await aborted(async (tx) => Reflect.get(await tx.enlist(database), helper)('aborted'))
  await transaction(async () => Reflect.get(await database.pool.connect(), helper)('committed'))
  expect(await notes()).toEqual(['committed'])
})

test.each([
  'bySuper',
  'byPrivateField',
  'byArrow',
  'byBinding',
  'bySuperAndPrivateField',
  '_bySuper',
  'bySuperInArrow',
])('P10: a helper method that would bypass the queue is refused, also after the transaction: %s', async (helper) => {
  const { pool, database, transaction } = open({ Client: Shop, max: 1 }, (client) => {
    const query = promisify(client.query).bind(client) as (...args: unknown[]) => unknown
    Object.assign(client, { byBinding: (what: string) => query(INSERT, [what]) })
  })
  const call = async (client: object): Promise<unknown> => Reflect.get(client, helper)('refused')
  await expect(transaction(() => database.pool.connect().then(call))).rejects.toMatchObject(UNSAFE)
  const ended = Promise.withResolvers<void>()
  const [late] = await transaction(async (tx) => {
    const client = await tx.enlist(database)
    return [ended.promise.then(() => call(client).finally(() => pool.query(INSERT, ['original pool'])))]
  })
  ended.resolve()
  await expect(late).rejects.toMatchObject(UNSAFE)
  expect(await notes()).toEqual(['original pool'])
})

test('a listener of the pool may finish its set-up while a branch has the connection', async () => {
  const setUp = Promise.withResolvers<unknown>()
  const { database, transaction } = open({}, (client) =>
    setUp.resolve(client.query('SELECT 1').then(() => client.query("SET application_name = 'shop'"))),
  )
  await transaction(() => Promise.all([database.query(INSERT, ['a']), setUp.promise]))
  expect(await notes()).toEqual(['a'])
})

test('P10: a write that waits in vain for a nested transaction aborts, even if its error is caught', async () => {
  const { database, transaction } = open()
  const work = async () => {
    const nested = await database.pool.connect()
    await nested.query('BEGIN')
    await nested.query(INSERT, ['a'])
    await database.query(INSERT, ['b']).catch(() => {})
    await nested.query('COMMIT').finally(() => nested.release())
  }
  await expect(transaction(work)).rejects.toMatchObject({ code: 'BRANCH_NESTED_OPEN' })
  expect(await notes()).toEqual([])
})

test('P10: super.query() is refused on a connection whose own transaction began earlier', async () => {
  const { pool, transaction } = open({ Client: Shop })
  const earlier = await pool.connect()
  await earlier.query('BEGIN')
  const failure = await transaction(() => (earlier as unknown as Shop).bySuper('a')).catch((error) => error)
  await earlier.query('COMMIT').finally(() => earlier.release())
  expect([failure.code, await notes()]).toEqual(['UNSAFE_CALL', []])
})

test('a subclass may override query() with a method that waits, and sends several statements', async () => {
  class Labelled extends (pg.Client as new () => { query(...args: unknown[]): Promise<unknown> }) {
    override async query(...args: unknown[]) {
      await super.query("SELECT 'label'").catch(() => {})
      return Reflect.apply(super.query, this, args)
    }
  }
  const { database, transaction, aborted } = open({ Client: Labelled as never })
  await aborted(() => database.query(INSERT, ['aborted']))
  await transaction(() => database.query(INSERT, ['committed']))
  expect(await notes()).toEqual(['committed'])
})

test('P10: a helper method of the pool is part of the transaction', async () => {
  const { pool, database, aborted } = open()
  Object.assign(pool, { byThis: Shop.prototype.byThis })
  await aborted(() => (database.pool as unknown as Shop).byThis('aborted'))
  expect(await notes()).toEqual([])
})

test("P10: a nested transaction without COMMIT is refused, also if it began during another's that failed", async () => {
  const { database, transaction } = open()
  const work = async () => {
    const [failing, forgetful] = [await database.pool.connect(), await database.pool.connect()]
    await failing.query('BEGIN')
    const beginning = forgetful.query('BEGIN')
    await failing.query('SELECT 1 / 0').catch(() => failing.query('ROLLBACK'))
    await beginning
    await forgetful.query(INSERT, ['a'])
    for (const client of [failing, forgetful]) client.release()
    await database.query(INSERT, ['b'])
  }
  await expect(transaction(work)).rejects.toThrow('without COMMIT')
  expect(await notes()).toEqual([])
})

test('a wrapper of query() on an enlisted client sees its statements, and does not outlive it', async () => {
  const { database, transaction } = open({ max: 1 })
  const spy = await transaction(async (tx) => {
    const client = await tx.enlist(database)
    const { query } = client
    Object.assign(client, { query: (...args: unknown[]) => Reflect.apply(query, client, args) })
    const spy = vi.spyOn(client, 'query')
    await client.query(INSERT, ['a'])
    return spy
  })
  await database.query(INSERT, ['b'])
  expect([spy.mock.calls.length, await notes()]).toEqual([1, ['a', 'b']])
})

test('P10: a write of the enlisted client waits for the rollback of a nested transaction', async () => {
  const { database, transaction } = open()
  await transaction(async (tx) => {
    const [enlisted, nested] = [await tx.enlist(database), await database.pool.connect()]
    await nested.query('BEGIN')
    await Promise.all([enlisted.query(INSERT, ['a']), nested.query('ROLLBACK')])
  })
  expect(await notes()).toEqual(['a'])
})

test.each(['BEGIN; %', 'SELECT 1; START TRANSACTION; %', 'BEGIN; %; SELECT 1 / 0; COMMIT'])(
  'P10: work that was abandoned after "%s" is not committed',
  async (script) => {
    const { pool, database, transaction } = open({ max: 1 })
    const client = await pool.connect()
    client.query(script.replace('%', "INSERT INTO notes VALUES ('abandoned')")).catch(() => {})
    client.release()
    await transaction(() => database.query(INSERT, ['own']))
    expect(await notes()).toEqual(['own'])
  },
)

test('P10: code that has released a connection can not end the branch that has it now', async () => {
  const { pool, database, aborted } = open({ max: 1 })
  const stale = await pool.connect()
  stale.release()
  await aborted(async () => {
    await database.query(INSERT, ['a'])
    await expect(outside(() => stale.query('COMMIT'))).rejects.toMatchObject(UNSAFE)
  })
  expect(await notes()).toEqual([])
})

test.each(['BEGIN', 'SELECT 1'])(
  'P10: a connection from before the transaction cannot write (after %s)',
  async (first) => {
    const { database, transaction } = open()
    const earlier = await database.pool.connect()
    await earlier.query(first)
    const caught = transaction(async () => {
      await database.query(INSERT, ['own'])
      await outside(() => earlier.query(INSERT, ['outside']))
      await earlier.query(INSERT, ['earlier']).catch(() => {})
    })
    const error = await caught.catch((thrown) => thrown)
    await earlier.query('COMMIT').finally(() => earlier.release())
    expect([error, await notes()]).toMatchObject([UNSAFE, ['outside']])
  },
)

test('P10: the original pool cannot write, with promises and with callbacks', async () => {
  const { pool, transaction } = open()
  const withCallback = () => new Promise((resolve) => pool.query(INSERT, ['a'], resolve))
  for (const use of [() => pool.query(INSERT, ['a']), withCallback])
    await expect(transaction<unknown>(use)).rejects.toMatchObject(UNSAFE)
  expect(await notes()).toEqual([])
})

test('a request that gets a connection which a transaction has released is not refused', async () => {
  const { pool, transaction } = open({ max: 1 })
  const earlier = await pool.connect()
  const waiting = pool.query(INSERT, ['a'])
  await transaction(async () => {
    earlier.release()
    await waiting
  })
  expect(await notes()).toEqual(['a'])
})

/** Two jobs each borrow a connection, set their tenant, and write it. The second round gets connection objects that are set up already. */
async function writeTenants({ database, transaction }: ReturnType<typeof open>, tenants: unknown[]): Promise<void> {
  const onOwnConnections = (work: (client: pg.PoolClient, tenant: unknown) => Promise<unknown>) =>
    Promise.all(
      tenants.map(async (tenant) => {
        const client = await database.pool.connect()
        await work(client, tenant).finally(() => client.release())
      }),
    )
  await transaction(async () => {
    await onOwnConnections((client) => client.query('SELECT 1'))
    await onOwnConnections(async (client, tenant) => {
      await client.query("SELECT set_config('app.tenant', $1, false)", [tenant])
      await client.query("INSERT INTO notes VALUES (current_setting('app.tenant')) ON CONFLICT DO NOTHING")
    })
  })
}

test('a statement is refused if its connection has lost its setting to another one', async () => {
  await expect(writeTenants(open(), ['tenant-1', 'tenant-2'])).rejects.toMatchObject(UNSAFE)
  await expect(writeTenants(open(), [{ sub: 'ann' }, { sub: 'bob' }])).rejects.toMatchObject(UNSAFE)
  await writeTenants(open(), ['tenant-1', 'tenant-1'])
  expect(await notes()).toEqual(['tenant-1'])
})

test('the id that an outbox has generated is not taken for that of the insert before it', async () => {
  const { database, concordat, transaction } = open()
  const messages = outbox(concordat, { database, name: 'ids', create: true })
  await database.query('CREATE SEQUENCE order_ids')
  const order = (read: string) =>
    transaction(async () => {
      await database.query("SELECT nextval('order_ids')")
      await messages.send({ topic: 'orders', value: 1 })
      await database.query(read)
    })
  await order("SELECT currval('order_ids')")
  await expect(order('SELECT lastval()')).rejects.toMatchObject(UNSAFE)
})

test('RESET ALL is no escape, and hides none', async () => {
  const { database, transaction } = open()
  await transaction(() => database.query('RESET ALL').then(() => database.query(INSERT, ['reset'])))
  expect(await notes()).toEqual(['reset'])
  const escaping = async (tx: Transaction) => {
    const client = await tx.enlist(database)
    const submit = (connection: { query(text: string): void }): void => connection.query('COMMIT AND CHAIN')
    client.query(Object.assign(new pg.Query({} as never), { submit }))
    await client.query('RESET ALL')
  }
  await expect(transaction(escaping)).rejects.toMatchObject({ code: 'BRANCH_ESCAPED' })
})

test.for(['pg', 'js'] as const)(
  "RESET ALL in a service's local transaction is no escape, and keeps its limits (%s)",
  async (driver) => {
    onTestFinished(() => world.clear())
    const local = new LocalDatabase('shop', postgresLocalDriver(world[driver]().pool as never), systemClock)
    const limits = await local.transact('local' as Gid, 60_000, async ({ client, run }) => {
      const send = sendIn('postgres', await client())
      await send('RESET ALL')
      await send("INSERT INTO notes VALUES ('reset')")
      return { kind: 'commit', value: [...(await run('SHOW lock_timeout'))] }
    })
    expect(limits).toEqual([{ lock_timeout: '1min' }])
    expect(await world.notes('')).toEqual(['reset'])
  },
)

test.for(['RESET ALL', "SET app.tenant = 'other'"])(
  "%s in a service's local transaction does not reach the pool's next user",
  async (text) => {
    const { pool } = open({ max: 1 }, (client) => void client.query("SET app.tenant = 'usual'"))
    const local = new LocalDatabase('shop', postgresLocalDriver(pool), systemClock)
    await local.transact('local' as Gid, 60_000, async ({ client }) => ({
      kind: 'commit',
      value: await (await client()).query(text),
    }))
    expect((await pool.query('SHOW app.tenant')).rows).toEqual([{ 'app.tenant': 'usual' }])
  },
)

test("RESET ALL in a service's local transaction hides no escape", async () => {
  const local = new LocalDatabase('shop', postgresLocalDriver(open().pool), systemClock)
  const escaping = local.transact('local' as Gid, 60_000, async ({ client }) => {
    const sql = await client()
    const submit = (connection: { query(text: string): void }): void => connection.query('COMMIT AND CHAIN')
    sql.query(Object.assign(new pg.Query({} as never), { submit }))
    return { kind: 'commit', value: await sql.query('RESET ALL') }
  })
  await expect(escaping).rejects.toMatchObject({ code: 'BRANCH_ESCAPED' })
})

test('a set-up statement is refused if it would replace a setting of the transaction', async () => {
  const { database, transaction } = open()
  const work = async () => {
    await database.query('SET LOCAL search_path TO tenant')
    await (await database.pool.connect()).query('SET search_path TO usual')
  }
  await expect(transaction(work)).rejects.toMatchObject(UNSAFE)
})

test.each(['COMMIT', 'COMMIT AND CHAIN', 'ROLLBACK; BEGIN'])(
  'P10: after a plug-in has added %s, nothing more is sent, and the caller learns of the escape',
  async (ending) => {
    class Rewriting extends pg.Client {}
    Reflect.set(Rewriting.prototype, 'query', function (this: pg.Client, text: unknown, ...rest: unknown[]) {
      return Reflect.apply(pg.Client.prototype.query, this, [
        text === 'SELECT 7' ? `SELECT 7; ${ending}` : text,
        ...rest,
      ])
    })
    const { database, transaction } = open({ Client: Rewriting })
    const escaping = transaction(async () => {
      await Promise.allSettled([database.query('SELECT 7'), database.query(INSERT, ['later'])])
      throw new Error('sold out')
    })
    await expect(escaping).rejects.toMatchObject({ code: 'BRANCH_ESCAPED', resource: 'shop' })
    expect(await notes()).toEqual([])
  },
)

test('the calls of a listener for notices are part of the transaction', async () => {
  const { database, aborted } = open()
  await aborted(async (tx) => {
    const client = await tx.enlist(database)
    const noted = new Promise((resolve) => client.once('notice', () => resolve(database.query(INSERT, ['a']))))
    await Promise.all([client.query("DO $$ BEGIN RAISE NOTICE 'a'; END $$"), noted])
  })
  expect(await notes()).toEqual([])
})

test('P10: a nested transaction that is released without its end aborts the transaction', async () => {
  const { database, transaction } = open()
  const forgetful = transaction(async () => {
    const client = await database.pool.connect()
    await client.query('BEGIN /* traceparent */')
    await client.query(INSERT, ['nested'])
    client.release()
    await database.query(INSERT, ['plain'])
  })
  await expect(forgetful).rejects.toMatchObject({ code: 'TXN_ABORTED', cause: UNSAFE })
  expect(await notes()).toEqual([])
})

test('P10: a transaction in outside() can not write in a nested transaction of the one around it', async () => {
  const { database, transaction } = open()
  await transaction(async () => {
    const client = await database.pool.connect()
    await client.query('BEGIN')
    await expect(outside(() => transaction(() => client.query(INSERT, ['inner'])))).rejects.toMatchObject(UNSAFE)
    await client.query('COMMIT')
  })
  expect(await notes()).toEqual([])
})

test("P10: a write on a concurrent transaction's client is refused", async () => {
  const { database, transaction, aborted } = open()
  const shared = Promise.withResolvers<pg.PoolClient>()
  const other = transaction(async () => (await shared.promise).query(INSERT, ['a']))
  await aborted(async (tx) => {
    shared.resolve(await tx.enlist(database))
    await expect(other).rejects.toMatchObject(UNSAFE)
  })
})

test("the rollback of abandoned work does not undo a setting of the pool's listener", async () => {
  const { pool, database, transaction } = open({ max: 1 })
  let tenant = 'first'
  pool.on('acquire', (client) => void client.query(`SET app.tenant = '${tenant}'`))
  await pool.query('BEGIN')
  tenant = 'second'
  expect((await transaction(() => database.query('SHOW app.tenant'))).rows).toEqual([{ 'app.tenant': 'second' }])
})

test('a listener of the pool is outside of the transaction that causes its event', async () => {
  const { pool, transaction } = open()
  const earlier = await pool.connect()
  const reset = new Promise((resolve) => pool.once('release', () => resolve(earlier.query('RESET ALL'))))
  await transaction(async () => earlier.release())
  expect(await reset).toMatchObject({ command: 'RESET' })
})

test("a subclass's query() may await a statement of its own", async () => {
  class Waiting extends pg.Client {}
  Reflect.set(Waiting.prototype, 'query', async function (this: pg.Client, ...args: unknown[]) {
    if (args[0] === INSERT) await Promise.resolve().then(() => this.query('SELECT $1::int', [1]))
    return Reflect.apply(pg.Client.prototype.query, this, args)
  })
  const { database, transaction } = open({ Client: Waiting })
  await transaction(() => database.query(INSERT, ['a']))
  expect(await notes()).toEqual(['a'])
})

describe('code that outlives a failed attempt', () => {
  /** Fails a transaction, and then runs the function that `prepare` has returned, in the callback's context. */
  async function afterFailure(shop: ReturnType<typeof open>, prepare: (tx: Transaction) => unknown): Promise<unknown> {
    const hasFailed = Promise.withResolvers<void>()
    let late: Promise<unknown> | undefined
    await shop.aborted(async (tx) => {
      late = hasFailed.promise.then((await prepare(tx)) as () => unknown)
    })
    hasFailed.resolve()
    return late
  }

  test('needs outside(), also for a connection that was taken earlier', async () => {
    const shop = open()
    const earlier = await shop.pool.connect()
    const writes = [
      (what: string) => shop.transaction(() => shop.database.query(INSERT, [what])),
      (what: string) => shop.pool.query(INSERT, [what]),
      (what: string) => earlier.query(INSERT, [what]),
    ]
    for (const [index, write] of writes.entries()) {
      await expect(afterFailure(shop, () => () => write('refused'))).rejects.toMatchObject(UNSAFE)
      await afterFailure(shop, () => () => outside(() => write(`audit ${index}`)))
    }
    earlier.release()
    expect(await notes()).toEqual(['audit 0', 'audit 1', 'audit 2'])
  })

  test('includes the rest of a nested transaction that was rolled back, although the outer one committed', async () => {
    const shop = open()
    const hasCommitted = Promise.withResolvers<void>()
    let late: Promise<unknown> | undefined
    const nested = (): Promise<never> => {
      late = hasCommitted.promise.then(() => shop.transaction(() => shop.database.query(INSERT, ['late'])))
      return Promise.reject(new Error('sold out'))
    }
    await shop.transaction(async () => runNested(nested).catch(() => {}))
    hasCommitted.resolve()
    await expect(late).rejects.toMatchObject(UNSAFE)
  })

  test.for([
    [1, ['handled']],
    [2, []],
  ] as const)('includes a handler that starts during a commit, here of %i equal rows', async ([rows, expected]) => {
    const shop = open()
    await shop.pool.query('DROP TABLE IF EXISTS checked; CREATE TABLE checked (id int UNIQUE INITIALLY DEFERRED)')
    let handled: Promise<unknown> | undefined
    const booking = shop.transaction(async () => {
      await shop.database.query('INSERT INTO checked SELECT 1 FROM generate_series(1, $1)', [rows])
      handled = new Promise(setImmediate).then(() => shop.transaction(() => shop.database.query(INSERT, ['handled'])))
      handled.catch(() => {})
    })
    await booking.catch(() => {})
    await handled!.catch(() => {})
    expect(await notes()).toEqual(expected)
  })

  test('cannot write through a helper object that holds the raw connection', async () => {
    const addRepository = (client: pg.PoolClient) =>
      Object.assign(client, { repository: { add: (what: string) => client.query(INSERT, [what]) } })
    const shop = open({ max: 1 }, addRepository)
    await afterFailure(shop, async (tx) => {
      const { repository } = (await tx.enlist(shop.database)) as ReturnType<typeof addRepository>
      return () => expect(repository.add('helper')).rejects.toMatchObject(UNSAFE)
    })
    expect(await notes()).toEqual([])
  })
})

test('a failed statement is no escape only because another setting would read its backslash differently', async () => {
  const { database, transaction } = open()
  const failing = transaction(async (tx) => {
    await (await tx.enlist(database)).query("SELECT 1 / 0, 'C:\\', 'old; end -- 2019'")
  })
  await expect(failing).rejects.toMatchObject({ code: '22012' })
})

describe("the work of once() that fails in a driver's transaction", () => {
  /** Catches the failure, calls `after`, and commits. */
  async function failOnce(
    work: (client: pg.PoolClient) => Promise<unknown>,
    after = async () => {},
    beside = async () => {},
  ): Promise<void> {
    const { database } = world.pg()
    const billing = inbox(world.concordat, { database, name: 'billing', create: true })
    await outside(() => billing.once('first', () => {}))
    await world.concordat.transaction(async () => {
      const client = await database.pool.connect()
      await client.query('BEGIN')
      const failing = () => work(client).then(() => Promise.reject(new Error('invalid')))
      await Promise.all([billing.once('failing', failing, { transaction: client }).catch(after), beside()])
      await client.query('COMMIT').finally(() => client.release())
    })
  }

  test('aborts the transaction if it has written to another database, but not if it has read there', async () => {
    const { database: other } = world.second()
    await failOnce(() => other.query('SELECT 1'))
    for (const sql of [INSERT, `WITH added AS (${INSERT}) SELECT 1`])
      await expect(failOnce(() => other.query(sql, ['half']))).rejects.toMatchObject({ code: 'TXN_ABORTED' })
    expect(await world.notes('half')).toEqual([])
  })

  test.each(['was open before', 'opens late'])('cannot write to another database whose branch %s', async (when) => {
    const { database: other } = world.second()
    const isUndone = Promise.withResolvers<void>()
    let late: Promise<unknown> | undefined
    const work = async (): Promise<void> => {
      if (when === 'was open before') await other.query('SELECT 1')
      late = isUndone.promise.then(() => other.query(INSERT, ['half'])).catch(() => {})
    }
    const after = async (): Promise<void> => {
      isUndone.resolve()
      await late
    }
    await expect(failOnce(work, after)).rejects.toThrow('after the rollback')
    expect(await world.notes('half')).toEqual([])
  })

  test("does not count a nested method's savepoint in another database as a write", async () => {
    const { database: other } = world.second()
    await failOnce((client) => other.query('SELECT 1').then(() => runNested(() => client.query(INSERT, ['undone']))))
    expect(await notes()).toEqual([])
  })

  test('cannot use a participant without statements that other code has enlisted since', async () => {
    const store = kv({ name: 'stock', address: `127.0.0.1:${(await freePorts(1))[0]}`, timeoutMs: 500 })
    onTestFinished(() => store.close())
    const isEnlisted = Promise.withResolvers<void>()
    let late: Promise<unknown> | undefined
    const work = async (): Promise<void> => {
      late = isEnlisted.promise.then(
        () =>
          void currentTransaction()!
            .enlist(store)
            .catch(() => {}),
      )
    }
    const after = async (): Promise<void> => {
      currentTransaction()!
        .enlist(store)
        .catch(() => {})
      isEnlisted.resolve()
      await late
    }
    await expect(failOnce(work, after)).rejects.toThrow('after the rollback')
  })

  test('lets the transaction commit what parallel code has written to another database', async () => {
    const { database: other } = world.second()
    const [hasBegun, hasWritten] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const work = (): Promise<void> => {
      hasBegun.resolve()
      return hasWritten.promise
    }
    const beside = async (): Promise<void> => {
      await hasBegun.promise
      await other.query(INSERT, ['beside']).finally(hasWritten.resolve)
    }
    await failOnce(work, undefined, beside)
    expect(await world.notes('beside')).toHaveLength(1)
  })

  test('cannot write between its rollback and the release of its savepoint', async () => {
    let twice: Promise<unknown> | undefined
    const work = async (client: pg.PoolClient): Promise<void> => {
      twice = client
        .query(INSERT, ['a'])
        .then(() => client.query(INSERT, ['b']))
        .catch(String)
    }
    await failOnce(work)
    expect(await twice).toContain('outlived')
    expect(await notes()).toEqual([])
  })

  test('cannot write after its rollback', async () => {
    const isUndone = Promise.withResolvers<void>()
    let late: Promise<unknown> | undefined
    const work = async (client: pg.PoolClient): Promise<void> => {
      late = isUndone.promise.then(() => client.query(INSERT, ['late'])).catch(String)
    }
    const after = async (): Promise<void> => {
      isUndone.resolve()
      await late
    }
    await failOnce(work, after)
    expect(await late).toContain('outlived')
    expect(await notes()).toEqual([])
  })
})

describe.each(['enlisted', 'borrowed'])('a savepoint in SQL on the %s client', (via) => {
  type Sender = { query(text: string, values?: string[]): Promise<unknown> }
  function rollBack(work: (client: Sender, plain: Sender) => Promise<unknown>) {
    const { database, transaction } = open()
    return transaction(async (tx) => {
      const client: Sender = await (via === 'enlisted' ? tx.enlist(database) : database.pool.connect())
      await client.query('SAVEPOINT outermost')
      await database.query(INSERT, ['before'])
      await client.query('SAVEPOINT s')
      await client.query(INSERT, ['own'])
      await work(client, database)
      await client.query('ROLLBACK TO s; RELEASE outermost')
    })
  }

  test.each(["INSERT INTO notes VALUES ('other')", 'SAVEPOINT s'])(
    "P10: its rollback aborts after another sender's %s",
    async (text) => {
      await expect(rollBack((_, plain) => plain.query(text))).rejects.toMatchObject({ cause: UNSAFE })
      expect(await notes()).toEqual([])
    },
  )

  test("may undo its own nested method, beside another sender's read", async () => {
    await rollBack((client, plain) =>
      plain.query('SELECT 1').then(() => runNested(() => client.query(INSERT, ['nested']))),
    )
    expect(await notes()).toEqual(['before'])
  })
})

describe('a write on a borrowed client while its ROLLBACK runs', () => {
  function run(work: (client: pg.PoolClient) => Promise<unknown>) {
    const { database, transaction } = open()
    return transaction(async () => {
      const client = await database.pool.connect()
      await client.query('BEGIN')
      await work(client).finally(() => client.release())
      await database.query(INSERT, ['after'])
    })
  }
  const outlive = (client: pg.PoolClient) => {
    const loop = client.query(INSERT, ['first']).then(() => client.query(INSERT, ['second']))
    loop.catch(() => {})
    return client.query('ROLLBACK')
  }

  test('P10: is refused, and the transaction goes on', async () => {
    await run(outlive)
    expect(await notes()).toEqual(['after'])
  })

  test('may be part of the next nested transaction', async () => {
    const texts = ['ROLLBACK', 'BEGIN', "INSERT INTO notes VALUES ('next')", 'COMMIT']
    await run((client) => Promise.all(texts.map((text) => client.query(text))))
    expect((await notes()).toSorted()).toEqual(['after', 'next'])
  })
})

describe.each(['plain', 'enlisted'])('savepoints that %s calls have set in parallel', (via) => {
  function run(...texts: string[]) {
    const { database, transaction } = open()
    return transaction(async (tx) => {
      const client = via === 'plain' ? database.pool : await tx.enlist(database)
      await Promise.all([client.query('SAVEPOINT a'), client.query('SAVEPOINT b')])
      await client.query(INSERT, ['of either'])
      for (const text of texts) await client.query(text)
    })
  }

  test.each(['a', 'b'])('P10: a rollback to %s aborts', (name) =>
    expect(run(`ROLLBACK TO ${name}`)).rejects.toMatchObject({ cause: UNSAFE }),
  )

  test('do not affect a later one', async () => {
    await run('SAVEPOINT b', "INSERT INTO notes VALUES ('undone')", 'ROLLBACK TO b')
    expect(await notes()).toEqual(['of either'])
  })
})

test('P10: a client that was released after ROLLBACK cannot reach the next nested transaction', async () => {
  const { database, transaction } = open()
  // A client that a transaction has set up is never lent again after a rollback in it.
  for (const _ of [1, 2, 3]) await transaction(async () => (await database.pool.connect()).release())
  await transaction(async () => {
    const stale = await database.pool.connect()
    for (const text of ['BEGIN', 'ROLLBACK']) await stale.query(text)
    stale.release()
    const next = await database.pool.connect()
    await next.query('BEGIN')
    await expect(stale.query(INSERT, ['late'])).rejects.toMatchObject({ code: 'CONNECTION_RELEASED' })
    await next.query('COMMIT')
    next.release()
  })
  expect(await notes()).toEqual([])
})

test('the client of a committed nested transaction is lent again, so an ORM does not repeat its set-up', async () => {
  const { database, transaction } = open()
  await transaction(async () => {
    const first = await database.pool.connect()
    for (const text of ['BEGIN', 'COMMIT']) await first.query(text)
    first.release()
    const next = await database.pool.connect()
    next.release()
    expect(next === first).toBe(true)
  })
})

test('P10: no forgotten work commits by itself while its transaction fails to commit', async () => {
  const { pool, database, concordat, transaction } = open({ max: 6 })
  const billing = inbox(concordat, { database, name: 'billing', create: true })
  const earlier = await pool.connect()
  onTestFinished(() => earlier.release())
  const released = await pool.connect()
  released.release()
  const finish = await new Promise<() => Promise<unknown>>((resolve) => {
    const other: Promise<unknown> = transaction(async () => {
      await database.query('SELECT 1')
      await new Promise<void>((end) => resolve(() => Promise.all([end(), other])))
    })
  })
  const calls = [
    () => released.query(INSERT, ['in the other transaction']),
    () => pool.query(INSERT, ['late']),
    () => earlier.query(INSERT, ['late']),
    () => billing.deleteBefore(new Date()),
  ]
  const duringCommit = async () => {
    while (currentTransaction() !== undefined) await new Promise((resolve) => process.nextTick(resolve))
    return Promise.allSettled(calls.map(async (call) => call()))
  }
  let late: Promise<unknown> | undefined
  const doomed = transaction(async () => {
    await database.query('CREATE TABLE doomed (n int UNIQUE INITIALLY DEFERRED); INSERT INTO doomed VALUES (1), (1)')
    late = duringCommit()
  })
  await expect(doomed).rejects.toMatchObject({ code: 'TXN_ABORTED', cause: { code: '23505' } })
  await finish()
  expect(await late).toMatchObject(calls.map(() => ({ reason: UNSAFE })))
  expect(await notes()).toEqual([])
})
