import type { Transaction } from '../../../src/client/index.ts'
import type { Resource } from '../../../src/databases/sql/index.ts'
import type { SimSession } from '../databases/index.ts'
import type { OperationAttempt } from '../oracle/index.ts'
import type { FailingStatements, Leg, PlaceClient } from './place.ts'
import { TransferRefusedError } from './transfer.ts'

/** An application's access to a simulated database. */
export class DatabaseClient implements PlaceClient, FailingStatements {
  readonly failing = this
  readonly #resource: Resource<SimSession>

  constructor(resource: Resource<SimSession>) {
    this.#resource = resource
  }

  async work(tx: Transaction, operation: string, leg: Leg, attempt: OperationAttempt): Promise<number> {
    const { account, amount, isLocked } = leg
    const session = await tx.enlist(this.#resource)
    const isPlain = amount === 0 && isLocked !== true
    const row = isPlain ? await session.read('accounts', account) : await session.lock('accounts', account)
    const balance = Number(row!.balance)
    if (amount === 0) return balance
    if (balance + amount < 0) throw new TransferRefusedError(`account ${account} is short`)
    attempt.effects.push({ database: this.#resource.name, account, amount })
    await session.add('accounts', account, 'balance', amount)
    await session.insert('entries', { operation, txid: tx.txid, account, amount })
    return balance
  }

  async swallow(tx: Transaction, { account }: Leg, attempt: OperationAttempt): Promise<void> {
    const session = await tx.enlist(this.#resource)
    attempt.effects.push({ database: this.#resource.name, account, amount: 1 })
    await session.fail().catch(() => {})
  }

  /**
   * Only for databases in which an error fails the whole transaction. In the others such an error has no effect that
   * could be noticed.
   */
  async unheard(tx: Transaction, { account }: Leg, attempt: OperationAttempt): Promise<void> {
    const session = await tx.enlist(this.#resource)
    if (this.#resource.kind !== 'postgres') return
    session.failUnheard()
    attempt.effects.push({ database: this.#resource.name, account, amount: 1 })
  }

  async unawaited(tx: Transaction, { account }: Leg): Promise<void> {
    const session = await tx.enlist(this.#resource)
    session.read('accounts', account).catch(() => {})
  }

  async close(): Promise<void> {}
}
