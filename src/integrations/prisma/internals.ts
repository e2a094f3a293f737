// Every private member of Prisma that Concordat uses. Prisma has no public way to separate its batches.
import { DriverMissingError, type Method } from '../../databases/sql/index.ts'

/** One call of the application, as it waits for its batch. */
export interface Request {
  readonly transaction?: { readonly kind: 'batch' | 'itx' }
}

/** The functions through which Prisma's data loader groups and sends requests. */
export interface Loaders {
  /** Called in the caller's context. Requests with the same key form a batch, and one without a key is sent at once. */
  batchBy(request: Request): string | undefined
  singleLoader(request: Request): Promise<unknown>
  batchLoader(requests: readonly Request[]): Promise<unknown>
}

/** Each of these methods connects the client first. */
export interface Engine extends Record<'start' | 'request' | 'requestBatch', Method> {
  transaction(action: 'start' | 'commit' | 'rollback', headers: unknown, options: object): Promise<unknown>
}

export const ENGINE_METHODS = ['start', 'request', 'requestBatch', 'transaction'] as const

/** What the application passes as `adapter`. */
export interface AdapterFactory {
  readonly adapterName: string
  /** Of `PrismaPg`. It is null if the adapter creates its own pool. */
  readonly externalPool?: object | null
  connect(): Promise<Adapter>
}

/** A connected adapter. Its methods are public. */
export interface Adapter {
  /** The pool. */
  client: object
  dispose(): Promise<void>
  startTransaction(level?: string): Promise<AdapterTransaction>
}

export interface AdapterTransaction {
  queryRaw(query: { readonly sql: string }): Promise<unknown>
  executeRaw(query: { readonly sql: string }): Promise<unknown>
  rollback(): Promise<void>
}

/** What a query method returns. It sends its query when it is first awaited, and then keeps the result. */
export type LazyQuery = Record<'then' | 'catch' | 'finally', Method>

/** The client from which the extended ones inherit. Those of interactive transactions have a factory of their own. */
export interface RootClient {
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
