// A hook runs, or Concordat warns that it did not.
import type * as Core from '../../../../src/exports/concordat.ts'
import type { Saga, Sagas } from '../../../../src/exports/saga.ts'
import { planWrites } from '../../callbacks/workflows.ts'
import { untilEnd } from '../../failed-work.ts'
import type { Context, Interpreter } from '../../interpreter.ts'
import { PlannedError } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { newName, UNTIL_END, withConcordat, withSagas } from '../parts.ts'

/** After the commit, leftover code begins another transaction. Its hook writes, which the context of the first one would refuse. */
async function nextTransaction(interpreter: Interpreter, { attempt }: Context): Promise<void> {
  const { app, trace } = interpreter
  const transact = async (): Promise<void> => {
    if (trace.end.kind !== 'returned' || attempt !== trace.attempts.at(-1)) return
    const write = planWrites(interpreter, [SIDE], { state: 'done' }, {})
    await app.concordat.transaction((tx) => tx.afterCommit(write))
  }
  void interpreter.track(untilEnd(interpreter).then(transact))
}

/** The rest of a failed callback registers its clean-up with the function `afterRollback`, which finds the attempt by its context. */
async function lateCleanUp(interpreter: Interpreter): Promise<never> {
  const { afterRollback }: typeof Core = await interpreter.app.load('concordat')
  const register = (): void => {
    const write = planWrites(interpreter, [SIDE], { state: 'done' }, {})
    afterRollback(() => interpreter.track(write().then(() => {})))
  }
  void interpreter.track(untilEnd(interpreter).then(register))
  throw new PlannedError()
}

/** No hook runs after an escape, and a step has no caller that would receive the error. */
function escapingStep(interpreter: Interpreter): Promise<void> {
  const { app } = interpreter
  const { resource, ofConnection } = app.databases[SIDE]
  let hasWarned = false
  const warn = (_: object, text: string): void => {
    hasWarned ||= text.includes('hook')
  }
  const work = async (tx: Core.Transaction): Promise<void> => {
    tx.afterCommit(planWrites(interpreter, [SIDE], { state: 'failed' }, {}))
    await ofConnection(await tx.enlist(resource)).opaque!('commit')
  }
  const run = async (sagas: Sagas): Promise<void> => {
    const trip = sagas.define(newName(), (saga: Saga) => saga.step('seat', work))
    await sagas.start()
    await trip.run('1', null, UNTIL_END).catch((error) => error.code === 'SAGA_STUCK' || Promise.reject(error))
    interpreter.expect(hasWarned, 'missing-warning', 'the hook of a step has not run')
  }
  const options = { decideIn: resource, logger: { ...app.logger, warn } }
  return withConcordat(app, options, (concordat) => withSagas(app, { concordat }, run))
}

export const LATE_HOOK = { 'next-transaction': nextTransaction, afterRollback: lateCleanUp }
export const DROPPED_HOOK = { step: escapingStep }
