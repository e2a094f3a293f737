import { type Clock, sleep } from '../../../src/base/index.ts'
import type { Transaction } from '../../../src/client/index.ts'
import type { OperationAttempt } from '../oracle/index.ts'
import type { BankOperation, Misbehaviour } from './operation.ts'
import type { Leg, Place, PlaceClient } from './place.ts'

/** The application refuses the transfer: an account has too little money, or the application was told to fail. */
export class TransferRefusedError extends Error {
  override readonly name = 'Refused'
}

/** The parameters of a callback. */
export interface TransferContext {
  readonly clock: Clock
  readonly clientOf: (place: Place) => PlaceClient
  readonly attempt: OperationAttempt
  readonly misbehaviour: Misbehaviour
  /** How long `dawdle` takes, in ms. */
  readonly dawdleMs: number
}

/**
 * The callback of one transaction, as a user of Concordat would write it. Resolves to the sum of all balances that it
 * read.
 */
export async function carryOut(
  tx: Transaction,
  { id, legs, parallel }: BankOperation,
  context: TransferContext,
): Promise<number> {
  const work = (leg: Leg): Promise<number> => context.clientOf(leg.place).work(tx, id, leg, context.attempt)
  let sum = 0
  if (parallel) await Promise.all(legs.map(work))
  else for (const leg of legs) sum += await work(leg)
  await misbehave(tx, legs[0]!, context)
  return sum
}

async function misbehave(tx: Transaction, leg: Leg, context: TransferContext): Promise<void> {
  const { failing } = context.clientOf(leg.place)
  switch (context.misbehaviour) {
    case 'none':
      return
    case 'fail':
      throw new TransferRefusedError('it changed its mind')
    case 'abort':
      return tx.abort()
    case 'dawdle':
      return sleep(context.clock, context.dawdleMs)
    case 'swallow':
      return failing?.swallow(tx, leg, context.attempt)
    case 'unheard':
      return failing?.unheard(tx, leg, context.attempt)
    case 'unawaited':
      return failing?.unawaited(tx, leg)
  }
}
