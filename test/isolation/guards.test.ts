import { createPool, type Pool } from 'mysql2/promise'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { describeEach, tagsOf } from '../../lab/support/base/tags.ts'
import { ScriptedCoordinators } from '../../lab/support/client/scripted-coordinators.ts'
import { Concordat, type TransactionOptions } from '../../src/client/index.ts'
import { type MysqlDatabase, mysql } from '../../src/databases/mysql/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { SagaJournal } from '../../src/workflows/saga/journal/saga-journal.ts'
import { sagaTables } from '../../src/workflows/saga/journal/tables.ts'
import { type Database, startDatabase } from './database.support.ts'
import { COMMIT, PREPARE } from './gate.support.ts'

// A lock in MariaDB or MySQL guards a booking in PostgreSQL, so it must be held until the booking is visible.

const SHARE = 'SELECT * FROM guests WHERE id = 1 LOCK IN SHARE MODE'
const TAKE_ROW = 'SELECT * FROM guests WHERE id = 1 FOR UPDATE NOWAIT'
const TAKE_GAP = 'INSERT INTO guests VALUES (5)'
const WRITE = 'INSERT INTO audit VALUES (1)'
const NO_CHANGE = 'UPDATE guests SET id = 1 WHERE id = 1'

const SETUPS = [
  { product: 'MariaDB', witness: true },
  { product: 'MariaDB', witness: false },
  { product: 'MySQL', witness: true },
  { product: 'MySQL', witness: false },
] as const

const servers = new LocalServers()
let flights: Database
beforeAll(async () => {
  flights = await startDatabase(servers, 'PostgreSQL', { name: 'flights' })
  await flights.direct('CREATE TABLE bookings (guest int)')
})
afterAll(async () => {
  await flights?.close()
  await servers.close()
})

describeEach(SETUPS, ({ product }, index) => tagsOf(product, index === 0))(
  '$product, witness: $witness',
  ({ product, witness }) => {
    /** Whether XA PREPARE releases locks of a branch that only locked. */
    const releases = product === 'MariaDB' || !witness
    let guests: Database
    let coordinators: ScriptedCoordinators
    let concordat: Concordat
    let logged: string[]

    beforeAll(async () => {
      // MySQL raises it to 1.
      guests = await startDatabase(servers, product, { name: 'guests', witness }, { innodb_lock_wait_timeout: '0' })
      await guests.direct('CREATE TABLE guests (id int PRIMARY KEY)')
      await guests.direct('CREATE TABLE audit (n int)')
      await guests.direct('SET GLOBAL log_bin_trust_function_creators = 1')
      await guests.direct(`CREATE FUNCTION audited() RETURNS int BEGIN ${WRITE}; RETURN 1; END`)
      await guests.direct('CREATE VIEW audited_view AS SELECT audited() AS n')
    })
    afterAll(() => guests?.close())

    beforeEach(async () => {
      await flights.direct('DELETE FROM bookings')
      for (const sql of ['DELETE FROM audit', 'DELETE FROM guests', 'INSERT INTO guests VALUES (1), (9)'])
        await guests.direct(sql)
      logged = []
      coordinators = new ScriptedCoordinators()
      const logger = { debug() {}, info() {}, warn: (_: object, message: string) => logged.push(message), error() {} }
      concordat = Concordat.over(coordinators, { logger, timeoutMs: 600_000 })
      return async () => {
        flights.gate.open()
        await concordat.close()
      }
    })

    type Step = string | (() => Promise<unknown>)

    function book(steps: readonly Step[], options: TransactionOptions = {}): Promise<void> {
      return concordat.transaction(options, async () => {
        for (const step of steps) await (typeof step === 'string' ? guests.query(step) : step())
        await flights.query('INSERT INTO bookings VALUES (1)')
      })
    }

    const isLocked = (take: string): Promise<boolean> =>
      guests.direct(take).then(
        () => false,
        (error: { errno?: number }) => [1205, 3572].includes(error.errno ?? 0) || Promise.reject(error),
      )
    const held = (): Promise<void> => expect.poll(() => flights.gate.isHolding, { interval: 5 }).toBe(true)
    const released = (take = TAKE_ROW): Promise<void> => expect.poll(() => isLocked(take), { interval: 5 }).toBe(false)
    const count = async (database: Database, table: string): Promise<number> =>
      (await database.direct(`SELECT * FROM ${table}`)).length

    async function expectGuard(steps: readonly Step[], take = TAKE_ROW, options?: TransactionOptions): Promise<void> {
      flights.gate.hold(COMMIT)
      const booking = book(steps, options)
      await held()
      const wasLocked = await isLocked(take)
      flights.gate.open()
      await booking
      expect(wasLocked).toBe(true)
      await released(take)
      expect(await count(flights, 'bookings')).toBe(1)
    }

    function watchWarnings(): () => string[] {
      const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
      onTestFinished(() => spy.mockRestore())
      return () => spy.mock.calls.map(([message]) => String(message))
    }

    test.each([
      ['a share lock', [SHARE], TAKE_ROW],
      ['a share lock between plain reads', ['SELECT COUNT(*) FROM guests', SHARE, 'SELECT 1'], TAKE_ROW],
      ['a share lock in parentheses', [`(${SHARE})`], TAKE_ROW],
      ['an exclusive lock', ['SELECT * FROM guests WHERE id = 1 FOR UPDATE'], TAKE_ROW],
      ['the lock on a missing row', ['SELECT * FROM guests WHERE id = 5 FOR UPDATE'], TAKE_GAP],
      ['an exclusive lock of a branch that wrote', ['SELECT * FROM guests WHERE id = 1 FOR UPDATE', WRITE], TAKE_ROW],
    ])('%s is held until the other database has committed', (_name, steps, take) => expectGuard(steps, take))

    if (product === 'MySQL') {
      describe.each([
        NO_CHANGE,
        'UPDATE audit SET n = 1',
        'DELETE FROM guests WHERE id = 5',
        'INSERT IGNORE INTO guests VALUES (1)',
        'INSERT INTO guests VALUES (1) ON DUPLICATE KEY UPDATE id = id',
      ])('if %j changes no row', (write) => {
        test('so is a lock before it', () => expectGuard([SHARE, write]))
        test('so is a lock after it', () => expectGuard([write, SHARE]))
      })

      test.each([
        ['UPDATE guests SET id = 2 WHERE id = 9', [1, 2]],
        ['DELETE FROM guests', []],
      ])('so is a lock before %j, which commits without a warning', async (write, ids) => {
        const warnings = watchWarnings()
        await expectGuard([SHARE, write])
        const rows = await guests.direct('SELECT id FROM guests ORDER BY id')
        expect([rows.map(({ id }) => id), warnings()]).toEqual([ids, []])
      })
    }

    if (product === 'MySQL' && !witness) {
      test.each([WRITE, 'UPDATE guests SET id = 2 WHERE id = 9', 'DELETE FROM guests WHERE id = 9'])(
        'the server is not asked whether %j has changed a row',
        async (write) => {
          const asked = () => guests.direct("SHOW GLOBAL STATUS LIKE 'Com_show_engine_status'")
          const before = await asked()
          await book([write, SHARE])
          expect(await asked()).toEqual(before)
        },
      )

      test('so is an exclusive lock after a write that was rolled back', () =>
        expectGuard(['SAVEPOINT a', WRITE, 'ROLLBACK TO SAVEPOINT a', TAKE_ROW]))

      test('a hidden write to a MyISAM table does not prevent the commit', async () => {
        await guests.direct('CREATE TABLE legacy (n int) ENGINE = MyISAM')
        await guests.direct(
          "CREATE PROCEDURE logs() BEGIN SET @sql = CONCAT('IN', 'SERT INTO legacy VALUES (1)'); PREPARE s FROM @sql; EXECUTE s; END",
        )
        await expectGuard(['CALL logs()', TAKE_ROW])
        expect([await count(guests, 'legacy'), logged]).toEqual([1, []])
      })

      test('without PROCESS, a branch that begins with a write and changes no row is refused', async () => {
        await guests.direct('CREATE USER modest')
        await guests.direct('GRANT ALL ON app.* TO modest')
        await guests.direct('GRANT XA_RECOVER_ADMIN ON *.* TO modest')
        const pool = createPool(guests.url.replace('root', 'modest'))
        onTestFinished(() => pool.end())
        const modest = mysql(pool, { name: 'guests', witness })
        const [write, lock] = [() => modest.query(NO_CHANGE), () => modest.query(SHARE)]
        await expectGuard([lock, write])
        await expect(book([write, lock])).rejects.toThrow(/"guests".*PROCESS/)
        expect(coordinators.commits.map(({ branches }) => branches.length)).toEqual([1])
      })
    }

    test('so is a share lock of a prepared statement', () =>
      expectGuard([
        async () => {
          const { pool } = guests.resource as MysqlDatabase<Pool>
          const connection = await pool.getConnection()
          await (await connection.prepare(SHARE)).execute([])
          connection.release()
        },
      ]))

    test('so is a share lock of a branch that wrote, at serializable, without a warning', async () => {
      const warnings = watchWarnings()
      await expectGuard([SHARE, WRITE], TAKE_ROW, { isolation: { guests: 'serializable' } })
      expect(warnings()).toEqual([])
    })

    test('the fence of a saga is held by a prepared step, without a warning', async () => {
      const warnings = watchWarnings()
      const journal = new SagaJournal(concordat, guests.resource, 'saga')
      for (const statement of sagaTables('mysql', 'saga').schema) await guests.direct(statement)
      await guests.direct('INSERT INTO saga_meta VALUES (1, 1)')
      await journal.run((send) => journal.begin(send, 'trip', '1', 'null', 'runner'))
      flights.gate.hold(COMMIT)
      let wasLocked = false
      coordinators.onCommit = async (_request, decide) => {
        wasLocked = await isLocked('UPDATE saga SET epoch = epoch + 1')
        flights.gate.open()
        return decide()
      }
      await concordat.transaction(async (tx) => {
        await flights.query('INSERT INTO bookings VALUES (1)')
        const receipt = { step: 'book', place: 1, state: 'done', hasUndo: true, result: 'null' } as const
        await journal.addStep(await journal.sendIn(tx), { name: 'trip', id: '1', epoch: 1 }, receipt)
      })
      expect([wasLocked, warnings()]).toEqual([true, []])
    })

    if (product === 'MariaDB')
      test('a share lock of a branch that wrote is refused, unless that is the only branch', async () => {
        await concordat.transaction(() => guests.query(WRITE).then(() => guests.query(SHARE)))
        const advice = /"guests".*share locks.*FOR UPDATE.*serializable/
        await expect(book([SHARE, WRITE])).rejects.toThrow(advice)
        await expect(book([WRITE, SHARE])).rejects.toThrow(advice)
        expect([coordinators.commits, await count(flights, 'bookings')]).toEqual([[], 0])
      })

    test.each([
      ['in the locking statement', ['SELECT audited() FROM guests WHERE id = 1 LOCK IN SHARE MODE']],
      ['behind a view, before the lock', ['SELECT * FROM audited_view', SHARE]],
      ['in an UPDATE that reports no change', ['UPDATE guests SET id = audited() WHERE id = 1', SHARE]],
    ])('a branch in which a function wrote %s is prepared, and follows the decision', async (_name, shared) => {
      // MariaDB would release a share lock.
      const steps =
        product === 'MySQL' ? shared : shared.map((step) => step.replace('LOCK IN SHARE MODE', 'FOR UPDATE'))
      await book(steps)
      expect(coordinators.commits[0]?.branches).toMatchObject([{ participant: 'guests' }, { participant: 'flights' }])
      coordinators.onCommit = ({ txid }) =>
        coordinators.decide(txid, { kind: 'aborted', reason: 'presumed', participant: undefined })
      await expect(book(steps)).rejects.toMatchObject({ code: 'TXN_ABORTED' })
      expect([await count(guests, 'audit'), await count(flights, 'bookings')]).toEqual([1, 1])
    })

    test('the lock is held while the commit in the other database is retried', async () => {
      flights.gate.hold(COMMIT)
      const booking = book([SHARE])
      await held()
      flights.gate.dropHeld()
      await booking
      await held()
      expect(await isLocked(TAKE_ROW)).toBe(true)
      flights.gate.open()
      await released()
      expect(await count(flights, 'bookings')).toBe(1)
    })

    test('the lock is held while the outcome is unknown', async () => {
      let answer = (): void => {}
      const asked = new Promise<void>((resolve) => {
        answer = resolve
      })
      onTestFinished(answer)
      coordinators.onCommit = (_request, decide) => Promise.reject(new Error(`lost: ${decide().kind}`))
      coordinators.onInquire = (_request, reply) => asked.then(reply)
      await expect(book([SHARE])).rejects.toMatchObject({ name: 'OutcomeUnknownError' })
      const wasLocked = await isLocked(TAKE_ROW)
      answer()
      expect(wasLocked).toBe(true)
      await released()
      expect(await count(flights, 'bookings')).toBe(1)
    })

    test('the lock is released after an abort, and after a transaction that only read elsewhere', async () => {
      await concordat.transaction(() => Promise.all([guests.query(SHARE), flights.query('SELECT 1')]))
      await released()
      coordinators.onCommit = ({ txid }) =>
        coordinators.decide(txid, { kind: 'aborted', reason: 'presumed', participant: undefined })
      await expect(book([SHARE])).rejects.toMatchObject({ code: 'TXN_ABORTED' })
      await released()
    })

    if (releases)
      describe('if the session of the lock ends', () => {
        let session: unknown
        const lock = [SHARE, async () => (session = (await guests.query('SELECT CONNECTION_ID() AS id'))[0]?.id)]
        const kill = async (): Promise<void> => {
          await guests.direct(`KILL ${session}`)
          await released()
        }

        test('while the other database prepares, the transaction aborts', async () => {
          flights.gate.hold(PREPARE)
          const booking = book(lock).catch((error: unknown) => error)
          await held()
          await kill()
          flights.gate.open()
          expect(await booking).toMatchObject({ code: 'TXN_ABORTED', participant: 'guests' })
          expect([coordinators.commits, await count(flights, 'bookings')]).toEqual([[], 0])
        })

        test('after the decision, the transaction commits with a warning', async () => {
          flights.gate.hold(COMMIT)
          const booking = book(lock)
          await held()
          await kill()
          flights.gate.open()
          await booking
          await expect.poll(() => logged).toEqual([expect.stringMatching(/"guests" lost its locks/)])
          expect(coordinators.commits[0]?.branches).toMatchObject([{ participant: 'flights' }])
          expect(coordinators.acks.flatMap(({ branches }) => branches)).toEqual([1])
        })
      })
  },
)
