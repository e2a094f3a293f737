import { expect, test } from 'vitest'
import { type Clock, systemClock } from '../../../base/index.ts'
import { Refused, type Saga } from '../index.ts'
import type { EventState, SagaRow, StepRow } from '../journal/saga-rows.ts'
import type { CodeChanges } from '../saga.ts'
import { dryRun as dryRunCode } from './dry-run.ts'

const row: SagaRow = {
  ...{ name: 'trip', id: '1', state: 'running', input: '"Ann"', result: '', hasReturned: false, problem: undefined },
  ...{ hasDiverged: false, epoch: 1, runner: undefined, begunMs: 0, ageMs: 0 },
}
const step = (name: string, rest: Partial<StepRow> = {}): StepRow => ({
  ...{ step: name, place: 1, state: 'done', hasUndo: true, result: '7' },
  ...rest,
})
const compensate = (): void => {
  throw new Error('nothing may take effect')
}
/** Steps with these names, one after the other. */
const code =
  (...names: readonly string[]) =>
  async (saga: Saga): Promise<void> => {
    for (const name of names) await saga.step(name, compensate, { compensate })
  }
/** A function that stands still is given up sooner. */
const clock: Clock = { ...systemClock, after: (delayMs, task) => systemClock.after(delayMs / 20, task) }
const dryRun = (steps: readonly StepRow[], run: (saga: Saga) => unknown, rest: Partial<SagaRow> = {}) =>
  dryRunCode(clock, { row: { ...row, ...rest }, steps, events: [] }, { run, options: {} })

test('code that reaches all finished steps can go on, whatever it does later', async () => {
  expect(await dryRun([step('seat'), step('room')], code('seat', 'room', 'car'))).toBeUndefined()
  expect(await dryRun([step('seat'), step('room')], code('room', 'seat'))).toBeUndefined()
  expect(await dryRun([step('mail', { state: 'refused' })], code('car'))).toBeUndefined()
  expect(await dryRun([step('seat'), step('room')], code('seat', 'insurance', 'room'))).toBeUndefined()
  expect(await dryRun([step('seat'), step('seat#2')], code('seat', 'seat', 'seat'))).toBeUndefined()
})

test('a finished step that is not reached is named, and where the code was then', async () => {
  const steps = [step('seat'), step('room')]
  expect(await dryRun(steps, code('seat'))).toBe('its code does not reach room before it ends')
  const renamed = await dryRun(steps, code('seat', 'hotel'))
  expect(renamed).toBe('its code does not reach room before it reaches hotel, which is not finished')
  expect(await dryRun([step('mail', { hasUndo: false })], code('car'))).toContain('does not reach mail')
})

test.each<[string, (result: never) => unknown]>([
  [
    'takes it apart',
    ({ quote: { prices } }: { quote: { prices: number[] } }) => `${[...prices].map(String)}`.length + 1,
  ],
  ['goes on only without one', (result) => !result],
])('a step that was added before a finished one is recognized if the code %s', async (_, goesOn) => {
  const added = async (saga: Saga): Promise<void> => {
    if (goesOn((await saga.step('quote', compensate)) as never)) await code('seat')(saga)
  }
  expect(await dryRun([step('seat')], added)).toBeUndefined()
})

test('no code behind an event runs before the event', async () => {
  let isShipped = false
  const approved = async (saga: Saga): Promise<void> => {
    await saga.event('approved')
    isShipped = true
  }
  expect(await dryRun([step('seat')], approved)).toContain('before it reaches approved')
  expect(isShipped).toBe(false)
})

test('steps that run side by side with an unfinished one count as reached', async () => {
  const sideBySide = (saga: Saga): unknown => Promise.all([code('car')(saga), code('seat', 'room')(saga)])
  expect(await dryRun([step('seat'), step('room')], sideBySide)).toBeUndefined()
})

test('code that throws with the stored results is named, because it would be tried again for ever', async () => {
  const broken = async (saga: Saga): Promise<void> => {
    const seat = await saga.step('seat', () => ({ row: { number: 7 } }), { compensate })
    seat.row.number.toFixed()
  }
  expect(await dryRun([step('seat')], broken)).toMatch(/^its code throws TypeError: /)
})

test('an error of the code does not stop a saga that turns back, once its steps are reached', async () => {
  const paid = async (saga: Saga): Promise<void> => {
    await code('seat')(saga)
    const { charge } = await saga.call('pay', () => ({ charge: 7 }), { compensate })
    charge.toFixed()
  }
  // The call was compensated without ever having a result.
  const steps = [step('seat'), step('pay', { state: 'undone', result: '' })]
  const stuck = { state: 'stuck', problem: 'cancelled' } as const
  expect(await dryRun(steps, paid, stuck)).toBeUndefined()
  expect(await dryRun([...steps, step('room')], paid, stuck)).toMatch(/^its code throws TypeError: /)
})

test('a saga that turns back hears a no where it had not finished, and so reaches what its code does then', async () => {
  const instead = async (saga: Saga): Promise<void> => {
    await saga.step('seat', compensate).catch((error: unknown) => {
      if (!(error instanceof Refused)) throw error
      return code('bus')(saga)
    })
  }
  expect(await dryRun([step('bus')], instead, { state: 'turning', problem: 'cancelled' })).toBeUndefined()
  expect(await dryRun([step('bus')], instead)).toContain('does not reach bus')
})

test('a reservation that is still to be confirmed must be reached, also when the saga has returned', async () => {
  const steps = [step('seat'), step('seat#confirm', { state: 'due', hasUndo: false })]
  const reservation = { try: compensate, confirm: compensate, cancel: compensate }
  const returned = { hasReturned: true, result: '1' }
  expect(await dryRun(steps, (saga) => saga.tcc('seat', reservation), returned)).toBeUndefined()
  expect(await dryRun(steps, code('seat'), returned)).toContain('does not reach seat#confirm')
})

/** Checks code against a saga that has finished the step `seat`, and has these events and sleeps. */
function checkWaits(
  waits: Record<string, EventState>,
  rest: (saga: Saga) => unknown,
  options: CodeChanges = {},
  over: Partial<SagaRow> = {},
) {
  const events = Object.entries(waits).map(([event, state]) => ({ event, state, data: '1', dueMs: undefined }))
  const run = (saga: Saga): unknown => code('seat')(saga).then(() => rest(saga))
  return dryRunCode(clock, { row: { ...row, ...over }, steps: [step('seat')], events }, { run, options })
}
const accepted = (saga: Saga): Promise<unknown> => saga.event('accepted')
const inserted = (saga: Saga): unknown => accepted(saga).then(() => saga.event('approved'))

test.each<[string, (saga: Saga) => unknown]>([
  ['renames it', accepted],
  ['inserts one before it', inserted],
  [
    'renames it beside another one',
    (saga) => Promise.all([saga.event('paid'), code('car')(saga).then(() => accepted(saga))]),
  ],
  ['renames it after a new step', (saga) => saga.step('quote', () => [7]).then(([_price]) => accepted(saga))],
])('a saga that waits for an event is reported if the code %s', async (_, rest) => {
  expect(await checkWaits({ approved: 'awaited', paid: 'awaited' }, rest)).toContain(
    'its code asks for the new event accepted, but no longer reaches approved',
  )
})

test('a renamed sleep is reported, whether it is pending or over', async () => {
  for (const state of ['awaited', 'late'] as const)
    expect(await checkWaits({ '#sleep': state }, (saga) => saga.sleep(1, 'pause'))).toBe(
      'its code asks for the new sleep pause, but no longer reaches sleep',
    )
})

test('a new wait passes if it is declared, or replaces none', async () => {
  const waits = { approved: 'awaited' } as const
  const problems = await Promise.all([
    checkWaits(waits, accepted, { renamed: { approved: 'accepted' } }),
    checkWaits(waits, accepted, { removed: ['approved'] }),
    checkWaits(waits, inserted, { added: ['accepted'] }),
    checkWaits(waits, (saga) => Promise.all([accepted(saga), code('car')(saga).then(() => saga.event('approved'))])),
    checkWaits(waits, (saga) => saga.sleep(1)),
    checkWaits(waits, code('car')),
    checkWaits({ ...waits, accepted: 'told' }, accepted),
    checkWaits(waits, accepted, {}, { state: 'turning', problem: 'cancelled' }),
  ])
  expect(problems).toEqual(problems.map(() => undefined))
})
