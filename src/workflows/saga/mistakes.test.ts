// @module-tag slow
import { inspect } from 'node:util'
import { defer } from 'rxjs'
import { expect, onTestFinished, test } from 'vitest'
import { quiet, useApplication } from '../../../lab/support/saga/application.ts'
import { overPg } from '../../../lab/support/saga/ledgers.ts'
import { type Gid, sleep, systemClock } from '../../base/index.ts'
import { BranchEscapedError, outside } from '../../databases/sql/index.ts'
import { sendIn } from '../sql-tables/table-sessions.ts'
import { type CrashedSaga, everyCrash, Refused, type Saga, Sagas, sagas } from './index.ts'

const application = useApplication(async (servers) => overPg((await servers.startPostgres()).url(), 'mistakes'))

const lazy = () => defer(() => application.ledger.add('lazy'))

test.each<[string, (saga: Saga) => unknown, string]>([
  ['a bug', () => JSON.parse('{'), 'It is being retried after an error'],
  ['an event in a step', (saga) => saga.step('a', () => saga.event('b')), 'event() was called within a step'],
  ['a step in a step', (saga) => saga.step('a', () => saga.step('b', () => 1)), 'step b was called within a step'],
  ['a reservation in a step', (saga) => saga.step('a', () => saga.tcc('b', {} as never)), 'tcc() was called within'],
  ['no confirmation', (saga) => saga.tcc('a', { try: () => 1, cancel: () => 1 } as never), 'option confirm must be a'],
  [
    'a step that is called at once',
    (saga) => saga.step('a', Promise.resolve(7) as never),
    'option work must be a function',
  ],
  [
    'a compensation that is called at once',
    (saga) => saga.step('a', () => 1, { compensate: Promise.resolve() as never }),
    'option compensate must be a function, such as () => freeSeat()',
  ],
  [
    'a misspelt option',
    (saga) => saga.call('a', () => 1, { compensation: () => 1 } as never),
    'known is compensate, attempts, timeoutMs',
  ],
  [
    'a compensation in place of the options',
    (saga) => saga.step('a', () => 1, (() => 1) as never),
    'an object with compensate',
  ],
  ['an event with a misspelt option', (saga) => saga.event('a', { within: 5 } as never), 'known is timeoutMs'],
  ['an event with an unknown option', (saga) => saga.event('a', { withinMs: 6 } as never), 'withinMs must be left out'],
  ['a time in words', (saga) => saga.sleep('2 days' as never), 'but it is "2 days"'],
  ['a number sign in a name', (saga) => saga.event('b#2'), 'the name of an event has 1 to 100 characters and no #'],
  ['a lazy step', (saga) => saga.step('a', lazy), 'step a returns an Observable'],
  ['a lazy call', (saga) => saga.call('a', async function* () {}), 'call a returns a generator'],
  ['a lazy function', function* () {}, 'saga a lazy function returns a generator'],
  [
    'a lazy confirmation',
    (saga) => saga.tcc('a', { try: () => 1, confirm: lazy, cancel: () => 1 }),
    'returns an Observable',
  ],
  ...(['step', 'call'] as const).map((kind): [string, (saga: Saga) => unknown, string] => [
    `a lazy compensation of a ${kind}`,
    (saga) => saga[kind]('a', () => 1, { compensate: lazy }).then(() => Promise.reject(new Refused('no room'))),
    'undo a returns an Observable',
  ]),
])('the caller of a saga with a mistake hears of it: %s', async (name, code, words) => {
  const trips = application.start()
  const saga = trips.define(name, (each, _: object) => code(each))
  await trips.start()
  // Until it has failed once, nothing is known.
  await expect.poll(() => saga.run('1', {}, { waitMs: 20 }).then(String, String)).toContain(words)
})

test.each(['step', 'compensation'])('P10: a %s that escaped runs again only at an operator’s command', async (kind) => {
  let runs = 0
  const escapeOnce = (): void => {
    if (++runs === 1) throw new BranchEscapedError('x' as Gid, { resource: 'hotels' })
  }
  const trips = application.start()
  const saga = trips.define(`escaped ${kind}`, async (each) => {
    await (kind === 'step' ? each.step('a', escapeOnce) : each.step('a', () => 1, { compensate: escapeOnce }))
    throw new Refused('no room')
  })
  await trips.start()
  await expect(saga.run('1', {})).rejects.toMatchObject({
    code: 'SAGA_STUCK',
    message: expect.stringContaining('"hotels"'),
  })
  expect([runs, await saga.retry('1')]).toEqual([1, true])
  await expect(saga.run('1', {})).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
})

test('options that are unknown, and decisions without an author, are refused at once', async () => {
  const trips = application.start()
  expect(() => trips.define('typo', () => 1, { deadline: 5 } as never)).toThrow('known is deadlineMs')
  const saga = trips.define('authorless', () => 1)
  await expect(saga.skip('1', 'seat', undefined as never)).rejects.toMatchObject({ code: 'INVALID_OPTIONS' })
})

test('a forgotten await, start() or function is named', async () => {
  const options = { name: 'test', database: application.ledger.resource, table: 'unstarted' }
  expect(() => sagas(Promise.resolve(application.concordat) as never, options)).toThrow('await Concordat.embedded')
  const trips = sagas(application.concordat, options)
  expect(() => trips.define('empty', undefined as never)).toThrow('option code must be a function')
  await expect(trips.define('early', () => 1).run('1', {})).rejects.toThrow('Call start() first')
})

test('a time to wait that is no number is refused, because the caller would wait for ever', async () => {
  const trips = application.start()
  const saga = trips.define('impatient', () => 1)
  await trips.start()
  await expect(saga.run('1', {}, { waitMs: '1s' as never })).rejects.toThrow('option waitMs must be a number')
  expect(await saga.run('1', {}, { waitMs: Number.POSITIVE_INFINITY })).toBe(1)
})

test('an input whose fields have another order is the same input', async () => {
  const trips = application.start()
  const saga = trips.define('reordered', (_saga, _: object) => 'booked')
  await trips.start()
  await saga.run('1', { guest: 'Ann', seats: [7, 8] })
  expect(await saga.run('1', { seats: [7, 8], guest: 'Ann' })).toBe('booked')
  await expect(saga.run('1', { seats: [8, 7], guest: 'Ann' })).rejects.toMatchObject({ code: 'SAGA_OTHER_INPUT' })
})

/** An application that keeps its warnings. */
function warning(clock = systemClock): { readonly trips: Sagas; readonly warnings: readonly string[] } {
  const warnings: string[] = []
  const logger = { ...quiet, warn: (_: object, message: string) => void warnings.push(message) }
  const trips = new Sagas(
    application.concordat,
    { name: 'test', database: application.ledger.resource, create: true, logger },
    { clock },
  )
  onTestFinished(() => trips.close())
  return { trips, warnings }
}

test('the credentials and the request of a failed call reach neither the log, the caller nor the journal', async () => {
  const lines: unknown[] = []
  const logger = { ...quiet, warn: (...line: unknown[]) => void lines.push(line) }
  const trips = new Sagas(application.concordat, {
    name: 'test',
    database: application.ledger.resource,
    create: true,
    logger,
  })
  onTestFinished(() => trips.close())
  const request = { config: { headers: { Authorization: 'Bearer hunter2' } }, status: 503 }
  const fail = () => Promise.reject(Object.assign(new Error('POST https://pay.test/?api_key=hunter2 failed'), request))
  const saga = trips.define('leaky', (each, attempts: number) => each.call('pay', fail, { attempts }))
  await trips.start()
  await expect.poll(() => saga.run('1', 100, { waitMs: 20 }).catch(inspect)).toContain('status: 503')
  const errors = [await saga.run('1', 100, { waitMs: 0 }).catch(inspect), await saga.run('2', 1).catch(inspect)]
  await saga.cancel('1', 'enough')
  expect(inspect(lines, { depth: 9 })).toContain('status: 503')
  expect(inspect([lines, errors, await trips.list()], { depth: 9 })).not.toContain('hunter2')
})

test('a step is not within the transaction around its saga’s caller', async () => {
  const { trips, warnings } = warning()
  const plain = trips.define('plain', (each) => each.step('only', () => 1))
  await trips.start()
  await application.concordat.transaction(() => outside(() => plain.run('1', {})))
  expect(warnings).toEqual([])
})

test('everyCrash finds a step whose name changes when the function runs again', async () => {
  let names = 0
  const saga = application.start().define('renamed', async (each, run: number) => {
    const name = `seat ${++names}`
    await each.step(name, () => application.ledger.add(`renamed ${run} ${name}`))
  })
  const check = async ({ input }: CrashedSaga<number>): Promise<void> =>
    expect(await application.found(`renamed ${input} `)).toHaveLength(1)
  await expect(everyCrash(saga, (run) => run, check)).rejects.toThrow('killed after the commit of seat')
})

test('everyCrash says so when its runs end before the moments at which they should die', async () => {
  // It gives each run two seconds to get there.
  const { trips, warnings } = warning({
    ...systemClock,
    after: (delayMs, task) => systemClock.after(delayMs === 2_000 ? 0 : delayMs, task),
  })
  const saga = trips.define('one seat', (each) =>
    each.step('seat', () => application.ledger.add('one seat').then(() => {})),
  )
  const deaths = new Set<string>()
  await everyCrash(saga, {}, ({ death }) => deaths.add(death))
  expect([...deaths]).toEqual(['left alone'])
  expect(warnings).toEqual([expect.stringContaining('4 of 5 runs ended before')])
})

test('everyCrash logs none of its own deaths, and loses none to an application that was started', async () => {
  const { trips, warnings } = warning()
  const trip = trips.define('walked', (saga, seat: number) => saga.step('seat', () => seat))
  await trips.start()
  const looking = setInterval(() => trips.runner.look(), 1)
  const seats: number[] = []
  await everyCrash(
    trip,
    (run) => run,
    ({ input }) => seats.push(input),
  ).finally(() => clearInterval(looking))
  await trips.close()
  expect({ seats, warnings }).toEqual({ seats: [0, 1, 2, 3, 4], warnings: [] })
})

test('a burst of run() keeps to the option concurrency', async () => {
  const trips = sagas(application.concordat, {
    name: 'test',
    database: application.ledger.resource,
    create: true,
    concurrency: 2,
  })
  onTestFinished(() => trips.close())
  let [running, most] = [0, 0]
  const burst = trips.define('burst', (saga) =>
    saga.call('pay', async () => {
      most = Math.max(most, ++running)
      await sleep(systemClock, 50)
      running -= 1
    }),
  )
  await trips.start()
  await Promise.all(['1', '2', '3', '4', '5'].map((id) => burst.run(id, {})))
  expect(most).toBeLessThanOrEqual(2)
})

test('a saga turns back although the reason has a character that PostgreSQL can’t store', async () => {
  const trips = application.start()
  const binary = (): never => {
    throw new Error('"\0" is not valid JSON')
  }
  let refusal: unknown
  const garbled = trips.define('garbled', async (saga) => {
    refusal = await saga.step('seat', binary, { attempts: 1 }).catch((error: unknown) => error)
    await saga.call('pay', binary, { attempts: 1 })
  })
  await trips.start()
  await expect(garbled.run('1', {}, { waitMs: Number.POSITIVE_INFINITY })).rejects.toMatchObject({
    code: 'SAGA_COMPENSATED',
  })
  expect(refusal).toBeInstanceOf(Refused)
})

test('a saga that was stuck at a step with a colon in its name ends with its own reason', async () => {
  const trips = application.start()
  let isBroken = true
  const compensate = (): void => {
    if (isBroken) throw new Refused('locked')
  }
  const named = trips.define('named', async (saga) => {
    await saga.step('seat:7', () => {}, { compensate })
    throw new Refused('declined')
  })
  await trips.start()
  await expect(named.run('1', {})).rejects.toMatchObject({ code: 'SAGA_STUCK' })
  isBroken = false
  await named.retry('1')
  await expect(named.run('1', {})).rejects.toMatchObject({ cause: { message: 'declined' } })
})

test('the end of a saga is flushed before its caller learns of it, even with synchronous_commit = off', async () => {
  const trips = application.start()
  const saga = trips.define('flushed', (each) => each.id === 'done' || Promise.reject(new Refused('no')))
  await trips.start()
  const send = sendIn('postgres', (application.ledger.resource as unknown as { readonly pool: unknown }).pool)
  await send(`CREATE FUNCTION observe() RETURNS trigger LANGUAGE plpgsql AS $body$ BEGIN
    IF TG_WHEN = 'BEFORE' THEN PERFORM set_config('synchronous_commit', 'off', true);
    ELSE INSERT INTO words VALUES (concat('flush ', NEW.state, ' ', current_setting('synchronous_commit'))); END IF;
    RETURN NEW; END $body$`)
  const observe = "FOR EACH ROW WHEN (NEW.name = 'flushed' AND NEW.state = NEW.id) EXECUTE FUNCTION observe()"
  await send(`CREATE TRIGGER turn_off BEFORE UPDATE ON concordat_saga ${observe}`)
  await send(`CREATE CONSTRAINT TRIGGER at_commit AFTER UPDATE ON concordat_saga INITIALLY DEFERRED ${observe}`)
  await Promise.allSettled(['compensated', 'done'].map((id) => saga.run(id, {})))
  expect(await application.found('flush ')).toEqual(['flush compensated on', 'flush done on'])
})
