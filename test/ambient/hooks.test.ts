// @module-tag search
// @module-tag slow
import { setTimeout as sleep } from 'node:timers/promises'
import { sql } from 'drizzle-orm'
import { drizzle as drizzleMysql } from 'drizzle-orm/mysql2'
import { drizzle as drizzlePg } from 'drizzle-orm/node-postgres'
import { drizzle as drizzleJs } from 'drizzle-orm/postgres-js'
import * as fc from 'fast-check'
import knex from 'knex'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { afterCommit, afterRollback } from '../../src/client/index.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
})
afterAll(() => world?.close())

interface Handle {
  write(what: string): Promise<unknown>
  nested(work: (handle: Handle) => Promise<void>): Promise<unknown>
}

// biome-ignore lint/suspicious/noExplicitAny: three dialects
function ofDrizzle(db: any): Handle {
  return {
    write: (what) => db.execute(sql`insert into notes values (${what})`),
    nested: (work) => db.transaction((trx: unknown) => work(ofDrizzle(trx))),
  }
}

function ofKnex(db: knex.Knex): Handle {
  return { write: (what) => db('notes').insert({ what }), nested: (work) => db.transaction((trx) => work(ofKnex(trx))) }
}

// biome-ignore lint/suspicious/noExplicitAny: a pool or a transaction
function ofPostgresJs(db: any): Handle {
  return {
    write: (what) => db`insert into notes values (${what})`,
    nested: (work) => (db.savepoint ?? db.begin)((scope: unknown) => work(ofPostgresJs(scope))),
  }
}

/** Savepoints in SQL, all with one name. */
function ofSql(send: (text: string) => Promise<unknown>): Handle {
  const handle: Handle = {
    write: (what) => send(`insert into notes values ('${what}')`),
    nested: async (work) => {
      await send('/* a comment */ SavePoint "Same"')
      await work(handle).then(
        () => send('release "Same"'),
        (error) => send('rollback to "Same"; release savepoint "Same"').then(() => Promise.reject(error)),
      )
    },
  }
  return handle
}

type Step = 'write' | { readonly steps: readonly Step[]; readonly fails: boolean }

const { block } = fc.letrec<{ step: Step; block: Exclude<Step, 'write'> }>((tie) => ({
  step: fc.oneof({ maxDepth: 3 }, fc.constant('write' as const), tie('block')),
  block: fc.record({ steps: fc.array(tie('step'), { minLength: 1, maxLength: 3 }), fails: fc.boolean() }),
}))

const FAILURE = Object.assign(new Error('a conflict'), { retryable: true })
let runs = 0

async function expectHooksToFollowRows(root: Handle): Promise<void> {
  const property = fc.property(block, fc.boolean(), async ({ steps, fails }, retries) => {
    const prefix = `run ${runs++}:`
    const [written, committed, rolledBack]: string[][] = [[], [], []]
    const run = async (handle: Handle, steps: readonly Step[], fails: boolean): Promise<void> => {
      for (const step of steps) {
        if (step !== 'write') {
          await handle
            .nested((inner) => run(inner, step.steps, step.fails))
            .catch((error) => expect(error).toBe(FAILURE))
          continue
        }
        const what = `${prefix}${written!.length}`
        written!.push(what)
        await handle.write(what)
        afterCommit(() => committed!.push(what))
        afterRollback(() => rolledBack!.push(what))
      }
      if (fails) throw FAILURE
    }
    let attempt = 0
    await world.concordat
      .transaction({ attempts: retries ? 2 : 1 }, () => run(root, steps, fails && ++attempt === 1))
      .catch((error) => expect(error).toBe(FAILURE))
    const rows = await world.notes(prefix)
    expect(committed!.toSorted()).toEqual(rows)
    expect(rolledBack).toEqual(written!.filter((what) => !rows.includes(what)))
  })
  await fc.assert(property, { seed: SEED, numRuns: amount(12, 80) })
}

test.for([
  ['Drizzle over pg', () => ofDrizzle(drizzlePg(world.pg().database.pool))],
  ['Drizzle over postgres.js', () => ofDrizzle(drizzleJs(world.js().database.pool))],
  ['postgres.js', () => ofPostgresJs(world.js().database.pool)],
  ['Knex', () => ofKnex(knex({ client: 'pg', connectionPool: world.pg().database.pool }))],
  ['savepoints in SQL', (database = world.pg().database) => ofSql((text) => database.query(text))],
] as const)('with %s, afterCommit runs for the rows that exist, and afterRollback for the others', ([, open]) =>
  expectHooksToFollowRows(open()),
)

test('the same holds in MariaDB', { tags: ['mariadb'] }, async () => {
  await expectHooksToFollowRows(ofDrizzle(drizzleMysql(world.promises().database.pool)))
  await expectHooksToFollowRows(
    ofKnex(knex({ client: 'mysql2', connectionPool: world.callbacks().database.pool as never })),
  )
})

test('a transaction aborts if a hook may or may not belong to a nested transaction that was rolled back', async () => {
  const [first, second] = [world.pg(), world.second()].map(({ database }) => ofDrizzle(drizzlePg(database.pool)))
  const run = (name: string, fails: boolean, onCommit: () => void) =>
    world.concordat.transaction(async () => {
      await Promise.all([first!.write(`${name} 1`), second!.write(`${name} 2`)])
      let bothOpen: () => void
      const meeting = new Promise<void>((resolve) => {
        let count = 0
        bothOpen = () => ++count === 2 && resolve()
      })
      const meet = (): Promise<void> => Promise.resolve(bothOpen()).then(() => meeting)
      await Promise.allSettled([
        first!.nested(() => meet().then(() => afterCommit(onCommit))),
        second!.nested(() => meet().then(() => (fails ? Promise.reject(FAILURE) : undefined))),
      ])
    })
  let emails = 0
  await expect(run('unclear', true, () => emails++)).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
  expect([await world.notes('unclear'), emails]).toEqual([[], 0])
  await run('clear', false, () => emails++)
  expect(emails).toBe(1)
})

test('a transaction with a hook aborts after a rollback to a savepoint whose name is not in the SQL', {
  tags: ['mariadb'],
}, async () => {
  const { database } = world.promises()
  let emails = 0
  const ended = world.concordat.transaction(async () => {
    await database.query('savepoint ??', ['a'])
    afterCommit(() => emails++)
    await database.query('rollback to savepoint ??', ['a'])
  })
  await expect(ended).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
  expect(emails).toBe(0)
})

test('it also aborts if nested transactions take turns in one database, and a hook follows the first', async () => {
  const db = ofDrizzle(drizzlePg(world.pg().database.pool))
  const [secondOpen, registered] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const ended = world.concordat.transaction(() =>
    Promise.allSettled([
      db
        .nested(async (trx) => void (await trx.write('turns')))
        .then(() => secondOpen.promise)
        .then(() => registered.resolve(afterCommit(() => {}))),
      db.nested(() =>
        Promise.resolve(secondOpen.resolve())
          .then(() => registered.promise)
          .then(() => Promise.reject(FAILURE)),
      ),
    ]),
  )
  await expect(ended).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
  expect(await world.notes('turns')).toEqual([])
})

test.for([
  ['Drizzle', () => ofDrizzle(drizzlePg(world.pg().database.pool))],
  ['savepoints in SQL', (database = world.pg().database) => ofSql((text) => database.query(text))],
] as const)('with %s, a hook of parallel code that a timer wakes is never dropped silently', async ([name, open]) => {
  const db = open()
  let emails = 0
  const run = (fails: boolean) =>
    world.concordat.transaction(async () => {
      await db.write(`timer ${name}`)
      const [opened, registered] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      await Promise.allSettled([
        opened.promise.then(() => sleep(0)).then(() => registered.resolve(afterCommit(() => emails++))),
        db.nested(async () => {
          opened.resolve()
          await registered.promise
          if (fails) throw FAILURE
        }),
      ])
    })
  await expect(run(true)).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
  expect([await world.notes(`timer ${name}`), emails]).toEqual([[], 0])
  await run(false)
  expect(emails).toBe(1)
})

test('a hook that follows release() is not dropped with the nested transaction that this rolls back', async () => {
  const { database } = world.pg()
  const ended = world.concordat.transaction(async () => {
    const client = await database.pool.connect()
    await client.query('begin')
    await client.query('select 1 / 0').catch(() => {})
    client.release()
    afterCommit(() => {})
    await database.query('select 1')
  })
  await expect(ended).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
})

test('a hook is dropped without an abort if one of the savepoints that are rolled back is certainly its own', async () => {
  const [first, second] = [world.pg(), world.second()].map(({ database }) => ofDrizzle(drizzlePg(database.pool)))
  const events: string[] = []
  await world.concordat.transaction(async () => {
    const inner = async (): Promise<void> => {
      afterCommit(() => events.push('committed'))
      afterRollback(() => events.push('rolled back'))
      throw FAILURE
    }
    await first!.nested(async () => void (await second!.nested(inner))).catch(() => {})
  })
  expect(events).toEqual(['rolled back'])
})
