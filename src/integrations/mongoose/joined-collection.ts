import { Readable } from 'node:stream'
import type { MongodbDatabase } from '../../databases/mongodb/index.ts'
import { type AmbientTransaction, inBranch, type Method, refuse } from '../../databases/sql/index.ts'

type Methods = Record<PropertyKey, Method>

/** The methods of the driver's `Collection` that a transaction allows, and the position of their options. */
const OPTIONS_AT: ReadonlyMap<PropertyKey, number> = new Map([
  ...['aggregate', 'bulkWrite', 'countDocuments', 'deleteMany', 'deleteOne'].map((name) => [name, 1] as const),
  ...['find', 'findOne', 'findOneAndDelete', 'insertMany', 'insertOne'].map((name) => [name, 1] as const),
  ...['distinct', 'findOneAndReplace', 'findOneAndUpdate'].map((name) => [name, 2] as const),
  ...['replaceOne', 'updateMany', 'updateOne'].map((name) => [name, 2] as const),
])

/** The methods of a cursor that send its command. */
const FETCHES: ReadonlySet<PropertyKey> = new Set([
  'count',
  'explain',
  'forEach',
  'hasNext',
  'next',
  'toArray',
  'tryNext',
])

/** The driver's collection, with operations that first enlist `database`, and then use its session. */
export function joinedCollection(
  collection: object,
  tx: AmbientTransaction,
  database: MongodbDatabase<unknown>,
): object {
  return new Proxy(collection as Methods, {
    get(target, key) {
      const at = OPTIONS_AT.get(key)
      if (at === undefined) return target[key]
      return (...args: unknown[]) => {
        const call = (session: unknown): unknown => target[key]!(...withSession(tx, args, at, session))
        if (key !== 'find' && key !== 'aggregate') return inBranch(tx, database, call)
        return lazyCursor(target[key]!(args[0], { ...Object(args[1]), session: undefined }) as Methods, call, (work) =>
          inBranch(tx, database, work),
        )
      }
    },
  })
}

/** Adds the session to the options. Concerns and read preferences, also those of a schema, give way to the transaction's. */
export function withSession(tx: AmbientTransaction, args: readonly unknown[], at: number, session: unknown): unknown[] {
  const { writeConcern: _, w: _w, j: _j, wtimeout: _t, readConcern: _r, ...options } = Object(args[at])
  if ((options.session ?? session) !== session)
    throw refuse(
      `an operation of Mongoose has a session that is not that of transaction ${tx.txid}, so it would commit on its own. ` +
        'Omit the session, or, if this is intended, run the operation in outside(() => …)',
      tx,
    )
  return Object.assign([...args], { [at]: { ...options, readPreference: 'primary', session } })
}

/**
 * A cursor is returned at once, but the session is available only later. So `draft`, which sends nothing, takes the calls that
 * configure it, and they are repeated on a cursor with the session before the first fetch.
 */
function lazyCursor(
  draft: Methods,
  create: (session: unknown) => unknown,
  withBranch: (work: (session: unknown) => unknown) => Promise<unknown>,
): object {
  const configured: [PropertyKey, unknown[]][] = []
  let real: Methods | undefined
  const opened = (session: unknown): Methods => {
    // The client keeps a cursor until it is closed.
    if (real === undefined) (draft.close!() as Promise<void>).catch(() => {})
    real ??= configured.reduce((cursor, [key, args]) => cursor[key]!(...args) as Methods, create(session) as Methods)
    return real
  }
  async function* documents(read = (cursor: Methods): unknown => cursor): AsyncGenerator<unknown> {
    yield* read((await withBranch(opened)) as Methods) as AsyncIterable<unknown>
  }
  const lazy: object = new Proxy(draft, {
    get(_, key) {
      if (FETCHES.has(key)) return (...args: unknown[]) => withBranch((session) => opened(session)[key]!(...args))
      if (key === Symbol.asyncIterator) return documents
      if (key === 'stream') return (options: unknown) => Readable.from(documents((cursor) => cursor.stream!(options)))
      const cursor = real ?? draft
      const member = cursor[key]
      if (typeof member !== 'function' || key === 'constructor') return member
      return (...args: unknown[]) => {
        const result = cursor === draft && (key === 'on' || key === 'once') ? draft : member.apply(cursor, args)
        if (result === draft) configured.push([key, args])
        return result === cursor ? lazy : result
      }
    },
  })
  return lazy
}
