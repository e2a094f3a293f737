// Every private member of typeorm-transactional that Concordat uses. Tested with 0.6.
// The library keeps the options of a method in a closure, so dry runs learn them from the calls that it makes. No dry run calls the method.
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
/** The library's functions for a method without a current transaction. Only SUPPORTS and NEVER use the second. */
const [OPENER, NO_OPENER] = ['runWithNewTransaction', 'runWithNewHook']
const FRAMES_MAX = 200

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

/**
 * The isolation level of the transaction that the wrapper would open if there were none.
 * The propagation must not be NOT_SUPPORTED, which would call the method at once.
 *
 * Both REQUIRED and SUPPORTS first pass a function to `run`, which then opens a transaction or calls the method. Only the stack tells
 * them apart: the wrapper calls the deciding function at the same depth as the one that asks for the current transaction.
 */
export function levelOf(
  context: object,
  wrapper: Wrapper<unknown>,
  source: { readonly options: { readonly type: string; readonly isolationLevel?: string } },
): string | 'unknown' | undefined {
  let level: string | undefined
  let depth = 0
  const transaction = (first: unknown): Promise<never> => {
    level = typeof first === 'string' ? first : source.options.isolationLevel
    return NEVER
  }
  const get = (): void => {
    depth = getCallSites(FRAMES_MAX, { sourceMap: false }).length - 1
  }
  const run = (next: Wrapper<unknown>): unknown => {
    const sites = getCallSites(FRAMES_MAX, { sourceMap: false })
    const opens = sites.length < FRAMES_MAX ? isOpener(sites.at(-depth)?.functionName, wrapper) : undefined
    if (opens === undefined) level = 'unknown'
    return opens ? next() : NEVER
  }
  replacing(context, { get, set() {}, run }, () => replacing(source, { transaction }, () => dryRun(wrapper)))
  return level
}

/** A minifier renames the functions. The last call in the wrapper's source is that of SUPPORTS. @returns undefined for any other name */
function isOpener(name: string | undefined, wrapper: Wrapper<unknown>): boolean | undefined {
  if (name === OPENER || name === NO_OPENER) return name === OPENER
  const called = [...String(wrapper).matchAll(/(?<![\w$.])(?!function)([\w$]+)\(\)/g)].map(([, each]) => each)
  return called.includes(name) ? name !== called.at(-1) : undefined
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
