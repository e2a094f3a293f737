// @module-tag slow
import { afterAll, beforeAll, expect, test } from 'vitest'
import { testEach } from '../../lab/support/base/tags.ts'
import { usualSite } from '../../src/databases/sql/call-sites.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
})
afterAll(async () => world?.close())

const WRONG = 'select nonsense'

/** The ways to send a statement in a transaction, by driver. */
const WAYS: Readonly<Record<string, () => Promise<unknown>>> = {
  'pg, through the pool': () => throughPool(world.pg().database),
  'pg, in the branch’s session': async () => {
    const { database } = world.pg()
    await world.concordat.transaction(async (tx) => bookSeat(await tx.enlist(database)))
  },
  'pg, with a callback': () => {
    const { database } = world.pg()
    return world.concordat.transaction(() => bookSeatBack((done) => database.query(WRONG, done)))
  },
  'pg, in the branch’s session with a callback': async () => {
    const { database } = world.pg()
    await world.concordat.transaction(async (tx) => {
      const session = await tx.enlist(database)
      await bookSeatBack((done) => session.query(WRONG, done))
    })
  },
  'postgres.js, tagged': () => {
    const { sql } = world.js().database
    return world.concordat.transaction(() => bookSeat({ query: async () => sql`select nonsense` }))
  },
  'postgres.js, unsafe': () => {
    const { sql } = world.js().database
    return world.concordat.transaction(() => bookSeat({ query: async (text) => sql.unsafe(text) }))
  },
}
const MYSQL_WAYS: typeof WAYS = {
  'mysql2 with promises, through the pool': () => throughPool(world.promises().database),
  'mysql2 with promises, prepared': () => {
    const { database } = world.promises()
    return world.concordat.transaction(() => bookSeat({ query: (text) => database.execute(text) }))
  },
  'mysql2 with callbacks': () => {
    const { database } = world.callbacks()
    return world.concordat.transaction(() => bookSeatBack((done) => database.query(WRONG, done)))
  },
}

async function throughPool(database: { query(text: string): Promise<unknown> }): Promise<unknown> {
  return world.concordat.transaction(() => bookSeat(database))
}

async function bookSeat(session: { query(text: string): Promise<unknown> }): Promise<void> {
  await session.query(WRONG)
}

function bookSeatBack(send: (done: (error: unknown) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => send((error) => (error ? reject(error) : resolve())))
}

test('the stack of an error of postgres.js has the line of its query, outside of a transaction and after many queries', async () => {
  const { sql } = world.js().database
  const stackOf = (error: unknown) => (error as Error).stack
  const bookSeat = () => sql`select nonsense`
  // The driver itself names the function that awaits a query.
  const awaitSeat = async () => void (await bookSeat())
  expect(await awaitSeat().catch(stackOf)).toMatch(/awaitSeat/)
  while (usualSite() !== undefined);
  expect(await world.concordat.transaction(async () => bookSeat()).catch(stackOf)).toMatch(/bookSeat/)
})

testEach(Object.entries({ ...WAYS, ...MYSQL_WAYS }), ([way]) => (way in MYSQL_WAYS ? ['mariadb'] : []))(
  'the stack of an SQL error leads to the application’s call (%s)',
  async ([, fail]) => {
    const error = (await fail().catch((thrown: unknown) => thrown)) as Error
    expect(error.stack).toMatch(/nonsense/)
    expect(error.stack).toMatch(/bookSeat/)
  },
)
