import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, onTestFinished, test, vi } from 'vitest'
import { useApplication } from '../../../lab/support/saga/application.ts'
import { eachDialect } from '../../../lab/support/saga/ledgers.ts'
import { sleep, systemClock } from '../../base/index.ts'
import { outside } from '../../databases/sql/index.ts'
import { sendIn } from '../sql-tables/table-sessions.ts'
import { Refused, type Sagas } from './index.ts'
import { EventTable } from './journal/event-table.ts'

eachDialect()('waiting sagas over $driver', ({ open }) => {
  const application = useApplication(open)

  const until = async (look: () => Promise<boolean>): Promise<void> => {
    while (!(await look())) await sleep(systemClock, 10)
  }
  const waits = (trips: Sagas, id: string): Promise<void> =>
    until(async () => (await trips.list({ state: 'waiting' })).some((saga) => saga.id === id))

  const define = (trips: Sagas) =>
    trips.define('approval', async (saga, { word, withinMs }: { word: string; withinMs?: number }) => {
      const { add, remove } = application.ledger
      await saga.step('seat', () => add(word).then(() => undefined), { compensate: () => remove(word) })
      const answer = await saga.event<{ by: string }>('approved', withinMs === undefined ? {} : { timeoutMs: withinMs })
      await saga.step('ticket', () => add(`${word} ticket`).then(() => undefined))
      return answer.by
    })

  test('a saga waits as a row, without a process, until another one is told the answer', async () => {
    const first = application.start()
    const begun = define(first)
    await first.start()
    await outside(() => begun.begin('1', { word: 'one' }))
    await waits(first, '1')
    await first.close()

    const next = application.start()
    const approval = define(next)
    expect(await outside(() => approval.tell('1', 'approved', { by: 'Ann' }))).toBe(true)
    expect(await outside(() => approval.tell('1', 'approved', { by: 'Ann' }))).toBe(true)
    expect(await outside(() => approval.tell('1', 'approved', { by: 'Bob' }))).toBe(false)
    await next.start()
    expect(await approval.run('1', { word: 'one' })).toBe('Ann')
    expect(await application.found('one')).toEqual(['one', 'one ticket'])
    expect(await outside(() => approval.tell('1', 'approved', { by: 'Bob' }))).toBe(false)
  })

  test('a function that fails beside a pause runs again', async () => {
    const trips = application.start()
    let runs = 0
    const napping = trips.define('napping', async (saga) => {
      await Promise.all([saga.sleep(500), ++runs === 1 && Promise.reject(new Error('a passing error'))])
      return 'awake'
    })
    await trips.start()
    expect(await napping.run('nap', null)).toBe('awake')
  })

  test('a saga that turns back survives an error of the journal while it reads an old answer', async () => {
    const trips = application.start()
    const { add, remove } = application.ledger
    const twice = trips.define('twice', async (saga) => {
      await saga.event('first')
      await saga.step('seat', () => add('twice').then(() => undefined), { compensate: () => remove('twice') })
      await saga.event('second')
    })
    await outside(() => twice.begin('twice', null))
    await outside(() => twice.tell('twice', 'first', null))
    await trips.start()
    await waits(trips, 'twice')
    const listen = vi.spyOn(EventTable.prototype, 'listen').mockRejectedValueOnce(new Error('the database is away'))
    onTestFinished(() => listen.mockRestore())
    await twice.cancel('twice', 'not wanted')
    await expect(twice.run('twice', null)).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
    expect(await application.found('twice')).toEqual([])
  })

  test('an answer may come before the saga asks, and only if the transaction that gives it commits', async () => {
    const trips = application.start()
    const approval = define(trips)
    const told = application.concordat.transaction(async () => {
      await approval.begin('2', { word: 'two' })
      return approval.tell('2', 'approved', { by: 'Ann' })
    })
    expect(await told).toBe(true)
    await trips.start()
    expect(await approval.run('2', { word: 'two' })).toBe('Ann')

    await outside(() => approval.begin('3', { word: 'three' }))
    await waits(trips, '3')
    const broken = application.concordat.transaction(async () => {
      await approval.tell('3', 'approved', { by: 'Ann' })
      throw new Error('changed my mind')
    })
    await expect(broken).rejects.toThrow('changed my mind')
    expect(await outside(() => approval.tell('3', 'approved', { by: 'Bob' }))).toBe(true)
    expect(await approval.run('3', { word: 'three' })).toBe('Bob')
  })

  test('an event that nobody tells in time is a no, and a later answer changes nothing', async () => {
    const trips = application.start()
    const approval = define(trips)
    await trips.start()
    await expect(approval.run('4', { word: 'four', withinMs: 300 })).rejects.toMatchObject({
      code: 'SAGA_COMPENSATED',
      cause: { message: 'no answer to "approved" came within 300 ms' },
    })
    expect(await outside(() => approval.tell('4', 'approved', { by: 'Ann' }))).toBe(false)
    expect(await application.found('four')).toEqual([])
  })

  test('a waiting saga can be cancelled', async () => {
    const trips = application.start()
    const approval = define(trips)
    await trips.start()
    await outside(() => approval.begin('5', { word: 'five' }))
    await waits(trips, '5')
    expect(await approval.cancel('5', 'the guest is ill')).toBe(true)
    await expect(approval.run('5', { word: 'five' })).rejects.toMatchObject({ cause: { message: 'the guest is ill' } })
    expect(await application.found('five')).toEqual([])
  })

  test('pauses end after their time, also where no process runs the saga meanwhile', async () => {
    const first = application.start()
    const defined = (trips: Sagas) =>
      trips.define('pauses', async (saga, word: string) => {
        await saga.sleep(3_600_000)
        await saga.step('first', () => application.ledger.add(word).then(() => undefined))
        await Promise.all([saga.sleep(200, 'one'), saga.sleep(200, 'two')])
        await saga.sleep(1)
        return 'awake'
      })
    const begun = defined(first)
    await first.start()
    await outside(() => begun.begin('1', 'pause'))
    await waits(first, '1')
    await first.close()
    expect(await application.found('pause')).toEqual([])
    // An hour passes.
    const { resource } = application.ledger
    const send = sendIn(resource.kind, (resource as unknown as { readonly pool: unknown }).pool)
    await send("UPDATE concordat_saga_event SET due_ms = due_ms - 3600000 WHERE name = 'pauses' AND state = 'awaited'")
    const next = application.start()
    const pauses = defined(next)
    await next.start()
    expect(await pauses.run('1', 'pause')).toBe('awake')
    expect(await application.found('pause')).toEqual(['pause'])
  })

  test('S11: a deadline turns a saga back, whether it works, waits, or has no process', async () => {
    const trips = application.start()
    const { add, remove } = application.ledger
    const late = trips.define(
      'late',
      async (saga, { word, waits }: { word: string; waits: boolean }) => {
        await saga.step('seat', () => add(word).then(() => undefined), { compensate: () => remove(word) })
        if (waits) await saga.event('approved')
        await saga.call('pay', () => Promise.reject(new Error('the bank is closed')))
      },
      { deadlineMs: 500 },
    )
    const over = { code: 'SAGA_COMPENSATED', cause: { message: 'it was not over within 500 ms' } }
    await outside(() => late.begin('begun before', { word: 'late1', waits: false }))
    await sleep(systemClock, 600)
    await trips.start()
    await expect(late.run('begun before', { word: 'late1', waits: false })).rejects.toMatchObject(over)
    await expect(late.run('works', { word: 'late2', waits: false })).rejects.toMatchObject(over)
    await expect(late.run('waits', { word: 'late3', waits: true })).rejects.toMatchObject(over)
    expect(await application.found('late')).toEqual([])
  })

  test('a saga that turns back while it awaits an event is compensated at once, and only once', async () => {
    const trips = application.start()
    let compensations = 0
    const trip = trips.define('beside', async (saga, _: object) => {
      await saga.step('seat', () => undefined, {
        compensate: async () => {
          compensations += 1
          await sleep(systemClock, 400)
        },
      })
      const slow = saga.step('slow', () => sleep(systemClock, 100))
      await Promise.all([saga.event('never'), slow, saga.step('room', () => Promise.reject(new Refused('no room')))])
    })
    await trips.start()
    await expect(trip.run('1', {})).rejects.toMatchObject({ cause: { message: 'no room' } })
    expect(compensations).toBe(1)
  })

  test('a function that fails beside an event is tried again, and does not wait for the event first', async () => {
    const trips = application.start()
    let failures = 0
    const trip = trips.define('failing', async (saga, word: string) => {
      const answer = saga.event('approved')
      if (failures++ < 3) throw new Error('no connection')
      await saga.step('seat', () => application.ledger.add(word).then(() => undefined))
      await answer
    })
    await trips.start()
    await outside(() => trip.begin('1', 'beside'))
    await until(async () => (await application.found('beside')).length === 1)
    await outside(() => trip.tell('1', 'approved'))
    expect(await trip.run('1', 'beside')).toBeUndefined()
  })

  test('times may have fractions, and a pause that is refused can be asked for again', async () => {
    const trips = application.start()
    const trip = trips.define(
      'fractions',
      async (saga, _: object) => {
        await saga.sleep(0.5)
        const codes: unknown[] = []
        for (let time = 0; time < 2; time++) {
          await saga.sleep(60_000.5).catch((error: { code: unknown }) => codes.push(error.code))
        }
        throw new Refused(codes.join())
      },
      { deadlineMs: 1_000.5 },
    )
    await trips.start()
    await expect(trip.run('1', {})).rejects.toMatchObject({ cause: { message: 'it was not over within 1000.5 ms' } })
  })

  test('a waiting saga leaves nothing in memory', async () => {
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc') as () => void
    const trips = application.start()
    const held: WeakRef<object>[] = []
    const large = trips.define('large', async (saga, _: object) => {
      const data = { text: 'x'.repeat(1_000) }
      held.push(new WeakRef(data))
      await saga.event('answer')
      return data.text.length
    })
    await trips.start()
    await outside(() => large.begin('1', {}))
    await waits(trips, '1')
    await expect
      .poll(() => {
        collect()
        return held.filter((each) => each.deref()).length
      })
      .toBe(0)
    await outside(() => large.tell('1', 'answer'))
    expect(await large.run('1', {})).toBe(1_000)
  })
})
