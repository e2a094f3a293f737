// @module-tag slow
// Some databases revoke `set_config` from PUBLIC, so that no query can change its role.
import { afterAll, describe, expect, test } from 'vitest'
import { systemClock } from '../../src/base/index.ts'
import { failure } from '../support/fixtures.support.ts'
import { Servers } from './deployment.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const REVOKE = 'REVOKE EXECUTE ON FUNCTION set_config FROM public'

describe.each([
  ['pg', 'one database'],
  ['pg', 'two databases'],
  ['postgres.js', 'one database'],
  ['postgres.js', 'two databases'],
] as const)('after SET LOCAL ROLE, with %s in %s', (driver, span) => {
  async function setUp(before = 'SELECT') {
    const app = await servers.deployment(driver)
    await app.flights.query(before)
    // Its transactions stay young, so that `pg` defers their commit rows.
    const { concordat, flights, hotels } = app.replica({ clock: { ...systemClock, monotonicMs: () => 0 } })
    const book = (id: number) =>
      concordat.transaction(async () => {
        await flights.book(id)
        if (span === 'two databases') await hotels.book(id)
        await flights.query('SET LOCAL synchronous_commit = off')
        // While warnings are hidden, every commit has a probe.
        await flights.query('SET LOCAL client_min_messages = error; SET LOCAL ROLE pg_monitor')
      })
    const booked = async () => (await app.flights.query('SELECT id FROM bookings ORDER BY id')).map(({ id }) => id)
    return { app, book, booked }
  }

  test('a transaction commits although its role may not call set_config', async () => {
    const { book, booked } = await setUp(REVOKE)
    await book(1)
    expect(await booked()).toEqual([1])
  })

  if (span === 'two databases') {
    test('P3: its commit row is written synchronously, and with an idle timeout', async () => {
      const { app, book } = await setUp(REVOKE)
      await book(1)
      await app.flights.query(`CREATE TABLE noted (sync text, idle text);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO noted
          VALUES (current_setting('synchronous_commit'), current_setting('idle_in_transaction_session_timeout')); RETURN NULL; END $$;
        CREATE TRIGGER note AFTER INSERT ON concordat_decision FOR EACH ROW WHEN (NEW.committed) EXECUTE FUNCTION note()`)
      await book(2)
      // The row of `pg` is sent together with COMMIT, so its session is never idle.
      const idle = driver === 'pg' ? expect.any(String) : expect.stringMatching(/^[1-9]/)
      expect(await app.flights.query('SELECT * FROM noted')).toEqual([{ sync: 'on', idle }])
    })
  }

  test('only one transaction aborts if the privilege is revoked later', async () => {
    const { app, book, booked } = await setUp()
    await book(1)
    await app.flights.query(REVOKE)
    expect(await failure(book(2))).toMatchObject({ code: 'TXN_ABORTED', cause: { code: '42501' } })
    await book(3)
    expect(await booked()).toEqual([1, 3])
  })
})
