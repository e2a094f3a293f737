import { createRequire } from 'node:module'
import { join } from 'node:path'
import mysql2 from 'mysql2/promise'
import postgresJs from 'postgres'
import type * as client from '../src/exports/concordat.ts'
import type * as mysqlAdapter from '../src/exports/mysql.ts'
import type * as adapter from '../src/exports/postgres.ts'
import { credit, debit, driveAccounts, MARIADB_CREDIT, openPool } from './lib/accounts.ts'
import { perSecondOf } from './lib/samples.ts'

/**
 * `single` is no transfer: it has a deciding database, and only debits an account there. `orm` first reads the account five times.
 * `keyed` only credits an account, with an idempotency key in that database.
 */
export type Mode = 'deciding' | 'embedded' | 'fleet' | 'single' | 'orm' | 'keyed'

const ORM_READS = 5

/** TypeORM's select list for an entity with 30 columns. */
const ORM_COLUMNS = Array.from({ length: 30 }, (_, index) => `"Account"."balance" AS "Account_column_${index}"`)

/** As in an ORM, each call builds a new string. */
function ormRead(account: number): ReturnType<typeof debit> {
  return {
    text: `SELECT ${ORM_COLUMNS.join(', ')} FROM "accounts" "Account" WHERE "Account"."id" = $1`,
    values: [account],
  }
}

interface BuildOptions {
  /** A built clone or an installed package. */
  readonly path: string
  readonly mode: Mode
  readonly urls: readonly string[]
  readonly sessions: number
  readonly coordinators: readonly string[]
  readonly dataDir: string
}

/** The load process of `builds.ts`: transfers through the entry points of one build. */
export async function open({ path, mode, urls, sessions, coordinators, dataDir }: BuildOptions) {
  const load = createRequire(join(path, 'package.json'))
  const { Concordat } = load('concordat') as typeof client
  const { postgres } = load('concordat/postgres') as typeof adapter
  const connect = (name: string, url: string) => {
    if (process.env.DRIVER !== 'postgres') return postgres(openPool(url, sessions), { name })
    const database = postgres(postgresJs(url, { max: sessions }), { name })
    const query = ({ text, values }: ReturnType<typeof debit>) => database.sql.unsafe(text, values, { prepare: true })
    return Object.assign(database, { query })
  }
  const connectCredited = (url: string) => {
    if (!url.startsWith('mysql:')) {
      const resource = connect('right', url)
      return { resource, credit: (account: number) => resource.query(credit(account)) }
    }
    const { mysql } = load('concordat/mysql') as typeof mysqlAdapter
    const resource = mysql(mysql2.createPool({ uri: url, connectionLimit: sessions }), { name: 'right' })
    return { resource, credit: (account: number) => resource.query(MARIADB_CREDIT, [account]) }
  }
  const [left, right] = [connect('left', urls[0]!), connectCredited(urls[1]!)]
  const resources = [left, right.resource]
  // Release 0.5.0 makes the same checks only with this option.
  const strict = { strict: true } as const
  const concordat =
    mode === 'embedded'
      ? // Earlier builds know only this name of `data`.
        await Concordat.embedded({ ...strict, data: dataDir, resources })
      : new Concordat(
          mode === 'fleet' ? { ...strict, coordinators } : { ...strict, decideIn: left, resources, create: true },
        )
  const transfer = (account: number): Promise<void> =>
    concordat.transaction(async () => {
      if (mode === 'orm') for (let count = 0; count < ORM_READS; count++) await left.query(ormRead(account))
      await Promise.all([left.query(debit(account)), mode !== 'single' && mode !== 'orm' && right.credit(account)])
    })
  const keyed = (account: number): Promise<void> =>
    concordat.transaction({ scope: 'bench', key: crypto.randomUUID(), keyHome: right.resource }, async () => {
      await right.credit(account)
    })
  return {
    rate: async (callers: number, seconds: number): Promise<number> =>
      perSecondOf(await driveAccounts(callers, seconds, mode === 'keyed' ? keyed : transfer)),
    close: (): Promise<void> => concordat.close(),
  }
}
