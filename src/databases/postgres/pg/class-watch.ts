import { EventEmitter } from 'node:events'
import {
  addParticipant,
  admitCall,
  ConnectionWatch,
  callbackOf,
  inCallersTransaction,
  interceptClass,
  needsAdmission,
  POSTGRES_SYNTAX,
  watchCopies,
  watchPoolClass,
} from '../../sql/index.ts'
import { failQuery, textOf } from './guarded-client.ts'
import type { PgClientShape, PgPoolShape } from './shapes.ts'

/** From now on, only a branch writes to the pool's database. */
export function addPgParticipant(pool: PgPoolShape, name: string): void {
  try {
    // A client applies the URL and the environment, and connects only when it is asked to.
    const client = new pool.Client!(pool.options)
    watchClientClass(client)
    addParticipant(client, name)
  } catch {
    // The first connection reports the mistake, or shows the class and the address.
  }
  watchPoolClass(pool, 'connect')
  watchCopies(watchPgClass)
}

/** Call it whenever the pool hands the client out. */
export function watchClient(client: PgClientShape, pool: object): ConnectionWatch {
  const known = ConnectionWatch.of(client)
  if (known !== undefined) return Object.assign(known, { isReturned: false })
  const watch = new ConnectionWatch(client, pool, client, POSTGRES_SYNTAX)
  watchClientClass(client)
  client.on('end', () => watch.tracker.end())
  client.connection?.on?.('parameterStatus', ({ parameterName, parameterValue }) => {
    if (parameterName === 'client_encoding') watch.pool?.noteEncoding(parameterValue)
  })
  return watch
}

/** Watches a class of any copy of `pg`, and ignores all others. */
export function watchPgClass(prototype: object): void {
  if (Object.hasOwn(prototype, 'escapeLiteral') && 'query' in prototype) watchClientClass(prototype)
  if (Object.hasOwn(prototype, 'idleCount') && 'connect' in prototype) watchPoolClass(prototype, 'connect')
}

function watchClientClass(model: object): void {
  interceptClass<PgClientShape>(model, 'query', (args, send, client) => {
    if (!needsAdmission(client, client)) return send()
    const text = textOf(args[0])
    const refusal = admitCall(client, client, text, POSTGRES_SYNTAX)
    if (refusal !== undefined) return failQuery(client, args, refusal)
    const callback = callbackOf(args)
    function answer(this: unknown, ...results: unknown[]): unknown {
      end?.()
      return callback!.apply(this, results)
    }
    let end: (() => void) | undefined
    const result = send(args.map((arg) => (callback && arg === callback ? inCallersTransaction(answer) : arg)))
    end = ConnectionWatch.of(client)?.sent(text)
    if (end !== undefined && result instanceof EventEmitter) result.once('end', end)
    // A new promise, so that a rejection which the application does not handle stays unhandled.
    return end !== undefined && result instanceof Promise ? result.finally(end) : result
  })
}
