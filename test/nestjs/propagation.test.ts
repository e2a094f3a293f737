// @module-tag search
import { TransactionHost } from '@nestjs-cls/transactional'
import * as fc from 'fast-check'
import knex from 'knex'
import mysql2 from 'mysql2/promise'
import { ClsModule, ClsService } from 'nestjs-cls'
import pg from 'pg'
import postgresJs from 'postgres'
import { defer, lastValueFrom, type Observable } from 'rxjs'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { afterCommit, afterRollback, Concordat, currentTransaction, service } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { ambientTransaction, outside } from '../../src/databases/sql/index.ts'
import type { Outbox } from '../../src/exports/messages.ts'
import { ConcordatModule, OUTBOX } from '../../src/exports/nestjs.ts'
import { ClsPluginConcordat, type ConcordatAdapter } from '../../src/exports/nestjs-cls.ts'
import { AmbientWorld } from '../ambient/ambient.support.ts'
import { failure } from '../support/fixtures.support.ts'
import { ClsMethods, GlobalMethods, startApplication } from './application.support.ts'
import {
  type Call,
  model,
  programs,
  type SavepointStep,
  type Step,
  savepointPrograms,
} from './propagation-model.support.ts'

const FAILURE = new Error('sold out')
const fail = (): Promise<never> => Promise.reject(FAILURE)

async function start(world: AmbientWorld) {
  const flights = postgres(new pg.Pool({ connectionString: world.firstUrl, max: 30 }), { name: 'flights' })
  const payments = postgres(postgresJs(world.secondUrl, { max: 30, onnotice: () => {} }), { name: 'payments' })
  const hotels = mysql(mysql2.createPool({ uri: world.eastUrl!, connectionLimit: 30 }), { name: 'hotels' })
  const options = { decideIn: flights, resources: [payments, hotels], create: true, closePools: true }
  const plugin = new ClsPluginConcordat({ clientToken: Concordat })
  const application = await startApplication({
    imports: [
      ConcordatModule.forRoot({ ...options, timeoutMs: 120_000, outbox: { name: 'trips' } }),
      ClsModule.forRoot({ global: true, plugins: [plugin] }),
    ],
  })
  const outbox = application.get<Outbox>(OUTBOX)
  await outbox.list()
  const orm = knex({ client: 'pg', log: { warn: () => {} }, connectionPool: flights.pool })
  const send = (topic: string) => outbox.send({ topic, value: null })
  const write = {
    pg: (what: string): Promise<unknown> => flights.query('insert into notes values ($1)', [what]),
    'postgres.js': async (what: string) => await payments.pool`insert into notes values (${what})`,
    mysql2: (what: string): Promise<unknown> => hotels.query('insert into notes values (?)', [what]),
    knex: (what: string) => orm.transaction((trx) => trx('notes').insert({ what })),
    message: (what: string) => (currentTransaction() ? send(what) : outside(() => send(what))),
  }
  const stored = async (prefix: string): Promise<string[]> => {
    const { rows } = await world.admin.query('select topic from concordat_trips_outbox where topic like $1', [
      `${prefix}%`,
    ])
    return [...(await world.notes(prefix)), ...rows.map(({ topic }) => topic)]
      .map((what) => what.slice(prefix.length))
      .sort()
  }
  const methods = { global: application.get(GlobalMethods), cls: application.get(ClsMethods) }
  return { application, flights, payments, hotels, orm, outbox, write, stored, methods, ...methods }
}

describe('propagation', { tags: ['slow', 'mariadb'] }, () => {
  let world: AmbientWorld
  let app: Awaited<ReturnType<typeof start>>
  let runs = 0
  beforeAll(async () => {
    world = await AmbientWorld.start()
    app = await start(world)
  })
  afterAll(async () => {
    await app?.application.close()
    await world?.close()
  })

  /** Also checks that the hooks of each write agree with its row. */
  async function execute(root: Call) {
    const prefix = `run ${runs++}:`
    const hooks = new Map<string, string[]>()
    const signals: (AbortSignal | undefined)[] = []
    const run = async (step: Step, path: string): Promise<unknown> => {
      if (step.kind === 'parallel')
        return Promise.all(step.steps.map((each, at) => run(each, `${path}.${at}`).catch(() => {})))
      if (step.kind === 'call') return step.isCaught ? call(step, path).catch(() => {}) : call(step, path)
      if (currentTransaction() !== undefined) {
        hooks.set(path, [])
        afterCommit(() => hooks.get(path)!.push('commit'))
        afterRollback(() => hooks.get(path)!.push('rollback'))
      }
      return app.write[step.writer](prefix + path)
    }
    const call = async ({ decorator, propagation, steps, end }: Call, path: string): Promise<unknown> =>
      app.methods[decorator][propagation](async () => {
        signals.push(currentTransaction()?.signal)
        for (const [at, step] of steps.entries()) await run(step, `${path}.${at}`)
        if (end === 'throw') throw FAILURE
        if (end !== 'statement') return
        // A statement that fails in a joined method would also fail those after it, which the model does not follow.
        if (['nested', 'requiresNew'].includes(propagation)) await app.write.pg(null as never)
        throw FAILURE
      })
    const succeeds = await call(root, '').then(
      () => true,
      () => false,
    )
    const committed = await app.stored(prefix)
    for (const [path, called] of hooks)
      expect([path, called]).toEqual([path, [committed.includes(path) ? 'commit' : 'rollback']])
    const isRefused = signals.some((signal) => signal?.reason?.code === 'UNSAFE_CALL')
    return { result: { succeeds, committed }, isRefused }
  }

  test('a tree of calls through both decorators commits what the rules of Spring say', {
    timeout: 600_000,
  }, async () => {
    const property = fc.asyncProperty(programs(false), async (root) => {
      expect((await execute(root)).result).toEqual(model(root))
    })
    await fc.assert(property, { seed: SEED, numRuns: amount(50, 250) })
  })

  test('with parallel calls it commits the same, or is refused', { timeout: 600_000 }, async () => {
    const numRuns = amount(40, 200)
    let refused = 0
    const property = fc.asyncProperty(programs(true), async (root) => {
      const { result, isRefused } = await execute(root)
      if (isRefused) refused += 1
      else expect(result).toEqual(model(root))
    })
    await fc.assert(property, { seed: SEED, numRuns })
    expect(refused).toBeLessThan(numRuns / 2)
  })

  test('parallel nested methods take turns, and only the failed ones are undone', async () => {
    const item = (id: number) =>
      app.global.nested(async () => {
        await Promise.all([app.write.pg(`turns:${id}a`), app.write.mysql2(`turns:${id}b`)])
        if (id === 2) throw FAILURE
      })
    await app.global.required(() => Promise.allSettled([1, 2, 3].map(item)))
    expect(await app.stored('turns:')).toEqual(['1a', '1b', '3a', '3b'])
  })

  test('a rollback that also undoes a parallel statement aborts the transaction', async () => {
    const [opened, written] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const work = () =>
      Promise.allSettled([
        app.global.nested(() =>
          Promise.resolve(opened.resolve())
            .then(() => written.promise)
            .then(fail),
        ),
        opened.promise.then(() => app.write.pg('beside:1')).then(() => written.resolve()),
      ])
    const error = await failure(app.global.required(() => app.write.mysql2('beside:2').then(work)))
    expect([error.code, await app.stored('beside:')]).toEqual(['UNSAFE_CALL', []])
  })

  test.for(['pool', 'enlisted client'])(
    'work that outlives its rolled back method aborts the transaction: %s',
    async (way) => {
      const work = async (): Promise<void> => {
        const client = way === 'pool' ? app.flights.pool : await currentTransaction()!.enlist(app.flights)
        const undone = Promise.withResolvers<void>()
        let late: Promise<unknown> | undefined
        const method = (): Promise<never> => {
          late = undone.promise.then(() => client.query("insert into notes values ('late:1')"))
          return fail()
        }
        await failure(app.global.nested(method))
        undone.resolve()
        await late!.catch(() => {})
      }
      expect([(await failure(app.global.required(work))).code, await app.stored('late:')]).toEqual(['UNSAFE_CALL', []])
    },
  )

  test('a nested method that is not awaited aborts the transaction', async () => {
    const forget = (): void => void app.global.nested(() => new Promise(() => {}))
    expect(await failure(app.global.required(forget))).toMatchObject({ reason: 'notAwaited' })
  })

  test.for(['global', 'cls'] as const)(
    'P10: a joined method that is not awaited does not commit a part of its work: %s',
    async (kind) => {
      const forget = async (): Promise<void> => {
        const written = Promise.withResolvers<void>()
        void app[kind].required(() =>
          app.write.pg(`forgotten ${kind}:1`).then(() => new Promise(written.resolve as never)),
        )
        await written.promise
      }
      expect(await failure(app[kind].required(forget))).toMatchObject({ reason: 'notAwaited' })
      expect(await app.stored(`forgotten ${kind}:`)).toEqual([])
    },
  )

  describe.for(['global', 'cls'] as const)('P10: lazy work in a method: %s', (kind) => {
    test('one that begins a transaction may not return a generator', async () => {
      const error = await failure(app[kind].required(async function* () {}))
      expect(error).toMatchObject({ code: 'UNSAFE_CALL', message: expect.stringContaining('() returns a generator') })
    })

    test.for(['nested', 'required'] as const)('a %s one commits no part of a failed Observable', async (name) => {
      const prefix = `lazy ${kind} ${name}:`
      const half = () => defer(() => app.write.pg(`${prefix}half`).then(fail))
      const caught = () => failure(app[kind][name](half).then((work) => lastValueFrom(work as Observable<never>)))
      const error = await app[kind].required(caught).catch(({ cause }) => cause)
      expect([await app.stored(prefix), error]).toMatchObject([[], { code: 'UNSAFE_CALL' }])
    })
  })

  test.for(['pg', 'mysql2'] as const)('a nested method that swallows an error of %s fails with it', async (writer) => {
    await app.global.required(async () => {
      await app.write[writer](`${writer}:1`)
      const swallow = () =>
        app.write[writer](`${writer}:2`)
          .then(() => app.write[writer](`${writer}:1`))
          .catch(() => {})
      expect((await failure(app.global.nested(swallow))).message).toMatch(/duplicate/i)
    })
    expect(await app.stored(`${writer}:`)).toEqual(['1'])
  })

  test("a nested method works inside of an ORM's transaction, and shares its fate", async () => {
    const inOrm = (name: string, end: () => unknown) =>
      app.orm.transaction(async (trx) => {
        await app.global.nested(() => trx('notes').insert({ what: `orm:${name} kept` }))
        await failure(
          app.global.nested(() =>
            trx('notes')
              .insert({ what: `orm:${name} undone` })
              .then(fail),
          ),
        )
        await end()
      })
    await app.global.required(() => failure(inOrm('a', fail)).then(() => inOrm('b', () => {})))
    expect(await app.stored('orm:')).toEqual(['b kept'])
  })

  test("the end of a nested method waits for an ORM's transaction that began beside it", async () => {
    const [opened, begun] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const beside = () =>
      app.orm.transaction(async (trx) => {
        begun.resolve()
        for (const what of ['waits:1', 'waits:2']) await trx('notes').insert({ what })
      })
    const method = () =>
      app.write
        .pg('waits:0')
        .then(() => opened.resolve())
        .then(() => begun.promise)
    await app.global.required(() => Promise.all([app.global.nested(method), opened.promise.then(beside)]))
    expect(await app.stored('waits:')).toEqual(['0', '1', '2'])
  })

  function noteFate(calls: string[], name: string): void {
    afterCommit(() => calls.push(`${name} committed`))
    afterRollback(() => calls.push(`${name} rolled back`))
  }

  test("a failed nested method rolls back its hooks, also beside an ORM's parallel transactions", async () => {
    const calls: string[] = []
    const method = async (): Promise<never> => {
      const client = await app.flights.pool.connect()
      await Promise.all([client.query('select 1'), client.query('begin')])
      noteFate(calls, 'inner')
      await client.query('commit')
      client.release()
      return fail()
    }
    await app.global.required(() => failure(app.global.nested(method)))
    expect(calls).toEqual(['inner rolled back'])
  })

  test("a failed nested method keeps the hooks of the ORM's transaction around it", async () => {
    const calls: string[] = []
    await app.global.required(() =>
      app.orm.transaction(async () => {
        noteFate(calls, 'before')
        await failure(app.global.nested(fail))
        noteFate(calls, 'after')
      }),
    )
    expect(calls).toEqual(['before committed', 'after committed'])
  })

  test('a savepoint that a nested method left open does not hide an earlier one of the same name', async () => {
    const calls: string[] = []
    await app.global.required(async () => {
      await app.flights.query('savepoint mine')
      noteFate(calls, 'outer')
      await app.global.nested(() => app.flights.query('savepoint mine'))
      await app.flights.query('rollback to savepoint mine')
    })
    expect(calls).toEqual(['outer rolled back'])
  })

  test.for(['pg', 'postgres.js', 'mysql2'] as const)(
    'hooks agree with the rows in any mix of nested methods and savepoints in SQL: %s',
    async (writer) => {
      const send = {
        pg: (text: string) => app.flights.query(text),
        'postgres.js': (text: string) => app.payments.pool.unsafe(text),
        mysql2: (text: string) => app.hotels.query(text),
      }[writer]
      let kept = 0
      const property = fc.asyncProperty(savepointPrograms, async (program) => {
        const [prefix, written, calls] = [`run ${runs++}:`, [] as string[], [] as string[]]
        const step = async (each: SavepointStep): Promise<unknown> => {
          if (typeof each === 'object')
            return app.global.nested(() => run(each.steps).then(() => each.fails && fail())).catch(() => {})
          if (each !== 'write') return send(each)
          const name = String(written.length)
          await app.write[writer](prefix + name)
          written.push(name)
          return noteFate(calls, name)
        }
        const run = async (steps: readonly SavepointStep[]): Promise<void> => {
          for (const each of steps) await step(each)
        }
        // A program fails if it names a savepoint that is gone, but it is never too unclear.
        await app.global.required(() => run(program)).catch(({ code }) => expect(code).not.toBe('UNSAFE_CALL'))
        const stored = await app.stored(prefix)
        kept += stored.length
        expect(calls).toEqual(written.map((name) => `${name} ${stored.includes(name) ? 'committed' : 'rolled back'}`))
      })
      await fc.assert(property, { seed: SEED, numRuns: amount(60, 300) })
      expect(kept).toBeGreaterThan(0)
    },
  )

  test("the hooks of an ORM's integration follow a nested method, and its objects are restored at once", async () => {
    const calls: string[] = []
    await app.global.required(async () => {
      const method = (): Promise<never> => {
        const { hooks } = ambientTransaction()!
        hooks!.afterCommit(() => calls.push('commit'))
        hooks!.afterRollback(() => calls.push('rollback'))
        hooks!.restoreOnFailure(() => calls.push('restore'))
        return fail()
      }
      await failure(app.global.nested(method))
      calls.push('caught')
    })
    expect(calls).toEqual(['restore', 'caught', 'rollback'])
  })

  test('TransactionHost sees every transaction, and keeps the context of nestjs-cls', async () => {
    const host = app.application.get<TransactionHost<ConcordatAdapter>>(TransactionHost)
    const cls = app.application.get(ClsService)
    const seen = async () => [host.isTransactionActive(), cls.get('user')]
    await cls.runWith({ user: 'Ann' } as never, async () => {
      expect(await host.withTransaction({ attempts: 2 }, seen)).toEqual([true, 'Ann'])
      expect(await host.tx.transaction(seen)).toEqual([true, 'Ann'])
      expect(await host.withTransaction(() => host.withoutTransaction(seen))).toEqual([false, 'Ann'])
    })
    const keyed = () => host.withTransaction({ key: 'order' }, seen)
    await expect(host.withTransaction(keyed)).rejects.toThrow('option key must be left out')
    expect(() => host.withTransaction('SOMETIMES' as never, seen)).toThrow('Unknown propagation')
    await expect(host.withTransaction({ isolationLevel: 'x' } as never, seen)).rejects.toThrow('isolationLevel')
  })

  test.for(['required', 'nested'] as const)(
    'P10: after its caller has failed, a %s method begins no transaction',
    async (name) => {
      const failed = Promise.withResolvers<void>()
      let late: Promise<unknown> | undefined
      const write = () => app.write.pg(`late ${name}:1`)
      await failure(
        app.global.required(() => {
          const host = app.application.get<TransactionHost<ConcordatAdapter>>(TransactionHost)
          const calls = [() => app.global[name](write), () => host.withTransaction(write)]
          late = Promise.all(calls.map((call) => failed.promise.then(call).catch(({ code }) => code)))
          return fail()
        }),
      )
      failed.resolve()
      expect(await late).toEqual(['TXN_ENDED', 'TXN_ENDED'])
      expect(await app.stored(`late ${name}:`)).toEqual([])
    },
  )

  test.for([
    ['global', 'required'],
    ['cls', 'required'],
    ['cls', 'nested'],
    ['global', 'supports'],
    ['cls', 'supports'],
  ] as const)('P10: a method that is called during a commit that fails writes nothing: %s %s', async ([kind, name]) => {
    const prefix = `committing ${kind} ${name}:`
    await app.flights.query('create table if not exists deferred (id int unique deferrable initially deferred)')
    let late: Promise<unknown> | undefined
    await failure(
      app[kind].required(async () => {
        await app.flights.query('insert into deferred values (1), (1)')
        late = new Promise(setImmediate).then(() => app[kind][name](() => app.write.pg(`${prefix}1`))).catch(() => {})
      }),
    )
    await late
    expect(await app.stored(prefix)).toEqual([])
  })

  test.for(['required', 'mandatory'] as const)(
    'the caught failure of a %s method aborts the transaction',
    async (name) => {
      const method = () => app.global[name](() => app.write.pg(`caught ${name}:1`).then(fail))
      expect(await failure(app.global.required(() => failure(method())))).toMatchObject({
        code: 'TXN_ABORTED',
        cause: FAILURE,
      })
      expect(await app.stored(`caught ${name}:`)).toEqual([])
    },
  )

  test.for([
    ['a participant', () => currentTransaction()!.enlist(service('payments'))],
    ['a called service', () => currentTransaction()!.headers({ optional: true })],
  ] as const)(
    'a nested method that fails after using %s without savepoints aborts the transaction',
    async ([, use]) => {
      const module = ConcordatModule.forRoot({ concordat: world.concordat })
      const methods = (await startApplication({ imports: [module] })).get(GlobalMethods)
      const work = () => app.write.pg('other:1').then(() => failure(methods.nested(() => use().then(fail))))
      const error = await failure(methods.required(work))
      expect(error).toMatchObject({
        code: 'TXN_ABORTED',
        cause: FAILURE,
        message: expect.stringContaining('no savepoints'),
      })
      expect(await app.stored('other:')).toEqual([])
    },
  )
})
