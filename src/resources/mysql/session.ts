import type { EventEmitter } from 'node:events'
import { LENDABLE, type Lendable } from '../ambient/borrowed-connection.ts'
import { bound, callbackOf, inContext, type Method } from '../ambient/facade.ts'
import { LEADING } from '../statement-head.ts'
import type { StatementQueue } from '../statement-queue.ts'
import type { CoreConnectionShape } from './shapes.ts'

/** Methods that would end the branch or release its session. */
const OWNED = new Set<PropertyKey>(
  'beginTransaction commit rollback release end close destroy changeUser reset connect'.split(' '),
)

/** The application's view of a promise connection in a branch. Its raw `connection` is guarded too. */
export function guardPromises<C extends object>(connection: C, queue: StatementQueue): C {
  const inner = (connection as { connection?: CoreConnectionShape }).connection
  const parts = inner === undefined ? {} : { connection: guardCallbacks(inner, queue) }
  const run: Wrapper =
    (method) =>
    (...args) =>
      runGuarded(queue, textOf(args[0]), () => method(...args))
  return proxy(connection, { client: inner, queue }, parts, {
    query: run,
    execute: run,
    prepare:
      (method) =>
      async (...args) => {
        const statement = (await runGuarded(queue, textOf(args[0]), () => method(...args))) as object
        return guardPrepared(statement, queue)
      },
  })
}

/** The application's view of a callback connection in a branch. Its `promise()` is guarded too. */
export function guardCallbacks(connection: CoreConnectionShape, queue: StatementQueue): CoreConnectionShape {
  const call: Wrapper =
    (method) =>
    (...args) =>
      callGuarded(queue, method, args)
  const wrappers: Wrappers = {
    query: call,
    execute: call,
    prepare:
      (method) =>
      (...args) =>
        callGuarded(queue, method, guardingStatement(queue, args)),
    promise:
      (method) =>
      (...args) =>
        guardPromises(method(...args) as object, queue),
  }
  return proxy(connection, { client: connection, queue }, {}, wrappers)
}

function guardPrepared(statement: object, queue: StatementQueue): object {
  return withExecute(
    statement,
    (execute) =>
      (...args) =>
        runGuarded(queue, undefined, () => execute(...args)),
  )
}

/** The arguments of a callback connection's `prepare`, with a callback that gets a guarded statement. */
function guardingStatement(queue: StatementQueue, args: unknown[]): unknown[] {
  const callback = args.at(-1)
  if (typeof callback !== 'function') return args
  const guardStatement = (statement: object): object =>
    withExecute(
      statement,
      (execute) =>
        (...given) =>
          callGuarded(queue, execute, given),
    )
  const taking: Method = (error, statement, ...rest) =>
    callback(error, statement === undefined ? undefined : guardStatement(statement), ...rest)
  return [...args.slice(0, -1), taking]
}

function withExecute(statement: object, wrap: Wrapper): object {
  return new Proxy(statement, {
    get(target, key) {
      const value = bound(target, key)
      return key === 'execute' ? wrap(value as Method) : value
    },
  })
}

type Wrapper = (method: Method) => Method
type Wrappers = Readonly<Record<string, Wrapper>>

/** @param parts replacements for properties of the connection */
function proxy<C extends object>(
  connection: C,
  lendable: Lendable,
  parts: Readonly<Record<string, unknown>>,
  wrappers: Wrappers,
): C {
  return new Proxy(connection, {
    get(target, key) {
      if (key === LENDABLE) return lendable
      // The session belongs to the branch, also after the end of a `using` block.
      if (key === Symbol.dispose || key === Symbol.asyncDispose) return () => {}
      if (OWNED.has(key)) return (...args: unknown[]) => refuse(lendable.queue, String(key), args)
      if (typeof key === 'string' && Object.hasOwn(parts, key)) return parts[key]
      const value = bound(target, key)
      return typeof key === 'string' && Object.hasOwn(wrappers, key) ? wrappers[key]!(value as Method) : value
    },
  })
}

/** Reports a refusal as the driver would: to the callback, if there is one. */
function refuse(queue: StatementQueue, method: string, args: unknown[]): unknown {
  if (typeof args.at(-1) !== 'function') return queue.refuseCall('connection', method)
  return answer(queue.refuse(`connection.${method}()`), args)
}

function answer(error: Error, args: unknown[]): unknown {
  const callback = args.at(-1)
  if (typeof callback !== 'function') return Promise.reject(error)
  process.nextTick(() => callback(error))
  return undefined
}

function runGuarded(queue: StatementQueue, text: string | undefined, send: () => unknown): Promise<unknown> {
  return queue.run({ text, send, commandsOf: () => commandsOf(text) })
}

function callGuarded(queue: StatementQueue, method: Method, args: unknown[]): unknown {
  const text = textOf(args[0])
  const refusal = queue.admit(text)
  if (refusal !== undefined) return answer(refusal, args)
  queue.started()
  const report = reporting(queue, text)
  const callback = callbackOf(inContext(args))
  try {
    if (callback === undefined) return followed(method(...args), queue)
    return method(...args.slice(0, -1), (error: unknown, ...rest: unknown[]) => {
      report(error)
      callback(error, ...rest)
    })
  } catch (error) {
    // The driver throws at values that it can't bind, and then never calls back.
    report(error)
    throw error
  }
}

/** Without a callback the command is an emitter (a stream). It ends after its error. */
function followed(command: EventEmitter, queue: StatementQueue): EventEmitter {
  command.once('error', (error) => queue.work.poison(error))
  command.once('end', () => queue.succeeded())
  return command
}

/** Tells the queue how a statement ended. A text with several results calls back several times. */
function reporting(queue: StatementQueue, text: string | undefined): (error: unknown) => void {
  let isReported = false
  return (error) => {
    if (!isReported) {
      isReported = true
      if (error) queue.failed(error)
      else queue.succeeded(commandsOf(text), text)
    } else if (error) queue.work.poison(error)
  }
}

const FIRST_WORD = new RegExp(`${LEADING}(\\w+)`)

/**
 * The server sends no command tags, so they are read from the text. A second statement after the first is not detected.
 */
export function commandsOf(text: string | undefined): readonly string[] {
  const word = text === undefined ? undefined : FIRST_WORD.exec(text)?.[1]
  return word === undefined ? [] : [word.toUpperCase()]
}

export function textOf(given: unknown): string | undefined {
  if (typeof given === 'string') return given
  const sql = (given as { sql?: unknown } | null)?.sql
  return typeof sql === 'string' ? sql : undefined
}
