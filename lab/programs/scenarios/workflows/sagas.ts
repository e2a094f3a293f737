import { setTimeout as sleep } from 'node:timers/promises'
import type { Saga, Sagas } from '../../../../src/exports/saga.ts'
import { planWrites } from '../../callbacks/workflows.ts'
import type { Interpreter } from '../../interpreter.ts'
import { causesOf, PlannedError } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { newName, UNTIL_END, withConcordat, withPool, withSagas } from '../parts.ts'
import { HeldResponse } from './held-response.ts'

function ignoring(code: string): (error: { readonly code?: string }) => unknown {
  return (error) => error.code === code || Promise.reject(error)
}

/** The saga must compensate, which writes a row. A repetition of the step succeeds, so that the program ends in any case. */
async function omitColumn(interpreter: Interpreter, table: string): Promise<void> {
  const { workers, databases, environment } = interpreter.app
  const compensate = planWrites(interpreter, [SIDE], { state: 'done' }, {})
  let hasFailed = false
  const insert = async (): Promise<void> => {
    if (hasFailed) return
    hasFailed = true
    await databases[SIDE].pool.sql(`insert into ${table} (who) values ('nobody')`)
  }
  const run = await workers.sagaRunner()
  await run(async (saga) => {
    await saga.step('seat', () => {}, { compensate })
    await saga.step('guest', insert, { timeoutMs: environment.patienceMs })
  }).catch(ignoring('SAGA_COMPENSATED'))
}

async function omitColumnOfView(interpreter: Interpreter): Promise<void> {
  const { pool } = interpreter.app.databases[SIDE]
  await pool.sql('create or replace view guest_names as select who from guests')
  await omitColumn(interpreter, 'guest_names').finally(() => pool.sql('drop view guest_names'))
}

/** A webhook is delivered again, and its fields have another order. */
function reordered(interpreter: Interpreter): Promise<void> {
  const { app } = interpreter
  return withSagas(app, {}, async (sagas) => {
    const order = sagas.define(newName(), (saga: Saga) => saga.event('paid'))
    await app.outside(() => order.tell('1', 'paid', { amount: 10, by: 'card' }))
    const isEqual = await order.tell('1', 'paid', { by: 'card', amount: 10 })
    interpreter.expect(isEqual, 'wrong-answer', 'tell() has refused equal data')
    const isOther = await order.tell('1', 'paid', { by: 'card', amount: 11 })
    interpreter.expect(!isOther, 'wrong-answer', 'tell() has accepted other data')
  })
}

/** The second step fails for good, so the compensation of the first must write its row. */
function compensateWithin(
  interpreter: Interpreter,
  keepMs: number,
  fail: (saga: Saga) => Promise<unknown>,
): Promise<void> {
  const { app } = interpreter
  const timeoutMs = keepMs - 1
  const compensate = planWrites(interpreter, [SIDE], { state: 'done' }, {})
  // No retry can fix an option, so the program stops waiting.
  let isHopeless = false
  const warn = (fields: object): void => {
    isHopeless ||= 'err' in fields && causesOf(fields.err).some(({ code }) => code === 'INVALID_OPTIONS')
  }
  const run = async (sagas: Sagas): Promise<void> => {
    const name = newName()
    const trip = sagas.define(name, (saga: Saga) =>
      saga.step('seat', () => {}, { timeoutMs, compensate }).then(() => fail(saga)),
    )
    const hasEnded = async (): Promise<boolean> =>
      (await sagas.list()).some((each) => each.name === name && (each.state === 'done' || each.state === 'compensated'))
    await sagas.start()
    await app.outside(() => trip.begin('1', null))
    while (!isHopeless && !(await hasEnded())) await sleep(10)
  }
  const options = { decideIn: [app.databases[SIDE].resource], table: 'short_decision', keepMs, timeoutMs }
  return withConcordat(app, options, (concordat) => withSagas(app, { concordat, logger: { ...app.logger, warn } }, run))
}

/** A compensation has no timeout of its own, and the default is 30 seconds. */
async function refuse(interpreter: Interpreter): Promise<void> {
  const { Refused } = await interpreter.app.load('saga')
  await compensateWithin(interpreter, 30_000, () => Promise.reject(new Refused('sold out')))
}

/** A failure counts as an attempt only if the journal answers a probe, whose timeout is five seconds. A late retry would succeed. */
function exhaustAttempts(interpreter: Interpreter): Promise<void> {
  const keepMs = 5_000
  let failuresLeft = 3
  const pay = (): void => {
    if (failuresLeft-- > 0) throw new PlannedError()
  }
  return compensateWithin(interpreter, keepMs, (saga) => saga.step('pay', pay, { timeoutMs: keepMs - 1, attempts: 1 }))
}

/** Nothing fails, so the saga's step must run once. */
function slowInsert(interpreter: Interpreter, isBegunTwice: boolean): Promise<void> {
  const { app } = interpreter
  const id = newName()
  // The commit follows the saga's last note.
  const response = new HeldResponse((_, previous) => previous.includes(id) && previous.includes('##keys'))
  const run = async (sagas: Sagas): Promise<void> => {
    const steps: string[] = []
    const limits = { timeoutMs: app.environment.patienceMs }
    const trip = sagas.define(newName(), (saga: Saga) => saga.step('seat', () => steps.push(saga.id), limits))
    await sagas.start()
    const begunByPoll = async (other: string): Promise<void> => {
      await app.outside(() => trip.begin(other, null))
      await trip.run(other, null, UNTIL_END)
    }
    const poll = async (): Promise<void> => {
      if (isBegunTwice) await trip.run(id, null, { waitMs: 0 }).catch(ignoring('SAGA_PENDING'))
      // Polls never overlap, so the first one has ended when the second finds its saga.
      for (const other of ['first', 'second']) await begunByPoll(other)
    }
    await Promise.all([trip.run(id, null, UNTIL_END), response.meanwhile(poll)])
    const runs = steps.filter((each) => each === id).length
    interpreter.expect(runs === 1, 'wrong-answer', `a step that never fails has run ${runs} times`)
  }
  return withPool(app, response.watch, ({ resource }) =>
    withConcordat(app, { decideIn: resource }, (concordat) => withSagas(app, { concordat, database: resource }, run)),
  )
}

export const OMITTED_COLUMN = {
  table: (interpreter: Interpreter) => omitColumn(interpreter, 'guests'),
  view: omitColumnOfView,
}
export const REPEATED_EVENT = { reordered }
export const SHORT_KEEP = { compensation: refuse, attempts: exhaustAttempts }
export const SLOW_INSERT = {
  once: (interpreter: Interpreter) => slowInsert(interpreter, false),
  twice: (interpreter: Interpreter) => slowInsert(interpreter, true),
}
