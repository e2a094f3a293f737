import { type BranchId, slotOf, type Txid } from '../../base/index.ts'
import type { Settlement } from '../../protocol/index.ts'
import type { LedgerCommand } from '../ledger/index.ts'
import { unpackSettlements } from './executions.ts'

/** The records of operators. They change no decision. */
export type OperatorRecord = Extract<LedgerCommand, { kind: 'settle' | 'settled' | 'acknowledged' | 'guard' }>

interface Waiter {
  readonly key: string
  readonly done: (recorded: boolean) => void
}

/** The callers that wait until an operator's record is applied. */
export class OperatorRecords {
  #waiters: readonly Waiter[] = []

  /** Calls `done` with true once `record` is applied, or with false when it is unknown whether it will be. */
  await(record: OperatorRecord, done: (recorded: boolean) => void): void {
    this.#waiters = [...this.#waiters, { key: keyOf(record), done }]
  }

  /** A record was applied. */
  applied(command: LedgerCommand): void {
    // Nearly always true. This runs for every decision, so it must be cheap.
    if (this.#waiters.length === 0 || !isOperatorRecord(command)) return
    const key = keyOf(command)
    this.#notify(true, (waiter) => waiter.key === key)
  }

  /** The leadership has ended. Proposed records may still be applied. */
  lost(): void {
    this.#notify(false, () => true)
  }

  #notify(recorded: boolean, which: (waiter: Waiter) => boolean): void {
    const matching = this.#waiters.filter(which)
    this.#waiters = this.#waiters.filter((waiter) => !matching.includes(waiter))
    for (const { done } of matching) done(recorded)
  }
}

/** A cache of the overrides that have no result yet. There are nearly always none, but every ACK must check. */
export class OpenOverrides {
  #settlements: readonly Settlement[] = []
  #pending: readonly Settlement[] = []

  /** Returns those of `branches` that have a pending override. @param settlements a new array after each change */
  of(settlements: readonly Settlement[], txid: Txid, branches: readonly BranchId[]): readonly BranchId[] {
    if (settlements !== this.#settlements)
      this.#pending = unpackSettlements(settlements.filter(({ standing }) => standing === 'ordered'))
    this.#settlements = settlements
    if (this.#pending.length === 0) return NONE
    return branches.filter((branch) => this.#pending.some((each) => each.txid === txid && each.branch === branch))
  }
}

const NONE: readonly BranchId[] = []

function isOperatorRecord(command: LedgerCommand): command is OperatorRecord {
  return ['settle', 'settled', 'acknowledged', 'guard'].includes(command.kind)
}

/**
 * Two overrides for one branch in the same millisecond have the same key. Both callers are then notified when the first
 * is applied.
 */
function keyOf(record: OperatorRecord): string {
  if (record.kind === 'guard') return `guard/${record.beforeMs}`
  const { kind, txid } = record
  return [kind, txid, 'branch' in record ? slotOf(record.branch) : '', 'atMs' in record ? record.atMs : ''].join('/')
}
