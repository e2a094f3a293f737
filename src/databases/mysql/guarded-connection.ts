import type { Lendable } from '../sql/index.ts'
import { bindCallback, branchFacade, facade, type Method, type Own, sessionGate } from '../sql/index.ts'
import { executeArgs, type MysqlGate, mysqlCall, type QueryMethod, sendInTurn } from './commands.ts'
import type { CoreConnectionShape } from './shapes.ts'
import { bindError } from './statements/statement-arguments.ts'
import { commandsOf, sqlOf } from './statements/statement-text.ts'

/** Methods that would end the branch, release its session, or bypass its queue. */
const OWNED =
  'beginTransaction commit rollback release end close destroy changeUser reset connect createBinlogStream'.split(' ')

/** A prepared statement of mysql2. */
interface PreparedStatement {
  readonly execute: Method
  readonly close: () => unknown
}

/** The application's view of a callback connection in a branch. Its `promise()` is guarded too. */
export function guardConnection(lendable: Lendable<CoreConnectionShape>): CoreConnectionShape {
  const gate = sessionGate(lendable, commandsOf)
  // The session belongs to the branch, also after the end of a `using` block.
  return connectionView(() => gate, { [Symbol.dispose]() {}, [Symbol.asyncDispose]() {} })
}

/**
 * A callback connection whose statements pass through `gate`.
 *
 * @param ends the methods with which it may end its work; all others of that kind are refused
 */
export function connectionView(gate: () => MysqlGate, ends: Own): CoreConnectionShape {
  const { client } = gate().lendable
  const core = client as unknown as Record<'unprepare' | 'ping' | 'promise', Method>
  const send = (method: QueryMethod | 'prepare', args: readonly unknown[]): unknown => sendInTurn(gate(), method, args)
  const unprepare = (sql: unknown): unknown => prepared(gate, sql, core.unprepare(sql))
  const own = {
    ...ends,
    query: (...args: unknown[]) => send('query', args),
    execute: (...args: unknown[]) => {
      const error = bindError(args[1])
      if (error === undefined) return send('execute', args)
      gate().lendable.queue.work.poison(error)
      throw error
    },
    prepare: (options: unknown, callback?: Method) =>
      send('prepare', [
        options,
        (error: unknown, made?: PreparedStatement) => callback?.(error, prepared(gate, options, made)),
      ]),
    unprepare,
    ping: (...args: unknown[]) => core.ping(...bindCallback(args)),
    promise: (...args: unknown[]) => withPromises(core.promise.apply(self, args), gate, { ...ends, unprepare }),
    get config(): unknown {
      // The configuration refers to the unwrapped pool, whose queries would escape the transaction.
      return client.config && facade(client.config, { pool: undefined })
    },
  }
  const self = branchFacade(client, gate, 'connection', OWNED, own)
  return self
}

/**
 * The driver's promise wrapper around a view. Its own methods would replace the branch's errors with copies, or close
 * the socket.
 */
function withPromises(wrapper: object, gate: () => MysqlGate, own: Own): object {
  const statement =
    (method: QueryMethod) =>
    (...args: unknown[]): Promise<unknown> =>
      gate().run(mysqlCall(method, args))
  // The wrapper's own would call the prototype's methods, which `watchPauses` does not see.
  const flow = { pause: () => gate().lendable.client.pause(), resume: () => gate().lendable.client.resume() }
  const members = { ...own, ...flow, query: statement('query'), execute: statement('execute') }
  return branchFacade(wrapper, gate, 'connection', OWNED, members)
}

function prepared(gate: () => MysqlGate, given: unknown, statement: PreparedStatement | undefined): object | undefined {
  if (statement === undefined) return undefined
  const close = (): unknown => {
    if (!gate().lendable.queue.isBusy) return statement.close()
    // Queued behind the pending calls of `execute`.
    const closing = gate().run({ text: '', send: () => void statement.close(), isStream: true })
    return void closing.catch(() => {})
  }
  return facade(statement, {
    execute: (...args: unknown[]) => sendInTurn(gate(), 'execute', executeArgs(sqlOf(given), args)),
    close,
  })
}
