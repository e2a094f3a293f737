import postgresJs from 'postgres'
import { ACCOUNTS_PER_CALLER } from '../lib/accounts.ts'

/** What a saga does. Each step changes one account. */
export const WORKLOADS = {
  steps: 'three steps in one database',
  transfer: 'one step in each of two databases',
  calls: 'three external calls',
  refused: 'third step fails, two are compensated',
} as const

export type Workload = keyof typeof WORKLOADS

export const TITLES = {
  concordat: 'Concordat',
  dbos: 'DBOS',
  restate: 'Restate',
  temporal: 'Temporal, development server',
} as const

export type Name = keyof typeof TITLES

/** What the process of a contender is given. */
export interface Setting {
  /** Its own database on two servers. */
  readonly urls: readonly [string, string]
  readonly sessions: number
  /** For its data. */
  readonly directory: string
  /** The folder with the packages of the rivals. */
  readonly packages: string
}

/** One way to run sagas. */
export interface Contender {
  /** Resolves when the saga has ended. `account` is the first of three that no other caller uses now. */
  run(workload: Workload, id: string, account: number): Promise<unknown>
  close(): Promise<void>
}

export type Database = postgresJs.Sql

export function openDatabase(url: string, sessions: number): Database {
  return postgresJs(url, { max: sessions, onnotice: () => {} })
}

/** The account of the given step. */
export function accountOf(first: number, step: number): number {
  const caller = Math.floor(first / ACCOUNTS_PER_CALLER) * ACCOUNTS_PER_CALLER
  return caller + ((first + step) % ACCOUNTS_PER_CALLER)
}

/** The work of a step: it takes or gives one coin. */
export async function change(sql: postgresJs.ISql, account: number, amount: number): Promise<void> {
  await sql`update accounts set balance = balance + ${amount} where id = ${account}`
}

/**
 * For rivals that keep their state elsewhere: what exactly-once takes then. The step's id is noted in its transaction, and a repeated step
 * finds it.
 */
export async function changeOnce(sql: Database, id: string, account: number, amount: number): Promise<void> {
  await sql.begin(async (tx) => {
    const noted = await tx`insert into done values (${id}) on conflict do nothing`
    if (noted.count === 1) await change(tx, account, amount)
  })
}
