import { expect, test } from 'vitest'
import type { Operation } from '../../history/index.ts'
import { type Answer, type Call, CLIENTS, mergeJournals, parseEntries, ROLLED_BACK } from '../journal.ts'
import { ACCOUNTS, type Books, OPENING_BALANCE, type Transfer } from './bank-model.ts'
import { checkBank } from './check-bank.ts'
import { checkCheckouts } from './check-checkouts.ts'
import { checkExactlyOnce } from './check-exactly-once.ts'
import { checkLists, historyOf, type ListCall } from './check-lists.ts'
import type { Audit } from './checks.ts'

const violated = ({ checks }: Audit): string =>
  checks.flatMap(({ name, violations }) => (violations > 0 ? name : [])).join(' ')

test('a journal pairs answers with calls, and a call whose line was cut by a kill has none', () => {
  const lines = [
    { us: 1, type: 'invoke', client: 0, input: 'a' },
    { us: 2, type: 'invoke', client: 1, input: 'b' },
    { us: 3, type: 'txid', client: 0, txid: 't' },
    { us: 4, type: 'unknown', client: 0, error: 'E' },
  ]
  const cut = `${lines.map((line) => JSON.stringify(line)).join('\n')}\n{"us":5,"type":"ok","cli`
  expect(mergeJournals([[], parseEntries(cut)]).calls).toEqual([
    { client: CLIENTS, input: 'a', startUs: 1, endUs: 4, txid: 't', answer: 'unknown', error: 'E' },
    { client: CLIENTS + 1, input: 'b', startUs: 2, answer: 'killed' },
  ])
})

function books(amount: number, isBooked: boolean): Books {
  const balances = Array.from({ length: ACCOUNTS }, (_, id) => OPENING_BALANCE + (isBooked && id === 0 ? amount : 0))
  return { balances, entries: isBooked ? [{ transfer: 'x', account: 0, amount }] : [] }
}

function bank(answer: Answer, outcome: string, all: readonly Books[]): string {
  const call: Call<Transfer> = {
    client: 0,
    startUs: 0,
    answer,
    txid: 't',
    input: { id: 'x', accounts: [0, 0], amount: 5 },
  }
  return violated(checkBank({ calls: [call], outcomes: [{ txid: 't', outcome }], redeliveries: 0 }, all))
}

test.for([
  ['ok', 'committed', 2, ''],
  ['fail', 'aborted', 0, ''],
  ['unknown', 'unknown', 2, ''],
  ['killed', 'forgotten', 0, ''],
  ['killed', 'unknown', 1, 'atomic balanced'],
  ['ok', 'unknown', 1, 'atomic balanced durable'],
  ['ok', 'unknown', 0, 'durable'],
  ['fail', 'unknown', 2, 'aborted'],
  ['unknown', 'aborted', 2, 'outcomes'],
  ['killed', 'committed', 0, 'outcomes'],
] as const)(
  'a transfer with the answer %s and the outcome %s that is in %i databases violates "%s"',
  ([answer, outcome, places, checks]) => {
    expect(bank(answer, outcome, [books(-5, places > 0), books(5, places > 1)])).toBe(checks)
  },
)

test('balances that disagree with their entries are found even if the total is right', () => {
  const withoutEntries = [-5, 5].map((amount) => ({ ...books(amount, true), entries: [] }))
  expect(bank('fail', 'aborted', withoutEntries)).toBe('balanced')
})

test.for([
  ['aa', 'a', 'a', 'a', ''],
  ['aa', 'ab', 'ab', 'ab', 'once'],
  ['ab', 'ab', 'ab', 'ab', 'once result'],
  ['aa', 'a', '', 'a', 'result'],
  ['aa', 'a', 'a', '', 'delivered'],
  ['aa', 'a', 'a', 'aa', 'deduplicated'],
  ['aa', 'a', 'a', 'ab', 'withheld'],
] as const)(
  'results %s with executions %s and %s and deliveries %s violate "%s"',
  ([results, first, second, deliveries, checks]) => {
    const call = { client: 0, startUs: 0, input: 'r' }
    const calls: Call<string, string>[] = [
      { ...call, answer: 'fail', error: ROLLED_BACK },
      ...[...results].map((output) => ({ ...call, answer: 'ok' as const, output })),
    ]
    const executions = [first, second].map((ids) => [...ids].map((id) => ({ id, request: 'r' })))
    const audit = checkExactlyOnce(
      { calls, outcomes: [], redeliveries: 1 },
      { executions, deliveries: [...deliveries] },
    )
    expect(violated(audit)).toBe(checks)
  },
)

test.for([
  ['ok', 5, [1], ''],
  ['killed', 20, [1], ''],
  ['killed', 20, [], ''],
  ['ok', 20, [1], 'serializable'],
  ['ok', 5, [], 'serializable'],
  ['fail', 5, [1], 'serializable'],
] as const)(
  'an append that is %s at 10, an empty read at %i and the final list %j violate "%s"',
  ([answer, readUs, final, checks]) => {
    const append: Operation[] = [{ kind: 'append', key: 0, value: 1 }]
    const read = (list?: readonly number[]): Operation[] => [{ kind: 'read', key: 0, list }]
    const calls: ListCall[] = [
      {
        client: 0,
        input: append,
        startUs: 0,
        answer,
        ...(answer !== 'killed' && { endUs: 10 }),
        ...(answer === 'ok' && { output: append }),
      },
      { client: 1, input: read(), startUs: readUs, endUs: 30, answer: 'ok', output: read([]) },
    ]
    // The harness reads only the lists that have elements.
    expect(violated(checkLists(historyOf(calls, final.length > 0 ? read(final) : [])))).toBe(checks)
  },
)

test.for([
  ['nothing is wrong', ['a'], ['a'], 1, ''],
  ['a database lacks it', ['a'], [], 1, 'checkouts'],
  ['a call took effect twice', ['a'], ['a', 'a'], 1, 'checkouts'],
  ['a database has another execution', ['a'], ['b'], 1, 'checkouts'],
  ['two executions were returned', ['a', 'b'], ['a'], 1, 'checkouts'],
  ['an item was taken twice', ['a'], ['a'], 2, 'checkouts'],
] as const)('the checker of checkouts notices if %s', ([, returned, inLedger, taken, expected]) => {
  const calls = returned.map((output) => ({ client: 0, input: 'r', startUs: 0, answer: 'ok' as const, output }))
  const executions = [['a'], ['a'], ['a'], inLedger].map((ids) => ids.map((id) => ({ id, request: 'r' })))
  expect(violated(checkCheckouts({ calls, outcomes: [], redeliveries: 0 }, { executions, taken }))).toBe(expected)
})
