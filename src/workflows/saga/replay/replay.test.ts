import { expect, onTestFinished, test, vi } from 'vitest'
import { quiet, useApplication } from '../../../../lab/support/saga/application.ts'
import { eachDialect } from '../../../../lab/support/saga/ledgers.ts'
import { sleep, systemClock } from '../../../base/index.ts'
import { outside } from '../../../databases/sql/index.ts'
import { sendIn } from '../../sql-tables/table-sessions.ts'
import { Refused, type Saga, type SagaOptions, Sagas } from '../index.ts'

class Declined extends Refused {
  readonly bank = { reason: 'expired' }
}
class NoAnswer extends Error {
  readonly config = { token: 'secret' }
}

eachDialect()('sagas in ordinary application code over $driver', ({ open }) => {
  const application = useApplication(open)
  const send: ReturnType<typeof sendIn> = (...statement) => {
    const { resource } = application.ledger
    return sendIn(resource.kind, (resource as unknown as { readonly pool: unknown }).pool)(...statement)
  }
  const stateOf = async (name: string): Promise<unknown> =>
    (await send('SELECT state FROM concordat_saga WHERE name = ?', name)).rows[0]?.[0]

  /** Starts a process with this code. */
  async function deploy(name: string, code: (saga: Saga) => unknown, options?: SagaOptions) {
    const trips = application.start()
    const definition = trips.define(name, (saga, _: object) => code(saga), options)
    await trips.start()
    return Object.assign(definition, { trips })
  }

  /** Runs a saga until it waits, and stops the process. */
  async function leaveWaiting(name: string, code: (saga: Saga) => unknown, options?: SagaOptions): Promise<void> {
    const old = await deploy(name, (saga) => Promise.resolve(code(saga)).then(() => saga.event('go')), options)
    await outside(() => old.begin('1', {}))
    await expect.poll(() => stateOf(name)).toBe('waiting')
    await old.trips.close()
    await outside(() => old.tell('1', 'go'))
  }

  test('a refusal has the same classes, fields and causes in every run', async () => {
    const runs: Error[][] = []
    const fail = (error: Error) => () => Promise.reject(error)
    const saga = await deploy(
      'refusals',
      async (each) => {
        await each.step('first', () => application.ledger.add('taken').then(() => {}))
        const errors = [
          await each.step('seat', () => application.ledger.add('taken')).catch((error) => error),
          await each.call('pay', fail(new Declined('402', { cause: new TypeError('card') }))).catch((error) => error),
          await each.call('mail', fail(new NoAnswer('503')), { attempts: 1, compensate() {} }).catch((error) => error),
        ]
        runs.push(errors)
        await each.event('go')
      },
      { errors: [NoAnswer] },
    )
    await outside(() => saga.begin('1', {}))
    await expect.poll(() => stateOf('refusals')).toBe('waiting')
    await outside(() => saga.tell('1', 'go'))
    await saga.run('1', {})
    expect(runs.length).toBeGreaterThan(1)
    for (const [seat, pay, mail] of runs as Error[][]) {
      expect(seat!.cause).toMatchObject({ code: expect.stringMatching(/^(23505|ER_DUP_ENTRY)$/) })
      expect([seat, pay, pay!.cause].map((error) => error instanceof Declined)).toEqual([false, true, true])
      expect(pay).toMatchObject({ code: 'SAGA_REFUSED', message: '402', bank: { reason: 'expired' } })
      expect((pay!.cause as Error).cause).toBeInstanceOf(TypeError)
      expect(mail!.cause).toBeInstanceOf(NoAnswer)
      expect(mail!.cause).not.toHaveProperty('config')
    }
  })

  test('the caller gets the class of the refusal, and a huge message is truncated', async () => {
    const saga = await deploy('declined', (each) =>
      each.call('pay', () => Promise.reject(new Declined('x'.repeat(100_000)))),
    )
    const { cause } = await saga.run('1', {}).then(
      () => ({ cause: undefined }),
      (error) => error,
    )
    expect(cause).toBeInstanceOf(Declined)
    expect(cause.message).toHaveLength(4_097)
  })

  test('S13: a renamed call stops the saga until the change is declared, and then keeps its key', async () => {
    const log: string[] = []
    const pay = (name: string) => (saga: Saga) =>
      saga.call(name, ({ key }) => log.push(`charge ${key}`), { compensate: (_, { key }) => log.push(`refund ${key}`) })
    await leaveWaiting('renamed', (saga) =>
      pay('pay')(saga).then(() => saga.call('mail', () => {}, { compensate: () => log.push('unmail') })),
    )
    const undeclared = await deploy('renamed', pay('payment'))
    await expect(undeclared.run('1', {})).rejects.toThrow(
      'asks for the new step payment, but no longer reaches pay, mail',
    )
    expect(await undeclared.trips.counts()).toMatchObject([{ name: 'renamed', state: 'stuck' }])
    expect((await undeclared.trips.check()).stopping).toHaveLength(1)
    expect(await outside(() => undeclared.tell('1', 'more'))).toBe(true)
    await undeclared.trips.close()

    const refuse = (): Promise<never> => Promise.reject(new Refused('sold out'))
    const declared = await deploy('renamed', (saga) => pay('payment')(saga).then(refuse), {
      renamed: { pay: 'payment' },
      removed: ['mail'],
    })
    expect((await declared.trips.check()).stopping).toEqual([])
    await declared.retry('1')
    await expect(declared.run('1', {})).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
    expect(log).toEqual([expect.stringMatching(/^charge renamed\/1\/\w+\/pay$/), log[0]!.replace('charge', 'refund')])
  })

  test('S23: a process leaves the sagas of a newer version alone', async () => {
    await leaveWaiting('versions', () => {}, { version: 2 })
    const [unversioned, older] = [await deploy('versions', () => 0), await deploy('versions', () => 1, { version: 1 })]
    // Both have looked for sagas when this later one has ended.
    for (const each of [unversioned, older]) await outside(() => each.begin(`later ${each === older}`, {}))
    await expect
      .poll(async () => (await older.trips.list({ state: 'done' })).filter(({ name }) => name === 'versions'))
      .toHaveLength(2)
    expect((await older.trips.check()).stopping).toMatchObject([
      { id: '1', problem: 'it needs version 2, and this code has 1' },
    ])
    await expect(older.run('1', {}, { waitMs: 0 })).rejects.toThrow('It waits for a process with version 2 or higher')
    expect(await (await deploy('versions', () => 3, { version: 3 })).run('1', {})).toBe(3)
  })

  test('keys are valid in headers for any id and name, and a compensation has its own', async () => {
    const keys: string[] = []
    const code = async (saga: Saga): Promise<void> => {
      for (const name of ['pay', 'zahlen €']) {
        await saga.call(name, ({ key }) => keys.push(key), {
          compensate: (_, { compensationKey }) => keys.push(compensationKey),
        })
      }
      throw new Refused('no')
    }
    const saga = await deploy('keys', code)
    for (const id of ['plain', '注文 1', '注残 1']) await saga.run(id, {}).catch(() => {})
    expect([keys[0], new Set(keys).size]).toEqual([expect.stringMatching(/^keys\/plain\/\w{16}\/pay$/), 12])
    for (const key of keys) expect(new Headers({ key }).get('key')).toBe(key)

    // A saga that an earlier release began has no notes.
    await send("INSERT INTO concordat_saga VALUES ('keys', ?, 'running', '{}', NULL, NULL, 1, NULL, 0, 0)", 'Zoë')
    await saga.run('Zoë', {}).catch(() => {})
    expect(keys[12]).toBe('keys/Zoë/pay')
  })

  test('sagas with the same name and id have different keys in two journals, and after the first was deleted', async () => {
    const keys = new Set<string>()
    for (const table of ['shard_a', 'shard_b', 'shard_a']) {
      const options = { name: 'test', database: application.ledger.resource, create: true, logger: quiet, table }
      const trips = new Sagas(application.concordat, options)
      onTestFinished(() => trips.close())
      const checkout = trips.define('checkout', (saga) => saga.call('pay', ({ key }) => key))
      await trips.start()
      keys.add(await checkout.run('1001', {}))
      await trips.deleteEnded(new Date(Date.now() + 60_000))
      await trips.close()
    }
    expect(keys.size).toBe(3)
  })

  test.for(['the schema', 'the first use'])(
    'another application can’t use a journal that %s has claimed',
    async (how) => {
      const table = how.replaceAll(' ', '_')
      const named = (name: string) => {
        const trips = new Sagas(application.concordat, { name, database: application.ledger.resource, table })
        onTestFinished(() => trips.close())
        return Object.assign(
          trips.define('refund', () => name),
          { trips },
        )
      }
      const [shop, billing] = [named('shop'), named('billing')]
      for (const statement of shop.trips.schema.split(';\n').filter(Boolean)) await send(statement)
      if (how === 'the first use') {
        // As 0.5.0 has left it. A claim that is rolled back must be made again.
        await send(`DELETE FROM ${table}_meta WHERE one = 2`)
        const twice = () => shop.begin('1', {}).then(() => shop.begin('2', {}))
        await application.concordat.transaction((tx) => twice().then(() => tx.abort(new Error('no')))).catch(() => {})
        await application.concordat.transaction(twice)
      }
      for (const use of [
        () => billing.trips.start(),
        () => billing.trips.deleteEnded(new Date()),
        () => billing.run('1', {}),
        () => billing.cancel('1', 'no'),
        () => outside(() => billing.tell('1', 'paid')),
        () => application.concordat.transaction(() => billing.begin('3', {})),
      ])
        await expect(use()).rejects.toThrow('belong to an application that is not named "billing"')
      await shop.trips.start()
      expect(await shop.run('1', {})).toBe('shop')
      expect(() => named(undefined as never)).toThrow('option name must be the name of your application')
    },
  )

  test('a call that violates a constraint is compensated, and one that throws Refused is not', async () => {
    const refunds: string[] = []
    const works = {
      stored: () => application.ledger.add('receipt').then(() => application.ledger.add('receipt')),
      wrapped: () => Promise.reject(new Error('no receipt', { cause: new Refused('no printer') })),
      declined: () => Promise.reject(new Declined('402')),
    }
    const saga = await deploy('charged', (each) =>
      each.call<unknown>('pay', works[each.id as 'stored'], { compensate: () => refunds.push(each.id) }),
    )
    for (const id of Object.keys(works))
      await expect(saga.run(id, {})).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
    expect(refunds).toEqual(['stored', 'wrapped'])
  })

  test('a call whose result can’t be stored is not repeated, and an operator can supply the result', async () => {
    const circular: Record<string, unknown> = {}
    circular.self = circular
    const results = { circular, response: { response: new Response('sent') }, large: 'x'.repeat(300_000) }
    const sent: string[] = []
    const saga = await deploy('unstorable', (each) =>
      each.call('mail', () => sent.push(each.id) && results[each.id as 'large']),
    )
    for (const id of Object.keys(results)) {
      const stuck = { code: 'SAGA_STUCK', message: expect.stringContaining('the result of call mail') }
      await expect(saga.run(id, {}, { waitMs: 5_000 })).rejects.toMatchObject(stuck)
      await saga.answer(id, 'mail', 'sent', { by: 'Ann', reason: 'it has arrived' })
      expect(await saga.run(id, {})).toBe('sent')
    }
    expect(sent).toEqual(Object.keys(results))
  })

  test.each(['call', 'event', 'end'])(
    'a branch that yields wins its race in every run, before the next %s',
    async (next) => {
      const verdicts = new Set<string>()
      let isDeployed = false
      const pause = (): Promise<void> | undefined => (isDeployed ? undefined : Promise.reject(new Error('not yet')))
      const code = async (saga: Saga): Promise<void> => {
        await saga.step('reserve', () => {}, { compensate: pause })
        const approved = saga.event('approved').then(() => sleep(systemClock, 5).then(() => 'approved'))
        verdicts.add(await Promise.race([approved, saga.event('withdrawn').then(() => 'withdrawn')]))
        if (next === 'call') await saga.call('bank', pause)
        if (next === 'event') await saga.event('go')
        throw new Refused('over')
      }
      const name = `race before ${next}`
      const rowsOf = async (event: string) =>
        (await send('SELECT 1 FROM concordat_saga_event WHERE name = ? AND event = ?', name, event)).rows
      const old = await deploy(name, code)
      await outside(() => old.tell('1', 'approved'))
      await outside(() => old.begin('1', {}))
      await expect.poll(() => rowsOf('##order:0')).toHaveLength(1)
      await old.trips.close()
      // As `tell` does, which a compensating saga no longer accepts.
      await send("UPDATE concordat_saga_event SET state = 'told' WHERE name = ? AND event = 'withdrawn'", name)
      await outside(() => old.tell('1', 'go'))
      isDeployed = true
      await expect((await deploy(name, code)).run('1', {})).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
      expect([...verdicts]).toEqual(['approved'])
    },
  )

  test('the reason for compensating is kept whatever its words, and is still read from an older row', async () => {
    let isBroken = true
    const compensate = () => (isBroken ? Promise.reject(new Refused('locked')) : undefined)
    const reasons = { new: "the inner saga failed; but step a can't be compensated: locked", older: 'declined' }
    const saga = await deploy('reasons', async (each) => {
      await each.step('seat', () => {}, { compensate })
      throw new Refused(reasons[each.id as 'new'])
    })
    for (const id of Object.keys(reasons)) await expect(saga.run(id, {})).rejects.toMatchObject({ code: 'SAGA_STUCK' })
    await send("DELETE FROM concordat_saga_event WHERE name = 'reasons' AND id = 'older'")
    isBroken = false
    for (const [id, message] of Object.entries(reasons)) {
      await saga.retry(id)
      await expect(saga.run(id, {})).rejects.toMatchObject({ cause: { message } })
    }
  })

  test('a slash in a name does not give two calls the same key', async () => {
    const trips = application.start()
    const define = (name: string) =>
      trips.define(name, (saga, { step }: { step: string }) => saga.call(step, ({ key }) => key))
    const [short, long] = [define('a'), define('a/b')]
    await trips.start()
    const keys = [
      await short.run('b/c', { step: 'd' }),
      await short.run('b', { step: 'c/d' }),
      await long.run('c', { step: 'd' }),
    ]
    expect(new Set(keys).size).toBe(3)

    // The sagas of 0.5.0 have no random part in their keys.
    const older = []
    for (const [id, step] of [
      ['x/y', 'z'],
      ['x', 'y/z'],
    ] as const) {
      await send(
        "INSERT INTO concordat_saga VALUES ('a', ?, 'running', ?, NULL, NULL, 1, NULL, 0, 0)",
        id,
        JSON.stringify({ step }),
      )
      older.push(await short.run(id, { step }))
    }
    expect(older).toEqual(['a/x/y/z', expect.stringMatching(/^a\/x\/y\/z~/)])
  })

  test('a call that was made with a plain key keeps it, although its name has a slash', async () => {
    const keys: string[] = []
    const pay = (saga: Saga) => saga.call('d/e', () => {}, { compensate: (_, { key }) => keys.push(key) })
    await leaveWaiting('c/d', pay)
    // Earlier releases stored no note for such a call.
    const { count } = await send("DELETE FROM concordat_saga_event WHERE name = 'c/d' AND data LIKE ?", '%"key"%')
    const saga = await deploy('c/d', (each) =>
      pay(each)
        .then(() => each.event('go'))
        .then(() => Promise.reject(new Refused('no'))),
    )
    await saga.run('1', {}).catch(() => {})
    expect([count, keys]).toEqual([1, ['c/d/1/d/e']])
  })

  /** The classes of a minified build. */
  const build = (...names: string[]) =>
    names.map((value) => Object.defineProperty(class extends Refused {}, 'name', { value }))
  const classify = (classes: readonly (typeof Refused)[], runs: boolean[][]) => async (saga: Saga) => {
    const error = await saga.step('seat', () => Promise.reject(new classes[0]!('sold out'))).catch((thrown) => thrown)
    runs.push([Refused, ...classes].map((each) => error instanceof each))
  }

  test('a listed class is recognized by a build whose minifier has swapped the names', async () => {
    const [first, second, runs] = [build('e', 't'), build('t', 'e'), []]
    await leaveWaiting('minified', classify(first, runs), { errors: first })
    const code = (saga: Saga) => classify(second, runs)(saga).then(() => saga.event('go'))
    await (await deploy('minified', code, { errors: second })).run('1', {})
    expect(new Set(runs.map(String))).toEqual(new Set(['true,true,false']))
  })

  test('an unlisted minified class is recognized by its own build, and another build does not guess', async () => {
    const runs: boolean[][] = []
    await leaveWaiting('unlisted', classify(build('e', 't'), runs))
    const wrongPath = vi.fn()
    const next = await deploy('unlisted', (saga) =>
      classify(build('t', 'e'), runs)(saga).catch(() => saga.call('mail', wrongPath)),
    )
    await expect.poll(() => next.run('1', {}, { waitMs: 20 }).then(String, String)).toContain('a minifier has renamed')
    expect((await next.trips.check()).stopping).toMatchObject([{ problem: expect.stringContaining('a minifier') }])
    expect(new Set(runs.map(String))).toEqual(new Set(['true,true,false']))
    expect(wrongPath).not.toHaveBeenCalled()
    await next.trips.close()
    await send("DELETE FROM concordat_saga WHERE name = 'unlisted'")
  })

  test('steps whose names the database would confuse run once each', async () => {
    const runs: string[] = []
    const names = ['hat', 'hat ', 'hat \uD83C']
    const saga = await deploy('names', async (each) => {
      for (const name of names) await each.step(name, () => runs.push(name))
      await each.sleep(200)
      return each.id
    })
    expect(await saga.run('half \uD83C', {})).toBe('half \uFFFD')
    expect(runs).toEqual(names)
  })

  test('an event is kept until its saga begins, and refused after a cancellation', async () => {
    const trips = application.start()
    const order = trips.define('early', (saga, _: object) => saga.event('paid'))
    await trips.open()
    expect([
      await outside(() => order.tell('1', 'paid', 10)),
      await outside(() => order.tell('1', 'paid', 11)),
    ]).toEqual([true, false])
    await outside(() => order.begin('2', {}))
    await order.cancel('2', 'too late')
    expect(await outside(() => order.tell('2', 'paid', 10))).toBe(false)
    await trips.start()
    expect(await order.run('1', {})).toBe(10)
  })

  test('a repeated event is accepted if only the order of its keys differs', async () => {
    const trips = application.start()
    const order = trips.define('reordered', (saga, _: object) => saga.event('paid'))
    await trips.open()
    expect(await outside(() => order.tell('1', 'paid', { amount: 10, by: 'card' }))).toBe(true)
    expect(await outside(() => order.tell('1', 'paid', { by: 'card', amount: 10 }))).toBe(true)
    expect(await outside(() => order.tell('1', 'paid', { by: 'card', amount: 11 }))).toBe(false)
  })

  test('a callback that outlives its transaction neither begins nor tells a saga', async () => {
    const saga = await deploy('late', () => {})
    let late: Promise<PromiseSettledResult<boolean>[]> | undefined
    const aborted = application.concordat.transaction(() => {
      const ended = sleep(systemClock, 1).then(() => aborted.catch(() => {}))
      late = ended.then(() => Promise.allSettled([saga.begin('1', {}), saga.tell('1', 'paid')]))
      throw new Error('sold out')
    })
    await expect(aborted).rejects.toThrow('sold out')
    expect(await late).toMatchObject([1, 2].map(() => ({ reason: { code: 'TXN_ENDED' } })))
  })

  test('keepMs deletes ended sagas and events without a saga, and keeps open ones', async () => {
    const options = {
      name: 'test',
      database: application.ledger.resource,
      create: true,
      logger: quiet,
      table: 'kept',
      keepMs: 1,
    }
    const trips = new Sagas(application.concordat, options)
    onTestFinished(() => trips.close())
    const saga = trips.define('kept', (each, waits: boolean) =>
      each.step('a', () => {}).then(() => waits && each.event('go')),
    )
    await trips.start()
    await outside(() => saga.begin('open', true))
    await outside(() => saga.tell('open', 'other'))
    await outside(() => saga.tell('never begun', 'go'))
    await outside(() => saga.begin('ended', false))
    const ids = async (table: string): Promise<unknown[]> =>
      (await send(`SELECT DISTINCT id FROM ${table}`)).rows.flat()
    await expect
      .poll(() => Promise.all(['kept', 'kept_step', 'kept_event'].map(ids)))
      .toEqual([['open'], ['open'], ['open']])
  })

  test('a second definition is refused with the remedy, unless it replaces the first', async () => {
    const saga = await deploy('twice', () => 1)
    expect(() => saga.trips.define('twice', () => 2)).toThrow(
      'is already defined. Give each saga its own name, or pass { replace: true }',
    )
    saga.trips.define('twice', () => 2, { replace: true })
    expect(await saga.run('1', {})).toBe(2)
  })
})
