// A commit hook must run if and only if the work around its registration commits.
import { AsyncResource } from 'node:async_hooks'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { catchFailure, untilEnd } from '../failed-work.ts'
import type { Context, Interpreter } from '../interpreter.ts'
import type { Side } from '../program.ts'
import { causesOf, PlannedError, permitAbort } from '../trace.ts'
import type { Hook } from './operations.ts'
import { planWrites } from './workflows.ts'

export async function hook(interpreter: Interpreter, { side, form }: Hook, context: Context): Promise<unknown> {
  if (form === 'late') return lateRollbackHook(interpreter, side, context)
  const { pool } = interpreter.app.databases[side]
  const write = planWrites(interpreter, [side], { state: form === 'placeholder' ? 'failed' : 'done' }, context)
  const register = (): void => context.tx!.afterCommit(write)
  const rollBack = (work: () => Promise<unknown>): Promise<void> =>
    catchFailure(interpreter, async (failing) => pool.transaction!(failing), work, undefined)
  permitAbort(context)
  switch (form) {
    case 'beside': {
      const inParallel = AsyncResource.bind(() => nextTurn().then(register))
      return rollBack(inParallel)
    }
    case 'queued': {
      let onOpen = (): void => {}
      const opened = new Promise<void>((resolve) => (onOpen = resolve))
      const registered = Promise.resolve(pool.sql('select 1'))
        .then(() => opened)
        .then(register)
      const work = (): Promise<void> => {
        onOpen()
        return registered
      }
      return Promise.all([registered, interpreter.track(rollBack(work).finally(onOpen))])
    }
    case 'placeholder':
      return interpreter.through({ side, via: 'enlisted' }, context, async (client) => {
        await client.sql('savepoint named')
        register()
        await client.withValue!('rollback to savepoint ??', 'named')
        await client.sql('release savepoint named')
      })
  }
}

function lateRollbackHook(interpreter: Interpreter, side: Side, { tx }: Context): never {
  const register = (): void => {
    const { end } = interpreter.trace
    // No hook runs after an escape.
    if (end.kind === 'threw' && causesOf(end.error).some(({ code }) => code === 'BRANCH_ESCAPED')) return
    const write = planWrites(interpreter, [side], { state: 'done' }, {})
    tx!.afterRollback(() => interpreter.track(write().then(() => {})))
  }
  void interpreter.track(untilEnd(interpreter).then(register))
  throw new PlannedError()
}
