import { LENDABLE, type Lendable } from '../ambient/borrowed-connection.ts'
import { callSite, leadToCall } from '../stacks.ts'
import type { StatementQueue } from '../statement-queue.ts'
import type { PgClientShape, PgResultShape, PgSubmittableShape } from './pg-shapes.ts'

type PgResults = PgResultShape | PgResultShape[]
type Callback = (error: unknown, result?: PgResults) => void

const OWNED = new Set<PropertyKey>(['release', 'end', 'connect'])

/**
 * The application's view of a pg client in a branch that has begun: the client itself, except that its queries pass
 * through `queue`, and that the session can't be given away.
 */
export function guardPgClient(client: PgClientShape, queue: StatementQueue): PgClientShape {
  const query = (...args: unknown[]): unknown => {
    const [config] = args
    if (isSubmittable(config)) return submit(client, queue, config, args)
    const callback = args.find((arg) => typeof arg === 'function') as Callback | undefined
    const rest = callback === undefined ? args : args.filter((arg) => arg !== callback)
    const result = queue.run({ text: textOf(config), send: () => answered(client, rest), commandsOf })
    if (callback === undefined) return result
    const site = callSite()
    result.then(
      (value) => callback(null, value),
      (error) => {
        leadToCall(error, site)
        callback(error)
      },
    )
    return undefined
  }
  return new Proxy(client, {
    get(target, key) {
      if (key === 'query') return query
      if (key === LENDABLE) return { client, queue } satisfies Lendable
      if (OWNED.has(key)) return () => queue.refuseCall('client', String(key))
      const value = Reflect.get(target, key, target) as unknown
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}

/**
 * The answer to a query. With a callback, as pg's own pool does it: the driver leaves a callback in the configuration
 * object that it is given, and would answer to that one when the application uses the object again.
 */
export function answered(client: PgClientShape, args: readonly unknown[]): Promise<PgResults> {
  return new Promise((resolve, reject) => {
    const answer: Callback = (error, result) => (error ? reject(error) : resolve(result!))
    client.query(...args, answer)
  })
}

/** Cursors, streams and ready-made Query objects: they send themselves, so we listen to what they hear. */
function submit(
  client: PgClientShape,
  queue: StatementQueue,
  config: PgSubmittableShape,
  args: readonly unknown[],
): unknown {
  const refusal = queue.admit(textOf(config))
  if (refusal !== undefined) {
    process.nextTick(() => config.handleError(refusal, client.connection))
    return config
  }
  queue.started()
  queue.succeeded()
  const handleError = config.handleError.bind(config)
  config.handleError = (error, connection) => {
    queue.work.poison(error)
    handleError(error, connection)
  }
  return client.query(...args)
}

export function commandsOf(result: PgResults): readonly string[] {
  return (Array.isArray(result) ? result : [result]).map(({ command }) => command)
}

export function isSubmittable(config: unknown): config is PgSubmittableShape {
  return typeof (config as { submit?: unknown } | null)?.submit === 'function'
}

export function textOf(config: unknown): string | undefined {
  if (typeof config === 'string') return config
  const text = (config as { text?: unknown } | null)?.text
  return typeof text === 'string' ? text : undefined
}
