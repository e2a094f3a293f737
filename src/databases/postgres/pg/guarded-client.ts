import { AsyncResource } from 'node:async_hooks'
import { Readable, Writable } from 'node:stream'
import {
  type Awaited,
  ambientTransaction,
  bindCallback,
  branchFacade,
  type Call,
  ConnectionWatch,
  callbackOf,
  intercept,
  keepContext,
  type Lendable,
  type Method,
  type Own,
  type StatementGate,
  sessionGate,
  snapshot,
  watchStall,
  withCallback,
} from '../../sql/index.ts'
import { sqlStateOf } from '../errors.ts'
import { withParameters } from '../local-settings.ts'
import { parserContextOf } from './internals.ts'
import { setsIsoDates } from './prisma-watch.ts'
import type { PgClientShape, PgResultShape, PgSubmittableShape } from './shapes.ts'

type PgResults = PgResultShape | PgResultShape[]
type PgGate = StatementGate<PgClientShape>

/** The methods through which a client passes the server's messages to a submittable. */
const HANDLERS = 'RowDescription DataRow PortalSuspended CommandComplete ReadyForQuery Error CopyInResponse CopyData'
  .split(' ')
  .map((message) => `handle${message}`)

/** In its other states, pg-cursor waits for the application. */
const CURSOR_STATES: Readonly<Record<string, Awaited>> = { busy: 'server', done: 'nothing', error: 'nothing' }

/**
 * The clients whose last query failed in a way after which `pg` may send no Sync, and then waits forever for ReadyForQuery: with the option
 * `rows`, or in older versions with a value that it can't serialize.
 */
export const mayLackSync = new WeakSet<PgClientShape>()

/** The first argument of `query`, unless that is a string. */
interface Config {
  readonly name?: unknown
  readonly text?: unknown
  readonly values?: unknown
  readonly rows?: unknown
  callback?: unknown
  /** pg-query-stream has its statement here. */
  readonly cursor?: Config
  close?: Method
  /** Only pg-cursor has it. */
  readonly state?: string
}

/**
 * The application's view of a pg client in a branch that has begun: the client itself, except that its queries pass
 * through the branch's queue, and that the session can't be released.
 */
export function guardPgClient(lendable: Lendable<PgClientShape>): PgClientShape {
  const gate = sessionGate(lendable, commandsOf)
  return clientView(() => gate, {})
}

/** A client whose queries pass through `gate`. @param ends the methods with which it may end its work */
export function clientView(gate: () => PgGate, ends: Own): PgClientShape {
  const own = { ...ends, query: (...args: unknown[]): unknown => query(gate(), args) }
  return branchFacade(gate().lendable.client, gate, 'client', ['release', 'end', 'connect'], own)
}

/** Answers a call of `query` with an error, as the driver would. */
export function failQuery(client: PgClientShape, [config, ...rest]: readonly unknown[], error: Error): unknown {
  const callback = callbackIn(config, rest)
  if (!isSubmittable(config)) return withCallback(callback, () => Promise.reject(error))
  process.nextTick(() => (callback === undefined ? config.handleError(error, client.connection) : callback(error)))
  return config
}

function query(gate: PgGate, [config, ...rest]: readonly unknown[]): unknown {
  if (isSubmittable(config)) return submit(gate, config, callbackOf(rest))
  return withCallback(callbackIn(config, rest), () => gate.run(pgCall(config, rest[0])))
}

function callbackIn(config: unknown, rest: readonly unknown[]): Method | undefined {
  return callbackOf(rest) ?? callbackOf([(config as Config | undefined)?.callback])
}

/** The only call of the driver's `query`. */
export function passQuery(client: PgClientShape, ...args: unknown[]): void {
  ConnectionWatch.of(client)!.pass(() => client.query(...args))
}

/** A call of `query`. @param second its values, or its callback */
export function pgCall(first: unknown, second: unknown): Call<PgClientShape> {
  const config = snapshot(first)
  const values = typeof second === 'function' ? undefined : snapshot(second)
  const text = textOf(config)
  const given = values ?? (config as Config | undefined)?.values
  return {
    text: setsIsoDates(text, given) ? 'SELECT' : text,
    isExtended: (Array.isArray(given) && given.length > 0) || Boolean((config as Config | undefined)?.name),
    withValues: () => withParameters(text ?? '', given),
    // Tracing libraries recognize an object whose text they have changed, so the copy is used only if it is needed.
    send: (client) => pgQuery(client, config === first || isUnchanged(first, config) ? first : config, values),
  }
}

function isUnchanged(original: unknown, copy: unknown): boolean {
  const [now, before] = [original, copy] as [Record<string, unknown>, Record<string, unknown>]
  for (const key in now) if (now[key] !== before[key]) return false
  for (const key in before) if (now[key] !== before[key]) return false
  return true
}

/** Runs a query. Uses a callback, as pg's own pool does. */
export function pgQuery(client: PgClientShape, config: unknown, values?: unknown): Promise<PgResults> {
  return new Promise((resolve, reject) => {
    const parsing = ambientTransaction() === undefined ? undefined : parserContextOf(client)
    const answer = (error: unknown, result: PgResults): void => {
      if (parsing !== undefined) parsing.caller = undefined
      if (error && (sqlStateOf(error) === undefined || (config as Config).rows)) mayLackSync.add(client)
      else mayLackSync.delete(client)
      return error ? reject(error) : resolve(result)
    }
    const given = (config as Config | undefined)?.callback
    passQuery(client, ...(values === undefined ? [config, answer] : [config, values, answer]))
    // Not earlier, because a call that throws gets no answer.
    if (parsing !== undefined) parsing.caller = new AsyncResource('concordat.parser')
    // Older versions leave the callback in the configuration, where it would count as the application's at the next
    // use.
    if (!isSubmittable(config) && (config as Config).callback !== given) (config as Config).callback = given
  })
}

/** Cursors, streams and Query objects. They are usable before they are sent, because the driver also queues them. */
function submit(gate: PgGate, config: PgSubmittableShape & Config, given: Method | undefined): unknown {
  const { client, queue } = gate.lendable
  if (given !== undefined) config.callback ??= given
  // A COPY stream reads the socket itself, so its events come from no handler.
  keepContext(config, [...HANDLERS, 'emit'])
  const cursor = config.cursor ?? config
  const handleError = config.handleError.bind(config)
  const { close } = cursor
  let [isSent, isClosed] = [false, false]
  // A cursor that is closed before it is sent would be opened afterwards, and never end.
  if (close !== undefined) {
    cursor.close = (...args) => {
      isClosed = true
      return close.call(cursor, ...bindCallback(args))
    }
  }
  const send = (): void => {
    if (isClosed) return
    config.handleError = (error, connection) => {
      queue.work.poison(error)
      handleError(error, connection)
      // pg-copy-streams has dropped its buffers, and a further read would throw outside of the application's code.
      if (config === cursor && config instanceof Readable) config.destroy()
    }
    const complete = config.handleCommandComplete?.bind(config)
    config.handleCommandComplete = (message, connection) => {
      queue.checkServer([message.text ?? ''], textOf(cursor))
      complete?.(message, connection)
    }
    queue.work.hasStreamed = true
    const start = watchStall(
      queue,
      config,
      cursor.state === undefined ? undefined : () => CURSOR_STATES[cursor.state!] ?? 'application',
    )
    // It blocks nothing while it waits in the driver's queue.
    intercept(config, config instanceof Writable ? 'handleCopyInResponse' : 'submit', (_args, call) => {
      start()
      return call()
    })
    passQuery(client, config)
    isSent = true
  }
  gate.run({ ...pgCall(cursor, undefined), send, isStream: true, isExtended: false }).then(
    // If it was not sent, it was closed, or was a BEGIN or the like.
    () => isSent || config.handleReadyForQuery?.(client.connection),
    (error) => handleError(error, client.connection),
  )
  return config
}

export function commandsOf(result: unknown): readonly string[] {
  const results = result as PgResults
  return Array.isArray(results) ? results.map(({ command }) => command) : [results.command]
}

function isSubmittable(config: unknown): config is PgSubmittableShape {
  return typeof (config as { submit?: unknown } | null)?.submit === 'function'
}

export function textOf(config: unknown): string | undefined {
  if (typeof config === 'string') return config
  const { text } = (config as Config | null)?.cursor ?? (config as Config | null) ?? {}
  return typeof text === 'string' ? text : undefined
}
