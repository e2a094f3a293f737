import { expect, test } from 'vitest'
import {
  BOTH,
  branchOf,
  commit,
  completed,
  ledgerAfter,
  txidOf,
  watermark,
} from '../../../lab/support/ledger/fixtures.ts'
import { drain, restored } from '../../../lab/support/ledger/snapshots.ts'
import { withWitnessMark } from '../../protocol/transaction.ts'
import type { Ledger } from './ledger.ts'
import { BUCKET_SPAN_MS } from './outcome-table.ts'
import { type WitnessedBranch, witnessList } from './witnessed.ts'

const evidence = withWitnessMark('7')
const WITH_ROWS = [
  branchOf(0, 'flights', { evidence }),
  branchOf(1, 'hotels', { evidence: withWitnessMark('witness:my trips.concordat_witness', 'my trips.') }),
  branchOf(2, 'flights', { vote: 'readOnly', evidence }),
]

function rowsIn(ledger: Ledger, database: string): readonly WitnessedBranch[] {
  return ledger.finishedPages.flatMap((page) => ledger.witnessed(database, page))
}

test('the ledger remembers which branches of finished commits left witness rows, also in a snapshot', () => {
  const [txid, open, plain] = [txidOf(1), txidOf(2), txidOf(3)]
  const ledger = ledgerAfter(
    commit(txid, WITH_ROWS),
    commit(open, WITH_ROWS),
    commit(plain, BOTH),
    completed(txid, plain),
  )
  const copy = restored([drain(ledger.freeze())])
  for (const each of [ledger, copy]) {
    expect(rowsIn(each, 'flights')).toEqual([{ txid, branch: 0, table: '' }])
    expect(rowsIn(each, 'hotels')).toEqual([{ txid, branch: 1, table: 'my trips.' }])
    expect(rowsIn(each, 'payments')).toEqual([])
    expect(each.knowledge(txid)).toEqual({ kind: 'committed' })
  }
  expect(copy.digest()).toBe(ledger.digest())
})

test('rows of transactions behind the watermark are not expected: they may have been removed', () => {
  const [old, young] = [txidOf(1), txidOf(2, BUCKET_SPAN_MS / 2)]
  const ledger = ledgerAfter(commit(old, WITH_ROWS), commit(young, WITH_ROWS), completed(old, young), watermark(1))
  expect(rowsIn(ledger, 'flights')).toEqual([{ txid: young, branch: 0, table: '' }])
})

test('a list that is too long for a name keeps the branches that it has room for', () => {
  const branches = [0, 1, 2].map((n) => branchOf(n, 'x'.repeat(60), { evidence }))
  expect(witnessList(branches)?.split('\n')).toHaveLength(2)
})
