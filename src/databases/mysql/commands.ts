import { AsyncResource } from 'node:async_hooks'
import { EventEmitter } from 'node:events'
import { inspect } from 'node:util'
import type { Call, StatementGate } from '../sql/index.ts'
import { BranchEndedError, callbackOf, isQuery, type Method, withCallback } from '../sql/index.ts'
import { isQueryObject, swapCallback } from './internals.ts'
import { PendingCommand } from './pending-command.ts'
import type { CoreConnectionShape } from './shapes.ts'
import { isOkPacket, type OkPacket, okPacketsIn } from './statements/session-status.ts'
import { copyArguments, withNames } from './statements/statement-arguments.ts'
import { SENDER, type StatementSender } from './statements/statement-sender.ts'
import { sqlOf } from './statements/statement-text.ts'

export type MysqlGate = StatementGate<CoreConnectionShape>

export type QueryMethod = 'query' | 'execute'

/** The result of mysql2: rows, and their columns. */
export type MysqlResult = readonly [result: unknown, fields: unknown]

/** A call of a promise method. */
export function mysqlCall(method: QueryMethod, given: readonly unknown[]): Call<CoreConnectionShape> {
  const args = copyArguments(method, given)
  const { text, withValues } = describe(args)
  return { text, withValues, send: (core) => mysqlQuery(core, method, args) }
}

function describe([statement, values]: readonly unknown[]): Required<Pick<Call<never>, 'text' | 'withValues'>> {
  const text = sqlOf(statement)
  const given = values ?? (statement as { readonly values?: unknown } | undefined)?.values
  return { text, withValues: () => `${text}\n# ${inspect(given, { breakLength: Infinity, compact: true })}` }
}

/**
 * Sends a statement of the application whose turn it is.
 *
 * @param start calls the driver in another way than with `args` and a callback
 */
function mysqlQuery(
  connection: CoreConnectionShape,
  method: QueryMethod | 'prepare',
  args: readonly unknown[],
  start?: (callback: Method) => void,
): Promise<MysqlResult> {
  const sender = senderOf(connection)
  const facts = sender.classify(method === 'prepare' ? '' : withNames(connection, args))
  const { statements } = facts
  const send = (): Promise<MysqlResult> =>
    new Promise((resolve, reject) => {
      const answer = (error: unknown, result: unknown, fields: unknown): void => {
        const checking = error ? sender.failed(statements, error) : sender.succeeded(statements, okPacketsIn(result))
        if (checking === undefined) resolve([result, fields])
        else checking.then(() => resolve([result, fields]), reject)
      }
      if (start === undefined) sender.pass(method, [...args, answer])
      else start(answer)
    })
  return sender.admit(facts)?.then(send) ?? send()
}

/** The arguments with which a connection's `execute` does the same as that of a prepared statement. */
export function executeArgs(sql: string | undefined, args: readonly unknown[]): readonly unknown[] {
  return [sql, typeof args[0] === 'function' ? [] : (args[0] ?? []), callbackOf(args)]
}

/**
 * A call of a callback method. It returns its command at once, and calls the driver when it has its turn.
 *
 * @param args with a callback, with a query object that has one, or without
 */
export function sendInTurn(
  gate: Pick<MysqlGate, 'run'>,
  method: QueryMethod | 'prepare',
  args: readonly unknown[],
): EventEmitter {
  return new CallbackCall(method, args).run(gate)
}

function senderOf(connection: CoreConnectionShape): StatementSender {
  return Reflect.get(connection, SENDER) as StatementSender
}

/** The application gets the callback, `error` and `end` only after the branch has checked the answer. */
class CallbackCall {
  readonly #method: QueryMethod | 'prepare'
  readonly #args: readonly unknown[]
  readonly #callback: Method | undefined
  /** What the application holds. */
  readonly #command: EventEmitter
  /** Calls the application's listeners, in the context of its call. */
  readonly #emit: EventEmitter['emit']
  /** The driver's events, if the application has passed a query object. */
  readonly #diverted: EventEmitter | undefined
  #answer: Method | undefined
  #isSent = false

  constructor(method: QueryMethod | 'prepare', args: readonly unknown[]) {
    const query = method === 'query' && isQueryObject(args[0]) ? args[0] : undefined
    this.#method = method
    this.#args = query ? [query] : copyArguments(method, args)
    this.#callback = query ? swapCallback(query, (...answer) => this.#answer?.(...answer)) : callbackOf(args)
    this.#command = query ?? new PendingCommand(sqlOf(args[0]))
    const [context, { emit }] = [new AsyncResource('concordat.stream'), this.#command]
    this.#emit = (...event) => context.runInAsyncScope(emit, this.#command, ...event)
    if (query === undefined) return
    const diverted = new EventEmitter()
    this.#diverted = diverted
    query.emit = (event, ...rest) =>
      event === 'removeListener' ? this.#emit(event, ...rest) : diverted.emit(event, ...rest)
  }

  run(gate: Pick<MysqlGate, 'run'>): EventEmitter {
    const { text, withValues } = describe(this.#args)
    if (this.#callback === undefined) {
      gate.run({ text, withValues, send: (core) => this.#stream(core), isStream: true }).then(
        // If it was not sent, it was a BEGIN or the like, which the branch replaced with a savepoint statement.
        (answer) => this.#isSent || this.#end('result', (answer as MysqlResult)[0], 0),
        (error: unknown) => this.#end('error', error),
      )
    } else {
      const send = (core: CoreConnectionShape): Promise<MysqlResult> =>
        mysqlQuery(core, this.#method, this.#args, (answer) => this.#start(core, answer))
      const run = (): Promise<unknown> => gate.run({ text, withValues, send }).finally(() => this.#emit('end'))
      withCallback(this.#callback.bind(this.#command), run, (results) => results as MysqlResult)
    }
    return this.#command
  }

  /** @returns the source of the driver's events, unless a wrapper of the method hides it */
  #start(core: CoreConnectionShape, answer?: Method): EventEmitter | undefined {
    this.#answer = answer
    const args = answer === undefined || this.#diverted !== undefined ? this.#args : [...this.#args, answer]
    const sender = senderOf(core)
    const made = sender.pass(this.#method, args)
    const source = this.#diverted ?? made
    if (!(source instanceof EventEmitter)) return undefined
    if (this.#command instanceof PendingCommand) this.#command.sql = sqlOf(made) ?? this.#command.sql
    // An abort drops the remaining rows, so that no reader pauses the connection before the rollback.
    for (const event of ['fields', 'result'])
      source.on(event, (...values) => sender.queue.isStopped || this.#emit(event, ...values))
    return source
  }

  /**
   * A failed statement does not abort MySQL's transaction, so the branch must not commit before the result is known. The exception is a
   * SELECT whose reader has gone.
   */
  async #stream(core: CoreConnectionShape): Promise<void> {
    const sender = senderOf(core)
    const facts = sender.classify(withNames(core, this.#args))
    const { statements } = facts
    await sender.admit(facts)
    this.#isSent = true
    let finish: (() => void) | undefined = sender.queue.streaming()
    const stopCounting = (): void => {
      finish?.()
      finish = undefined
    }
    const command = this.#command
    if (statements.every(isQuery))
      command.on('removeListener', (event) => {
        if (event === 'result' && command.listenerCount(event) === 0) stopCounting()
      })
    const ended = (error?: unknown): void => {
      if (error !== undefined) sender.queue.work.poison(error)
      sender.stream = undefined
      stopCounting()
      if (error === undefined) process.nextTick(this.#emit, 'end')
      else this.#end('error', error)
    }
    const failed = (error: unknown): Promise<never> => {
      if (finish !== undefined) return sender.failed(statements, error)
      // The branch may be ending, so the server can't be asked.
      sender.stop(error)
      throw error
    }
    sender.stream = this.#read(core)
      .then((packets) => sender.succeeded(statements, packets), failed)
      .then(() => ended(sender.queue.isStopped ? new BranchEndedError(sender.queue.gid) : undefined), ended)
  }

  async #read(core: CoreConnectionShape): Promise<readonly OkPacket[]> {
    const { promise, resolve, reject } = Promise.withResolvers<readonly OkPacket[]>()
    const packets: OkPacket[] = []
    const pending = this.#command instanceof PendingCommand ? this.#command : undefined
    // The driver reports a lost connection to callbacks, but not to streams, which would never end.
    core.on('error', reject)
    pending?.runIn(core)
    try {
      const source = this.#start(core)
      if (source === undefined) reject(new TypeError(`a wrapper of ${this.#method}() did not return its command`))
      source?.on('result', (result) => isOkPacket(result) && packets.push(result))
      source?.on('error', reject).on('end', () => resolve(packets))
      return await promise
    } finally {
      core.removeListener('error', reject)
      pending?.runIn(undefined)
    }
  }

  /** Without a listener, `error` becomes an unhandled rejection. */
  #end(event: 'result' | 'error', ...values: unknown[]): void {
    void Promise.resolve()
      .then(() => this.#emit(event, ...values))
      .finally(() => this.#emit('end'))
  }
}

export function sendText(connection: CoreConnectionShape, sql: string): Promise<MysqlResult> {
  return mysqlQuery(connection, 'query', [sql])
}
