import { Inject } from '@nestjs/common'
import { InvalidOptionsError, option } from '../../base/index.ts'
import { Concordat, runEager, type TransactionOptions } from '../../client/index.ts'
import { type Method, refuse } from '../../databases/sql/index.ts'
import { checkPropagation, type Propagation, propagate } from './propagation.ts'

// biome-ignore lint/suspicious/noExplicitAny: the parameters are those of the application's method
type OfCall<T> = (...args: any[]) => T

export interface GlobalTransactionOptions extends Omit<TransactionOptions, 'key' | 'scope' | 'fingerprint'> {
  /**
   * Returns a call's idempotency key from the method's arguments. A call with a key needs a transaction of its own: within another one
   * it throws NestedTransactionError, unless `propagation` is `requiresNew`.
   */
  readonly key?: OfCall<TransactionOptions['key']>
  /**
   * Returns who calls, such as the user's id. The names of the class and the method are added to it. A key needs it, unless the key
   * itself names the caller and the method has a `fingerprint`.
   */
  readonly scope?: OfCall<string | number>
  /** Returns a call's fingerprint from the method's arguments. */
  readonly fingerprint?: OfCall<TransactionOptions['fingerprint']>
  /** How the method relates to its caller's transaction. Default `required`: it joins that one, or else begins its own. */
  readonly propagation?: Propagation
}

const ofCall = option.optional(
  option.rule(
    "a function of the method's arguments, because all calls would share a fixed value",
    (value) => typeof value === 'function',
  ),
)

const checkCaller = option.rule<string | number>(
  'a function that returns a string or a number, such as the id of the user',
  (value) => Number.isFinite(value) || (typeof value === 'string' && value !== ''),
)

const BEGINNING: readonly Propagation[] = ['required', 'requiresNew', 'nested']

const CONCORDAT = Symbol('concordat')

const NOT_INJECTED =
  'because NestJS has not injected Concordat into its object. Make the class a provider, and do not call the method in the constructor'

/**
 * Runs a method of an injectable class in a transaction. Calls of databases in it, and in everything that it awaits,
 * belong to that transaction. When the method throws, everything is rolled back.
 *
 * @example
 * import { Injectable } from '@nestjs/common'
 * import { GlobalTransaction } from 'concordat/nestjs'
 *
 * \@Injectable()
 * export class Trips {
 *   \@GlobalTransaction({ timeoutMs: 5_000 })
 *   async book(guest: string): Promise<void> {
 *     await flights.query('insert into seats values ($1, $2)', [7, guest])
 *     await hotels.query('insert into nights values (?, ?)', [101, guest])
 *   }
 * }
 */
export function GlobalTransaction({
  propagation = 'required',
  key,
  scope,
  fingerprint,
  ...fixed
}: GlobalTransactionOptions = {}): MethodDecorator {
  ofCall(key, 'key')
  ofCall(scope, 'scope')
  ofCall(fingerprint, 'fingerprint')
  if (key !== undefined && (scope ?? fingerprint) === undefined)
    throw new InvalidOptionsError(
      'scope',
      "a function that returns who calls, so that a key can't return another caller's result",
      scope,
    )
  checkPropagation(propagation, 'propagation')
  if (key !== undefined && !BEGINNING.includes(propagation))
    throw new InvalidOptionsError(
      'propagation',
      'one that begins a transaction, because the method has a key',
      propagation,
    )
  return (target, property, descriptor: PropertyDescriptor) => {
    const name = `${target.constructor.name}.${String(property)}()`
    Inject(Concordat)(target, CONCORDAT)
    const method = descriptor.value as Method
    const inTransaction = async function (this: { [CONCORDAT]?: Concordat }, ...args: unknown[]): Promise<unknown> {
      const work = (): unknown => method.apply(this, args)
      const given = key?.apply(this, args) ?? undefined
      const caller = given === undefined || scope === undefined ? '' : checkCaller(scope.apply(this, args), 'scope')
      // The class of the object, because several may inherit the method.
      const own = `${this.constructor.name}.${String(property)}:${caller}`
      const options =
        given === undefined ? fixed : { ...fixed, key: given, scope: own, fingerprint: fingerprint?.apply(this, args) }
      const begin = (): Promise<unknown> =>
        this[CONCORDAT]?.transaction(options, () => runEager(name, work)) ??
        Promise.reject(refuse(`${name} cannot begin a transaction, ${NOT_INJECTED}`))
      return propagate(propagation, { name, work, begin, hasKey: given !== undefined })
    }
    keepMetadata(method, inTransaction)
    // Guards, interceptors and Swagger read the name of a handler.
    descriptor.value = Object.defineProperty(inTransaction, 'name', { value: method.name })
  }
}

/** Other decorators store metadata on the function itself, for example the route of a controller's method. */
function keepMetadata(from: object, to: object): void {
  const { getMetadataKeys, getMetadata, defineMetadata } = Reflect as unknown as {
    getMetadataKeys(target: object): readonly unknown[]
    getMetadata(key: unknown, target: object): unknown
    defineMetadata(key: unknown, value: unknown, target: object): void
  }
  for (const key of getMetadataKeys(from)) defineMetadata(key, getMetadata(key, from), to)
}
