import { BranchEndedError, LENDABLE, type Lendable, sessionGate } from '../../sql/index.ts'
import { type BranchSql, commandsOf, type Route } from './branch-sql.ts'
import type { JsFunction, JsSqlShape } from './shapes.ts'
import { tagged } from './tag-function.ts'

const REFUSED = ['release', 'end', 'close', 'begin', 'reserve', 'notify', 'listen', 'subscribe']

/**
 * The application's view of a reserved postgres.js function: the same tag function, but its queries pass through
 * the branch's queue.
 */
export function guardSql(lendable: Lendable<BranchSql>, pool: JsSqlShape): JsFunction {
  const { client, queue } = lendable
  const { run } = sessionGate(lendable, commandsOf)
  const hold: Route['hold'] = () => {
    const done = queue.streaming()
    return (error) => {
      // A cursor that was not awaited has done only a part of its work.
      if (error instanceof BranchEndedError) queue.work.poison(error)
      done()
    }
  }
  const route: Route = { resource: queue.resource, run, hold }
  const sql = tagged(client.sql, pool, () => route)
  for (const key of REFUSED) Reflect.set(sql, key, () => queue.refuseCall('sql', key))
  // The session belongs to the branch, also after the end of a `using` block.
  return Object.assign(sql, { [LENDABLE]: lendable, [Symbol.dispose]() {}, [Symbol.asyncDispose]() {} })
}
