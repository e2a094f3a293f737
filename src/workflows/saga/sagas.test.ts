// @module-tag slow
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { perDialect } from '../../../lab/support/base/tags.ts'
import { eachDriver, type Ledger, overPg } from '../../../lab/support/saga/ledgers.ts'
import { embeddedForAnyDatabase } from '../../../test/support/embedded.support.ts'
import { silentLogger } from '../../base/index.ts'
import type { Concordat } from '../../client/index.ts'
import { postgres } from '../../databases/postgres/index.ts'
import { LocalServers } from '../../demo/local-databases/index.ts'
import { everyCrash, Refused, type Saga, Sagas } from './index.ts'
import { SagaJournal } from './journal/saga-journal.ts'
import { never, Signal } from './signal.ts'

const servers = new LocalServers()
const directory = mkdtempSync(join(tmpdir(), 'cdt-sagas-'))
let concordat: Concordat
afterAll(async () => {
  await concordat?.close()
  await servers.close()
  rmSync(directory, { recursive: true, force: true })
})

let other: Ledger
beforeAll(async () => {
  other = await overPg((await servers.startPostgres()).url(), 'other')
  concordat = await embeddedForAnyDatabase({ data: join(directory, 'log'), resources: [other.resource as never] })
})

eachDriver()('sagas over $driver', ({ driver, open }) => {
  let ledger: Ledger
  beforeAll(async () => {
    ledger = await open(servers)
    // The other database is that of all drivers.
    for (const word of await other.words()) await other.remove(word)
  })

  const lines: string[] = []
  const logger = {
    debug: () => {},
    info: () => {},
    warn: (_details: object, message: string) => void lines.push(message),
    error: (_details: object, message: string) => void lines.push(message),
  }

  function application(): Sagas {
    const made = new Sagas(concordat, { name: 'test', database: ledger.resource, create: true, logger })
    onTestFinished(() => made.close())
    return made
  }

  /** Its words in both databases. */
  const found = async (word: string): Promise<readonly string[]> =>
    [...(await ledger.words()), ...(await other.words())].filter((each) => each.startsWith(word))

  const book = async (saga: Saga, { word, refuse }: { word: string; refuse?: boolean }): Promise<string> => {
    await saga.step('seat', () => ledger.add(`${word} seat`).then(() => undefined), {
      compensate: () => ledger.remove(`${word} seat`),
    })
    const room = await saga.step(
      'room',
      async () => {
        await other.add(`${word} room`)
        return { room: 7 }
      },
      { compensate: ({ room }) => other.remove(`${word} room`).then(() => expect(room).toBe(7)) },
    )
    await saga.call('pay', async ({ key }) => key, { compensate: () => undefined })
    await saga.step('ticket', async () => {
      if (refuse === true) throw new Refused('no tickets are left')
      await ledger.add(`${word} ticket`)
    })
    return `room ${room.room}`
  }

  test('each step happens once, in one database or two, and the same id never does the work again', async () => {
    const trips = application()
    const trip = trips.define('trip', book)
    await trips.start()
    expect(await trip.run('once', { word: 'once' })).toBe('room 7')
    expect(await trip.run('once', { word: 'once' })).toBe('room 7')
    expect(await found('once')).toEqual(['once seat', 'once ticket', 'once room'])
    await expect(trip.run('once', { word: 'another' })).rejects.toMatchObject({ code: 'SAGA_OTHER_INPUT' })
  })

  test('after a refusal everything is compensated, and the caller hears the reason', async () => {
    const trips = application()
    const trip = trips.define('trip', book)
    await trips.start()
    const refused = trip.run('refused', { word: 'refused', refuse: true })
    await expect(refused).rejects.toMatchObject({ code: 'SAGA_COMPENSATED', cause: { message: 'no tickets are left' } })
    expect(await found('refused')).toEqual([])
    await expect(trip.run('refused', { word: 'refused', refuse: true })).rejects.toMatchObject({
      code: 'SAGA_COMPENSATED',
    })
  })

  test('a violated constraint is a no; one that the function catches lets the saga go on', async () => {
    const trips = application()
    const trip = trips.define('either', async (saga, { word }: { word: string }) => {
      await saga.step('first', () => ledger.add(word).then(() => undefined))
      const why = await saga
        .step('again', () => ledger.add(word).then(() => 'it was free'))
        .catch((error: unknown) => (error as Refused).code)
      await saga.step('instead', () => ledger.add(`${word} instead`).then(() => undefined))
      return why
    })
    await trips.start()
    expect(await trip.run('either', { word: 'either' })).toBe('SAGA_REFUSED')
    expect(await found('either')).toEqual(['either', 'either instead'])
  })

  test('any other error is tried again, and says in the log how to say no', async () => {
    const trips = application()
    let calls = 0
    const flaky = trips.define('flaky', (saga, _: object) =>
      saga.call('ask', () => {
        if (++calls < 3) throw new Error('busy')
        return calls
      }),
    )
    const hopeless = trips.define('hopeless', (saga, _: object) =>
      saga.call('ask', () => Promise.reject(new Error('busy')), { attempts: 2 }),
    )
    await trips.start()
    expect(await flaky.run('1', {})).toBe(3)
    expect(lines.filter((line) => line.includes('throw Refused'))).not.toEqual([])
    await expect(hopeless.run('1', {})).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
  })

  test('a saga that is begun in a transaction exists exactly if that commits', async () => {
    const trips = application()
    const trip = trips.define('trip', book)
    await trips.start()
    const broken = concordat.transaction(async () => {
      await trip.begin('never', { word: 'never' })
      throw new Error('changed my mind')
    })
    await expect(broken).rejects.toThrow('changed my mind')
    await concordat.transaction(async () => {
      await trip.begin('later', { word: 'later' })
    })
    expect(await trip.run('later', { word: 'later' })).toBe('room 7')
    expect((await trips.list()).map(({ id }) => id)).not.toContain('never')
  })

  test('a cancelled saga commits no new step and is compensated; ended sagas can be deleted', async () => {
    const trips = application()
    let [isWaiting, goOn] = [(): void => {}, (): void => {}]
    const waits = new Promise<void>((resolve) => {
      isWaiting = resolve
    })
    const trip = trips.define('cancelled', async (saga, { word }: { word: string }) => {
      await saga.step('seat', () => ledger.add(word).then(() => undefined), { compensate: () => ledger.remove(word) })
      await saga.call('wait', () => {
        isWaiting()
        return new Promise<void>((resolve) => {
          goOn = resolve
        })
      })
      await saga.step('ticket', () => ledger.add(`${word} ticket`).then(() => undefined))
    })
    await trips.start()
    const heard = expect(trip.run('1', { word: 'cancelled' })).rejects.toMatchObject({
      code: 'SAGA_COMPENSATED',
      cause: { message: 'the guest is ill' },
    })
    await waits
    expect(await trip.cancel('1', 'the guest is ill')).toBe(true)
    expect(await trip.cancel('1', 'another reason')).toBe(false)
    goOn()
    await heard
    expect(await found('cancelled')).toEqual([])
    expect(await trip.cancel('1', 'too late')).toBe(false)

    expect(await trips.deleteEnded(new Date(0))).toBe(0)
    expect(await trips.deleteEnded(new Date(Date.now() + 60_000))).toBeGreaterThan(0)
    expect(await trips.list({ state: 'compensated' })).toEqual([])
  })

  test('new code that no longer reaches a finished step compensates nothing until it does', async () => {
    const [old, current] = [application(), application()]
    const called = new Signal()
    const before = old.define('changed', async (saga, { word }: { word: string }) => {
      await saga.step('seat', () => ledger.add(word).then(() => undefined), { compensate: () => ledger.remove(word) })
      await saga.call('wait', () => {
        called.fire()
        return never()
      })
    })
    await old.start()
    await expect(before.run('changed', { word: 'changed' }, { waitMs: 500 })).rejects.toMatchObject({
      code: 'SAGA_PENDING',
    })
    await called.fired
    await old.runner.vanish(true)
    const after = current.define('changed', (_saga, _input: { word: string }) => {
      throw new Refused('we stopped that')
    })
    await current.start()
    await expect(after.run('changed', { word: 'changed' })).rejects.toMatchObject({
      code: 'SAGA_STUCK',
      message: expect.stringContaining('no longer reaches seat'),
    })
    expect(await found('changed')).toEqual(['changed'])
  })

  test('S14: a saga whose database has lost a step does it again before it ends', async () => {
    const trips = application()
    const { plainly } = new SagaJournal(concordat, ledger.resource, 'concordat_saga')
    let runs = 0
    const trip = trips.define('lost', async (saga) => {
      await saga.step('seat', () => ledger.add('lost').then(() => undefined))
      if (++runs > 1) return
      await plainly("DELETE FROM concordat_saga_step WHERE name = 'lost'")
      await ledger.remove('lost')
    })
    await trips.start()
    await trip.run('1', {})
    expect(await found('lost')).toEqual(['lost'])
  })

  test('a heartbeat names its session, and the database tells whether that has ended', async () => {
    const journal = new SagaJournal(concordat, ledger.resource, 'concordat_saga')
    await journal.open(true)
    await journal.beat(journal.plainly, 'living')
    const living = (await journal.runners(journal.plainly)).find(({ id }) => id === 'living')
    expect([await journal.hasEnded(living!.session), await journal.hasEnded(2_000_000_000)]).toEqual([false, true])
  })

  test('P1, P7: wherever its process dies or stands still, a saga is done whole or compensated whole', {
    tags: perDialect(driver),
  }, async () => {
    const trips = application()
    trips.define('trip', book)
    const series = `crash${Math.random().toString(36).slice(2, 8)}`
    for (const refuse of [false, true]) {
      const word = (run: number): string => `${series}${refuse ? 'r' : 'd'}${run}-`
      let run = 0
      const runs = await everyCrash(trips, 'trip', {
        input: (number) => ({ word: word(number), refuse }),
        check: async ({ end }) => {
          expect(end).toBe(refuse ? 'compensated' : 'done')
          expect(await found(word(run++))).toHaveLength(refuse ? 0 : 3)
        },
      })
      expect(runs).toBeGreaterThan(16)
    }
  })
})

/** The answer to one in so many statements that write, drawn at random, is lost with its connection, after the server did what they say. */
class LosesAnswers extends pg.Client {
  static every = Number.POSITIVE_INFINITY
  static #seed = 1

  static #isNextLost(): boolean {
    LosesAnswers.#seed = (LosesAnswers.#seed * 48_271) % 2_147_483_647
    return LosesAnswers.#seed / 2_147_483_647 < 1 / LosesAnswers.every
  }

  // biome-ignore lint/suspicious/noExplicitAny: pg has many forms of this function
  override query(...given: any[]): any {
    const send = (...all: unknown[]): unknown => (super.query as (...given: unknown[]) => unknown).apply(this, all)
    const text: string = given[0]?.text ?? given[0]
    if (!/^\s*(INSERT|UPDATE)|COMMIT/.test(text) || !LosesAnswers.#isNextLost()) {
      return send(...given)
    }
    const lost = Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' })
    const lose = (): void => {
      ;(this as unknown as { connection: { stream: { destroy(): void } } }).connection.stream.destroy()
    }
    const last = given.at(-1)
    if (typeof last !== 'function') {
      return (send(...given) as Promise<unknown>).then(() => {
        lose()
        throw lost
      })
    }
    return send(...given.slice(0, -1), () => {
      lose()
      last(lost)
    })
  }
}

test.for([4, 5, 6, 8, 9, 10])('P7: when one answer in %i is lost, every step still happens once', async (every) => {
  const server = await servers.startPostgres()
  const pool = new pg.Pool({ connectionString: server.url(), Client: LosesAnswers })
  pool.on('error', () => {})
  const database = postgres(pool, { name: 'forgetful' })
  const logger = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }
  const trips = new Sagas(concordat, { name: 'test', database, create: true, logger })
  onTestFinished(async () => {
    LosesAnswers.every = Number.POSITIVE_INFINITY
    await trips.close()
    await pool.end()
  })
  await database.query('CREATE TABLE IF NOT EXISTS counts (saga text, step text, number integer)')
  const count = (saga: Saga, step: string, number: number): Promise<unknown> =>
    database.query('INSERT INTO counts VALUES ($1, $2, $3)', [saga.id, step, number])
  const trip = trips.define('lossy', async (saga, { refuse }: { refuse: boolean }) => {
    for (const step of ['first', 'second']) {
      await saga.step(step, () => count(saga, step, 1).then(() => undefined), {
        attempts: 20,
        compensate: () => count(saga, step, -1).then(() => undefined),
      })
    }
    await saga.call('pay', ({ key }) => key, { attempts: 20, compensate: () => undefined })
    if (refuse) throw new Refused('no')
  })
  await trips.start()
  LosesAnswers.every = every
  for (let number = 0; number < 6; number++) {
    const refuse = number % 3 === 2
    const id = `${every} ${number}`
    let end: string | undefined
    // The answer to the first write of a saga may be lost too: callers then run it again with the same id.
    while (end === undefined || end === 'ECONNRESET') {
      end = await trip.run(id, { refuse }).then(
        () => 'done',
        (error: { code: string }) => error.code,
      )
    }
    expect(end).toBe(refuse ? 'SAGA_COMPENSATED' : 'done')
    const { rows } = await pool.query('SELECT number FROM counts WHERE saga = $1 ORDER BY number', [id])
    expect(rows.map(({ number }) => number)).toEqual(refuse ? [-1, -1, 1, 1] : [1, 1])
  }
})

test('a call is not repeated when its receipt turns out to be written', async () => {
  const pool = new pg.Pool({ connectionString: (await servers.startPostgres()).url() })
  const database = postgres(pool, { name: 'forgetful' })
  const journal = new SagaJournal(concordat, database, 'concordat_saga')
  const trips = new Sagas(concordat, { name: 'test', database, create: true, logger: silentLogger }, { journal })
  onTestFinished(() => trips.close().then(() => pool.end()))
  let calls = 0
  const trip = trips.define('pay', (saga) =>
    saga.call('pay', () => {
      if (++calls > 1) throw new Refused('paid already')
      const { changeStep } = journal
      journal.changeStep = async (...args) => {
        journal.changeStep = changeStep
        await journal.changeStep(...args)
        throw new Error('the answer is lost, and the database stays away')
      }
      return 'paid'
    }),
  )
  await trips.start()
  expect(await trip.run('one', null)).toBe('paid')
  expect(calls).toBe(1)
})
