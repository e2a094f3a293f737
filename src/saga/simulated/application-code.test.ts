import { expect, test } from 'vitest'
import { armFailpoints, sleep } from '../../base/index.ts'
import { Refused, type Saga, type SagaOptions } from '../index.ts'
import { type CodeApplication, CodeWorld, type CodeWorldOptions } from './code-world.support.ts'

type Code = (saga: Saga, application: CodeApplication, world: CodeWorld) => unknown

/** Runs one saga to its end. */
async function play(code: Code, options: SagaOptions = {}, rest: Partial<CodeWorldOptions> = {}): Promise<CodeWorld> {
  const define: CodeWorldOptions['define'] = (application, world) => {
    const definition = application.sagas.define('test', (saga) => code(saga, application, world), options)
    return () => definition.begin('1', {})
  }
  const world = new CodeWorld({ define, ...rest })
  expect(await world.play()).toEqual([])
  return world
}

const never = (): Promise<never> => new Promise(() => {})

test.each<[string, (saga: Saga) => Promise<unknown>]>([
  ['a call', (saga) => saga.call('card', () => {}, { attempts: 1 })],
  ['a step', (saga) => saga.step('card', () => {}, { attempts: 1 })],
  ['a sleep', (saga) => saga.sleep(10)],
])('S7: an outage of the journal does not reach the function through %s', async (_, request) => {
  const caught: unknown[] = []
  let isDown = false
  const { states } = await play(async (saga, _application, world) => {
    if (!isDown) world.kill(world.world.process('flights')!, 45_000, 'power')
    isDown = true
    await request(saga).catch((error) => caught.push(error))
  })
  expect({ states, caught }).toEqual({ states: ['done'], caught: [] })
})

test.each(['step', 'call'] as const)('S21: the attempts of a %s that kills its process are counted', async (kind) => {
  let deaths = 0
  const { states, problem } = await play((saga, { process }, world) => {
    const die = (): Promise<never> => {
      deaths += 1
      world.kill(process, 1_000)
      return never()
    }
    return saga[kind]('resize', die, { attempts: 2 })
  })
  expect({ deaths, states }).toEqual({ deaths: 2, states: ['compensated'] })
  expect(problem).toContain('resize failed 2 times')
})

test('S21: a compensation that kills its process leaves the saga stuck', async () => {
  const { states, problem } = await play(async (saga, { process }, world) => {
    const compensate = (): Promise<never> => {
      world.kill(process, 500)
      return never()
    }
    await saga.step('seat', () => {}, { compensate })
    throw new Refused('declined')
  })
  expect(states).toEqual(['stuck'])
  expect(problem).toContain('its process stopped')
})

test('S6: a call that is refused after its process died is compensated', async () => {
  const log: string[] = []
  await play((saga, { process }, world) => {
    const pay = (): Promise<never> => {
      if (log.length > 0) throw new Refused('the offer has expired')
      log.push('charge')
      world.kill(process, 1_000)
      return never()
    }
    return saga.call('pay', pay, { compensate: () => log.push('refund') })
  })
  expect(log).toEqual(['charge', 'refund'])
})

test.each([
  ['before the function goes on', 0, ['charge', 'refund', 'invoice']],
  ['at the end, if its service is down', 2, ['charge', 'invoice', 'refund']],
])('a call that may have happened is compensated although the saga completes: %s', async (_, failures, expected) => {
  const log: string[] = []
  let refunds = 0
  const compensate = (): void => {
    if (refunds++ < failures) throw new Error('503')
    log.push('refund')
  }
  const { states } = await play(async (saga) => {
    const charge = (): Promise<never> => {
      log.push('charge')
      return never()
    }
    await saga
      .call('card', charge, { attempts: 1, timeoutMs: 500, compensate })
      .catch(() => saga.call('invoice', () => log.push('invoice')))
    await saga.sleep(1_000)
  })
  expect({ states, log }).toEqual({ states: ['done'], log: expected })
})

test.each([
  ['lives', false],
  ['dies', true],
])(
  'S22: a function that awaits something beside an event reaches its next call, if its process %s',
  async (_, dies) => {
    let [mails, isDead] = [0, false]
    await play(
      async (saga, { process }, world) => {
        const approval = saga.event('approved')
        await sleep(process.clock, 2_000)
        if (dies && !isDead) {
          isDead = true
          world.kill(process, 1_000)
          await never()
        }
        await saga.call('mail', () => ++mails)
        await approval
      },
      {},
      { until: ({ states }) => mails > 0 && states[0] === 'waiting' },
    )
    expect(mails).toBe(1)
  },
)

test('a function that awaits only an event runs once while it waits', async () => {
  let runs = 0
  const code: Code = (saga) => {
    runs += 1
    return saga.event('approved')
  }
  await play(code, {}, { until: ({ world }) => world.nowMs > 65_000 })
  expect(runs).toBe(1)
})

test.each<[string, (saga: Saga) => Promise<unknown>, string]>([
  ['a call, past the deadline', (saga) => saga.call('offer', () => Promise.reject(new Error('busy'))), 'compensated'],
  ['a late event', (saga) => saga.event('reply', { withinMs: 10 }), 'diverged'],
  ['an invalid step', (saga) => saga.step('a#b', () => {}), 'diverged'],
])('a loop that catches every error of %s is cut off', async (_, request, state) => {
  let undone = 0
  const { states } = await play(
    async (saga) => {
      await saga.step('seat', () => {}, { compensate: () => ++undone })
      for (;;) await request(saga).catch(() => {})
    },
    { deadlineMs: 20_000 },
  )
  expect({ states, undone }).toEqual({ states: [state], undone: state === 'compensated' ? 1 : 0 })
})

/** Code whose first run has the calls `before`, and whose later runs have the calls `after`. */
function changing(log: string[], before: readonly string[], after: readonly string[]): Code {
  let runs = 0
  return async (saga) => {
    for (const name of runs++ === 0 ? before : after) await saga.call(name, () => log.push(name))
    await saga.sleep(1_000)
  }
}

test.each<[string, readonly string[], string, readonly string[]]>([
  ['a renamed call stops the saga', ['seat', 'payment'], 'diverged', []],
  ['a removed call stops the saga', ['seat'], 'diverged', []],
  ['an added call runs', ['insure', 'pay', 'seat'], 'done', ['insure']],
])('S13: %s', async (_, after, state, added) => {
  const log: string[] = []
  const { states } = await play(changing(log, ['seat', 'pay'], after))
  expect({ states, log }).toEqual({ states: [state], log: ['seat', 'pay', ...added] })
})

test('S13: a saga that met other code goes on by itself when the right code is back', async () => {
  let [calls, hasStopped] = [0, false]
  const code: Code = async (saga) => {
    await saga.call(calls === 1 && !hasStopped ? 'payment' : 'pay', () => ++calls)
    await saga.sleep(1_000)
  }
  const until = ({ states }: CodeWorld): boolean => {
    hasStopped ||= states[0] === 'diverged'
    return states[0] === 'done'
  }
  await play(code, {}, { until })
  expect({ calls, hasStopped }).toEqual({ calls: 1, hasStopped: true })
})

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

test('S23: old code does not take over the saga of a newer version, however long its process is gone', async () => {
  const versions: number[] = []
  const define: CodeWorldOptions['define'] = ({ sagas, process, number }, world) => {
    const version = number === 1 ? 1 : 2
    const pay = (): unknown => versions.push(version) === 1 && world.kill(process, 15_000)
    const order = sagas.define('order', (saga) => saga.call('pay', pay), { version })
    return () => order.begin('1', {})
  }
  expect(await new CodeWorld({ define }).play()).toEqual([])
  expect(versions).toEqual([2, 2])
})

test('S20: the first step runs when the transaction that began the saga has committed in every database', async () => {
  const seen: string[] = []
  const define: CodeWorldOptions['define'] = ({ sagas, concordat, add }) => {
    const order = sagas.define('order', (saga) => saga.call('read', () => seen.push(...played.words)))
    return () =>
      concordat.transaction(async (tx) => {
        await add(tx, 'order')
        await order.begin('1', {})
      })
  }
  const played = new CodeWorld({ define })
  const { disarm } = armFailpoints(({ name }) => {
    if (name === 'client.decision.heard') played.kill(played.world.process('hotels')!, 20_000, 'power')
  })
  expect(await played.play().finally(disarm)).toEqual([])
  expect(seen).toHaveLength(1)
})

test.each([
  ['fails', () => Promise.reject(new Error('503'))],
  ['hangs', never],
])('S8: sagas that retry a service which %s leave slots to others', async (_, mail) => {
  let orderMs = 0
  const define: CodeWorldOptions['define'] = ({ sagas, process }, { world }) => {
    const greet = sagas.define('greet', (saga) => saga.call('mail', mail, { timeoutMs: 5_000 }))
    const order = sagas.define('order', (saga) =>
      saga.step('store', () => {
        orderMs = world.nowMs
      }),
    )
    return async () => {
      for (let id = 0; id < 20; id++) await greet.begin(`${id}`, {})
      await sleep(process.clock, 7_000 - world.nowMs)
      await order.begin('1', {})
    }
  }
  expect(await new CodeWorld({ define, concurrency: 2, until: () => orderMs > 0 }).play()).toEqual([])
  expect(orderMs).toBeLessThan(12_000)
})

test('S5: runners whose steps block their heartbeats stop taking the saga from each other', async () => {
  let runs = 0
  const { states } = await play((saga, { process }, { world }) =>
    saga.call('render', async () => {
      runs += 1
      // Between two heartbeats, so that the process holds no lock.
      await sleep(process.clock, 120)
      process.pause()
      world.after(runs === 1 ? 7_000 : 12_000, () => process.resume())
      await sleep(process.clock, 1)
    }),
  )
  expect(states).toEqual(['done'])
  expect(runs).toBeLessThanOrEqual(4)
})
