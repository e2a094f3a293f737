// @module-tag search
import pg from 'pg'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { amount } from '../../lab/support/base/extent.ts'
import { perDialect, testEach } from '../../lab/support/base/tags.ts'
import { TransactionAbortedError } from '../../src/client/index.ts'
import { pause, until } from '../support/waiting.support.ts'
import { DRIVERS, type Replica, Servers } from './deployment.support.ts'

/** They share one thread. On a busy machine, the scans of twenty would leave it almost no time for transactions. */
const REPLICAS = amount(6, 10)
/** The load runs until it has committed this many times the most rows that the table ever had. */
const TURNOVER = 5
/** One slow clean-up on a busy machine prolongs the load by that factor. */
const LOAD_MS_MAX = 800_000

const servers = new Servers()
afterAll(() => servers.close())

testEach(DRIVERS, (driver) => perDialect(driver))(
  'the decision tables in %s stay bounded while many replicas commit as fast as they can',
  async (driver) => {
    const app = await servers.deployment(driver)
    const replicas = Array.from({ length: REPLICAS }, () => app.replica({ keepMs: 1_000, max: 3 }))
    const count = async (table: string): Promise<number> =>
      Number((await app.flights.query(`SELECT count(*) AS n FROM ${table}`))[0]!.n)
    const load = { started: 0, committed: 0, isOver: false }
    const bookUntilOver = async ({ book }: Replica): Promise<void> => {
      while (!load.isOver) {
        try {
          await book(++load.started)
          load.committed++
        } catch (error) {
          // On a busy machine, an inquiry can overtake the insert of the commit row.
          if (!(error instanceof TransactionAbortedError)) throw error
        }
      }
    }
    let rowsMax = 0
    const hasTurnedOver = async (): Promise<boolean> => {
      await pause(100)
      if (load.committed < REPLICAS) return false
      rowsMax = Math.max(rowsMax, await count('concordat_decision'))
      return load.committed >= TURNOVER * rowsMax
    }
    const end = (): void => {
      load.isOver = true
    }
    await Promise.all([
      until('the clean-up keeps up with the load', hasTurnedOver, LOAD_MS_MAX).finally(end),
      ...replicas.map(bookUntilOver),
    ]).finally(end)

    expect(await count('concordat_decision_claim'), 'a busy replica extends its claim').toBeLessThanOrEqual(REPLICAS)
    await expect.poll(() => app.prepared()).toBe(0)
    const [flights, hotels] = await app.bookings()
    expect(flights).toHaveLength(load.committed)
    expect(hotels).toEqual(flights)
    expect(replicas.flatMap(({ warnings }) => warnings)).toEqual([])
  },
)

test('a clean-up that finds the tables locked by another one tries again without a warning', {
  tags: ['slow'],
}, async () => {
  const app = await servers.deployment('pg')
  await app.replica().book(1)
  const other = new pg.Client(app.flightsUrl)
  await other.connect()
  onTestFinished(() => other.end())
  // A sequence counts the attempts, because it is not rolled back. The first one fails as after `lock_timeout`.
  await other.query(`CREATE SEQUENCE attempts;
    CREATE FUNCTION busy() RETURNS trigger LANGUAGE plpgsql AS
      $$ BEGIN IF nextval('attempts') = 1 THEN RAISE lock_not_available; END IF; RETURN NULL; END $$;
    CREATE TRIGGER busy BEFORE DELETE ON concordat_decision EXECUTE FUNCTION busy()`)
  const { book, warnings } = app.replica({ keepMs: 1_000 })
  let id = 1
  await until('the clean-up has tried again', async () => {
    await book(++id).catch((error) => expect(error).toBeInstanceOf(TransactionAbortedError))
    return (await other.query('SELECT FROM attempts WHERE last_value > 1')).rowCount === 1
  })
  expect(warnings).toEqual([])
})
