import type { Resource } from '../resource.ts'
import type { StatementQueue } from '../statement-queue.ts'
import { BorrowedConnection, type BorrowedConnectionParts } from './borrowed-connection.ts'
import type { AmbientTransaction } from './transaction.ts'

/** How to lend a driver's session. */
export interface LendingParts<Client> extends Pick<BorrowedConnectionParts, 'commandsOf' | 'nothing'> {
  readonly resource: Resource<unknown>
  /** Sends a text in the driver's client. */
  readonly send: (client: Client, sql: string) => Promise<unknown>
}

/** A branch's session, and the permission to send in it. */
export interface Lent<Client> {
  /** The client as the application sees it in the branch. */
  readonly session: object
  /** The driver's own client. What is sent through it must pass the lease. */
  readonly client: Client
  readonly lease: BorrowedConnection
}

/** What is behind a branch's session, so that a pool can lend it. */
export interface Lendable<Client = unknown> {
  /** The driver's own client. */
  readonly client: Client
  readonly queue: StatementQueue
}

/** The key under which a branch's session has its `Lendable`. In a WeakMap each branch would survive the young generation. */
export const LENDABLE = Symbol('lendable')

/** Lends a resource's branch sessions to callers of its ambient pool inside a transaction. */
export class Lending<Client> {
  readonly #parts: LendingParts<Client>

  constructor(parts: LendingParts<Client>) {
    this.#parts = parts
  }

  /** Lends the connection for as long as its caller wants. @throws TransactionEndedError, and what opening a branch throws */
  async lend(tx: AmbientTransaction): Promise<Lent<Client>> {
    // Counts as running from now on, because a call that is not awaited may still be waiting for its session when the
    // callback ends.
    const done = tx.started(this.#parts.resource.name)
    try {
      return await this.open(tx)
    } finally {
      done()
    }
  }

  /** Runs one statement in the branch. */
  async run(tx: AmbientTransaction, text: string | undefined, send: (client: Client) => unknown): Promise<unknown> {
    const done = tx.started(this.#parts.resource.name)
    try {
      const { client, lease } = this.#lease(tx, await tx.enlist(this.#parts.resource))
      return await lease.runCounted(text, () => send(client))
    } finally {
      done()
    }
  }

  /** Like `lend`, for a call that the transaction counts already. */
  async open(tx: AmbientTransaction): Promise<Lent<Client>> {
    return this.#lease(tx, await tx.enlist(this.#parts.resource))
  }

  #lease(tx: AmbientTransaction, enlisted: unknown): Lent<Client> {
    const { resource, send, commandsOf, nothing } = this.#parts
    const session = enlisted as { readonly [LENDABLE]: Lendable<Client> }
    const { client, queue } = session[LENDABLE]
    const lease = new BorrowedConnection({
      tx,
      resource: resource.name,
      queue,
      send: (sql) => send(client, sql),
      commandsOf,
      nothing,
    })
    return { session, client, lease }
  }
}
