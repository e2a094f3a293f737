import { setTimeout as sleep } from 'node:timers/promises'
import type { Context, Interpreter } from '../../interpreter.ts'
import type { Untyped } from '../../stacks/client.ts'
import { SIDE } from '../operations.ts'

const POLL_MS = 100

/**
 * A nested transaction awaits a plain call, which in turn waits for its end. Concordat must refuse that call after five seconds,
 * although the enlisted client keeps polling.
 */
async function deadlock(interpreter: Interpreter, context: Context): Promise<void> {
  const { resource, ofConnection, pool } = interpreter.app.databases[SIDE]
  const enlisted = ofConnection(await context.tx!.enlist(resource))
  await pool.transaction!(async () => {
    let isWaiting = true
    const poll = async (): Promise<void> => {
      for (; isWaiting; await sleep(POLL_MS)) await enlisted.sql('select 1')
    }
    const call = Promise.resolve(pool.sql('select 1'))
      .catch((error: Untyped) => error.name === 'NestedTransactionOpenError' || Promise.reject(error))
      .finally(() => (isWaiting = false))
    await Promise.all([call, interpreter.track(poll())])
  })
}

export const LENIENT_POLLING = { deadlock }
