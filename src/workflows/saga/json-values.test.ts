import { expect, expectTypeOf, test } from 'vitest'
import { useApplication } from '../../../lab/support/saga/application.ts'
import { overPg } from '../../../lab/support/saga/ledgers.ts'
import { outside } from '../../databases/sql/index.ts'

const application = useApplication(async (servers) => overPg((await servers.startPostgres()).url(), 'stored'))

test('a result is what JSON makes of it, also the first time, and its type says so', async () => {
  const trips = application.start()
  const dated = trips.define('dated', async (saga) => {
    const stored = await saga.step('seat', () => ({ at: new Date(0), rooms: [101] }))
    expectTypeOf(stored).toEqualTypeOf<{ at: string; rooms: number[] }>()
    return [typeof stored.at, stored.rooms]
  })
  await trips.start()
  expect(await dated.run('1', {})).toEqual(['string', [101]])
})

test('a result that is too large is refused before its step commits, and an input before its saga begins', async () => {
  const trips = application.start()
  const large = 'x'.repeat(256 * 1024)
  const saga = trips.define('large', (each, _: string) =>
    each.step('seat', () => application.ledger.add('large').then(() => large), { attempts: 1 }),
  )
  await trips.start()
  await expect(saga.run('1', '')).rejects.toThrow('the result of step seat has 262146 bytes')
  expect(await application.found('large')).toEqual([])
  await expect(saga.run('2', large)).rejects.toMatchObject({ code: 'SAGA_VALUE' })
  expect((await trips.list()).filter(({ id }) => id === '2')).toEqual([])
})

test('what JSON would lose is refused in an input, an event, an answer and a result', async () => {
  const trips = application.start()
  const lossy = { seats: [new Set(['7A'])] }
  const saga = trips.define('lossy', (each, _: object) => each.step('seat', () => lossy, { attempts: 1 }))
  await trips.start()
  const message = expect.stringContaining('seats[0] is an instance of Set')
  for (const call of [
    () => saga.run('1', lossy),
    () => saga.begin('1', lossy),
    () => saga.tell('1', 'paid', lossy),
    () => saga.answer('1', 'seat', lossy, { by: 'Ann', reason: 'lost' }),
  ])
    await expect(outside<Promise<unknown>>(call)).rejects.toMatchObject({ code: 'SAGA_VALUE', message })
  await expect(saga.run('1', {})).rejects.toMatchObject({ code: 'SAGA_COMPENSATED', message })
})
