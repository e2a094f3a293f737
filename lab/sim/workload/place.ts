import type { Transaction } from '../../../src/client/index.ts'
import type { Process } from '../kernel/process.ts'
import type { Channels } from '../kernel/types.ts'
import type { OperationAttempt } from '../oracle/index.ts'

/** A database, store or service that holds accounts. */
export interface Place {
  readonly name: string
  /** The number of accounts. They are numbered from 0. */
  readonly accounts: number
  /** Opens the place for an application in `process`. */
  open(process: Process): PlaceClient
}

/** An account that an operation changes, or (amount 0) reads. */
export interface Leg {
  readonly place: Place
  readonly account: number
  readonly amount: number
  /** A read that locks the account until the transaction's end. */
  readonly isLocked?: true
}

/** An application's access to a place. */
export interface PlaceClient {
  /**
   * Carries out one leg of an operation in the place's branch of `tx`. It first notes the intended effect in `attempt`.
   * Resolves to the balance that it read.
   */
  work(tx: Transaction, operation: string, leg: Leg, attempt: OperationAttempt): Promise<number>
  /** Only databases have statements that fail. */
  readonly failing: FailingStatements | undefined
  close(): Promise<void>
}

/** Statements that fail; see Misbehaviour. */
export interface FailingStatements {
  swallow(tx: Transaction, leg: Leg, attempt: OperationAttempt): Promise<void>
  unheard(tx: Transaction, leg: Leg, attempt: OperationAttempt): Promise<void>
  unawaited(tx: Transaction, leg: Leg): Promise<void>
}

/** Makes one call on its own connection. @throws Error when there is no answer */
export async function callService<Call, Answer>(channels: Channels, address: string, call: Call): Promise<Answer> {
  const channel = await channels.connect(address)
  return new Promise((resolve, reject) => {
    channel.onMessage = (value) => {
      channel.close()
      resolve(value as Answer)
    }
    channel.onClose = (error) => reject(error ?? new Error('the service closed the connection'))
    channel.send(call)
  })
}
