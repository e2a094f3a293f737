import { ACCOUNTS, type Transfer } from '../workloads/bank-model.ts'
import { order, prng } from './worker.ts'

let transfers = 0

export function planTransfer(): Transfer {
  return {
    id: `${order.number}-${++transfers}`,
    accounts: [prng.below(ACCOUNTS), prng.below(ACCOUNTS)],
    amount: prng.between(1, 1_000) * prng.pick([1, -1]),
  }
}

/** The share of PostgreSQL (0) or MariaDB (1). */
export function statementsOf({ id, accounts, amount }: Transfer, database: 0 | 1): readonly string[] {
  const [account, change] = [accounts[database], database === 0 ? -amount : amount]
  return [
    `UPDATE accounts SET balance = balance + ${change} WHERE id = ${account}`,
    `INSERT INTO entries VALUES ('${id}', ${account}, ${change})`,
  ]
}
