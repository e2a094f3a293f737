// Two transactions send their writes from callbacks of Bluebird, which runs both in one turn. Only the second commits.
// Node.js 20 does not tell Concordat of a module that is loaded after the first transaction, so this import is static.
import { createRequire } from 'node:module'
import type { Untyped } from '../stacks/client.ts'
import { fail, ignorePlanned, transact } from './libraries/calls.ts'
import { SIDE } from './operations.ts'
import type { Perform } from './performers.ts'

const Bluebird: Untyped = createRequire(import.meta.url)('bluebird')

function through(chain: (write: () => unknown) => Untyped): Perform {
  return (interpreter) => {
    const { pool } = interpreter.app.databases[SIDE]
    const book = (end: () => void): Promise<void> =>
      transact(interpreter, (row) =>
        chain(() => pool.insert(row, 'query'))
          .delay(1)
          .then(end),
      )
    return Promise.all([book(fail).catch(ignorePlanned), book(() => {})])
  }
}

export const BLUEBIRD = {
  resolved: through((write) => Bluebird.resolve().then(write)),
  mapped: through((write) => Bluebird.map([1], write)),
}
