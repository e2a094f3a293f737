// @module-tag slow
import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { setTimeout } from 'node:timers/promises'
import { drizzle } from 'drizzle-orm/postgres-js'
import postgresJs from 'postgres'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { CuttingProxy } from '../../lab/contracts/cutting-proxy.contract.ts'
import { newIdentity } from '../../lab/contracts/resource.contract.ts'
import type { Transaction } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { versionOfSql } from '../../src/databases/postgres/postgres-js/version.ts'
import { ambientTransaction, outside, PoolWatch } from '../../src/databases/sql/index.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start({ mariadb: false })
})
afterEach(() => world.clear())
afterAll(() => world?.close())

const REFUSED = { code: 'BRANCH_STATEMENT_REFUSED' }
const UNSAFE = { code: 'UNSAFE_CALL' }
const transaction = <T>(work: () => Promise<T>): Promise<T> => world.concordat.transaction(work)

function open(options: object = {}, driver = postgresJs) {
  const pool = driver(world.secondUrl, { max: 1, onnotice: () => {}, ...options })
  onTestFinished(() => pool.end({ timeout: 1 }))
  const database = postgres(pool, { name: 'payments' })
  return { database, pool, sql: database.sql }
}

/** Runs `work` beside a write in another database: first in a transaction that aborts, then in one that commits. */
async function notesOf(work: () => Promise<unknown>): Promise<readonly string[]> {
  const { database: flights } = world.pg()
  const both = () => flights.query("INSERT INTO notes VALUES ('other')").then(work)
  await expect(transaction(() => both().then(() => Promise.reject(new Error('sold out'))))).rejects.toThrow('sold out')
  expect(await world.notes('')).toEqual([])
  await transaction(both)
  return (await world.notes('')).filter((note) => note !== 'other')
}

describe('the wrapped function', () => {
  test('P10: a handle sends nothing after its own rollback, or that of an outer one', async () => {
    const { sql } = open()
    const handles: postgresJs.TransactionSql[] = []
    const failing = async (handle: postgresJs.TransactionSql) => {
      await handle.savepoint(async (inner) => handles.push(handle, inner))
      throw new Error('no upgrade')
    }
    const expectRefusals = async () => {
      expect(handles).toHaveLength(2)
      for (const handle of handles.splice(0)) {
        await expect(handle`INSERT INTO notes VALUES ('late')`).rejects.toMatchObject(UNSAFE)
        await expect(handle.savepoint(async () => {})).rejects.toMatchObject(UNSAFE)
      }
    }
    const notes = await notesOf(async () => {
      await sql.begin(failing).catch(expectRefusals)
      await sql.begin(async (outer) => {
        await outer.savepoint(failing).catch(expectRefusals)
        await outer`INSERT INTO notes VALUES ('kept')`
      })
    })
    expect(notes).toEqual(['kept'])
  })

  test('tags, texts, files, fragments and nested transactions commit with the transaction, or not at all', async () => {
    const { sql } = open()
    const notes = await notesOf(async () => {
      await sql`INSERT INTO notes VALUES (${'a'})`
      await sql.unsafe('INSERT INTO notes VALUES ($1)', ['b'])
      await sql.file(world.file("INSERT INTO notes VALUES ('c')"))
      await sql`WITH made AS (${sql`INSERT INTO notes VALUES ('d')`}) SELECT 1`
      await sql.begin((inner) => inner`INSERT INTO notes VALUES ('e')`)
      await expect(sql.begin((inner) => inner`INSERT INTO notes VALUES ('a')`)).rejects.toMatchObject({ code: '23505' })
    })
    expect(notes).toEqual(['a', 'b', 'c', 'd', 'e'])
  })

  describe('a retry', () => {
    const failingOnce = (work: () => PromiseLike<unknown>): Promise<void> => {
      const failures = [Object.assign(new Error('conflict'), { retryable: true })]
      return world.concordat.transaction({ attempts: 2 }, async () => {
        await work()
        if (failures.length > 0) throw failures.pop()
      })
    }

    test('sends a query again that was made before the transaction, but none that the failed attempt made', async () => {
      const { sql } = open()
      const writes = [sql`INSERT INTO notes VALUES ('before')`]
      await failingOnce(() => {
        writes.push(sql`INSERT INTO notes VALUES (${`inside ${writes.length}`})`)
        return Promise.all(writes)
      })
      expect(await world.notes('')).toEqual(['before', 'inside 2'])
    })

    test('refuses such a query if it is tied to its first execution', async () => {
      const write = open().sql`INSERT INTO notes VALUES ('a') RETURNING what`
      await expect(failingOnce(() => write.forEach(() => {}))).rejects.toMatchObject(UNSAFE)
    })

    test('refuses such a query if it may have committed', async () => {
      const { sql } = open()
      const write = sql`INSERT INTO notes VALUES ('a')`
      const escaping = transaction(async () => {
        await write
        await sql`SET LOCAL standard_conforming_strings = off`
        await sql.unsafe("SELECT '\\''; COMMIT --'")
      })
      await expect(escaping).rejects.toMatchObject({ code: 'BRANCH_ESCAPED' })
      await expect(transaction(async () => write)).rejects.toMatchObject(UNSAFE)
    })
  })

  test('a query that is made in one outside() joins a transaction that begins in another, as in a saga', async () => {
    const { sql } = open()
    await outside(async () => {
      const write = sql`INSERT INTO notes VALUES ('a')`
      const step = outside(() => transaction(() => write.then(() => Promise.reject(new Error('sold out')))))
      await expect(step).rejects.toThrow('sold out')
    })
    expect(await world.notes('')).toEqual([])
  })

  test('a write that is never awaited aborts the transaction', async () => {
    const { sql, database } = open()
    for (const forget of [
      async () => void sql`INSERT INTO notes VALUES ('a')`,
      async () => void sql`WITH given AS (SELECT ${'a'}) INSERT INTO notes SELECT * FROM given`,
      async () => void sql`${sql`WITH given AS (SELECT 'a')`} INSERT INTO notes SELECT * FROM given`,
      async () => void sql.file(world.file("INSERT INTO notes VALUES ('a')")),
      async (tx: Transaction) => void (await tx.enlist(database))`INSERT INTO notes VALUES ('a')`,
    ])
      await expect(world.concordat.transaction(forget)).rejects.toMatchObject({ reason: 'notAwaited' })
    await transaction(async () => void sql`WITH fragment AS (SELECT * FROM notes FOR UPDATE SKIP LOCKED)`)
  })

  test('P10: the rollback of a savepoint that undoes parallel work aborts the transaction', async () => {
    const { sql } = open()
    const inParallel = (divisors: number[]) =>
      sql.begin((outer) =>
        Promise.allSettled(
          divisors.map((by) => outer.savepoint((own) => own`INSERT INTO notes VALUES (2 / ${by}::int)`)),
        ),
      )
    await expect(transaction(() => inParallel([1, 0]))).rejects.toThrow('also undid')
    const besideWrite = () =>
      sql.begin((outer) =>
        Promise.allSettled([outer.savepoint(() => Promise.reject()), outer`INSERT INTO notes VALUES ('a')`]),
      )
    await expect(transaction(besideWrite)).rejects.toThrow('also undid')
    const withOuterHandle = () =>
      sql.begin((outer) => outer.savepoint(() => outer.savepoint((own) => own`SELECT 1 / 0`).catch(() => {})))
    expect((await notesOf(() => inParallel([1, 2]).then(withOuterHandle))).toSorted()).toEqual(['1', '2'])
  })

  test.each([4, 5])('for await reads all %i rows of a cursor', async (count) => {
    const { sql } = open()
    const notes = await notesOf(async () => {
      let read = 0
      for await (const rows of sql`SELECT generate_series(1, ${count}::int)`.cursor(2)) read += rows.length
      await sql`INSERT INTO notes VALUES (${`read ${read}`})`
    })
    expect(notes).toEqual([`read ${count}`])
  })

  test('a transaction may end right after a break out of a cursor', async () => {
    const { sql } = open()
    const notes = await notesOf(async () => {
      await sql`INSERT INTO notes VALUES ('a')`
      for await (const [row] of sql`SELECT generate_series(1, 9) AS n`.cursor()) if (row!.n === 3) break
    })
    expect(notes).toEqual(['a'])
  })

  test('an error in the middle of a cursor reaches its loop', async () => {
    const { sql } = open()
    const reading = transaction(async () => {
      for await (const rows of sql`SELECT 1 / (3 - n) FROM generate_series(1, 9) n`.cursor())
        expect(rows).toHaveLength(1)
    })
    await expect(reading).rejects.toMatchObject({ code: '22012' })
  })

  test.each(['cursor', 'forEach'] as const)('the callback of %s works in the transaction', async (method) => {
    const { sql } = open()
    const { database: flights } = world.pg()
    const notes = await notesOf(async () => {
      const writes: Promise<unknown>[] = []
      await sql`SELECT 1`[method](() => void writes.push(flights.query("INSERT INTO notes VALUES ('a')")))
      await Promise.all(writes)
    })
    expect(notes).toEqual(['a'])
  })

  test('a cursor ends when its callback has worked through the last rows', async () => {
    const { sql } = open()
    const { database: flights } = world.pg()
    const notes = await notesOf(() =>
      sql`SELECT generate_series(1, 3) AS n`.cursor(2, async ([row]) => {
        await setTimeout(20)
        await flights.query('INSERT INTO notes VALUES ($1)', [`from ${row!.n}`])
      }),
    )
    expect(notes).toEqual(['from 1', 'from 3'])
    const failing = transaction(() => sql`SELECT 1`.cursor(2, () => Promise.reject(new Error('no such seat'))))
    await expect(failing).rejects.toThrow('no such seat')
  })

  test.each([1, 2])("an error of a cursor's callback aborts the transaction, with %i rows at a time", async (rows) => {
    const { sql } = open()
    const reading = transaction(() => sql`SELECT 1`.cursor(rows, () => expect.unreachable('no such seat')))
    await expect(reading).rejects.toThrow('no such seat')
  })

  test("P10: a cursor's callback and its loop work in the cursor's own branch", async () => {
    const { sql } = open()
    const notes = await notesOf(async () => {
      await sql`SELECT generate_series(1, ${9}::int) AS n;`.cursor(async ([row]) => {
        for await (const [values] of sql.unsafe("SELECT 'into ' || $1::int", [row!.n]).values().cursor())
          await sql.begin((inner) => inner`INSERT INTO notes VALUES (${values![0]})`)
        return row!.n === 2 ? sql.CLOSE : undefined
      })
      for await (const rows of sql`INSERT INTO notes VALUES ('a'), ('b'), ('c') RETURNING what`.cursor(2))
        await sql`DELETE FROM notes WHERE what = ${rows[0]!.what}`
      await sql.begin((inner) => inner`SELECT 1`.cursor(async () => expect(await inner`TABLE notes`).toHaveLength(3)))
      expect(await sql`SELECT FROM pg_cursors WHERE name <> ''`).toHaveLength(0)
    })
    expect(notes).toEqual(['b', 'into 1', 'into 2'])
  })

  test('a cursor that is not read to its end aborts the transaction', async () => {
    const { sql } = open()
    const leaving = transaction(() => sql`SELECT generate_series(1, 9)`.cursor()[Symbol.asyncIterator]().next())
    await expect(leaving).rejects.toMatchObject({ reason: 'notAwaited' })
  })

  test('P10: the listeners and callbacks of a COPY stream work in the transaction', async () => {
    const { sql } = open()
    const { database: flights } = world.pg()
    const notes = await notesOf(async () => {
      const noted = (what: string, listen: (listener: () => void) => void) =>
        new Promise((resolve) => listen(() => resolve(flights.query('INSERT INTO notes VALUES ($1)', [what]))))
      const input = await sql`COPY notes FROM STDIN`.writable()
      await Promise.all([
        noted('finish', (note) => input.on('finish', note)),
        noted('ended', (note) => input.end(note)),
      ])
      const output = await sql`COPY (SELECT generate_series(1, 30000)) TO STDOUT`.readable()
      await noted('read', (note) => output.on('end', note).resume())
    })
    expect(notes).toEqual(['ended', 'finish', 'read'])
  })

  test('a statement inside the loop over a COPY fails, and the branch releases its locks', async () => {
    const { sql } = open()
    // The driver queues the statement.
    const failing = world.concordat.transaction({ timeoutMs: 2_000 }, async () => {
      await sql`INSERT INTO notes VALUES ('a')`
      for await (const _ of await sql`COPY (SELECT generate_series(1, 300000)) TO STDOUT`.readable())
        await sql`SELECT 1`
    })
    await expect(failing).rejects.toMatchObject({ code: 'TXN_ABORTED' })
    // Less than the 30 seconds after which any rollback is given up.
    await open().pool.unsafe("SET LOCAL lock_timeout = '20s'; TRUNCATE notes")
  })

  test('P10: a COMMIT is refused however the query was built', async () => {
    const { sql, pool } = open()
    const write = "INSERT INTO notes VALUES ('a')"
    for (const ending of [
      () => sql.unsafe(`${write}; COMMIT`),
      () => sql.file(world.file(`${write}; COMMIT`)),
      () => sql`${sql.unsafe(write)}; COM${sql`MIT`}`.simple(),
      () => sql`${[pool.unsafe(write), pool`; COMMIT`]}`.simple(),
      () => sql`INSERT INTO notes ${sql({ what: sql`'a'); COMMIT; SELECT (1` } as never)}`.simple(),
    ])
      await expect(transaction(async () => ending())).rejects.toMatchObject(REFUSED)
    expect(await world.notes('')).toEqual([])
  })

  test.each(['COMMIT; BEGIN', 'ROLLBACK AND CHAIN', 'COMMIT; SELECT 1 / 0', 'COMMIT; BEGIN; SELECT 1 / 0'])(
    'P10: nothing is sent after a %s that the scan could not see',
    async (ending) => {
      const { sql } = open()
      const escaping = transaction(async () => {
        await sql`SET LOCAL standard_conforming_strings = off`
        await sql.unsafe(`SELECT '\\''; ${ending}; SET LOCAL a.b = 1 --'`).catch(() => {})
        await sql`INSERT INTO notes VALUES ('a')`
      })
      await expect(escaping).rejects.toMatchObject({ code: 'BRANCH_ESCAPED' })
      expect(await world.notes('')).toEqual([])
    },
  )

  test("an escape in a cursor's callback does not name the cursor's database", async () => {
    const { sql, pool } = open({ max: 2 })
    const other = postgres(pool, { name: 'other' }).sql
    const escaping = transaction(() =>
      sql`SELECT 1`.cursor(async () => {
        await other`SET LOCAL standard_conforming_strings = off`
        await other.unsafe("SELECT '\\''; COMMIT --'")
      }),
    )
    await expect(escaping).rejects.toMatchObject({ code: 'BRANCH_ESCAPED', resource: 'other' })
  })

  test('a string with several statements may roll back to a savepoint', async () => {
    const { sql } = open({ transform: postgresJs.camel })
    const text = "SAVEPOINT s; INSERT INTO notes VALUES ('a'); ROLLBACK TO s; INSERT INTO notes VALUES ('end')"
    expect(await notesOf(() => sql.unsafe(text))).toEqual(['end'])
  })

  test('P10: replaced members and helper methods stay in the transaction, and in their function', async () => {
    const { database, sql } = open()
    const use = async (given: object, what: string) => {
      const { unsafe } = given as typeof sql
      const extended = Object.assign(given as typeof sql, {
        unsafe: async (text: string) => unsafe(text.replace('?', what)),
        note(this: typeof sql) {
          return this.unsafe("INSERT INTO notes VALUES ('?')")
        },
      })
      await extended.note()
      await Object.assign(() => {}, extended, { unsafe }).unsafe(`UPDATE notes SET what = upper(what)`)
      Object.assign(given, { unsafe })
    }
    const notes = await notesOf(async () => {
      await use(await ambientTransaction()!.enlist(database), 'enlisted')
      await use(await sql.reserve(), 'reserved')
      await sql.begin((inner) => use(inner, 'nested'))
      await use(sql, 'wrapped')
    })
    expect(notes).toEqual(['ENLISTED', 'NESTED', 'RESERVED', 'WRAPPED'])
  })

  test('P10: a wrapper of the original function may change a query, but not await it', async () => {
    const { sql, pool } = open()
    const { unsafe } = pool
    Object.assign(pool, { unsafe: (text: string) => unsafe(text.replace('?', 'changed')) })
    expect(await notesOf(() => sql.unsafe("INSERT INTO notes VALUES ('?')"))).toEqual(['changed'])
    const awaiting = (text: string) => {
      const query = unsafe(text)
      query.catch(() => {})
      return query
    }
    Object.assign(pool, { unsafe: awaiting })
    await expect(transaction(() => sql.unsafe("INSERT INTO notes VALUES ('a')"))).rejects.toMatchObject(UNSAFE)
    expect(await world.notes('a')).toEqual([])
  })

  test.each(['', '; SELECT 1 / 0'])('P10: work that a reserved session abandoned is rolled back%s', async (rest) => {
    const { database, sql, pool } = open()
    const abandon = async () => {
      const session = await pool.reserve()
      await session.unsafe(`BEGIN; INSERT INTO notes VALUES ('abandoned')${rest}`).catch(() => {})
      session.release()
    }
    await abandon()
    await PoolWatch.of(database)!.inSession((run) => run("INSERT INTO notes VALUES ('own')"))
    for (const what of ['a', 'b']) {
      await abandon()
      await transaction(() => sql`INSERT INTO notes VALUES (${what})`)
    }
    expect(await world.notes('')).toEqual(['a', 'b', 'own'])
  })

  test('P10: a transaction that was begun on a pool of one connection is neither joined nor ended', async () => {
    const { sql } = open()
    const write = () => transaction(() => sql`INSERT INTO notes VALUES ('a')`)
    await sql.unsafe("BEGIN; INSERT INTO notes VALUES ('manual')")
    await expect(write()).rejects.toThrow('end that first')
    expect(await world.notes('')).toEqual([])
    await sql`COMMIT`
    await write()
    expect(await world.notes('')).toEqual(['a', 'manual'])
  })

  test('P10: the original function cannot write, nor can a session from before the transaction', async () => {
    const { pool } = open({ max: 2 })
    const write = "INSERT INTO notes VALUES ('a')"
    const session = await pool.reserve()
    for (const use of [
      () => pool`INSERT INTO notes VALUES ('a')`,
      () => pool.unsafe(write),
      () => pool.unsafe(write).cursor()[Symbol.asyncIterator]().next(),
      () => pool.file(world.file(write)),
      () => pool.begin((sql) => sql.unsafe(write)),
      () => pool.reserve().then((own) => own.unsafe(write).finally(() => own.release())),
      () => session.file(world.file(write)),
    ])
      await expect(world.concordat.transaction(async () => use())).rejects.toMatchObject(UNSAFE)
    session.release()
    await world.concordat.transaction(() =>
      outside(() => pool.begin((sql) => sql`INSERT INTO notes VALUES ('outside')`)),
    )
    expect(await world.notes('')).toEqual(['outside'])
  })

  test('P10: a transaction of the driver or of Drizzle that began earlier is refused', async () => {
    const { sql } = open({ max: 2 })
    const write = "INSERT INTO notes VALUES ('a')"
    const session = await sql.reserve()
    for (const around of [
      () => sql.begin((outer) => transaction(() => outer.unsafe(write))),
      () => sql.begin((outer) => transaction(() => outer.savepoint((inner) => inner.unsafe(write)))),
      () =>
        drizzle(sql as never).transaction((outer) =>
          transaction(() => outer.execute(write).catch(({ cause }) => Promise.reject(cause))),
        ),
      () => session`BEGIN`.then(() => transaction(() => session.unsafe(write))).finally(() => session`COMMIT`),
    ])
      await expect(around()).rejects.toMatchObject(UNSAFE)
    session.release()
    expect(await world.notes('')).toEqual([])
  })

  test('a pool may be wrapped again, also through a proxy or through its wrapper', async () => {
    const { sql, pool } = open({ max: 2 })
    const proxied = postgres(new Proxy(pool, {}), { name: 'proxied' })
    const twice = postgres(sql, { name: 'twice' })
    const notes = await notesOf(async () => {
      await proxied.sql`INSERT INTO notes VALUES ('a')`
      await twice.sql`INSERT INTO notes VALUES ('b')`
    })
    expect(notes).toEqual(['a', 'b'])
  })

  test('P7: a reserve() of the application that waits while an abort closes the connection gets a new one', async () => {
    const { database, sql } = open()
    const branch = await database.begin(newIdentity())
    const reserving = sql.reserve()
    await branch.session`SELECT generate_series(1, 9)`.cursor()[Symbol.asyncIterator]().next()
    await branch.abort()
    const session = await reserving
    expect(await session`SELECT 1`).toHaveLength(1)
    session.release()
  })

  test('after end(), recovery opens no connection that would keep the process alive', async () => {
    const { database, pool } = open()
    await pool.end()
    await expect(database.inDoubt.list('shop' as never)).rejects.toThrow(/ended/i)
  })

  test('the version of the driver is found, although it is an ES module', () => {
    const { pool } = open()
    expect(versionOfSql(pool as never, pool``.constructor)).toMatch(/^4\./)
    expect(versionOfSql(pool as never, class Bundled {})).toBeUndefined()
  })

  test('P7: an abort frees the session of a loop over a cursor', async () => {
    const { sql } = open()
    const stop = new AbortController()
    const looping = world.concordat.transaction({ signal: stop.signal }, async () => {
      await sql`INSERT INTO notes VALUES ('a')`
      for await (const _rows of sql`SELECT generate_series(1, 9)`.cursor()) {
        setImmediate(() => stop.abort())
        await sql`SELECT 1`
      }
    })
    await expect(looping).rejects.toThrow()
    expect(await notesOf(() => sql`INSERT INTO notes VALUES ('a')`)).toEqual(['a'])
  })

  test.each([true, false])(
    'P7: a COPY that is left open aborts, and frees its session (thrown: %s)',
    async (throws) => {
      const { sql } = open()
      const { database: flights } = world.pg()
      const copying = transaction(async () => {
        await flights.query("INSERT INTO notes VALUES ('other')")
        const rows = await sql`COPY notes FROM STDIN`.writable()
        rows.write('a\n')
        if (throws) throw new Error('the file is damaged')
      })
      await expect(copying).rejects.toThrow()
      const copy = async () => pipeline(['a\n'], await sql`COPY notes FROM STDIN`.writable())
      expect(await notesOf(copy)).toEqual(['a'])
    },
  )

  test('notify is refused in nested transactions and reserved sessions, too', async () => {
    const { sql } = open()
    await expect(transaction(() => sql.begin((inner) => inner.notify('c', 'x')))).rejects.toMatchObject(REFUSED)
    await expect(transaction(async () => (await sql.reserve()).notify('c', 'x'))).rejects.toMatchObject(REFUSED)
  })

  test('a branch judges the fragments of a statement, too', async () => {
    const { database } = open()
    const ending = await database.begin(newIdentity())
    await expect(ending.session`${ending.session`COMMIT`}`).rejects.toMatchObject(REFUSED)
    await ending.abort()
    const locking = await database.begin(newIdentity())
    await locking.session`SELECT ${locking.session`pg_advisory_xact_lock(8)`}`
    expect(await locking.prepare()).toMatchObject({ kind: 'commit' })
    await locking.abort()
  })

  test('P1: a large object is written in the branch, beside other statements', async () => {
    const { sql } = open()
    const count = async () => (await sql`SELECT FROM pg_largeobject_metadata`).length
    const before = await count()
    const notes = await notesOf(async () => {
      const object = await sql.largeObject()
      await object.write(Buffer.from('ticket'))
      await sql`INSERT INTO notes VALUES ('large')`
      await object.close()
    })
    expect([notes, await count()]).toEqual([['large'], before + 1])
  })

  test('P1: begin and reserve of a reserved session stay in the branch', async () => {
    const { sql } = open({ max: 2 })
    const notes = await notesOf(async () => {
      const reserved = (await sql.reserve()) as unknown as typeof sql
      await reserved.begin((sql) => sql`INSERT INTO notes VALUES ('begun')`)
      await (await reserved.reserve())`INSERT INTO notes VALUES ('reserved')`
    })
    expect(notes).toEqual(['begun', 'reserved'])
  })

  test('as with the driver alone, an error that is caught inside begin or savepoint rolls that back and is thrown again', async () => {
    const { sql } = open()
    const notes = await notesOf(async () => {
      const ignoring = (sql: postgresJs.TransactionSql) => sql`SELECT 1 / 0`.catch(() => {})
      await expect(sql.begin(ignoring)).rejects.toMatchObject({ code: '22012' })
      await sql.begin(async (sql) => {
        expect('savepoint' in sql).toBe(true)
        await expect(sql.savepoint(ignoring)).rejects.toMatchObject({ code: '22012' })
        await (sql.savepoint as unknown as typeof sql)`INSERT INTO notes VALUES (${'tagged'})`
      })
    })
    expect(notes).toEqual(['tagged'])
  })

  test('a query that is cancelled while it waits for its turn holds up no other', async () => {
    const { sql } = open()
    const notes = await notesOf(async () => {
      const running = sql`INSERT INTO notes VALUES ('running')`.execute()
      const waiting = sql`INSERT INTO notes VALUES ('cancelled')`.execute()
      void waiting.cancel()
      await Promise.all([running, expect(waiting).rejects.toMatchObject({ code: '57014' })])
      await sql`INSERT INTO notes VALUES ('after')`
    })
    expect(notes).toEqual(['after', 'running'])
  })

  test("the pool's own types are at hand", async () => {
    const { sql } = open({ types: { half: { to: 701, from: [], serialize: (n: number) => `${n / 2}` } } })
    const { half } = sql.typed as unknown as { half: (n: number) => number }
    expect([...(await transaction(() => sql`SELECT ${half(3)} AS n`))]).toEqual([{ n: 1.5 }])
  })

  test('the pool gets its place back when a statement fails after its branch has given up on it', async () => {
    const { database, sql } = open()
    const branch = await database.begin(newIdentity())
    const sleeping = branch.session`SELECT pg_sleep(600)`.catch(() => {})
    const ofSleeper = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    await expect.poll(async () => (await world.admin.query(`SELECT ${ofSleeper}`)).rowCount).toBe(1)
    await branch.abort()
    await world.admin.query(`SELECT pg_cancel_backend(pid) ${ofSleeper}`)
    await sleeping
    expect(await notesOf(() => sql`INSERT INTO notes VALUES ('a')`)).toEqual(['a'])
  })
})

describe('streams, batches and signals', () => {
  test('a statement waits behind a COPY only while that is read', async () => {
    const copying = (work: (rows: Readable, send: () => Promise<unknown>) => Promise<unknown>, count = 300_000) => {
      const { sql } = open()
      const copy = `COPY (SELECT repeat('x', 20) FROM generate_series(1, ${count})) TO STDOUT`
      return world.concordat.transaction({ timeoutMs: 600_000 }, async () =>
        work(await sql.unsafe(copy).readable(), async () => sql`SELECT 1`),
      )
    }
    const stalled = copying(async (rows, send) => {
      for await (const _ of rows) await send()
    })
    const steady = copying(async (rows, send) => {
      const waiting = send()
      for (let count = 0; count < 55; count++) await setTimeout(100).then(() => rows.read(1))
      await Promise.all([rows.toArray(), waiting])
    })
    const over = copying((_, send) => send().then(() => setTimeout(5_500)), 10)
    await Promise.all([expect(stalled).rejects.toMatchObject(UNSAFE), steady, over])
  })

  test('a statement is refused behind a COPY whose first packet fills the buffer', async () => {
    const { sql } = open()
    const unread = world.concordat.transaction({ timeoutMs: 600_000 }, async () => {
      await sql`SELECT 1`
      // A blocked event loop lets the server's packets accumulate.
      const blocker = setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200), 0)
      const copy = "COPY (SELECT repeat('x', 100) FROM generate_series(1, 20000)) TO STDOUT"
      await sql
        .unsafe(copy)
        .readable()
        .finally(() => clearInterval(blocker))
      await sql`SELECT 1`
    })
    await expect(unread).rejects.toMatchObject(UNSAFE)
  })

  test('a batch and joined fragments are part of the transaction', async () => {
    const { sql } = open()
    const notes = await notesOf(async () => {
      await sql.batch([sql`INSERT INTO notes VALUES ('a')`, sql`INSERT INTO notes VALUES (${'b'})`])
      await sql` `.join([sql`INSERT INTO notes `, sql`VALUES ('c')`])
    })
    expect(notes).toEqual(['a', 'b', 'c'])
  })

  test('each part of a batch runs once and gets its result, in a transaction and outside', async () => {
    const { sql, pool } = open()
    const run = async () => {
      const parts = [sql`SELECT 1`.values(), pool`SELECT 2`.values()]
      const results = await sql.batch(parts as unknown as postgresJs.PendingQuery<postgresJs.Row[]>[])
      expect(results.flat(2)).toEqual([1, 2])
      for (const [index, part] of parts.entries()) expect(await part).toBe(results[index])
      const sent = sql`SELECT 3`
      await sent
      expect(() => sql.batch([sent])).toThrow('already run')
    }
    await transaction(run).then(run)
  })

  test('a transaction refuses a driver whose queries have an unknown shape', async () => {
    const changed = (...args: [string]) =>
      new Proxy(postgresJs(...args), {
        apply: (sql, _self, given) => Object.assign(Reflect.apply(sql, undefined, given), { tagged: 1 }),
      })
    const { sql } = open({}, changed as never)
    await expect(world.concordat.transaction(() => sql`SELECT 1`)).rejects.toMatchObject(UNSAFE)
  })

  test.each(['COMMIT', 'BEGIN', 'ROLLBACK'])('a batch with %s in it is not sent', async (word) => {
    const { sql } = open()
    const ending = transaction(() => sql.batch([sql`INSERT INTO notes VALUES ('a')`, sql.unsafe(word)]))
    await expect(ending).rejects.toMatchObject(REFUSED)
    expect(await world.notes('')).toEqual([])
  })

  test('work does not commit after rollback(), even if the refusal is caught', async () => {
    const { sql } = open()
    const undoing = transaction(() =>
      sql.begin(async (inner) => {
        await inner`INSERT INTO notes VALUES ('a')`
        await expect(async () => inner.rollback()).rejects.toMatchObject(REFUSED)
      }),
    )
    await expect(undoing).rejects.toMatchObject({ cause: REFUSED })
    expect(await world.notes('')).toEqual([])
  })

  test('the end of a using block closes neither the branch nor the pool', async () => {
    const { sql } = open()
    const notes = await notesOf(async () => {
      const session = await sql.reserve().signal(new AbortController().signal)
      await session`INSERT INTO notes VALUES ('a')`
      await session[Symbol.asyncDispose]()
      await sql`INSERT INTO notes VALUES ('b')`
    })
    expect(notes).toEqual(['a', 'b'])
  })

  test('outside of a transaction, a signal still ends the wait for a connection', async () => {
    const { sql } = open()
    await expect(sql.reserve().signal(AbortSignal.abort())).rejects.toMatchObject({ code: '57014' })
    await expect(sql.begin(() => {}).signal(AbortSignal.abort())).rejects.toMatchObject({ code: '57014' })
  })

  test('P7: an abort frees the place of a connection that no longer answers', async () => {
    const proxy = await CuttingProxy.start(Number(new URL(world.secondUrl).port))
    onTestFinished(() => proxy.close())
    const { database, sql } = open({ port: proxy.port, cancel_timeout: 0.1 })
    const branch = await database.begin(newIdentity())
    proxy.stallAt('silence')
    const silent = branch.session`SELECT 'silence'`.catch(() => {})
    await setTimeout(0)
    await Promise.all([branch.abort(), silent])
    expect(await sql`SELECT 1`).toHaveLength(1)
  })

  test('a PREPARE that runs into query_timeout leaves no session behind', async () => {
    const { database, sql } = open()
    await sql.unsafe(`CREATE TABLE slow (n int);
      CREATE FUNCTION nap() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); END';
      CREATE CONSTRAINT TRIGGER nap AFTER INSERT ON slow INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION nap()`)
    const branch = await database.begin(newIdentity())
    await branch.session`INSERT INTO slow VALUES (1)`
    Object.assign(sql.options, { query_timeout: 1 })
    expect(await branch.prepare()).toMatchObject({ kind: 'unknown' })
    Object.assign(sql.options, { query_timeout: 0 })
    await branch.abort()
    expect(await notesOf(() => sql`INSERT INTO notes VALUES ('a')`)).toEqual(['a'])
  })
})
