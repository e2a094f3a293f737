import type { Lendable } from '../../databases/sql/index.ts'
import { type Branch, databasesIn } from './branch.ts'
import { DatabaseBranch } from './database-branch.ts'

/** Runs in the async context of the code that writes. `participant` is undefined for the call of a service. */
export type WriteListener = (watch: WriteWatch, participant: string | undefined) => void

interface WatchedTransaction {
  readonly branches: readonly Branch[]
  readonly calls: object | undefined
}

/** Reports each SQL statement of a transaction that may write, just before it is sent, and each enlistment of another participant. */
export class WriteWatch {
  /** One for each copy of this package. */
  readonly listeners = new Set<WriteListener>()
  readonly #tx: WatchedTransaction
  readonly #observed = new Set<Lendable>()

  constructor(tx: WatchedTransaction) {
    this.#tx = tx
    for (const branch of databasesIn(tx.branches)) this.noteUse(branch)
  }

  /** False if a participant's session can be used without a report. */
  get seesAllWrites(): boolean {
    const isObserved = (branch: Branch): boolean =>
      branch instanceof DatabaseBranch && (branch.isOpening || branch.lendable !== undefined)
    return this.#tx.calls === undefined && this.#tx.branches.every(isObserved)
  }

  /** @param branch undefined for the call of a service */
  noteUse(branch: Branch | undefined): void {
    const name = branch?.record.participant
    if (branch instanceof DatabaseBranch) branch.whenOpen((lendable) => this.#follow(name, lendable))
    else this.#report(name)
  }

  #follow(name: string | undefined, lendable: Lendable | undefined): void {
    if (lendable === undefined) return this.#report(name)
    if (this.#observed.has(lendable)) return
    this.#observed.add(lendable)
    lendable.queue.observe((facts, isInternal) => isInternal || facts?.isPlainRead || this.#report(name))
  }

  #report(participant: string | undefined): void {
    for (const listener of this.listeners) listener(this, participant)
  }
}
