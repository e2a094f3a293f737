import type { EventEmitter } from 'node:events'
import { deferred } from '../../base/index.ts'
import type { Call, StatementGate, StatementQueue } from '../sql/index.ts'
import { callbackOf, keepContext, type Method, snapshot, withCallback, writeBatch } from '../sql/index.ts'
import type { CoreConnectionShape } from './shapes.ts'
import { statementText } from './statement-text.ts'
import { followStream } from './streams.ts'

export type MysqlGate = StatementGate<CoreConnectionShape>

export type QueryMethod = 'query' | 'execute'

/** The result of mysql2: rows, and their columns. */
export type MysqlResult = readonly [result: unknown, fields: unknown]

/** What the callback methods of mysql2 return. Without a callback it emits its rows. */
interface Command extends EventEmitter {
  onResult?: Method | undefined
}

/** Calls a method of the driver, which adds its commands to `connection`. */
type Create = (connection: CoreConnectionShape, args: readonly unknown[]) => unknown

/** A call of a promise method. */
export function mysqlCall(method: QueryMethod, [sql, values]: readonly unknown[]): Call<CoreConnectionShape> {
  const args = values === undefined || typeof values === 'function' ? [snapshot(sql)] : [sql, values].map(snapshot)
  return { text: statementText(sql), send: (core) => mysqlQuery(core, method, args) }
}

export function mysqlQuery(connection: object, method: QueryMethod, args: readonly unknown[]): Promise<MysqlResult> {
  writeBatch.hold((connection as CoreConnectionShape).stream)
  return new Promise((resolve, reject) =>
    (connection as Record<QueryMethod, Method>)[method](...args, (error: unknown, result: unknown, fields: unknown) =>
      error ? reject(error) : resolve([result, fields]),
    ),
  )
}

/**
 * A call of a callback method. As with the driver alone, it checks its arguments and returns its command at once. The
 * command enters the driver's queue only when it has its turn in the branch.
 *
 * @param args with a callback, with a Query object that has one, or without
 */
export function sendInTurn(
  gate: MysqlGate,
  text: string | undefined,
  args: readonly unknown[],
  create: Create,
): unknown {
  const { client, queue } = gate.lendable
  const answer = deferred<readonly unknown[]>()
  const onResult: Method = (error, ...results) => (error ? answer.reject(error) : answer.resolve(results))
  const query = args[0] as Command | undefined
  const callback = query?.onResult ?? callbackOf(args)
  if (query?.onResult !== undefined) query.onResult = onResult
  const ownArgs = args.map((arg) => (arg === callback && arg !== undefined ? onResult : arg))
  const { command, add } = held(client, queue, (connection) => create(connection, ownArgs))
  keepContext(command, ['emit'])
  let isSent = false
  const send = (): unknown => {
    isSent = true
    if (callback === undefined) followStream(command, text, gate.lendable)
    add()
    return callback && answer.promise
  }
  const run = async (): Promise<unknown> => {
    try {
      const result = await gate.run({ text, send, isStream: callback === undefined })
      // A BEGIN or the like, which the branch replaced with a savepoint statement.
      if (!isSent && callback === undefined) command.emit('result', (result as MysqlResult)[0], 0)
      return result
    } catch (error) {
      // Without a listener, `emit` throws the error.
      if (callback === undefined) return command.emit('error', error)
      throw error
    } finally {
      if (!isSent) command.emit('end')
    }
  }
  void withCallback(callback?.bind(command), run, (results) => results as unknown[])
  return command
}

/** Lets the driver make its commands, and keeps them from its queue until `add`. */
function held(
  client: CoreConnectionShape,
  queue: StatementQueue,
  create: (connection: CoreConnectionShape) => unknown,
): { readonly command: Command; readonly add: () => void } {
  const commands: unknown[] = []
  const addCommand = (command: unknown): unknown => {
    commands.push(command)
    return command
  }
  const add = (): void => {
    writeBatch.hold(client.stream)
    for (const command of commands) client.addCommand(command)
  }
  try {
    return { command: create(Object.create(client, { addCommand: { value: addCommand } })) as Command, add }
  } catch (error) {
    // The driver throws for values that it can't bind.
    queue.work.poison(error)
    throw error
  }
}
