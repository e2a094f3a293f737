import pg from 'pg'
import postgresJs from 'postgres'
import type * as client from '../src/client/index.ts'
import type * as postgresModule from '../src/databases/postgres/index.ts'
import type { Resource } from '../src/databases/sql/index.ts'
import { CREDIT, credit, DEBIT, debit, driveAccounts, nextGid } from './lib/accounts.ts'
import { built } from './lib/built.ts'
import { DurableFile } from './lib/disk.ts'
import type { Stretch } from './lib/samples.ts'

export interface TransferOptions {
  /** Without any, the first database decides. */
  readonly coordinators: readonly string[]
  /** The two databases. */
  readonly urls: readonly string[]
  readonly driver: Driver
  readonly sessions: number
  readonly directory: string
}

export type Driver = 'postgres' | 'pg'
export type Way = 'concordat' | 'handWritten'

const { Concordat } = await built<typeof client>('client')
const { postgres } = await built<typeof postgresModule>('databases/postgres')

/** One transfer between account `id` of both databases. */
type Transfer = (id: number) => Promise<void>

/** What a driver brings: both ways of a transfer over the same pools. */
type Ways = Readonly<Record<Way, Transfer>>

interface Application {
  readonly concordat: client.Concordat
  readonly ways: Ways
}

/** The load process of `transfer`: one application that moves money between two databases. */
export async function open(options: TransferOptions) {
  const log = await DurableFile.create(options.directory)
  const { concordat, ways } = (options.driver === 'pg' ? overPg : overPostgresJs)(options, log)
  return {
    run: (way: Way, callers: number, seconds: number): Promise<Stretch> => driveAccounts(callers, seconds, ways[way]),
    close: (): Promise<void> => concordat.close(),
  }
}

function concordatFor(
  coordinators: readonly string[],
  from: Resource<unknown>,
  to: Resource<unknown>,
): client.Concordat {
  return new Concordat(
    coordinators.length > 0 ? { coordinators } : { decideIn: from, resources: [from, to], create: true },
  )
}

function overPostgresJs({ coordinators, urls, sessions }: TransferOptions, log: DurableFile): Application {
  const options = { max: sessions, onnotice: () => {} }
  const [left, right] = [postgresJs(urls[0]!, options), postgresJs(urls[1]!, options)]
  const [from, to] = [postgres(left, { name: 'left' }), postgres(right, { name: 'right' })]
  const concordat = concordatFor(coordinators, from, to)

  const handWrittenHalf = async (sql: postgresJs.ReservedSql, update: string, id: number, gid: string) => {
    await sql.unsafe('BEGIN')
    await sql.unsafe(update, [id], { prepare: true })
    await sql.unsafe(`PREPARE TRANSACTION '${gid}'`)
  }
  const ways: Ways = {
    concordat: (id) =>
      concordat.transaction(async (tx) => {
        const [a, b] = await Promise.all([tx.enlist(from), tx.enlist(to)])
        await Promise.all([
          a`update accounts set balance = balance - 1 where id = ${id}`,
          b`update accounts set balance = balance + 1 where id = ${id}`,
        ])
      }),
    handWritten: async (id) => {
      const gid = nextGid()
      const [a, b] = await Promise.all([left.reserve(), right.reserve()])
      await Promise.all([handWrittenHalf(a, DEBIT, id, gid), handWrittenHalf(b, CREDIT, id, gid)])
      await log.write()
      await Promise.all([a.unsafe(`COMMIT PREPARED '${gid}'`), b.unsafe(`COMMIT PREPARED '${gid}'`)])
      a.release()
      b.release()
    },
  }
  return { concordat, ways }
}

function overPg({ coordinators, urls, sessions }: TransferOptions, log: DurableFile): Application {
  const [left, right] = urls.map((connectionString) => new pg.Pool({ connectionString, max: sessions })) as [
    pg.Pool,
    pg.Pool,
  ]
  const [from, to] = [postgres(left, { name: 'left' }), postgres(right, { name: 'right' })]
  const concordat = concordatFor(coordinators, from, to)

  const handWrittenHalf = async (session: pg.PoolClient, update: pg.QueryConfig, gid: string) => {
    await session.query('BEGIN')
    await session.query(update)
    await session.query(`PREPARE TRANSACTION '${gid}'`)
  }
  const ways: Ways = {
    concordat: (id) =>
      concordat.transaction(async (tx) => {
        const [a, b] = await Promise.all([tx.enlist(from), tx.enlist(to)])
        await Promise.all([a.query(debit(id)), b.query(credit(id))])
      }),
    handWritten: async (id) => {
      const gid = nextGid()
      const [a, b] = await Promise.all([left.connect(), right.connect()])
      await Promise.all([handWrittenHalf(a, debit(id), gid), handWrittenHalf(b, credit(id), gid)])
      await log.write()
      await Promise.all([a.query(`COMMIT PREPARED '${gid}'`), b.query(`COMMIT PREPARED '${gid}'`)])
      a.release()
      b.release()
    },
  }
  return { concordat, ways }
}
