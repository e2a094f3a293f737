import type { Journal } from '../journal.ts'
import { ACCOUNTS, type Books, OPENING_BALANCE, type Transfer } from './bank-model.ts'
import { type Audit, check, PRODUCTS } from './checks.ts'

/** Compares every answer with the final contents of PostgreSQL and MariaDB. */
export function checkBank({ calls, outcomes }: Journal<Transfer>, books: readonly Books[]): Audit {
  const booked = books.map(({ entries }) => new Set(entries.map(({ transfer }) => transfer)))
  const places = (id: string): string[] => PRODUCTS.filter((_, database) => booked[database]!.has(id))
  const where = (id: string): string =>
    ['in neither database', `only in ${places(id)}`, 'in both databases'][places(id).length]!
  const idsOf = (...answers: string[]) =>
    calls.filter(({ answer }) => answers.includes(answer)).map(({ input }) => input.id)

  const all = [...new Set([...calls.map(({ input }) => input.id), ...booked.flatMap((ids) => [...ids])])]
  const torn = all.filter((id) => places(id).length === 1).map((id) => `Transfer ${id} is ${where(id)}.`)
  const [returned, aborted, unanswered] = [idsOf('ok'), idsOf('fail'), idsOf('unknown', 'killed')]
  const lost = returned
    .filter((id) => places(id).length < 2)
    .map((id) => `Transfer ${id} returned, but is ${where(id)}.`)
  const present = aborted
    .filter((id) => places(id).length > 0)
    .map((id) => `Transfer ${id} was reported as aborted, but is ${where(id)}.`)

  const transferOf = new Map(calls.map(({ txid, input }) => [txid, input.id]))
  const definite = outcomes.filter(({ outcome }) => outcome === 'committed' || outcome === 'aborted')
  const wrong = definite
    .map(({ txid, outcome }) => ({ id: transferOf.get(txid) ?? txid, outcome }))
    .filter(({ id, outcome }) => places(id).length !== (outcome === 'committed' ? 2 : 0))
    .map(({ id, outcome }) => `outcome() answered "${outcome}" for transfer ${id}, which is ${where(id)}.`)

  return {
    checks: [
      check('atomic', all.length, torn),
      check('balanced', books.length * ACCOUNTS, wrongBalances(books)),
      check('durable', returned.length, lost),
      check('aborted', aborted.length, present),
      check('outcomes', definite.length, wrong),
    ],
    facts: [
      [
        'transfers without a definite answer that had committed',
        unanswered.filter((id) => places(id).length === 2).length,
      ],
      [
        'transfers without a definite answer that had aborted',
        unanswered.filter((id) => places(id).length === 0).length,
      ],
      ['calls of outcome() without a definite answer', outcomes.length - definite.length],
    ],
  }
}

function wrongBalances(books: readonly Books[]): string[] {
  const total = books.flatMap(({ balances }) => balances).reduce((sum, balance) => sum + balance, 0)
  const change = total - books.length * ACCOUNTS * OPENING_BALANCE
  const accounts = books.flatMap(({ balances, entries }, database) => {
    const expected = Array<number>(ACCOUNTS).fill(OPENING_BALANCE)
    for (const { account, amount } of entries) expected[account]! += amount
    return expected.flatMap((sum, id) =>
      sum === balances[id]
        ? []
        : `Account ${id} in ${PRODUCTS[database]} has ${balances[id]}, but its entries give ${sum}.`,
    )
  })
  return change === 0 ? accounts : [`The total of all accounts has changed by ${change}.`, ...accounts]
}
