// Every private member of typeorm-transactional that Concordat uses. Tested with 0.6.
// The library keeps the options of a method in a closure, so dry runs learn them from the calls that it makes.
import { getCallSites } from 'node:util'
import { DriverMissingError, versionOf } from '../../databases/sql/index.ts'

/** What the library passes to `context.run`. Up to the call of the method or of `dataSource.transaction`, it is synchronous. */
export type Wrapper<T> = () => Promise<T>

/** The property in which `addTransactionalDataSource` stores a name. With `/` and that name, the key of the open transaction. */
const NAME = '@transactional/data-source'
/** The key of the emitter of hooks. */
export const HOOKS = '@transactional/hook'

const TESTED_VERSIONS = /^0\.[56]\./
const STOP = new Error('end of a dry run')
const NEVER = new Promise<never>(() => {})
/** The function of the library that opens a transaction. */
const OPENER = 'runWithNewTransaction'

/** Nothing leads from the context to the keys above, so they rely on the version. */
export function assertSupported(context: object): void {
  if (!['get', 'set', 'run'].every((method) => typeof Object(context)[method] === 'function'))
    throw new DriverMissingError(
      'joinTransactional() needs the result of initializeTransactionalContext() of typeorm-transactional 0.5 or 0.6.',
    )
  const version = versionOf('typeorm-transactional', context, context.constructor.name)
  if (version !== undefined && !TESTED_VERSIONS.test(version))
    throw new DriverMissingError(
      `joinTransactional() supports typeorm-transactional 0.5 and 0.6, but got version ${version}.`,
    )
}

/** Undefined if the DataSource is not used with the library. */
export const nameOf = (source: object): string | undefined => Reflect.get(source, NAME)
/** The name of the DataSource in a result of `keyOf`. */
export const nameIn = (key: string): string => key.slice(NAME.length + 1)

/** The key with which a wrapper asks for the current transaction. Undefined if its first step is to set a value instead. */
export function keyOf(context: object, wrapper: Wrapper<unknown>): string | undefined {
  let asked: string | undefined
  const set = (): never => {
    throw STOP
  }
  const get = (key: string): never => {
    asked = key
    throw STOP
  }
  replacing(context, { get, set }, () => dryRun(wrapper))
  return asked
}

/** False if the library is minified. */
export function showsLevel(wrapper: Wrapper<unknown>): boolean {
  return String(wrapper).includes(OPENER)
}

/**
 * The isolation level of the transaction that the wrapper would open if there were none.
 * The propagation must not be NOT_SUPPORTED, which would call the method at once.
 */
export function levelOf(
  context: object,
  wrapper: Wrapper<unknown>,
  source: { readonly options: { readonly type: string; readonly isolationLevel?: string } },
): string | undefined {
  let level: string | undefined
  const transaction = (first: unknown): Promise<never> => {
    level = typeof first === 'string' ? first : source.options.isolationLevel
    return NEVER
  }
  // SUPPORTS and NEVER get here too, and their next step would call the method.
  const run = (next: Wrapper<unknown>): unknown => (isCalledBy(OPENER) ? next() : NEVER)
  const empty = { get() {}, set() {}, run }
  replacing(context, empty, () => replacing(source, { transaction }, () => dryRun(wrapper)))
  return level
}

/**
 * Searches the frames that the dry run has added. Nothing else tells REQUIRED from SUPPORTS: both make the same calls, until one opens
 * a transaction and the other calls the method.
 */
function isCalledBy(name: string): boolean {
  const callers = getCallSites(30, { sourceMap: false }).map((site) => site.functionName)
  return callers.slice(0, Math.max(0, callers.indexOf(dryRun.name))).includes(name)
}

function dryRun(wrapper: Wrapper<unknown>): void {
  try {
    wrapper().catch(() => {})
  } catch {
    // STOP, from a function that is not async.
  }
}

function replacing(target: object, members: object, work: () => unknown): void {
  const before = Object.keys(members).map((key) => [key, Object.getOwnPropertyDescriptor(target, key)] as const)
  Object.defineProperties(target, Object.getOwnPropertyDescriptors(members))
  try {
    work()
  } finally {
    for (const [key, descriptor] of before) {
      if (descriptor === undefined) Reflect.deleteProperty(target, key)
      else Object.defineProperty(target, key, descriptor)
    }
  }
}
