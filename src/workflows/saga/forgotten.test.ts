import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import { type TestApplication, useApplication } from '../../../lab/support/saga/application.ts'
import { overPg } from '../../../lab/support/saga/ledgers.ts'
import { sleep, systemClock } from '../../base/index.ts'
import { outside } from '../../databases/sql/index.ts'
import { Refused, type Saga, Sagas } from './index.ts'
import { Signal } from './signal.ts'

const application: TestApplication = useApplication(async (servers) =>
  overPg((await servers.startPostgres()).url(), 'forgetful'),
)
const unhandled: unknown[] = []
const note = (reason: unknown): void => void unhandled.push(reason)
beforeAll(() => void process.on('unhandledRejection', note))
afterAll(() => void process.off('unhandledRejection', note))
afterEach(async () => {
  await sleep(systemClock, 20)
  expect(unhandled.splice(0)).toEqual([])
})

/** Each step notes its name, and the steps whose name begins with `no` are refused. */
const step = (saga: Saga, name: string): Promise<unknown> =>
  saga.step(
    name,
    async () => {
      if (name.startsWith('no')) throw new Refused(`${name} is taken`)
      await application.ledger.add(`${saga.id} ${name}`)
    },
    { compensate: () => application.ledger.remove(`${saga.id} ${name}`) },
  )

/** What comes of a saga with this function, and what the log says. @param isRetried the saga fails, and never ends */
async function run(id: string, code: (saga: Saga) => unknown, isRetried = false) {
  const { concordat, ledger } = application
  const lines: string[] = []
  const hear = (details: object, message: string): void => {
    lines.push(`${message}: ${(details as { err?: Error }).err?.message}`)
  }
  const logger = { debug: () => {}, info: () => {}, warn: hear, error: hear }
  const trips = new Sagas(concordat, { name: 'test', database: ledger.resource, create: true, logger })
  await trips.start()
  const definition = trips.define(id, async (saga) => void (await code(saga)))
  if (isRetried) {
    await outside(() => definition.begin(id, {}))
    await expect.poll(() => lines).not.toEqual([])
  }
  const end = await definition.run(id, {}, { waitMs: isRetried ? 0 : Number.POSITIVE_INFINITY }).then(
    () => 'done',
    (error: Error) => error,
  )
  await sleep(systemClock, 20)
  await trips.close()
  return { end, lines, found: await application.found(`${id} `) }
}

const turnedBack = (step: string) => ({
  code: 'SAGA_COMPENSATED',
  message: expect.stringContaining(`step ${step} failed, and the function did not await it: ${step} is taken`),
})

test('a refused step that the function does not await turns the saga back, and says so', async () => {
  const last = await run('last', async (saga) => {
    await step(saga, 'seat')
    void step(saga, 'no room')
  })
  expect(last).toMatchObject({ end: turnedBack('no room'), found: [] })
  const between = await run('between', async (saga) => {
    void step(saga, 'no room')
    await step(saga, 'seat')
    await step(saga, 'ticket')
  })
  expect(between).toMatchObject({ end: turnedBack('no room'), found: [] })
})

test('a function of several steps that is not awaited is done whole, or turns the saga back', async () => {
  const book = async (saga: Saga, names: readonly string[]): Promise<void> => {
    for (const name of names) await step(saga, name)
  }
  const whole = await run('whole', (saga) => void book(saga, ['seat', 'room', 'ticket']))
  expect(whole).toMatchObject({ end: 'done', found: ['whole room', 'whole seat', 'whole ticket'] })
  const refused = await run('refused', (saga) => void book(saga, ['seat', 'no room', 'ticket']))
  expect(refused).toMatchObject({ end: turnedBack('no room'), found: [] })
})

test('an answer that the function handles later was not forgotten', async () => {
  const { end, found } = await run('later', async (saga) => {
    const room = step(saga, 'no room')
    await step(saga, 'seat')
    await room.catch(() => {})
  })
  expect([end, found]).toEqual(['done', ['later seat']])
})

test('a step after the end of its saga is not done, and the log says so', async () => {
  const over = new Signal()
  const { end, lines } = await run('late', (saga) => void over.fired.then(() => step(saga, 'seat')))
  expect([end, lines]).toEqual(['done', []])
  over.fire()
  while (lines.length === 0) await sleep(systemClock, 5)
  expect(lines).toEqual([expect.stringMatching(/step seat failed, and the function did not await it/)])
  expect(await application.found('late ')).toEqual([])
})

// Last, because its saga stays open, and a later runner would log it as stranded.
test('steps of one name that forEach begins at the same time are an error of the code, which is tried again', async () => {
  const { end, lines } = await run('loop', (saga) => [1, 2].forEach(() => void step(saga, 'seat')), true)
  expect(end).toMatchObject({ code: 'SAGA_PENDING' })
  expect(lines[0]).toMatch(/^the saga failed and is retried.*give them different names/)
})
