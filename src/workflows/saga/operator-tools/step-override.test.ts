import { describe, expect, test } from 'vitest'
import { useApplication } from '../../../../lab/support/saga/application.ts'
import { eachDialect } from '../../../../lab/support/saga/ledgers.ts'
import { Refused } from '../index.ts'
import type { StepRow } from '../journal/saga-rows.ts'
import { planOverride } from './step-override.ts'

describe('what a person can decide', () => {
  const step = (name: string, rest: Partial<StepRow> = {}): StepRow => ({
    ...{ step: name, place: 1, state: 'done', hasUndo: true, result: '7' },
    ...rest,
  })
  const steps = [step('seat'), step('mail', { hasUndo: false }), step('seat#confirm', { state: 'due', hasUndo: false })]
  const stuck = { name: 'trip', id: '1', state: 'stuck', hasReturned: false } as const

  test('a step that is skipped keeps its receipt, so that the function takes the same way again', () => {
    expect(planOverride(stuck, steps, { action: 'skip', step: 'seat' }).after).toEqual(step('seat', { hasUndo: false }))
  })

  test('after the function has returned, confirmations are skipped, and reservations answered', () => {
    const returned = { ...stuck, hasReturned: true }
    const skipped = planOverride(returned, steps, { action: 'skip', step: 'seat#confirm' })
    expect(skipped.after).toEqual(step('seat#confirm', { state: 'done', hasUndo: false }))
    expect(planOverride(returned, steps, { action: 'answer', step: 'seat', result: '8' }).after.result).toBe('8')
    expect(() => planOverride(returned, steps, { action: 'skip', step: 'seat' })).toThrow('There is: seat#confirm')
  })

  test('steps without a compensation, and sagas that are not stuck, are left alone', () => {
    expect(() => planOverride(stuck, steps, { action: 'skip', step: 'mail' })).toThrow('There is: seat')
    const running = { ...stuck, state: 'running' } as const
    expect(() => planOverride(running, steps, { action: 'skip', step: 'seat' })).toThrow('trip 1 is running')
  })
})

eachDialect()('decisions over $driver', ({ open }) => {
  const application = useApplication(open)

  test('the methods answer and skip, too, and a wrong decision changes nothing', async () => {
    const trips = application.start()
    const refunds: unknown[] = []
    const trip = trips.define('trip', async (saga, _: object) => {
      await saga.step('seat', () => 7, { compensate: () => Promise.reject(new Refused('the seat is locked')) })
      await saga.call('pay', () => Promise.reject(new Error('no answer')), {
        attempts: 1,
        compensate: (paid: number | undefined) => {
          if (paid === undefined) throw new Refused('which payment was it?')
          refunds.push(paid)
        },
      })
    })
    await trips.start()
    const author = { by: 'Ann', reason: 'the bank found it' }
    await expect(trip.run('1', {})).rejects.toThrow('which payment')
    await expect(trip.skip('1', 'seat', { by: 'Ann', reason: ' ' })).rejects.toThrow('reason')
    await expect(trip.skip('2', 'seat', author)).rejects.toMatchObject({ code: 'SAGA_OVERRIDE' })
    await trip.answer('1', 'pay', 9, author)
    await expect(trip.run('1', {})).rejects.toThrow('the seat is locked')
    expect(refunds).toEqual([9])
    await trip.skip('1', 'seat', author)
    await expect(trip.run('1', {})).rejects.toMatchObject({
      code: 'SAGA_COMPENSATED',
      cause: { message: 'pay failed 1 times: no answer' },
    })
    await expect(trip.skip('1', 'seat', author)).rejects.toThrow('trip 1 is compensated')
  })
})
