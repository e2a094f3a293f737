import { setTimeout as pause } from 'node:timers/promises'
import pg from 'pg'
import type * as client from '../src/client/index.ts'
import type * as postgresModule from '../src/databases/postgres/index.ts'
import { credit } from './lib/accounts.ts'
import { built } from './lib/built.ts'
import { drive, type Stretch } from './lib/samples.ts'

export interface DeadlocksOptions {
  readonly coordinators: readonly string[]
  /** The two databases. */
  readonly urls: readonly string[]
  readonly sessions: number
}

/** Rows of each caller of its own; the one that is waited for is behind them. */
export const ROWS_PER_CALLER = 100
export const HELD_ROW = 1_000_000
/** A waiting transaction is reported to the coordinators after 200 to 300 ms. */
const TOLD_MS = 400

const { Concordat } = await built<typeof client>('client')
const { postgres } = await built<typeof postgresModule>('databases/postgres')

interface Application {
  readonly pools: readonly pg.Pool[]
  readonly databases: readonly Database[]
}

type Database = ReturnType<typeof databaseOf>

/** The load process of `deadlocks`: one application over two databases, with deadlock detection or without. */
export function open({ coordinators, urls, sessions }: DeadlocksOptions) {
  const pools = urls.map((connectionString) => new pg.Pool({ connectionString, max: sessions }))
  const databases = pools.map(databaseOf)
  const on = new Concordat({ coordinators, deadlockDetection: true })
  const off = new Concordat({ coordinators, deadlockDetection: false })
  return {
    /** Transfers of callers that do not wait, while so many more transactions wait for one row of each database. */
    async run(detection: boolean, waiting: number, callers: number, seconds: number): Promise<Stretch> {
      const concordat = detection ? on : off
      const release = await holdRows({ pools, databases }, concordat, waiting)
      let made = 0
      const stretch = await drive(callers, seconds, async (caller) => {
        const own = caller * ROWS_PER_CALLER + (++made % ROWS_PER_CALLER)
        const side = caller % 2
        await concordat.transaction({ timeoutMs: 60_000 }, async (tx) => {
          await take(tx, databases[side]!, own)
          await take(tx, databases[1 - side]!, own)
        })
      })
      await release()
      return stretch
    },
    /** Deadlocks, one after the other; what is measured is the time from the statement that closes one to its victim's error. */
    async breakMany(count: number): Promise<Stretch> {
      const latencies: number[] = []
      const begun = performance.now()
      for (let round = 0; round < count; round++) {
        latencies.push(await breakOne(on, databases[0]!, databases[1]!, round % ROWS_PER_CALLER))
      }
      return { latencies, elapsedMs: performance.now() - begun }
    },
    close: (): Promise<unknown> => Promise.all([on.close(), off.close()]),
  }
}

function databaseOf(pool: pg.Pool, index: number) {
  return postgres(pool, { name: ['left', 'right'][index]! })
}

async function take(tx: client.Transaction, database: Database, id: number): Promise<void> {
  await (await tx.enlist(database)).query(credit(id))
}

/** Strangers hold a row of each database, and `waiting` transactions wait for it until `release`: that is no deadlock. */
async function holdRows(
  { pools, databases }: Application,
  concordat: client.Concordat,
  waiting: number,
): Promise<() => Promise<void>> {
  if (waiting === 0) return async () => {}
  const holders = await Promise.all(pools.map((pool) => pool.connect()))
  for (const holder of holders) await holder.query(`begin; select from accounts where id = ${HELD_ROW} for update`)
  const all = databases.flatMap((database, side) =>
    Array.from({ length: waiting }, (_, each) =>
      concordat.transaction({ timeoutMs: 60_000 }, async (tx) => {
        // Something in the other database too, or it could be in no cycle over both.
        await take(tx, databases[1 - side]!, HELD_ROW + 1 + each)
        await take(tx, database, HELD_ROW)
      }),
    ),
  )
  await pause(TOLD_MS)
  return async () => {
    for (const holder of holders) {
      await holder.query('rollback')
      holder.release()
    }
    await Promise.all(all)
  }
}

async function breakOne(concordat: client.Concordat, left: Database, right: Database, id: number): Promise<number> {
  let here = 0
  let open = (): void => {}
  const both = new Promise<void>((resolve) => {
    open = resolve
  })
  let closedMs = 0
  const half = (first: typeof left, second: typeof right): Promise<number> =>
    concordat
      .transaction({ timeoutMs: 60_000 }, async (tx) => {
        await take(tx, first, id)
        here += 1
        if (here === 2) open()
        await both
        closedMs = performance.now()
        await take(tx, second, id)
      })
      .then(
        () => 0,
        (error: { reason?: unknown }) => {
          if (error.reason !== 'deadlock') throw error
          return performance.now() - closedMs
        },
      )
  const [one, other] = await Promise.all([half(left, right), half(right, left)])
  if ((one === 0) === (other === 0)) throw new Error('a deadlock of two has one victim')
  return Math.max(one, other)
}
