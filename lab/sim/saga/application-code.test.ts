// @module-tag search
// @module-tag slow
import { expect, test } from 'vitest'
import { armFailpoints, sleep } from '../../../src/base/index.ts'
import { outside } from '../../../src/databases/sql/index.ts'
import { Refused, type Saga } from '../../../src/workflows/saga/index.ts'
import { never } from '../../../src/workflows/saga/signal.ts'
import { type Code, CodeWorld, type CodeWorldOptions, play } from './code-world.ts'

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

test('S7: an attempt that an outage of the journal ends does not count', async () => {
  let attempts = 0
  const { states } = await play((saga, _, world) =>
    saga.step('card', () => attempts++ === 0 && world.kill(world.world.process('flights')!, 12_000), { attempts: 1 }),
  )
  expect(states).toEqual(['done'])
  expect(attempts).toBeGreaterThan(1)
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

test.each(['step', 'call'])(
  'S21: the compensation of a %s that kills its process leaves the saga stuck',
  async (kind) => {
    const { states, problem } = await play(async (saga, { process }, world) => {
      const compensate = (): Promise<never> => {
        world.kill(process, 500)
        return never()
      }
      if (kind === 'call') await saga.call('pay', () => Promise.reject(new Error('503')), { attempts: 1, compensate })
      await saga.step('seat', () => {}, { compensate })
      throw new Refused('declined')
    })
    expect(states).toEqual(['stuck'])
    expect(problem).toContain('its process stopped')
  },
)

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
  ['a late event', (saga) => saga.event('reply', { timeoutMs: 10 }), 'diverged'],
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

test('S13: a new step whose result leads away from a finished one stops the saga before the next step', async () => {
  const charges: string[] = []
  const { states } = await play(async (saga) => {
    const name = charges.length > 0 && (await saga.call('flag', () => true)) ? 'new provider' : 'pay'
    await saga.call(name, () => charges.push(name))
    await saga.sleep(1_000)
  })
  expect({ states, charges }).toEqual({ states: ['diverged'], charges: ['pay'] })
})

test('S13: a sleep whose name changes in each run stops the saga', async () => {
  const { states } = await play((saga, _, { world }) => saga.sleep(1_000, `at ${world.nowMs}`))
  expect(states).toEqual(['diverged'])
})

test.each([
  ['stops the saga', {}, 'diverged'],
  ['keeps its answer if that is declared', { renamed: { approved: 'approval' } }, 'done'],
])('S13: a renamed event %s', async (_, options, state) => {
  let isPaid = false
  const code: Code = async (saga) => {
    await saga.event(isPaid ? 'approval' : 'approved')
    await saga.call('pay', () => {})
    isPaid = true
    await saga.sleep(1_000)
  }
  const { states } = await play(code, options, { script: (saga) => outside(() => saga.tell('1', 'approved')) })
  expect(states).toEqual([state])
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

test('S23: old code does not take over the saga of a newer version, however long its process is gone', async () => {
  const versions: number[] = []
  const define: CodeWorldOptions['define'] = ({ sagas, process, number }, world) => {
    const version = number === 1 ? 1 : 2
    const pay = (): unknown => versions.push(version) === 1 && world.kill(process, 15_000)
    const order = sagas.define('order', (saga) => saga.call('pay', pay), { version })
    return () => outside(() => order.begin('1', {}))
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
      for (let id = 0; id < 20; id++) await outside(() => greet.begin(`${id}`, {}))
      await sleep(process.clock, 7_000 - world.nowMs)
      await outside(() => order.begin('1', {}))
    }
  }
  expect(await new CodeWorld({ define, concurrency: 2, until: () => orderMs > 0 }).play()).toEqual([])
  expect(orderMs).toBeLessThan(12_000)
})

test('S20: a saga that waits for phase two holds no slot', async () => {
  let isOrdered = false
  const define: CodeWorldOptions['define'] = ({ sagas, process, add, number }) => {
    if (number > 0) return never
    const trip = sagas.define('trip', (saga) => saga.step('room', (tx) => add(tx, 'room').then(() => {})))
    const order = sagas.define('order', () => {
      isOrdered = true
    })
    return () =>
      outside(() => trip.begin('1', {}))
        .then(() => sleep(process.clock, 10_000))
        .then(() => outside(() => order.begin('1', {})))
  }
  const played = new CodeWorld({ define, concurrency: 1, until: () => isOrdered })
  const { disarm } = armFailpoints(({ name }) => {
    if (name === 'client.decision.heard') played.kill(played.world.process('hotels')!, 600_000)
  })
  expect(await played.play().finally(disarm)).toEqual([])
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
