// Every private member of Prisma that Concordat uses. Prisma has no public way to separate its batches.
import { AsyncResource } from 'node:async_hooks'
import { toError } from '../../base/index.ts'
import {
  type AmbientTransaction,
  ambience,
  ambientTransaction,
  checkSentQuery,
  DriverMissingError,
  framesOf,
  inFrame,
  type Method,
  refuse,
} from '../../databases/sql/index.ts'

/** One call of the application, as it waits for its batch. */
interface Request {
  readonly transaction?: { readonly kind: 'batch' | 'itx'; readonly level?: Level }
}

/** An interactive transaction in a branch, and the frame of its client's requests. Inner ones have the id of the outermost. */
class Level {
  /** Its position among those with the same id, in the order of their starts. */
  readonly index: number
  hasFailed = false

  constructor(index: number) {
    this.index = index
  }
}

/** The frame of a protected client's work. Clients may share an adapter's factory, which is not told who connects. */
class ProtectedWork {}

/** The functions through which Prisma's data loader groups and sends requests. */
interface Loaders {
  /** Called in the caller's context. Requests with the same key form a batch, and one without a key is sent at once. */
  batchBy(request: Request): string | undefined
  singleLoader(request: Request): Promise<unknown>
  batchLoader(requests: readonly Request[]): Promise<unknown>
}

/** Each of these methods connects the client first. */
interface Engine extends Record<'start' | 'request' | 'requestBatch', Method> {
  transaction(action: 'start' | 'commit' | 'rollback', headers: unknown, options: object): Promise<unknown>
}

const ENGINE_METHODS = ['start', 'request', 'requestBatch', 'transaction'] as const

/** What the application passes as `adapter`. */
export interface AdapterFactory {
  readonly adapterName: string
  /** Of `PrismaPg`. It is null if the adapter creates its own pool. */
  readonly externalPool?: object | null
  connect(): Promise<Adapter>
}

/** A connected adapter. Its methods are public. */
export interface Adapter {
  /** The pool. Without this member, the adapter seems to have another pool, and is refused. */
  client?: object
  dispose(): Promise<void>
  startTransaction(level?: string): Promise<AdapterTransaction>
}

export interface AdapterTransaction {
  queryRaw(query: { readonly sql: string }): Promise<unknown>
  executeRaw(query: { readonly sql: string }): Promise<unknown>
  rollback(): Promise<void>
}

/** What a query method returns. It sends its query when it is first awaited, and then keeps the result. */
type LazyQuery = Record<'then' | 'catch' | 'finally', Method>

/** The client from which the extended ones inherit. Those of interactive transactions have a factory of their own. */
interface RootClient {
  _createPrismaPromise(...args: unknown[]): LazyQuery
}

interface Client {
  readonly _originalClient?: Partial<RootClient>
  readonly _clientVersion?: unknown
  readonly _engine?: Engine
  readonly _engineConfig?: { readonly adapter?: AdapterFactory }
  readonly _requestHandler?: { readonly dataloader?: { readonly options?: Loaders } }
  /** Of Prisma 8. */
  readonly contract?: unknown
}

const TESTED_MAJOR = 7

interface Internals {
  readonly loaders: Loaders
  readonly engine: Engine
  readonly factory: AdapterFactory
  readonly root: RootClient
}

interface Caller {
  readonly context: AsyncResource
  readonly tx: AmbientTransaction | undefined
}

const MIXED =
  'the queries of one $transaction([…]) belong to different transactions, because a Prisma extension runs some of them in outside() or ' +
  'in another transaction. Send those queries separately.'

/** A txid would not do: a service that joins a transaction of its own process has the same one. */
const numbers = new WeakMap<object, number>()
let lastNumber = 0

const TIMER_MS_MAX = 2 ** 31 - 1
const AWAITING = ['then', 'catch', 'finally'] as const

/** A client shares these objects with every client that `$extends` makes of it. @throws DriverMissingError */
export function internalsOf(given: unknown): Internals {
  const client = (given ?? {}) as Client
  const version = client._clientVersion
  if (typeof version !== 'string') {
    const isPrisma8 = client.contract !== undefined
    throw unsupported(
      isPrisma8 ? 'a client of Prisma 8. Give that one the option { pg: pgPool(flights) } instead' : 'something else',
    )
  }
  if (Number.parseInt(version, 10) !== TESTED_MAJOR) throw unsupported(`one of Prisma ${version}`)
  const loaders = client._requestHandler?.dataloader?.options
  const engine = client._engine
  const root = client._originalClient
  const functions = [
    root?._createPrismaPromise,
    loaders?.batchBy,
    loaders?.singleLoader,
    loaders?.batchLoader,
    ...ENGINE_METHODS.map((key) => engine?.[key]),
  ]
  if (loaders === undefined || engine === undefined || functions.some((each) => typeof each !== 'function'))
    throw unsupported(`one of Prisma ${version}, which batches queries in an unknown way. Use Prisma 7.10`)
  const factory = client._engineConfig?.adapter
  if (typeof factory?.connect !== 'function') throw unsupported('one without a driver adapter')
  return { loaders, engine, factory, root: root as RootClient }
}

function unsupported(got: string): DriverMissingError {
  return new DriverMissingError(`protectPrisma() needs a client of Prisma ${TESTED_MAJOR}, but got ${got}.`)
}

/**
 * Prisma queues `$transaction([…])`, `findUnique()` and all queries of interactive transactions, and sends the whole queue in the async
 * context of the tick's first caller. After this call:
 *
 * 1. Only requests of the same transaction and nested method, or of none, share a batch.
 * 2. A batch is sent in the context of its own first request.
 * 3. A `$transaction([…])` is never split.
 * 4. Each query of an interactive transaction is sent, or fails. Prisma stops at a batch's first error, and resolves the rest with undefined.
 */
export function separateBatches(loaders: Loaders): void {
  const { batchBy, singleLoader, batchLoader } = loaders
  const callers = new WeakMap<Request, Caller>()
  const asCallerOf = (request: Request, send: () => Promise<unknown>): Promise<unknown> =>
    callers.get(request)?.context.runInAsyncScope(send) ?? send()

  const sendAll = async (requests: readonly Request[]): Promise<unknown> => {
    const results = await batchLoader(requests)
    if (requests[0]!.transaction?.kind !== 'itx' || !Array.isArray(results)) return results
    const error: unknown = results.at(-1)
    // Outside of a branch, a deadlock in MySQL has ended the transaction, and further queries would commit by themselves.
    for (const skipped of requests.slice(results.length))
      results.push(ambientTransaction() === undefined ? error : await singleLoader(skipped).catch(toError))
    return results
  }

  loaders.batchBy = (request) => {
    const key = batchBy(request)
    if (!key) return key
    callers.set(request, { context: new AsyncResource('concordat.prisma'), tx: ambientTransaction() })
    return request.transaction?.kind === 'batch' ? key : key + contextSuffix()
  }
  loaders.singleLoader = (request) => asCallerOf(request, () => singleLoader(request))
  loaders.batchLoader = (requests) => {
    const transactions = new Set(requests.map((request) => callers.get(request)?.tx))
    if (transactions.size === 1) return asCallerOf(requests[0]!, () => sendAll(requests))
    const [error] = [...transactions].filter((tx) => tx !== undefined).map((tx) => refuse(MIXED, tx))
    return Promise.reject(error)
  }
}

function contextSuffix(): string {
  const found = ambience()
  if (found === undefined) return ''
  if (found === 'outside') return ' outside'
  return ` in ${numbers.getOrInsertComputed(found.scope ?? found, () => ++lastNumber)}`
}

/** P10: a retry may await a query that was made before `transaction()`. Prisma would repeat the result of the failed attempt. */
export function resendAfterFailure(root: RootClient): void {
  const create = root._createPrismaPromise
  root._createPrismaPromise = (...args) => {
    const madeIn = ambientTransaction()
    let query = create(...args)
    let sent: { readonly tx: AmbientTransaction | undefined } | undefined
    const current = (): LazyQuery => {
      const verdict = checkSentQuery(madeIn, sent?.tx)
      if (verdict === 'resend') [query, sent] = [create(...args), undefined]
      else if (verdict !== undefined) return Promise.reject(verdict)
      sent ??= { tx: ambientTransaction() }
      return query
    }
    const result = { ...query }
    for (const method of AWAITING) result[method] = (...handlers) => current()[method](...handlers)
    return result
  }
}

export function markProtected(engine: Engine): void {
  for (const key of ENGINE_METHODS) {
    const method = (engine[key] as Method).bind(engine)
    engine[key] = (...args: unknown[]) => inFrame(new ProtectedWork(), () => method(...args))
  }
}

export const isProtectedWork = (): boolean => framesOf(ProtectedWork).length > 0

/** In a transaction, Prisma's own one waits for the branch's session and for its turn there. The deadline limits that, as for any query. */
export function liftMaxWait(engine: Engine): void {
  const transaction = engine.transaction.bind(engine)
  engine.transaction = (action, headers, options) => {
    const waits = action === 'start' && ambientTransaction() !== undefined
    return transaction(action, headers, waits ? { ...options, maxWait: TIMER_MS_MAX } : options)
  }
}

/** Prisma copies the result of `start` into each request of that transaction's client, and passes it to `commit` and `rollback`. */
export function trackInnerTransactions(engine: Engine, loaders: Loaders): void {
  const open = new Map<string, Level[]>()
  const addLevel = (started: unknown): object => {
    const { id } = started as { readonly id: string }
    const levels = open.getOrInsert(id, [])
    levels.push(new Level(levels.length))
    return { ...(started as object), level: levels.at(-1) }
  }
  const transaction = engine.transaction.bind(engine)
  engine.transaction = (action, headers, options) => {
    const { id, level } = options as { readonly id: string; readonly level?: Level }
    if (level?.index === 0) open.delete(id)
    else if (level !== undefined && action === 'rollback')
      for (const undone of open.get(id)?.slice(level.index) ?? []) undone.hasFailed = true
    const result = transaction(action, headers, options)
    return action === 'start' && ambientTransaction() !== undefined ? result.then(addLevel) : result
  }

  const { batchBy, singleLoader, batchLoader } = loaders
  const innerOf = ({ transaction }: Request): Level | undefined =>
    transaction?.level?.index ? transaction.level : undefined
  loaders.batchBy = (request) => {
    const [key, inner] = [batchBy(request), innerOf(request)]
    return key && inner ? `${key} level ${inner.index}` : key
  }
  const inLevel = <T>(inner: Level | undefined, send: () => T): T => (inner ? inFrame(inner, send) : send())
  loaders.singleLoader = (request) => inLevel(innerOf(request), () => singleLoader(request))
  loaders.batchLoader = (requests) => inLevel(innerOf(requests[0]!), () => batchLoader(requests))
}

/** Whether the running request was made with the client of an inner transaction that has been rolled back. */
export const isOfFailedTransaction = (): boolean => framesOf(Level)[0]?.hasFailed === true
