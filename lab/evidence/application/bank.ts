import type { Txid } from 'concordat'
import { concordat, first, second } from './databases.ts'
import { planTransfer, statementsOf } from './transfers.ts'
import { note, sometimesThrow, work } from './worker.ts'

work({
  plan: planTransfer,
  perform: (transfer, client) =>
    concordat.transaction(async ({ txid }) => {
      note({ type: 'txid', client, txid })
      for (const sql of statementsOf(transfer, 0)) await first.query(sql)
      for (const sql of statementsOf(transfer, 1)) await second.query(sql)
      sometimesThrow()
    }),
  outcome: (txid, waitMs) => concordat.outcome(txid as Txid, { waitMs }),
})
