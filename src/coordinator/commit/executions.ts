// A branch that an execution of a joined call has prepared has two forms. The wire and the log have room only for its slot, so in
// the **packed** form its participant's name carries the number. Everywhere else it has its number, and belongs to the participant
// of its configured database. So votes, deliveries, the resolver and operators treat it like any other branch of that database.
import { type BranchId, isExecution, slotOf, type Txid, txidTimeMs } from '../../base/index.ts'
import type { BranchRecord, Settlement, TransactionView } from '../../protocol/index.ts'
import { databaseOf, databaseParticipantName, executionName, executionOf } from '../../protocol/index.ts'
import {
  BUCKET_SPAN_MS,
  type Ledger,
  type LedgerCommand,
  type LedgerEffect,
  withDatabaseInMark,
} from '../ledger/index.ts'
import type { RunningTransactions } from './running-transactions.ts'

/** About 15 MB. */
const REMEMBERED_MAX = 100_000

/** Leaves other branches as they are, so it may be applied twice. */
export function unpack(branches: readonly BranchRecord[]): readonly BranchRecord[] {
  if (!branches.some(executionOf)) return branches
  return branches.map((record) => {
    const branch = executionOf(record)
    return branch === undefined
      ? record
      : { ...record, branch, participant: databaseParticipantName(databaseOf(record)!) }
  })
}

export function unpackRequest<Request extends { readonly branches: readonly BranchRecord[] }>(
  request: Request,
): Request {
  const branches = unpack(request.branches)
  return branches === request.branches ? request : { ...request, branches }
}

export function pack(branches: readonly BranchRecord[]): readonly BranchRecord[] {
  if (!branches.some(isUnpacked)) return branches
  return branches.map((record) => {
    if (!isUnpacked(record)) return record
    const { branch, evidence } = record
    const database = databaseOf(record)!
    const participant = executionName(branch, database)
    return { ...record, branch: slotOf(branch), participant, evidence: withDatabaseInMark(evidence, database) }
  })
}

function isUnpacked(record: BranchRecord): boolean {
  return isExecution(record.branch) && record.participant === databaseParticipantName(databaseOf(record) ?? '')
}

export function packCommand(command: LedgerCommand): LedgerCommand {
  if ('branch' in command) return { ...command, branch: slotOf(command.branch) }
  return 'branches' in command && command.branches?.some(isUnpacked)
    ? { ...command, branches: pack(command.branches) }
    : command
}

export function unpackView(view: TransactionView): TransactionView {
  const branches = unpack(view.branches)
  const numberIn = (slot: BranchId): BranchId => branches.find(({ branch }) => slotOf(branch) === slot)?.branch ?? slot
  return { ...view, branches, heuristics: view.heuristics.map((each) => ({ ...each, branch: numberIn(each.branch) })) }
}

/** The evidence of an override begins with the number (admin/settle/settle-evidence.ts). An acknowledgement has none. */
export function unpackSettlements(all: readonly Settlement[]): readonly Settlement[] {
  const numbers = new Map<string, BranchId>()
  return all.map((each) => {
    const key = `${each.txid}/${each.branch}`
    const number = /^\{"execution":(\d+)/.exec(each.evidence)?.[1] ?? each.branch
    if (each.action !== 'acknowledge') numbers.set(key, Number(number) as BranchId)
    return { ...each, branch: numbers.get(key) ?? each.branch }
  })
}

/**
 * What a coordinator knows of executions. The ledger forgets the branches of a finished transaction, and then a stray looks like a
 * committed execution that a failover has brought back as prepared. So every coordinator notes the numbers as it applies the log.
 */
export class Executions {
  readonly #ledger: Ledger
  readonly #running: RunningTransactions
  readonly #committed = new Map<Txid, readonly BranchId[]>()
  /** Commits of txids that were made up to this time may be missing. */
  #incompleteUntilMs = Number.NEGATIVE_INFINITY

  constructor(ledger: Ledger, running: RunningTransactions) {
    this.#ledger = ledger
    this.#running = running
  }

  note(effects: Iterable<LedgerEffect>): void {
    for (const effect of effects) {
      if (effect.kind === 'decided' && effect.outcome.kind === 'committed' && effect.branches.some(executionOf))
        this.#committed.set(effect.txid, numbersIn(effect.branches))
    }
    if (this.#committed.size <= REMEMBERED_MAX) return
    for (const txid of this.#committed.keys().take(REMEMBERED_MAX / 100)) {
      this.#committed.delete(txid)
      this.#incompleteUntilMs = Math.max(this.#incompleteUntilMs, txidTimeMs(txid))
    }
  }

  /** A snapshot has replaced the ledger. It has the numbers of open transactions only. */
  restored(): void {
    this.#incompleteUntilMs = Math.max(this.#incompleteUntilMs, (this.#ledger.newestMs ?? 0) + BUCKET_SPAN_MS)
    this.note(this.#ledger.pending())
  }

  /** The executions that a commit lists. Undefined if they are no longer known; those of an open commit always are. */
  of(txid: Txid): readonly BranchId[] | undefined {
    const { branches = [] } = this.#ledger.transaction(txid) ?? {}
    if (branches.length > 0) return numbersIn(branches)
    return this.#committed.get(txid) ?? (txidTimeMs(txid) > this.#incompleteUntilMs ? [] : undefined)
  }

  /** Whether this is an execution of a committed transaction, and the commit is not known to list it. It must be rolled back. */
  isStray(txid: Txid, branch: BranchId): boolean {
    return isExecution(branch) && this.#ledger.answer(txid).kind === 'committed' && !this.of(txid)?.includes(branch)
  }

  /** Defined if a finished commit lists an execution in the slot of `branch`, and it is no longer known which: the table of its witness row. */
  forgottenIn(database: string, txid: Txid, branch: BranchId): string | undefined {
    if (this.of(txid) !== undefined) return undefined
    return this.#ledger.witnessedOf(database, txid).find((each) => each.branch === slotOf(branch))?.table
  }

  /** Whether this is an execution whose caller still runs its callback. It is prepared for all that time, and is not overdue. */
  awaitsCaller(txid: Txid, branch: BranchId): boolean {
    return isExecution(branch) && this.#running.has(txid) && this.#ledger.answer(txid).kind === 'unknown'
  }
}

function numbersIn(branches: readonly BranchRecord[]): readonly BranchId[] {
  return branches.flatMap((record) => executionOf(record) ?? [])
}
