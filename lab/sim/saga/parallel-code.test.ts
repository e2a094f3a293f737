// @module-tag search
import { expect, test } from 'vitest'
import { sleep } from '../../../src/base/index.ts'
import { outside } from '../../../src/databases/sql/index.ts'
import { Refused, type Saga } from '../../../src/workflows/saga/index.ts'
import { type Code, play } from './code-world.ts'

test('parallel branches that use one name get their own results in every run', async () => {
  const results = new Set<string>()
  await play(async (saga, { process }) => {
    const branch = async (name: string, delays: readonly number[]): Promise<string> => {
      for (const ms of delays) await saga.call(`${name} ${ms}`, () => sleep(process.clock, ms))
      return saga.call('greet', () => name)
    }
    results.add((await Promise.all([branch('slow', [2_000]), branch('quick', [1, 2, 3])])).join())
    await saga.sleep(1_000)
  })
  expect([...results]).toEqual(['slow,quick'])
})

test.each<[string, (saga: Saga, wait: (ms: number) => Promise<void>) => Promise<unknown>]>([
  [
    'two sleeps',
    (saga) => Promise.race([saga.sleep(3_000, 'long').then(() => 'slow'), saga.sleep(500).then(() => 'quick')]),
  ],
  [
    'a call and a sleep',
    (saga, wait) =>
      Promise.race([saga.call('a', () => wait(3_000).then(() => 'slow')), saga.sleep(500).then(() => 'quick')]),
  ],
  [
    'two refusals',
    (saga, wait) => {
      const refuse = (name: string, ms: number) =>
        saga.call(name, () => wait(ms).then(() => Promise.reject(new Refused(name))))
      return Promise.all([refuse('slow', 2_000), refuse('quick', 1)]).catch(({ message }) => message)
    },
  ],
])('a race of %s has the same winner in every run', async (_, race) => {
  const winners: unknown[] = []
  await play(async (saga, { process }) => {
    winners.push(await race(saga, (ms) => sleep(process.clock, ms)))
    await saga.sleep(5_000, 'later')
  })
  expect(winners.length).toBeGreaterThan(1)
  expect(new Set(winners)).toEqual(new Set(['quick']))
})

test.each(['adds a step', 'removes a step', 'reads for seconds'])(
  'a late answer does not win a race afterwards if the code %s',
  async (change) => {
    const log: string[] = []
    const removed: string[] = []
    const code: Code = async (saga, { process }) => {
      if (log.length > 0 && change === 'adds a step') await saga.step('audit', () => {})
      if (removed.length === 0) await saga.call('newsletter', () => {})
      const paid = saga.event('paid')
      if (change === 'reads for seconds') await sleep(process.clock, 1_500)
      const name = (await Promise.race([paid, saga.sleep(1_000)])) ? 'ship' : 'release'
      await saga.call(name, () => log.push(name))
      await saga.event('closed')
    }
    const { states } = await play(
      code,
      { removed },
      {
        script: async (saga, wait) => {
          while (log.length === 0) await wait(500)
          await wait(5_000)
          if (change === 'removes a step') removed.push('newsletter')
          for (const event of ['paid', 'closed']) await outside(() => saga.tell('1', event, true))
        },
      },
    )
    expect({ states, log }).toEqual({ states: ['done'], log: ['release'] })
  },
)

test('without a recorded order a finished call wins against a sleep, as in the release that stored it', async () => {
  const winners = new Set<unknown>()
  await play(async (saga, _, { databases: [journal] }) => {
    winners.add(await Promise.race([saga.sleep(700), saga.call('pay', () => 'paid')]))
    await saga.call('ship', () => {
      const rows = journal!.store.committedRows('event').filter(({ event }) => !String(event).startsWith('##'))
      journal!.store.createTable('event', 'key')
      journal!.store.load('event', rows)
    })
    for (const name of ['a', 'b']) await saga.sleep(2_000, name)
  })
  expect([...winners]).toEqual(['paid'])
})

test('two branches that wait for one event both get it while a third one works', async () => {
  const code: Code = (saga, { process }) =>
    Promise.all([
      saga.event('paid'),
      saga.call('pack', () => sleep(process.clock, 300)).then(() => saga.event('paid')),
      saga.call('slow', () => sleep(process.clock, 1_400)),
    ])
  const { states } = await play(
    code,
    {},
    { script: (saga, wait) => wait(1_000).then(() => outside(() => saga.tell('1', 'paid'))) },
  )
  expect(states).toEqual(['done'])
})

test('a branch of a run that has failed does not repeat a call of the next run', async () => {
  const keys: string[] = []
  let runs = 0
  await play((saga, { process }) =>
    Promise.all([
      sleep(process.clock, 300).then(() => saga.call('charge', ({ key }) => keys.push(key))),
      runs++ === 0 && Promise.reject(new Error('ECONNRESET')),
    ]),
  )
  expect(keys).toEqual([expect.stringMatching(/^test\/1\/\w+\/charge$/)])
})

const refuse = (saga: Saga, name: string): Promise<unknown> => saga.call(name, () => Promise.reject(new Refused('no')))

test.each<[string, (saga: Saga) => Promise<unknown>]>([
  ['Promise.any gets only refusals', (saga) => Promise.any([refuse(saga, 'a'), refuse(saga, 'b')])],
  [
    'a call beside the refused one is retried',
    (saga) => Promise.all([refuse(saga, 'a'), saga.call('mail', () => Promise.reject(new Error('503')))]),
  ],
])('a saga compensates when %s', async (_, code) => {
  expect((await play(code)).states).toEqual(['compensated'])
})

test('a cancelled saga waits for a parallel branch to declare its compensation', async () => {
  let undone = 0
  const code: Code = (saga, { process }) =>
    Promise.all([
      saga.event('approved'),
      sleep(process.clock, 80).then(() => saga.step('seat', () => {}, { compensate: () => ++undone })),
    ])
  const { states } = await play(code, {}, { script: (saga, wait) => wait(3_000).then(() => saga.cancel('1', 'no')) })
  expect({ states, undone }).toEqual({ states: ['compensated'], undone: 1 })
})
