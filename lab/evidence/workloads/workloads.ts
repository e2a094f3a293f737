import { writeFileSync } from 'node:fs'
import { Prng } from '../../../src/base/index.ts'
import type { Database } from '../../../test/isolation/database.support.ts'
import { KEYS, listOf, PHANTOM, planOperations } from '../../../test/list-append/plan.ts'
import { ednLines, type Operation } from '../../history/index.ts'
import type { Journal } from '../journal.ts'
import { ACCOUNTS, type Books, OPENING_BALANCE, type Transfer } from './bank-model.ts'
import { checkBank } from './check-bank.ts'
import { checkCheckouts } from './check-checkouts.ts'
import { checkExactlyOnce } from './check-exactly-once.ts'
import { checkLists, historyOf, type ListCall } from './check-lists.ts'
import { ITEMS, OWNERS } from './checkout-model.ts'
import type { Audit, CheckName } from './checks.ts'

/** The side of a workload that the harness runs. It reads and writes the databases with the drivers alone. */
export interface Workload {
  readonly checks: readonly CheckName[]
  /** @param index 0 for PostgreSQL, 1 for MariaDB; with services, that of the database's owner */
  schema(index: number, plannedMs: number): readonly string[]
  /** @param stem the path, without an extension, of files that a reader may want to check with other tools */
  audit(journal: Journal, databases: readonly Database[], stem: string): Promise<Audit>
}

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

export const BANK: Workload = {
  checks: ['atomic', 'balanced', 'durable', 'aborted', 'outcomes'],
  schema: () => [
    'CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL)',
    'CREATE TABLE entries (transfer varchar(40) PRIMARY KEY, account int NOT NULL, amount int NOT NULL)',
    `INSERT INTO accounts VALUES ${range(ACCOUNTS).map((id) => `(${id}, ${OPENING_BALANCE})`)}`,
  ],
  async audit(journal, databases) {
    const read = async ({ direct }: Database): Promise<Books> => ({
      balances: (await direct('SELECT balance FROM accounts ORDER BY id')).map(({ balance }) => Number(balance)),
      entries: (await direct('SELECT * FROM entries')) as Books['entries'],
    })
    return checkBank(journal as Journal<Transfer>, await Promise.all(databases.map(read)))
  },
}

export const LIST_APPEND: Workload = {
  checks: ['serializable'],
  schema(index, plannedMs) {
    // The keys in use rise with the time.
    const keys = KEYS + Number(planOperations(new Prng(0), plannedMs * 1_000, () => 0)[0]!.key)
    const ids = range(keys).filter((id) => id % 2 === index && id % PHANTOM !== 0)
    return [
      `CREATE TABLE lists (id int PRIMARY KEY, elements text) ${index === 0 ? 'WITH (fillfactor = 20)' : ''}`,
      `INSERT INTO lists VALUES ${ids.map((id) => `(${id}, '')`)}`,
      index === 0 ? 'ANALYZE lists' : 'ANALYZE TABLE lists',
    ]
  },
  async audit({ calls }, databases, stem) {
    const rows = await Promise.all(databases.map(({ direct }) => direct("SELECT * FROM lists WHERE elements <> ''")))
    const reads = rows
      .flat()
      .map(({ id, elements }): Operation => ({ kind: 'read', key: Number(id), list: listOf(elements) }))
    const history = historyOf(calls as readonly ListCall[], reads)
    writeFileSync(`${stem}.edn`, [...ednLines(history)].join(''))
    return checkLists(history)
  },
}

export const EXACTLY_ONCE: Workload = {
  checks: ['once', 'result', 'delivered', 'deduplicated', 'withheld'],
  // No constraint rejects a duplicate, so that it stays there for the checker to find.
  schema: (index) => [
    'CREATE TABLE executions (id varchar(40) PRIMARY KEY, request varchar(40) NOT NULL)',
    ...(index === 1 ? ['CREATE TABLE deliveries (execution varchar(40) NOT NULL)'] : []),
  ],
  async audit(journal, databases) {
    return checkExactlyOnce(journal as Journal<string, string>, {
      executions: await Promise.all(databases.map(executionsIn)),
      deliveries: (await databases[1]!.direct('SELECT * FROM deliveries')).map(({ execution }) => String(execution)),
    })
  },
}

export const CHECKOUTS: Workload = {
  checks: ['checkouts'],
  // Without a primary key, because a repeated call has the same id.
  schema: (index) => [
    'CREATE TABLE executions (id varchar(40) NOT NULL, request varchar(40) NOT NULL)',
    ...(OWNERS[index] === 'stock'
      ? [
          'CREATE TABLE items (id int PRIMARY KEY, taken int NOT NULL)',
          `INSERT INTO items VALUES ${range(ITEMS).map((id) => `(${id}, 0)`)}`,
        ]
      : []),
  ],
  async audit(journal, databases) {
    const [items] = await databases[OWNERS.indexOf('stock')]!.direct('SELECT sum(taken) AS taken FROM items')
    return checkCheckouts(journal as Journal<string, string>, {
      executions: await Promise.all(databases.map(executionsIn)),
      taken: Number(items?.taken),
    })
  },
}

async function executionsIn({ direct }: Database): Promise<{ id: string; request: string }[]> {
  const rows = await direct('SELECT * FROM executions')
  return rows.map(({ id, request }) => ({ id: String(id), request: String(request) }))
}
