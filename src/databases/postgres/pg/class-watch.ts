import {
  type Address,
  addParticipant,
  admitCall,
  answeringCaller,
  ConnectionWatch,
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
  const isNew = ConnectionWatch.of(client) === undefined
  const watch = ConnectionWatch.start(client, pool, () => client, POSTGRES_SYNTAX)
  if (!isNew) return watch
  watchClientClass(client)
  client.on('end', () => watch.tracker.end())
  return watch
}

/** Watches a class of any copy of `pg`, and ignores all others. */
export function watchPgClass(prototype: object): void {
  if (Object.hasOwn(prototype, 'escapeLiteral') && 'query' in prototype) watchClientClass(prototype)
  if (Object.hasOwn(prototype, 'idleCount') && 'connect' in prototype) watchPoolClass(prototype, 'connect')
}

function watchClientClass(model: object): void {
  interceptClass<PgClientShape>(model, 'query', (args, send, client) => {
    const address = (): Address => client
    if (!needsAdmission(client, address)) return send()
    const text = textOf(args[0])
    const refusal = admitCall(client, address, text, POSTGRES_SYNTAX)
    if (refusal !== undefined) return failQuery(client, args, refusal)
    const watch = ConnectionWatch.of(client)
    watch?.tracker.note(text)
    return watch?.pool === undefined
      ? send(answeringCaller(args))
      : watch.pool.statements.follow(answeringCaller(args), send)
  })
}
