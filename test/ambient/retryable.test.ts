// @module-tag slow
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { has, needsOf, testEach } from '../../lab/support/base/tags.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
  await world.admin.query(`
    CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS
      $$ BEGIN RAISE EXCEPTION 'could not serialize' USING ERRCODE = '40001'; END $$;
    CREATE TABLE late (what text);
    CREATE CONSTRAINT TRIGGER late AFTER INSERT ON late DEFERRABLE INITIALLY DEFERRED
      FOR EACH ROW EXECUTE FUNCTION refuse()`)
})
afterAll(async () => world?.close())

/** What leaves a transaction. */
async function failure(work: () => unknown): Promise<unknown> {
  return world.concordat
    .transaction(async () => work())
    .then(
      () => undefined,
      (error: unknown) => error,
    )
}

/** The ways to send a text, by driver. */
function senders(): Readonly<Record<string, (text: string) => Promise<unknown>>> {
  const [over, js] = [world.pg().database, world.js().database]
  const postgresSenders = {
    pg: (text: string) => over.query(text),
    'postgres.js': async (text: string) => js.sql.unsafe(text),
  }
  if (!has('mariadb')) return postgresSenders
  const hotels = world.promises().database
  return { ...postgresSenders, mysql2: (text: string) => hotels.query(text) }
}

describe('an error that leaves a transaction because of a database says whether to run it again', () => {
  const withEachDriver = testEach(['pg', 'postgres.js', 'mysql2'], (driver) => needsOf(driver))
  const isMysql = (driver: string): boolean => driver === 'mysql2'

  withEachDriver('from a statement, and keeps what the driver said (%s)', async (driver) => {
    const send = senders()[driver]!
    const raise = isMysql(driver)
      ? "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213"
      : "DO $$ BEGIN RAISE EXCEPTION 'x' USING ERRCODE = '40001'; END $$"
    const met = isMysql(driver) ? { errno: 1213, code: 'ER_LOCK_DEADLOCK' } : { code: '40001' }
    expect(await failure(() => send(raise))).toMatchObject({ ...met, retryable: true })
    const note = `insert into notes values ('${driver} twice')`
    const unique = isMysql(driver) ? { errno: 1062 } : { code: '23505' }
    const refused = await failure(async () => {
      await send(note)
      await send(note)
    })
    expect(refused).toMatchObject({ ...unique, retryable: false })
    if (driver === 'pg') expect(refused).toBeInstanceOf(pg.DatabaseError)
  })

  withEachDriver('when the server ends the session amid the work (%s)', async (driver) => {
    const send = senders()[driver]!
    const end = isMysql(driver) ? 'KILL CONNECTION_ID()' : 'SELECT pg_terminate_backend(pg_backend_pid())'
    const note = `insert into notes values ('${driver} ended')`
    expect(await failure(() => send(end))).toMatchObject({ retryable: true })
    // An application that swallows the error hears of it at its next statement, or at the end.
    const swallowed = async () => send(end).catch(() => {})
    expect(await failure(() => swallowed().then(() => send(note)))).toMatchObject({ retryable: true })
    expect(await failure(swallowed)).toMatchObject({ code: 'TXN_ABORTED', retryable: true })
  })

  test('when an ORM or the application throws an error of its own instead', async () => {
    const { database } = world.pg()
    const raising = (code: string) => () =>
      database
        .query(`DO $$ BEGIN RAISE EXCEPTION 'x' USING ERRCODE = '${code}'; END $$`)
        .catch(() => Promise.reject(new Error('the booking failed')))
    expect(await failure(raising('40P01'))).toMatchObject({ message: 'the booking failed', retryable: true })
    expect(await failure(raising('23514'))).toMatchObject({ message: 'the booking failed', retryable: false })
    expect(await failure(() => Promise.reject(new Error('sold out')))).not.toHaveProperty('retryable')
  })

  test('when it is refused at COMMIT of the only database, and at PREPARE', async () => {
    const [first, second] = [world.pg().database, world.second().database]
    const late = () => first.query("insert into late values ('x')")
    expect(await failure(late)).toMatchObject({ code: 'TXN_ABORTED', retryable: true })
    const both = async () => {
      await second.query("insert into notes values ('late')")
      await late()
    }
    expect(await failure(both)).toMatchObject({ code: 'TXN_ABORTED', retryable: true })
  })

  test('when the pool has no session in time', async () => {
    const { pool, database } = world.pg(1)
    const held = await pool.connect()
    pool.options.connectionTimeoutMillis = 50
    expect(await failure(() => database.query('select 1'))).toMatchObject({ retryable: true })
    held.release()
  })
})
