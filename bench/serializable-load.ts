import { setTimeout as pause } from 'node:timers/promises'
import type * as client from '../src/client/index.ts'
import type * as postgresModule from '../src/databases/postgres/index.ts'
import { credit, debit, openPool } from './lib/accounts.ts'
import { built } from './lib/built.ts'
import { drive, type Stretch } from './lib/samples.ts'

export type Level = 'serializable' | 'globally serializable'

export interface Reports {
  readonly latenciesMs: readonly number[]
  readonly wrong: number
  readonly transfersPerSecond: number
  readonly failedTransfers: number
}

const { Concordat } = await built<typeof client>('client')
const { postgres } = await built<typeof postgresModule>('databases/postgres')

const ATTEMPTS = 20
/** For recovery, for the helper, and the one that a pool spares. With fewer, a caller would wait for a session at one level only. */
const RESERVED_SESSIONS = 3
const QUIET = { debug() {}, info() {}, warn() {}, error() {} }

/** The load process of `serializable`: transfers between random accounts of two databases, of which the first decides. */
export function open({ urls, callers }: { readonly urls: readonly string[]; readonly callers: number }) {
  const from = postgres(openPool(urls[0]!, callers + RESERVED_SESSIONS), { name: 'left' })
  const to = postgres(openPool(urls[1]!, callers + RESERVED_SESSIONS), { name: 'right' })
  const concordat = new Concordat({ decideIn: from, resources: [from, to], create: true, logger: QUIET })
  const work = async (accounts: number): Promise<void> => {
    const pick = (): number => Math.floor(Math.random() * accounts)
    await from.query(debit(pick()))
    await to.query(credit(pick()))
  }
  const total = async (): Promise<number> => {
    const sum = 'select sum(balance)::float8 as sum from accounts'
    return (await from.query(sum)).rows[0].sum + (await to.query(sum)).rows[0].sum
  }
  return {
    /** A caller repeats an aborted transfer at once, so that the servers are measured and not the back-off. */
    async run(level: Level, accounts: number, seconds: number): Promise<Stretch & { readonly aborts: number }> {
      const isolation = level === 'serializable' ? { left: level, right: level } : level
      let aborts = 0
      const transfer = (): Promise<void> =>
        concordat
          .transaction({ isolation }, () => work(accounts))
          .catch((error) => {
            aborts += 1
            return error.retryable === true ? transfer() : Promise.reject(error)
          })
      const stretch = await drive(callers, seconds, transfer)
      // A helper must not slow the other level down.
      await Promise.all([from.ordering?.release?.(), to.ordering?.release?.()])
      return { ...stretch, aborts }
    },

    /** Sums both databases `count` times in a row, while transfers begin at a fixed rate. */
    async report(accounts: number, count: number, perSecond: number): Promise<Reports> {
      const options = { isolation: 'globally serializable', attempts: ATTEMPTS } as const
      const [expected, startMs] = [await total(), performance.now()]
      const transfers: Promise<boolean>[] = []
      const transfer = () => concordat.transaction(options, () => work(accounts))
      const timer = setInterval(() => {
        while (transfers.length < ((performance.now() - startMs) / 1_000) * perSecond)
          transfers.push(
            transfer().then(
              () => true,
              () => false,
            ),
          )
      }, 1_000 / perSecond)
      await pause(500)
      let wrong = 0
      const latenciesMs: number[] = []
      while (latenciesMs.length < count) {
        const begunMs = performance.now()
        if ((await concordat.transaction(options, total).catch(() => undefined)) !== expected) wrong += 1
        latenciesMs.push(performance.now() - begunMs)
      }
      clearInterval(timer)
      const transfersPerSecond = (transfers.length * 1_000) / (performance.now() - startMs)
      const failedTransfers = (await Promise.all(transfers)).filter((hasCommitted) => !hasCommitted).length
      return { latenciesMs, wrong, transfersPerSecond, failedTransfers }
    },
    close: (): Promise<void> => concordat.close(),
  }
}
