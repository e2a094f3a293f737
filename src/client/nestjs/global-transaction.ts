import { Inject } from '@nestjs/common'
import { outside } from '../../databases/sql/index.ts'
import { Concordat, currentTransaction, type TransactionOptions } from '../index.ts'

export interface GlobalTransactionOptions extends TransactionOptions {
  /**
   * What happens when the caller runs in a transaction already. `required`: the method's work belongs to it.
   * `requiresNew`: the method has one of its own, which stays committed when the caller's is rolled back. Default
   * `required`.
   */
  readonly propagation?: 'required' | 'requiresNew'
}

type Method = (this: unknown, ...args: unknown[]) => unknown

const CONCORDAT = Symbol('concordat')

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
  ...options
}: GlobalTransactionOptions = {}): MethodDecorator {
  return (target, _name, descriptor: PropertyDescriptor) => {
    Inject(Concordat)(target, CONCORDAT)
    const method = descriptor.value as Method
    const inTransaction = async function (this: { [CONCORDAT]: Concordat }, ...args: unknown[]): Promise<unknown> {
      const work = (): unknown => method.apply(this, args)
      if (propagation === 'requiresNew') return outside(() => this[CONCORDAT].transaction(options, work))
      return currentTransaction() === undefined ? this[CONCORDAT].transaction(options, work) : work()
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
