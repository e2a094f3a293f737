import mysql2 from 'mysql2/promise'
import type * as client from '../src/client/index.ts'
import type * as mysqlModule from '../src/databases/mysql/index.ts'
import type * as postgresModule from '../src/databases/postgres/index.ts'
import { ACCOUNTS_PER_CALLER, CREDIT, credit, debit, openPool } from './lib/accounts.ts'
import { built } from './lib/built.ts'

export interface RecoveryOptions {
  readonly decidingUrl: string
  readonly preparingUrl: string
  readonly callers: number
  /** Replicas with different numbers use different accounts. */
  readonly replica: 0 | 1
}

const { Concordat } = await built<typeof client>('client')
const { postgres } = await built<typeof postgresModule>('databases/postgres')
const { mysql } = await built<typeof mysqlModule>('databases/mysql')

/** The load process of `recovery`: one replica of an application with a deciding database. */
export function open({ decidingUrl, preparingUrl, callers, replica }: RecoveryOptions) {
  const from = postgres(openPool(decidingUrl, callers + 1), { name: 'left' })
  const to = preparing(preparingUrl, callers + 1)
  const concordat = new Concordat({ decideIn: from, resources: [from, to.resource], create: true })
  const accounts = callers * ACCOUNTS_PER_CALLER
  const counts = { committed: 0, presumedAborted: 0 }
  let isRunning = false
  let loops: Promise<unknown> | undefined

  const transfer = (account: number): Promise<unknown> =>
    concordat
      .transaction(() => Promise.all([from.query(debit(account)), to.credit(account)]))
      .then(
        () => counts.committed++,
        (error) => (error.reason === 'presumed' ? counts.presumedAborted++ : Promise.reject(error)),
      )
  const loop = async (_: unknown, caller: number): Promise<void> => {
    const first = replica * accounts + caller * ACCOUNTS_PER_CALLER
    for (let made = 0; isRunning; made++) await transfer(first + (made % ACCOUNTS_PER_CALLER))
  }
  const lockAll = () => to.query(`update accounts set balance = balance where id < ${accounts}`)
  return {
    /** Resolves when every caller has a session. The transfers continue until `finish`. */
    async begin(): Promise<void> {
      await Promise.all(Array.from({ length: callers }, (_, caller) => transfer(replica * accounts + caller)))
      isRunning = true
      loops = Promise.all(Array.from({ length: callers }, loop))
    },
    async finish(): Promise<typeof counts> {
      isRunning = false
      await loops
      return counts
    },
    /** Updates all accounts of replica 0. */
    async wait(isInTransaction: boolean): Promise<void> {
      await (isInTransaction ? concordat.transaction(lockAll) : lockAll())
    },
  }
}

function preparing(url: string, sessions: number) {
  if (url.startsWith('postgres')) {
    const resource = postgres(openPool(url, sessions), { name: 'right' })
    return {
      resource,
      query: (sql: string): Promise<unknown> => resource.query(sql),
      credit: (id: number) => resource.query(credit(id)),
    }
  }
  const resource = mysql(mysql2.createPool({ uri: url, connectionLimit: sessions }), { name: 'right' })
  const query = (sql: string, values: number[] = []): Promise<unknown> => resource.query(sql, values)
  return { resource, query, credit: (id: number) => query(CREDIT.replace('$1', '?'), [id]) }
}
