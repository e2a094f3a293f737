import { expect, test } from 'vitest'
import { quiet, useApplication } from './application.support.ts'
import { everyCrash, type Saga, sagas } from './index.ts'
import { overPg } from './ledgers.support.ts'

const application = useApplication(async (servers) => overPg((await servers.startPostgres()).url(), 'mistakes'))

test.each<[string, (saga: Saga) => unknown, string]>([
  ['a bug', () => JSON.parse('{'), 'It is tried again, because of an error'],
  ['an event in a step', (saga) => saga.step('a', () => saga.event('b')), 'event() was called within a step'],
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
  ['an event with a misspelt option', (saga) => saga.event('a', { within: 5 } as never), 'known is withinMs'],
  ['a time in words', (saga) => saga.sleep('2 days' as never), 'but it is "2 days"'],
  ['a number sign in a name', (saga) => saga.event('b#2'), 'the name of an event has 1 to 100 characters and no #'],
])('the caller of a saga with a mistake hears of it: %s', async (name, code, words) => {
  const trips = application.start()
  const saga = trips.define(name, (each, _: object) => code(each))
  await trips.start()
  let heard = ''
  // Until it has failed once, nothing is known.
  for (let calls = 0; calls < 1_000 && !heard.includes(words); calls++) {
    heard = await saga.run('1', {}, { waitMs: 20 }).then(String, String)
  }
  expect(heard).toContain(words)
})

test('options that are unknown, and decisions without an author, are refused at once', async () => {
  const trips = application.start()
  expect(() => trips.define('typo', () => 1, { deadline: 5 } as never)).toThrow('known is deadlineMs')
  const saga = trips.define('authorless', () => 1)
  await expect(saga.skip('1', 'seat', undefined as never)).rejects.toMatchObject({ code: 'INVALID_OPTIONS' })
})

test('a forgotten await, start() or function is named', async () => {
  const options = { journal: application.ledger.resource, create: true, table: 'unstarted' }
  expect(() => sagas(Promise.resolve(application.concordat) as never, options)).toThrow('await Concordat.embedded')
  const trips = sagas(application.concordat, options)
  expect(() => trips.define('empty', undefined as never)).toThrow('option code must be a function')
  await expect(trips.define('early', () => 1).run('1', {})).rejects.toThrow('Call start() first')
})

test('everyCrash logs none of its own deaths, and loses none to an application that was started', async () => {
  const warnings: string[] = []
  const logger = { ...quiet, warn: (_: object, message: string) => void warnings.push(message) }
  const trips = sagas(application.concordat, { journal: application.ledger.resource, create: true, logger })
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
