import pg from 'pg'
import postgresJs from 'postgres'
import type { LocalServer } from '../../src/demo/local-databases/index.ts'
import { drive, type Stretch } from './samples.ts'

/** Each caller has accounts of its own, so none waits for a lock: what is measured is the way, not the luck. */
export const ACCOUNTS_PER_CALLER = 100
export const BALANCE = 1_000_000
export const DEBIT = 'update accounts set balance = balance - 1 where id = $1'
export const CREDIT = 'update accounts set balance = balance + 1 where id = $1'
/** The driver fills in the parameter, as Connector/J does by default. */
export const MARIADB_CREDIT = CREDIT.replace('$1', '?')

/** Makes the accounts of so many callers in a database. */
export async function openAccounts(url: string, callers: number): Promise<void> {
  const sql = postgresJs(url, { max: 1, onnotice: () => {} })
  await sql`create table accounts (id int primary key, balance bigint not null)`
  await sql`insert into accounts select id, ${BALANCE}::bigint from generate_series(0, ${callers * ACCOUNTS_PER_CALLER}::int) id`
  await sql`vacuum analyze accounts`
  await sql.end()
}

/** Makes the accounts in a new database of the server. */
export async function openAccountsIn(server: LocalServer, name: string, callers: number): Promise<void> {
  if (server.kind !== 'postgres') return openMysqlAccounts(server, name, callers)
  const sql = postgresJs(server.url(), { max: 1 })
  await sql.unsafe(`create database "${name}"`)
  await sql.end()
  await openAccounts(server.url(name), callers)
}

async function openMysqlAccounts(server: LocalServer, name: string, callers: number): Promise<void> {
  // Most load processes import this file and never need the driver.
  const { createConnection } = await import('mysql2/promise')
  const session = await createConnection(server.url())
  await session.query('create database ??', [name])
  await session.query('use ??', [name])
  await session.query('create table accounts (id int primary key, balance bigint not null)')
  const rows = Array.from({ length: callers * ACCOUNTS_PER_CALLER + 1 }, (_, id) => [id, BALANCE])
  await session.query('insert into accounts values ?', [rows])
  await session.end()
}

/** A `pg` pool that keeps its sessions while other contenders take their turns, as the Java pools do. */
export function openPool(connectionString: string, max: number): pg.Pool {
  return new pg.Pool({ connectionString, max, idleTimeoutMillis: 0 })
}

/** One transaction on the given account. */
export type Transfer = (account: number) => Promise<void>

/** Like `drive`: each caller goes through its own accounts. */
export function driveAccounts(callers: number, seconds: number, transfer: Transfer): Promise<Stretch> {
  let made = 0
  return drive(callers, seconds, (caller) => transfer(caller * ACCOUNTS_PER_CALLER + (++made % ACCOUNTS_PER_CALLER)))
}

/** Statements for `pg`. Named, so that the server parses each once a session, as postgres.js and JDBC do by themselves. */
export function debit(account: number): pg.QueryConfig {
  return { name: 'debit', text: DEBIT, values: [account] }
}

export function credit(account: number): pg.QueryConfig {
  return { name: 'credit', text: CREDIT, values: [account] }
}

let gids = 0

/** For two-phase commit by hand. */
export function nextGid(): string {
  return `hand-${process.pid}-${++gids}`
}
