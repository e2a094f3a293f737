import { expect, test, vi } from 'vitest'
import { useApplication } from '../../../lab/support/saga/application.ts'
import { overPg } from '../../../lab/support/saga/ledgers.ts'
import { type Clock, sleep, systemClock } from '../../base/index.ts'
import { outside } from '../../databases/sql/index.ts'
import { BEAT_MS } from '../sql-tables/index.ts'
import { sendIn } from '../sql-tables/table-sessions.ts'
import { SagaJournal } from './journal/saga-journal.ts'
import { Signal } from './signal.ts'

const application = useApplication(async (servers) => overPg((await servers.startPostgres()).url(), 'closing'))

/** Nothing waits for longer than a second with it. */
const impatient: Clock = {
  ...systemClock,
  after: (delayMs, task) => (delayMs > 1_000 ? { timer: undefined } : systemClock.after(delayMs, task)),
}

test('closing waits for a call that is under way, and its result is not lost', async () => {
  const [first, next] = [application.start({ clock: impatient }), application.start()]
  let calls = 0
  const define = (trips: typeof first) =>
    trips.define('call', (saga, _: object) =>
      saga.call('pay', async () => {
        calls += 1
        await sleep(systemClock, 300)
        return calls
      }),
    )
  const begun = define(first)
  await first.start()
  await outside(() => begun.begin('1', {}))
  while (calls === 0) await sleep(systemClock, 5)
  await first.close()
  const going = define(next)
  await next.start()
  expect(await going.run('1', {})).toBe(1)
  expect(calls).toBe(1)
})

test('closing does not wait for a step that is to be tried again later', async () => {
  const trips = application.start({ clock: impatient })
  let isTried = false
  const broken = trips.define('broken', (saga, _: object) =>
    saga.step('seat', () => {
      isTried = true
      throw new Error('no connection')
    }),
  )
  await trips.start()
  await outside(() => broken.begin('1', {}))
  while (!isTried) await sleep(systemClock, 5)
  // Its limit is ten seconds, and this clock never gets there.
  await trips.close()
})

test('another runner hears of the closing with its next heartbeat, and does not wait for its timer', async () => {
  const beats: (() => void)[] = []
  const byHand: Clock = {
    ...systemClock,
    every: (periodMs, task) => {
      if (periodMs === BEAT_MS) beats.push(task)
      return { timer: undefined }
    },
  }
  const [first, next] = [application.start(), application.start({ clock: byHand })]
  const [tried, taken] = [new Signal(), new Signal()]
  const begun = first.define('handed', (saga) =>
    saga.step('seat', () => {
      tried.fire()
      throw new Error('no connection')
    }),
  )
  await first.start()
  await outside(() => begun.begin('1', {}))
  await tried.fired
  await next.start()
  // Two heartbeats never overlap, so the first one has ended when the row has changed twice.
  const seen = new Set<unknown>()
  const send = sendIn('postgres', (application.ledger.resource as unknown as { readonly pool: unknown }).pool)
  const beat = (): void => beats[0]!()
  await expect
    .poll(async () => {
      beat()
      const { rows } = await send('SELECT seen_ms FROM concordat_saga_runner WHERE id = ?', next.runner.id)
      return seen.add(rows[0]?.[0]).size
    })
    .toBeGreaterThan(3)
  next.define('handed', () => taken.fire())
  await first.close()
  await expect
    .poll(() => {
      beat()
      return taken.isFired
    })
    .toBe(true)
})

const newJournal = () => new SagaJournal(application.concordat, application.ledger.resource, 'concordat_saga')

/** A journal whose first answer to this method comes only after `goOn` was fired. */
function delayed(method: 'begin' | 'addStep' | 'ofRunner') {
  const journal = newJournal()
  const [reached, goOn] = [new Signal(), new Signal()]
  const send = journal[method].bind(journal) as (...given: unknown[]) => Promise<never>
  vi.spyOn(journal, method).mockImplementationOnce(async (...given: unknown[]) => {
    const answer = await send(...given)
    reached.fire()
    await goOn.fired
    return answer
  })
  return { journal, reached, goOn }
}

test('a runner that waits for a call while it closes keeps its sagas, and a second close() waits too', async () => {
  const journal = newJournal()
  const beat = vi.spyOn(journal, 'beat')
  const trips = application.start({ journal, clock: impatient })
  const [called, answered] = [new Signal(), new Signal()]
  const slow = trips.define('slow', (saga) =>
    saga.call('pay', () => {
      called.fire()
      return answered.fired
    }),
  )
  await trips.start()
  await outside(() => slow.begin('1', {}))
  await called.fired
  const closed = vi.fn()
  const closing = [trips.close().then(closed), trips.close().then(closed)]
  beat.mockClear()
  await expect.poll(() => beat.mock.calls.length).toBeGreaterThan(0)
  expect(closed).not.toHaveBeenCalled()
  answered.fire()
  await Promise.all(closing)
})

test.each(['begin', 'addStep'] as const)('no call leaves after close() when %s is answered late', async (method) => {
  const { journal, reached, goOn } = delayed(method)
  const trips = application.start({ journal })
  const pay = vi.fn()
  const late = trips.define(`late ${method}`, (saga) => saga.call('pay', pay))
  await trips.start()
  const ran = late.run('1', {}, { waitMs: 0 }).catch(() => {})
  await reached.fired
  // As if its time for running attempts were over.
  await trips.runner.close(0)
  goOn.fire()
  await Promise.all([ran, sleep(systemClock, 100)])
  expect(pay).not.toHaveBeenCalled()
})

test('no step begins after close(), also while a search for other sagas takes long', async () => {
  const { journal, reached, goOn } = delayed('ofRunner')
  const trips = application.start({ journal })
  const [called, answered] = [new Signal(), new Signal()]
  const second = vi.fn()
  const two = trips.define('two', async (saga) => {
    await saga.call('first', () => {
      called.fire()
      return answered.fired
    })
    await saga.call('second', second)
  })
  await trips.start()
  const ran = two.run('1', {}, { waitMs: 0 }).catch(() => {})
  await Promise.all([reached.fired, called.fired, ran])
  const closing = trips.close()
  answered.fire()
  await sleep(systemClock, 100)
  goOn.fire()
  await closing
  expect(second).not.toHaveBeenCalled()
})
