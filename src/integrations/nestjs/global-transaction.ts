import { Inject } from '@nestjs/common'
import { InvalidOptionsError, option } from '../../base/index.ts'
import { Concordat, runEager, type TransactionOptions } from '../../client/index.ts'
import { type Method, refuse } from '../../databases/sql/index.ts'
import { checkPropagation, type Propagation, propagate } from './propagation.ts'

// biome-ignore lint/suspicious/noExplicitAny: the parameters are those of the application's method
type OfCall<T> = (...args: any[]) => T

export interface GlobalTransactionOptions extends Omit<TransactionOptions, 'key' | 'fingerprint'> {
  /**
   * Returns a call's idempotency key from the method's arguments. A call with a key needs a transaction of its own: within another one
   * it throws NestedTransactionError, unless `propagation` is `requiresNew`.
   */
  readonly key?: OfCall<TransactionOptions['key']>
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
  fingerprint,
  ...fixed
}: GlobalTransactionOptions = {}): MethodDecorator {
  ofCall(key, 'key')
  ofCall(fingerprint, 'fingerprint')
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
      const options: TransactionOptions =
        key === undefined
          ? fixed
          : { ...fixed, key: key.apply(this, args), fingerprint: fingerprint?.apply(this, args) }
      const begin = (): Promise<unknown> =>
        this[CONCORDAT]?.transaction(options, () => runEager(name, work)) ??
        Promise.reject(refuse(`${name} cannot begin a transaction, ${NOT_INJECTED}`))
      return propagate(propagation, { name, work, begin, hasKey: (options.key ?? undefined) !== undefined })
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
