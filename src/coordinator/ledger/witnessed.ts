import { type BranchId, type Txid, txidTimeMs } from '../../base/index.ts'
import type { BranchRecord } from '../../protocol/transaction.ts'
import {
  databaseOf,
  executionOf,
  withoutWitnessMark,
  withWitnessMark,
  witnessTableOf,
} from '../../protocol/transaction.ts'
import { COMMITTED, NAME_UNITS_MAX } from './outcome-word.ts'
import type { LedgerState } from './state.ts'

/** A committed branch that left a witness row in its database. */
export interface WitnessedBranch {
  readonly txid: Txid
  readonly branch: BranchId
  /** The table of the row; empty if the database has a single witness table. */
  readonly table: string
}

// The ledger forgets the branches of a finished transaction. For a branch that left a witness row, it keeps the number,
// the database and the table: after a failover that lost acknowledged commits, the missing rows identify the lost
// branches. Most transactions use the same few databases under the same numbers, so each such list is interned as a
// name in OutcomeWords and costs no bytes per transaction.

// For an execution it keeps the slot. Release 0.5.0 finds no database in an execution's name and writes `undefined`, and replicas must
// agree on the list. So the database is in the mark, before the table: `3 undefined @stock`. A leader of 0.5.0 ignores such a line.

/** The evidence of an execution, as the log stores it. A new leader passes what it has read there. */
export function withDatabaseInMark(evidence: string | undefined, database: string): string | undefined {
  const table = witnessTableOf(evidence)
  return table === undefined || table.split(' ')[0] === `@${database}`
    ? evidence
    : withWitnessMark(withoutWitnessMark(evidence)!, `@${database}${table && ` ${table}`}`)
}

/** The list to keep; undefined when no branch left a row. Branches that do not fit into NAME_UNITS_MAX are omitted. */
export function witnessList(branches: readonly BranchRecord[]): string | undefined {
  let list: string | undefined
  for (const record of branches) {
    const table = record.vote === 'readOnly' ? undefined : witnessTableOf(record.evidence)
    if (table === undefined) continue
    const database = executionOf(record) === undefined ? databaseOf(record) : undefined
    const line = `${record.branch} ${database}${table === '' ? '' : ` ${table}`}`
    const longer = list === undefined ? line : `${list}\n${line}`
    if (longer.length <= NAME_UNITS_MAX) list = longer
  }
  return list
}

/**
 * The finished commits in one page of the outcome table that must have a row in `database`. Those before the watermark
 * are skipped, because their rows may have been removed.
 */
export function witnessedIn(state: LedgerState, database: string, page: number): WitnessedBranch[] {
  const { words, finished, watermarkMs } = state
  const found: WitnessedBranch[] = []
  const rowsByList = new Map<string, readonly Omit<WitnessedBranch, 'txid'>[]>()
  finished.visitPage(page, ({ txid, word }) => {
    const list = words.unpack(word) === COMMITTED ? words.nameIn(word) : undefined
    if (list === undefined || txidTimeMs(txid) < watermarkMs) return true
    const rows = rowsByList.get(list) ?? rowsIn(list, database)
    rowsByList.set(list, rows)
    for (const row of rows) found.push({ txid, ...row })
    return true
  })
  return found
}

/** The same for one transaction. */
export function witnessedOf(state: LedgerState, database: string, txid: Txid): WitnessedBranch[] {
  const { words, finished, watermarkMs } = state
  const word = txidTimeMs(txid) < watermarkMs ? undefined : finished.get(txid)?.word
  const list = word !== undefined && words.unpack(word) === COMMITTED ? words.nameIn(word) : undefined
  return rowsIn(list ?? '', database).map((row) => ({ txid, ...row }))
}

function rowsIn(list: string, database: string): Omit<WitnessedBranch, 'txid'>[] {
  return list.split('\n').flatMap((line) => {
    const [branch, name, ...table] = line.replace(' undefined @', ' ').split(' ')
    return name === database ? [{ branch: Number(branch) as BranchId, table: table.join(' ') }] : []
  })
}
