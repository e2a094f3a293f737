import { createRequire } from 'node:module'
import { join } from 'node:path'
import type pg from 'pg'
import type * as base from '../src/base/index.ts'
import type * as client from '../src/client/index.ts'
import type * as postgresModule from '../src/databases/postgres/index.ts'
import type * as messagesModule from '../src/workflows/messages/index.ts'
import { debit, driveAccounts, openPool, type Transfer } from './lib/accounts.ts'
import { built } from './lib/built.ts'
import type { Stretch } from './lib/samples.ts'

export type Side = 'concordat' | 'baseline'
export type Workload = 'update' | 'message'

interface Options {
  readonly side: Side
  readonly url: string
  readonly callers: number
  /** The folder in which pg-boss is installed. */
  readonly packages: string
}

/** The parts of `pg-boss` that are used here. */
interface Boss {
  start(): Promise<unknown>
  createQueue(name: string): Promise<void>
  send(
    name: string,
    data: object,
    options: { db: { executeSql(text: string, values: unknown[]): unknown } },
  ): Promise<unknown>
}

type Workloads = Readonly<Record<Workload, Transfer>>

const TOPIC = 'sales'

/** The load process of `one-database`. Neither side has a consumer: messages stay in their table. */
export async function open(options: Options) {
  const workloads = await (options.side === 'concordat' ? withConcordat : withoutConcordat)(options)
  let sent = 0
  return {
    async run(workload: Workload, callers: number, seconds: number): Promise<Stretch> {
      const stretch = await driveAccounts(callers, seconds, workloads[workload])
      if (workload === 'message') sent += stretch.latencies.length
      return stretch
    },
    sent: async (): Promise<number> => sent,
  }
}

async function withConcordat({ url, callers }: Options): Promise<Workloads> {
  const { Concordat } = await built<typeof client>('client')
  const { postgres } = await built<typeof postgresModule>('databases/postgres')
  const { outbox } = await built<typeof messagesModule>('workflows/messages')
  // With a deciding database, recovery keeps one more session free.
  const shop = postgres(openPool(url, callers + 1), { name: 'shop' })
  const concordat = new Concordat({ decideIn: shop, resources: [shop], create: true })
  // The default logger would warn that nothing publishes the messages.
  const { silentLogger } = await built<typeof base>('base')
  const events = outbox(concordat, {
    database: shop,
    name: 'shop',
    table: 'concordat_outbox',
    create: true,
    logger: silentLogger,
  })
  // Creates the table.
  await events.list()
  return {
    update: (account) =>
      concordat.transaction(async () => {
        await shop.query(debit(account))
      }),
    message: (account) =>
      concordat.transaction(async () => {
        await shop.query(debit(account))
        await events.send({ topic: TOPIC, value: { account } })
      }),
  }
}

async function withoutConcordat({ url, callers, packages }: Options): Promise<Workloads> {
  const { PgBoss } = createRequire(join(packages, 'package.json'))('pg-boss') as {
    PgBoss: new (options: object) => Boss
  }
  const boss = new PgBoss({ connectionString: url, supervise: false, schedule: false })
  await boss.start()
  await boss.createQueue(TOPIC)
  const pool = openPool(url, callers)
  const send = (session: pg.PoolClient, account: number): Promise<unknown> =>
    boss.send(TOPIC, { account }, { db: { executeSql: (text, values) => session.query(text, values) } })
  const transaction = async (account: number, hasMessage: boolean): Promise<void> => {
    const session = await pool.connect()
    await session.query('BEGIN')
    await session.query(debit(account))
    if (hasMessage) await send(session, account)
    await session.query('COMMIT')
    session.release()
  }
  return { update: (account) => transaction(account, false), message: (account) => transaction(account, true) }
}
