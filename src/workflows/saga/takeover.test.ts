// @module-tag slow
import pg from 'pg'
import { expect, test, vi } from 'vitest'
import { useApplication } from '../../../lab/support/saga/application.ts'
import { overPg } from '../../../lab/support/saga/ledgers.ts'
import { systemClock } from '../../base/index.ts'
import type { Send } from '../../databases/sql/index.ts'
import { outside } from '../../databases/sql/index.ts'
import { Refused } from './index.ts'
import { SagaJournal } from './journal/saga-journal.ts'
import type { Owned } from './journal/saga-rows.ts'

let url = ''
const application = useApplication(async (servers) => {
  url = (await servers.startPostgres()).url()
  return overPg(url, 'takeover')
})

test('a saga whose last step is still being decided delays no other one, and its next runner goes on saying that it lives', async () => {
  const next = application.start()
  const define = (sagas: typeof next) =>
    sagas.define('order', (saga, word: string) =>
      saga.step('note', () => application.ledger.add(word).then(() => word)),
    )
  // This one creates the tables.
  await application.start().start()
  // This one never starts, so it runs none of its sagas.
  const left = define(application.start())
  for (const word of ['first', 'second']) await outside(() => left.begin(word, word))
  const [locking, watching] = [new pg.Client(url), new pg.Client(url)]
  await Promise.all([locking.connect(), watching.connect()])
  try {
    // As the prepared step of a dead runner does.
    await locking.query("BEGIN; SELECT 1 FROM concordat_saga WHERE id = 'first' FOR SHARE")
    define(next)
    await next.start()
    await expect.poll(() => application.ledger.words()).toEqual(['second'])
    const seen = async (): Promise<number> =>
      Number((await watching.query('SELECT max(seen_ms) AS ms FROM concordat_saga_runner')).rows[0].ms)
    const before = await seen()
    await expect.poll(seen).toBeGreaterThan(before + 1_500)
    expect(await application.ledger.words()).toEqual(['second'])
    await locking.query('COMMIT')
    await expect.poll(() => application.ledger.words()).toEqual(['first', 'second'])
  } finally {
    await Promise.all([locking.end(), watching.end()])
  }
})

/** A journal in which something happens just before the first takeover. */
function beforeTake(happen: (journal: SagaJournal, saga: Owned) => Promise<unknown>): SagaJournal {
  let hasHappened = false
  return new (class extends SagaJournal {
    override async take(send: Send, saga: Owned, runner: string): Promise<boolean> {
      const isFirst = !hasHappened
      hasHappened = true
      if (isFirst) await happen(this, saga)
      return super.take(send, saga, runner)
    }
  })(application.concordat, application.ledger.resource, 'concordat_saga')
}

test('a runner does not take over its own saga while it awaits the response to the insert', async () => {
  const journal = new SagaJournal(application.concordat, application.ledger.resource, 'concordat_saga')
  const onTaken = vi.fn()
  const trips = application.start({ journal, onTaken })
  const begin = journal.begin.bind(journal)
  journal.begin = async (...given) => {
    const row = await begin(...given)
    if (row === undefined) return row
    const polls = vi.spyOn(journal, 'ofRunner')
    // Polls never overlap, so the first one has ended when the second begins.
    await expect.poll(() => polls.mock.calls.length).toBeGreaterThan(1)
    return row
  }
  const trip = trips.define('slow insert', () => 'done')
  await trips.start()
  expect(await Promise.all([trip.run('1', {}), trip.run('1', {})])).toEqual(['done', 'done'])
  expect(onTaken).not.toHaveBeenCalled()
})

const lostAnswer = (): Error => Object.assign(new Error('no answer to COMMIT'), { code: 'TXN_OUTCOME_UNKNOWN' })

test('a saga that returns in its old runner during the takeover does not turn back in the next one', async () => {
  const journal = beforeTake((old, saga) => old.run((send) => old.return(send, saga, 'running', '"sold"')))
  const next = application.start({ journal })
  const sale = next.define('late sale', () => 'sold', { deadlineMs: 0 })
  await next.open()
  await outside(() => sale.begin('1', {}))
  await next.start()
  expect(await sale.run('1', {})).toBe('sold')
})

test('a step whose last attempt committed without an answer is done, not refused', async () => {
  const trips = application.start({
    onPoint: ({ when }) => {
      if (when === 'afterCommit') throw lostAnswer()
    },
  })
  const trip = trips.define('one attempt', (saga) => saga.step('seat', () => 7, { attempts: 1 }))
  await trips.start()
  expect(await trip.run('1', {})).toBe(7)
})

test('a compensation that commits late, while its runner could not raise the epoch, takes effect once', async () => {
  const late = new pg.Client(url)
  await late.connect()
  const trips = application.start({ journal: beforeTake(() => Promise.reject(new Error('the database is away'))) })
  let attempts = 0
  const compensate = async (): Promise<unknown> => {
    if (++attempts > 1) return late.query('COMMIT').then(() => application.ledger.add('refund 2'))
    // What an attempt in doubt leaves: its work and its receipt, both not yet visible.
    const inDoubt = `BEGIN; INSERT INTO words VALUES ('refund 1');
      UPDATE concordat_saga_step SET state = 'undone' WHERE name = 'late refund'`
    await outside(() => late.query(inDoubt))
    throw lostAnswer()
  }
  const trip = trips.define('late refund', async (saga) => {
    await saga.step('charge', () => 1, { compensate })
    throw new Refused('no')
  })
  await trips.start()
  await expect(trip.run('1', {}).finally(() => late.end())).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
  expect(await application.found('refund')).toEqual(['refund 1'])
})

test('a runner works through more sagas than it has room for without waiting for its timer', async () => {
  const trips = application.start({ clock: { ...systemClock, every: () => ({ timer: undefined }) } })
  const trip = trips.define('backlog', () => 'done')
  await trips.open()
  for (let id = 1; id <= 55; id++) await outside(() => trip.begin(`${id}`, {}))
  await trips.start()
  expect(await trip.run('55', {})).toBe('done')
})

test('a runner that was replaced does not repeat a failed call, which may be compensated by now', async () => {
  const trips = application.start()
  const journal = new SagaJournal(application.concordat, application.ledger.resource, 'concordat_saga')
  let calls = 0
  const pay = async (): Promise<void> => {
    if (++calls > 1) return
    await journal.plainly(
      "UPDATE concordat_saga SET epoch = 9, runner = 'next', state = 'compensated' WHERE name = 'replaced'",
    )
    throw new Error('the bank is busy')
  }
  const trip = trips.define('replaced', (saga) => saga.call('pay', pay))
  await trips.start()
  await expect(trip.run('1', {})).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
  expect(calls).toBe(1)
})
