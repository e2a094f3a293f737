import { tracingChannel } from 'node:diagnostics_channel'
import { openSync, writeSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { Prng } from '../../src/base/prng.ts'
import { type ApplicationOptions, openApplication } from './application.ts'
import { ACCOUNTS, type Account, type JournalEntry, UNKNOWN } from './transfers.ts'

export interface ReplicaOptions extends ApplicationOptions {
  readonly journal: string
  readonly seed: number
}

/** All branches are prepared before `decide`. The decision to commit is durable before `commit`. */
export type Step = 'decide' | 'commit'

/** Transfers arrive at a fixed rate, whether or not the earlier ones have ended, up to `runningMax`. */
export interface Arrivals {
  readonly perSecond: number
  readonly runningMax: number
}

/** `outcome()` is asked after each of these pauses: before, during and after recovery, and after a cleanup. */
const OUTCOME_PAUSES_MS = [0, 300, 700, 2_000]

/** One replica of a bank. A transfer moves 1 from an account to one in another database, and records its txid in both. */
export function open(options: ReplicaOptions) {
  const file = openSync(options.journal, 'a')
  const record = (entry: JournalEntry): void => void writeSync(file, `${JSON.stringify(entry)}\n`)
  process.on('warning', ({ message }) => record({ kind: 'warning', message }))
  const { concordat, database, opened } = openApplication(options)
  const prng = new Prng(options.seed)
  const running = new Set<Promise<unknown>>()
  let arrivals: NodeJS.Timeout | undefined
  /** Called at the start of each step of a commit. */
  let onStep: ((step: string, txid: string) => void) | undefined
  let finishHeld: (() => Promise<string>) | undefined

  tracingChannel('concordat:step').start.subscribe((message) => {
    const { name, attributes } = message as { name: string; attributes: Record<string, string> }
    const [step, txid] = [name.replace('concordat.', ''), attributes['concordat.txid']!]
    if (step === 'decide') record({ kind: 'transfer', txid, preparedMs: Date.now() })
    onStep?.(step, txid)
  })

  const book = async ({ database: name, id }: Account, amount: number, txid: string): Promise<void> => {
    const bank = await database(name)
    await bank.query(`update accounts set balance = balance + ${amount} where id = ${id}`)
    await bank.query(`insert into entries values ('${txid}')`)
  }

  /** Never rejects. @returns see `Transfer.result` */
  const transfer = async (from: Account, to: Account, afterDebit?: (txid: string) => unknown): Promise<string> => {
    let txid = ''
    const work = concordat.transaction(async (tx) => {
      txid = tx.txid
      record({ kind: 'transfer', txid, pid: process.pid, from, to, begunMs: Date.now() })
      await book(from, -1, txid)
      await afterDebit?.(txid)
      await book(to, 1, txid)
    })
    const result = await work.then(() => 'committed', nameOf)
    record({ kind: 'transfer', txid, result, endedMs: Date.now() })
    if (result === UNKNOWN) void followOutcome(txid)
    return result
  }

  const accountIn = (name: string): Account => ({ database: name, id: prng.below(ACCOUNTS) })

  const transferAtRandom = (names: readonly string[]): Promise<string> => {
    const from = prng.pick(names)
    return transfer(accountIn(from), accountIn(prng.pick(names.filter((name) => name !== from))))
  }

  const followOutcome = async (txid: string): Promise<void> => {
    for (const pauseMs of OUTCOME_PAUSES_MS) {
      await pause(pauseMs)
      await askOutcome(txid)
    }
  }

  const askOutcome = async (txid: string): Promise<void> => {
    record({ kind: 'transfer', txid, outcomes: [await concordat.outcome(txid).catch(nameOf)] })
  }

  /** Transfers between the two databases until `crash` has been called for one of these transfers. */
  const crashIn = async (from: string, to: string, step: Step, crash: () => void): Promise<void> => {
    const own = new Set<string>()
    onStep = (begun, txid) => {
      if (begun !== step || !own.has(txid)) return
      onStep = undefined
      record({ kind: 'crash', txid, atMs: Date.now() })
      crash()
    }
    while (onStep !== undefined) await transfer(accountIn(from), accountIn(to), (txid) => own.add(txid))
  }

  return {
    /** The time since the process began. */
    uptimeMs: async (): Promise<number> => performance.now(),
    transfer: (from: string, to: string): Promise<string> => transfer(accountIn(from), accountIn(to)),

    /** Random transfers between these databases, until `finish` or the next call. */
    async begin(names: readonly string[], { perSecond, runningMax }: Arrivals): Promise<void> {
      const arrive = (): void => {
        if (running.size >= runningMax) return
        const one: Promise<unknown> = transferAtRandom(names).then(() => running.delete(one))
        running.add(one)
      }
      clearInterval(arrivals)
      arrivals = setInterval(arrive, 1_000 / perSecond)
    },

    async finish(): Promise<void> {
      clearInterval(arrivals)
      await Promise.all(running)
    },

    /** One transfer from the first database to the second, one from the third to the fourth, and so on. */
    async sweep(names: readonly string[], callers: number): Promise<void> {
      const left = [...names]
      const loop = async (): Promise<void> => {
        while (left.length >= 2) await transfer(accountIn(left.shift()!), accountIn(left.shift()!))
      }
      await Promise.all(Array.from({ length: callers }, loop))
    },

    /** Sends itself SIGKILL in the middle of a commit. */
    dieBefore: (step: Step, from: string, to: string): Promise<void> =>
      crashIn(from, to, step, () => process.kill(process.pid, 'SIGKILL')),

    /** Kills the server of `from`, which decides, while a branch in `to` is prepared. That branch is then in doubt. */
    killDecider: (pid: number, from: string, to: string): Promise<void> =>
      new Promise((resolve, reject) => {
        // The transfer goes on asking for its outcome.
        const one: Promise<unknown> = crashIn(from, to, 'decide', () => resolve(killAndWait(pid))).then(
          () => running.delete(one),
          reject,
        )
        running.add(one)
      }),

    /** Begins a transfer, and resolves when it has locked `from`. */
    hold: (from: Account, to: Account): Promise<void> =>
      new Promise((resolve, reject) => {
        const wait = () =>
          new Promise<void>((proceed) => {
            finishHeld = () => Promise.all([result, proceed()]).then(([own]) => own)
            resolve()
          })
        const result: Promise<string> = transfer(from, to, wait)
        void result.then((code) => reject(new Error(`the debit failed with ${code}`)))
      }),
    proceed: (): Promise<string> => finishHeld!(),

    /** Records the answers of `outcome()` during the next seconds. */
    followOutcomes: async (txids: readonly string[]): Promise<void> => void txids.map(followOutcome),
    async askOutcomes(txids: readonly string[]): Promise<void> {
      for (const txid of txids) await askOutcome(txid)
    },
    resolve: () => concordat.resolve(),

    /** After a full garbage collection. `tenants` is the number of opened tenants that are still reachable. */
    async memory(): Promise<{ readonly heapBytes: number; readonly tenants: number }> {
      for (let round = 0; round < 2; round++) {
        await pause(0)
        gc!()
      }
      for (const each of opened) if (each.deref() === undefined) opened.delete(each)
      return { heapBytes: process.memoryUsage().heapUsed, tenants: opened.size }
    },
  }
}

function nameOf(thrown: unknown): string {
  const { code, reason, message } = thrown as { code?: string; reason?: string; message?: string }
  return reason === undefined ? (code ?? String(message)) : `${code} ${reason}`
}

/** Blocks the process, so that it sends nothing before the server is gone. */
function killAndWait(pid: number): void {
  process.kill(pid, 'SIGKILL')
  try {
    while (process.kill(pid, 0)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}
