import type { Stack } from '../matrix.ts'
import type { Client, Untyped } from './client.ts'

/** What an ORM needs to become a participant through its own import path. */
export interface Joining {
  readonly stack: Stack
  readonly name: string
  readonly url: string
  readonly size: number
  /** Creates the application's own pool. */
  createPool(): Untyped
  /** Imports an entry point of the build under test. */
  load(name: string): Promise<Untyped>
}

export interface Joined {
  readonly resource: Untyped
  readonly orm: Client
  /** Undefined if the ORM has a pool of its own. */
  readonly original?: Untyped
  close(): Promise<unknown>
}

/** A subscriber that fails the program if it learns of an outcome before there is one. */
export function impatientSubscriber(currentTransaction: () => unknown): object {
  const check = ({ queryRunner, transaction }: Untyped): void => {
    // TypeORM and MikroORM also report the savepoints within their own transactions.
    if (queryRunner?.isTransactionActive || transaction?.savepointName !== undefined) return
    if (currentTransaction() !== undefined) throw new RangeError('a subscriber ran before the end of the transaction')
  }
  return { afterTransactionCommit: check, afterTransactionRollback: check }
}
