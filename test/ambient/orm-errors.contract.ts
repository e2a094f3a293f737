import promiseMysql from 'mysql2/promise'
import pg from 'pg'
import { describe, expect, test } from 'vitest'
import type { Bookings } from '../../examples/orm/bookings.ts'
import type { Concordat } from '../../src/client/index.ts'
import { refusalMessageOf } from '../../src/workflows/saga/execution/refusal.ts'
import type { AmbientWorld } from './ambient.support.ts'

/** The guests whose booking fails, with PostgreSQL's SQLSTATE, and MySQL's SQLSTATE and number. */
const FAILURES = [
  { who: 'foreign key', postgres: '23503', mysql: ['23000', 1452], isRefusal: true, retryable: false },
  { who: 'not null', postgres: '23502', mysql: ['23000', 1048], isRefusal: true, retryable: false },
  { who: 'omitted', postgres: '23502', mysql: ['HY000', 1364], isRefusal: true, retryable: false },
  { who: 'check', postgres: '23514', mysql: ['23000', 4025], isRefusal: true, retryable: false },
  { who: 'serialization', postgres: '40001', mysql: ['HY000', 1020], isRefusal: false, retryable: true },
  { who: 'deadlock', postgres: '40P01', mysql: ['40001', 1213], isRefusal: false, retryable: true },
  { who: 'lock timeout', postgres: '55P03', mysql: ['HY000', 1205], isRefusal: false, retryable: true },
  { who: 'syntax', postgres: '42601', mysql: ['42000', 1064], isRefusal: false, retryable: false },
] as const

/** Makes inserts into `bookings` fail by the name of the guest. */
export async function createFailingTriggers(world: AmbientWorld): Promise<void> {
  const raises = FAILURES.map(
    ({ who, postgres }) => `IF NEW.who = '${who}' THEN RAISE '${who}' USING ERRCODE = '${postgres}'; END IF;`,
  )
  for (const connectionString of [world.firstUrl, world.secondUrl]) {
    const client = new pg.Client({ connectionString })
    await client.connect()
    await client.query(`CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ${raises.join(' ')}
        IF NEW.who = 'disconnect' THEN PERFORM pg_terminate_backend(pg_backend_pid()); END IF; RETURN NEW; END $$;
      CREATE TRIGGER fail BEFORE INSERT ON bookings FOR EACH ROW EXECUTE FUNCTION fail()`)
    await client.end()
  }
  if (world.eastUrl === undefined) return
  const signals = FAILURES.map(
    ({ who, mysql: [state, errno] }) =>
      `IF NEW.who = '${who}' THEN SIGNAL SQLSTATE '${state}' SET MYSQL_ERRNO = ${errno}; END IF;`,
  )
  const connection = await promiseMysql.createConnection(world.eastUrl)
  await connection.query(`CREATE TRIGGER fail BEFORE INSERT ON bookings FOR EACH ROW BEGIN ${signals.join(' ')}
    IF NEW.who = 'disconnect' THEN KILL CONNECTION_ID(); END IF; END`)
  await connection.end()
}

interface Setting {
  readonly concordat: Concordat
  readonly orm: Bookings
  readonly freshId: () => number
}

/** An ORM's errors are classified like its driver's. */
export function testOrmErrors(setting: () => Setting): void {
  describe.each(['add', 'addNested'] as const)('an error of %s', (method) => {
    const classOf = async (id: number, who: string) => {
      const { concordat, orm } = setting()
      const thrown = await concordat.transaction(() => orm[method](id, who)).catch((error: unknown) => error)
      return {
        who,
        isRefusal: refusalMessageOf(thrown) !== undefined,
        retryable: (thrown as { retryable?: unknown }).retryable,
      }
    }

    test('is a refusal if a constraint was violated, and retryable if a repetition may succeed', async () => {
      const { orm, freshId } = setting()
      const taken = freshId()
      await orm.add(taken, 'ann')
      // TypeORM's save() updates a row that exists.
      if (method === 'addNested')
        expect(await classOf(taken, 'bob')).toMatchObject({ isRefusal: true, retryable: false })
      for (const { who, isRefusal, retryable } of FAILURES) {
        expect(await classOf(freshId(), who)).toEqual({ who, isRefusal, retryable })
      }
    })

    test('is retryable if the server ends the session', async () => {
      expect(await classOf(setting().freshId(), 'disconnect')).toMatchObject({ isRefusal: false, retryable: true })
    })
  })
}
