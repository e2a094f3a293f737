import { EventEmitter } from 'node:events'
import type { BorrowedConnection } from '../branch/borrowed-connection.ts'
import type { BranchWork } from '../branch/branch-work.ts'
import { LENDABLE, refuseCall, type StatementGate } from '../branch/statement-gate.ts'
import type { AmbientTransaction } from '../context/ambient-transaction.ts'
import { bindCallback } from '../context/callbacks.ts'
import { ambientTransaction } from '../context/context.ts'
import { facade, type Method, type Own } from './proxies.ts'

/** How many connection objects a session keeps. Further borrowers get one that is used once. */
const LOANS_MAX = 32

/** Creates the object that the application gets as a connection. */
type MakeView<Client, View> = (loan: Loan<Client, View>) => View

/**
 * The methods of a wrapped pool. In a transaction they do what `inside` says, and elsewhere they are the pool's own.
 *
 * @param check gets the first argument of each call
 */
export function ambientMethods(
  pool: object,
  inside: Record<string, (tx: AmbientTransaction, args: unknown[]) => unknown>,
  check?: (first: unknown) => void,
): Own {
  const methodOf =
    (name: string, work: Method): Method =>
    (...args) => {
      check?.(args[0])
      const tx = ambientTransaction()
      return tx === undefined ? (pool as Record<string, Method>)[name]!(...bindCallback(args)) : work(tx, args)
    }
  return Object.fromEntries(Object.entries(inside).map(([name, work]) => [name, methodOf(name, work)]))
}

/**
 * The application's view of a connection in a branch.
 *
 * @param owner what messages call the connection
 * @param refused the methods that would end the branch, release its session or bypass its queue, unless `own` replaces them
 */
export function branchFacade<T extends object>(
  connection: T,
  gate: () => Pick<StatementGate<unknown>, 'lendable'>,
  owner: string,
  refused: readonly string[],
  own: Own,
): T {
  const members: Record<PropertyKey, unknown> = Object.defineProperty(own, LENDABLE, { get: () => gate().lendable })
  for (const key of refused) members[key] ??= (...args: unknown[]) => refuseCall(gate(), owner, key, args)
  return facade(connection, members)
}

/**
 * One connection object of a wrapped pool, reused by successive borrowers. ORMs recognize a connection by its identity:
 * they set it up once, and keep their own properties and listeners on it.
 */
export class Loan<Client, View = unknown> {
  readonly view: View
  #lease: BorrowedConnection<Client>
  /** The last lease of each earlier borrower. */
  readonly #earlier = new WeakMap<AmbientTransaction, BorrowedConnection<Client>>()
  /** The branch in which it was set up, and its number of rollbacks before that. */
  #first: { readonly work: BranchWork; readonly rollbacks: number } | undefined
  #isDestroyed = false

  constructor(lease: BorrowedConnection<Client>, makeView: MakeView<Client, View>) {
    const { work } = lease.lendable.queue
    this.#lease = lease
    this.#first = { work, rollbacks: work.rollbacks }
    this.view = makeView(this)
  }

  /**
   * Code that outlives its transaction gets its own released lease, so it can't reach the present borrower's branch.
   */
  get lease(): BorrowedConnection<Client> {
    const tx = ambientTransaction()
    if (tx === undefined || tx === this.#lease.tx || tx.transaction !== undefined) return this.#lease
    return this.#earlier.get(tx) ?? this.#lease
  }

  /** P10: within one branch, the late statements of an earlier borrower would look like those of the next. */
  isFreeFor(next: BorrowedConnection<Client>): boolean {
    return this.#lease.isReleased && !(this.#lease.mayBeOutlived && this.#isInBranchOf(next))
  }

  /**
   * Whether it must not be lent again: a borrower has destroyed it or still holds it, or its set-up may have been
   * rolled back.
   */
  isSpent(next: BorrowedConnection<Client>): boolean {
    if (this.#isDestroyed || (!this.#lease.isReleased && !this.#isInBranchOf(next))) return true
    return this.#first !== undefined && this.#first.work.rollbacks !== this.#first.rollbacks
  }

  renew(lease: BorrowedConnection<Client>): View {
    if (!this.#isInBranchOf(lease)) {
      this.#earlier.set(this.#lease.tx, this.#lease)
      this.#first = undefined
    }
    this.#lease = lease
    return this.view
  }

  /**
   * @param destroy an ORM closes a connection after an error. The session stays, because the branch has recorded the
   * error
   */
  release(destroy = false): void {
    const { lease } = this
    this.#isDestroyed ||= destroy && lease === this.#lease
    if (!lease.isReleased) adjustListenerLimit(lease.lendable.client, -1)
    lease.release(destroy)
  }

  #isInBranchOf(lease: BorrowedConnection<Client>): boolean {
    return lease.lendable.queue === this.#lease.lendable.queue
  }
}

/**
 * @returns a function that returns the connection object for a lease. A session has one object per concurrent borrower.
 */
export function lending<Client extends object, View>(
  makeView: MakeView<Client, View>,
): (lease: BorrowedConnection<Client>) => View {
  const loansOf = new WeakMap<Client, Loan<Client, View>[]>()
  return (lease) => {
    const { client } = lease.lendable
    adjustListenerLimit(client, 1)
    const loans = loansOf.get(client)?.filter((loan) => !loan.isSpent(lease)) ?? []
    loansOf.set(client, loans)
    const free = loans.find((loan) => loan.isFreeFor(lease))
    if (free !== undefined) return free.renew(lease)
    lease.maySetUp = true
    const loan = new Loan(lease, makeView)
    if (loans.length < LOANS_MAX) loans.push(loan)
    return loan.view
  }
}

/** Each borrower may listen for errors until its release, and all share the session's emitter. Node.js still reports a real leak. */
function adjustListenerLimit(client: unknown, change: 1 | -1): void {
  // 0 means unlimited.
  if (client instanceof EventEmitter && client.getMaxListeners() > 0)
    client.setMaxListeners(Math.max(1, client.getMaxListeners() + change))
}
