// Two transactions send their writes from callbacks of Bluebird, which runs both in one turn. Only the second commits.
// Node.js 20 does not tell Concordat of a module that is loaded after the first transaction, so this import is static.
import { createRequire } from 'node:module'
import type { Interpreter } from '../interpreter.ts'
import type { Untyped } from '../stacks/client.ts'
import { PlannedError } from '../trace.ts'
import { fail, ignorePlanned, transact } from './libraries/calls.ts'
import { SIDE } from './operations.ts'
import type { Perform } from './performers.ts'

const Bluebird: Untyped = createRequire(import.meta.url)('bluebird')

/** @param chain its `shared` promise is the same for both transactions */
function through(chain: (write: () => PromiseLike<unknown>, shared: Untyped) => Untyped): Perform {
  return (interpreter) => {
    const { pool } = interpreter.app.databases[SIDE]
    const shared = Bluebird.delay(1)
    const book = (end: () => void): Promise<void> =>
      transact(interpreter, (row) =>
        chain(() => pool.insert(row, 'query'), shared)
          .delay(1)
          .then(end),
      )
    return Promise.all([book(fail).catch(ignorePlanned), book(() => {})])
  }
}

/** The first transaction handles its rejection, and the second does not. */
async function rejected(interpreter: Interpreter): Promise<void> {
  const { concordat } = interpreter.app
  const reject = (): Untyped => Bluebird.reject(new PlannedError())
  const forget = (): Untyped => {
    reject()
    return Bluebird.delay(20)
  }
  const ends = await Promise.allSettled([
    concordat.transaction(() => reject().catch(() => Bluebird.delay(20))),
    concordat.transaction(forget),
  ])
  const statuses = ends.map(({ status }) => status).join()
  interpreter.expect(statuses === 'fulfilled,rejected', 'wrong-answer', `the transactions were ${statuses}`)
}

export const BLUEBIRD = {
  rejected,
  callback: through(
    (write, shared) =>
      new Bluebird((resolve: () => void, reject: () => void) => shared.asCallback(() => write().then(resolve, reject))),
  ),
  resolved: through((write) => Bluebird.resolve().then(write)),
  mapped: through((write) => Bluebird.map([1], write)),
}
