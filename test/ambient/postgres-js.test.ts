import { pipeline } from 'node:stream/promises'
import { setTimeout } from 'node:timers/promises'
import postgresJs3 from 'postgres'
import postgresJs4 from 'postgres-4'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { CuttingProxy } from '../../lab/contracts/cutting-proxy.contract.ts'
import { newIdentity } from '../../lab/contracts/resource.contract.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
})
afterEach(() => world.clear())
afterAll(() => world?.close())

const REFUSED = { code: 'BRANCH_STATEMENT_REFUSED' }
const transaction = <T>(work: () => Promise<T>): Promise<T> => world.concordat.transaction(work)

function open(driver: unknown, options: object = {}) {
  const pool = (driver as typeof postgresJs4)(world.secondUrl, { max: 1, onnotice: () => {}, ...options })
  onTestFinished(() => pool.end({ timeout: 1 }))
  const database = postgres(pool, { name: 'payments' })
  return { database, sql: database.sql }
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

describe.each([
  [3, postgresJs3],
  [4, postgresJs4],
])('postgres.js %i', (_version, driver) => {
  test('tags, texts, files, fragments and nested transactions commit with the transaction, or not at all', async () => {
    const { sql } = open(driver)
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

  test('a write that is never awaited aborts the transaction', async () => {
    const { sql } = open(driver)
    const forgetting = transaction(async () => void sql`INSERT INTO notes VALUES ('a')`)
    await expect(forgetting).rejects.toMatchObject({ reason: 'notAwaited' })
  })

  test.each([4, 5])('for await reads all %i rows of a cursor', async (count) => {
    const { sql } = open(driver)
    const notes = await notesOf(async () => {
      let read = 0
      for await (const rows of sql`SELECT generate_series(1, ${count}::int)`.cursor(2)) read += rows.length
      await sql`INSERT INTO notes VALUES (${`read ${read}`})`
    })
    expect(notes).toEqual([`read ${count}`])
  })

  test('a transaction may end right after a break out of a cursor', async () => {
    const { sql } = open(driver)
    const notes = await notesOf(async () => {
      await sql`INSERT INTO notes VALUES ('a')`
      for await (const [row] of sql`SELECT generate_series(1, 9) AS n`.cursor()) if (row!.n === 3) break
    })
    expect(notes).toEqual(['a'])
  })

  test('an error in the middle of a cursor reaches its loop', async () => {
    const { sql } = open(driver)
    const reading = transaction(async () => {
      for await (const rows of sql`SELECT 1 / (3 - n) FROM generate_series(1, 9) n`.cursor())
        expect(rows).toHaveLength(1)
    })
    await expect(reading).rejects.toMatchObject({ code: '22012' })
  })

  test.each(['cursor', 'forEach'] as const)('the callback of %s works in the transaction', async (method) => {
    const { sql } = open(driver)
    const { database: flights } = world.pg()
    const notes = await notesOf(async () => {
      const writes: Promise<unknown>[] = []
      await sql`SELECT 1`[method](() => void writes.push(flights.query("INSERT INTO notes VALUES ('a')")))
      await Promise.all(writes)
    })
    expect(notes).toEqual(['a'])
  })

  test('a cursor ends when its callback has worked through the last rows', async () => {
    const { sql } = open(driver)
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
    const { sql } = open(driver)
    const reading = transaction(() => sql`SELECT 1`.cursor(rows, () => expect.unreachable('no such seat')))
    await expect(reading).rejects.toThrow('no such seat')
  })

  test("a cursor's callback may read its own database beside the branch, and is refused a write", async () => {
    const { sql } = open(driver, { max: 2 })
    const notes = await notesOf(async () => {
      const later: PromiseLike<unknown>[] = []
      await sql`SELECT 1`.cursor(async () => {
        const [row] = await sql`SELECT 'a' AS note, 'delete from' AS words`
        later.push(sql`INSERT INTO notes VALUES (${row!.note})`)
        const refused = [
          sql`INSERT INTO notes VALUES ('b')`,
          sql`WITH gone AS (DELETE FROM notes) SELECT 1`,
          sql`WITH changed AS (UPDATE ${sql('notes')} SET note = 'b') SELECT 1`,
          sql`SELECT 1 INTO copies`,
          sql.begin(() => {}),
          sql.reserve(),
        ]
        await Promise.all(refused.map((each) => expect(each).rejects.toMatchObject(REFUSED)))
      })
      await Promise.all(later)
    })
    expect(notes).toEqual(['a'])
  })

  test('P7: an abort frees the session of a loop that waits for a statement behind its own cursor', async () => {
    const { sql } = open(driver)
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
      const { sql } = open(driver)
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
    const { sql } = open(driver)
    await expect(transaction(() => sql.begin((inner) => inner.notify('c', 'x')))).rejects.toMatchObject(REFUSED)
    await expect(transaction(async () => (await sql.reserve()).notify('c', 'x'))).rejects.toMatchObject(REFUSED)
  })

  test('a branch judges the fragments of a statement, too', async () => {
    const { database } = open(driver)
    const ending = await database.begin(newIdentity())
    await expect(ending.session`${ending.session`COMMIT`}`).rejects.toMatchObject(REFUSED)
    await ending.abort()
    const locking = await database.begin(newIdentity())
    await locking.session`SELECT ${locking.session`pg_advisory_xact_lock(8)`}`
    expect(await locking.prepare()).toMatchObject({ kind: 'commit' })
    await locking.abort()
  })

  test('P1: a large object is written in the branch, beside other statements', async () => {
    const { sql } = open(driver)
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
    const { sql } = open(driver, { max: 2 })
    const notes = await notesOf(async () => {
      const reserved = (await sql.reserve()) as unknown as typeof sql
      await reserved.begin((sql) => sql`INSERT INTO notes VALUES ('begun')`)
      await (await reserved.reserve())`INSERT INTO notes VALUES ('reserved')`
    })
    expect(notes).toEqual(['begun', 'reserved'])
  })

  test('as with the driver alone, an error that is caught inside begin or savepoint rolls that back and is thrown again', async () => {
    const { sql } = open(driver)
    const notes = await notesOf(async () => {
      const ignoring = (sql: postgresJs4.TransactionSql) => sql`SELECT 1 / 0`.catch(() => {})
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
    const { sql } = open(driver)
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
    const { sql } = open(driver, { types: { half: { to: 701, from: [], serialize: (n: number) => `${n / 2}` } } })
    const { half } = sql.typed as unknown as { half: (n: number) => number }
    expect([...(await transaction(() => sql`SELECT ${half(3)} AS n`))]).toEqual([{ n: 1.5 }])
  })

  test('the pool gets its place back when a statement fails after its branch has given up on it', async () => {
    const { database, sql } = open(driver)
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

describe('what only postgres.js 4 has', () => {
  test('a batch and joined fragments are part of the transaction', async () => {
    const { sql } = open(postgresJs4)
    const notes = await notesOf(async () => {
      await sql.batch([sql`INSERT INTO notes VALUES ('a')`, sql`INSERT INTO notes VALUES (${'b'})`])
      await sql` `.join([sql`INSERT INTO notes `, sql`VALUES ('c')`])
    })
    expect(notes).toEqual(['a', 'b', 'c'])
  })

  test.each(['COMMIT', 'BEGIN', 'ROLLBACK'])('a batch with %s in it is not sent', async (word) => {
    const { sql } = open(postgresJs4)
    const ending = transaction(() => sql.batch([sql`INSERT INTO notes VALUES ('a')`, sql.unsafe(word)]))
    await expect(ending).rejects.toMatchObject(REFUSED)
    expect(await world.notes('')).toEqual([])
  })

  test('work does not commit after rollback(), even if the refusal is caught', async () => {
    const { sql } = open(postgresJs4)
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
    const { sql } = open(postgresJs4)
    const notes = await notesOf(async () => {
      const session = await sql.reserve().signal(new AbortController().signal)
      await session`INSERT INTO notes VALUES ('a')`
      await session[Symbol.asyncDispose]()
      await sql`INSERT INTO notes VALUES ('b')`
    })
    expect(notes).toEqual(['a', 'b'])
  })

  test('outside of a transaction, a signal still ends the wait for a connection', async () => {
    const { sql } = open(postgresJs4)
    await expect(sql.reserve().signal(AbortSignal.abort())).rejects.toMatchObject({ code: '57014' })
    await expect(sql.begin(() => {}).signal(AbortSignal.abort())).rejects.toMatchObject({ code: '57014' })
  })

  test('a PREPARE that runs into query_timeout leaves no session behind', async () => {
    const { database, sql } = open(postgresJs4)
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

test('postgres.js 3 survives a connection that closes while it reads the array types', async () => {
  const proxy = await CuttingProxy.start(Number(new URL(world.secondUrl).port))
  onTestFinished(() => proxy.close())
  const unhandled: unknown[] = []
  const note = (reason: unknown) => void unhandled.push(reason)
  process.on('unhandledRejection', note)
  onTestFinished(() => void process.off('unhandledRejection', note))
  let closes = 0
  const { sql } = open(postgresJs3, { port: proxy.port, onclose: () => closes++ })
  proxy.cutAt('pg_catalog.pg_type', 'answer')
  const [row] = await transaction(async () => sql`SELECT ARRAY[1, 2] AS numbers`)
  expect({ row, closes, unhandled }).toEqual({ row: { numbers: [1, 2] }, closes: 1, unhandled: [] })
})
