// What the application processes write down. The checkers know nothing else about them.
import type { ServiceUrls } from './workloads/checkout-model.ts'

/** What an application process is started with. */
export interface Order {
  /** PostgreSQL and MariaDB, behind the proxy. */
  readonly urls: readonly string[]
  /** Empty if PostgreSQL decides. */
  readonly coordinators: readonly string[]
  readonly services: ServiceUrls | undefined
  /** What a control run does instead of using the feature. */
  readonly variant: Variant | undefined
  readonly journal: string
  /** Unique among the processes of a run. */
  readonly number: number
  readonly seed: number
  /** When the run began, by the monotonic clock that all processes share. */
  readonly startUs: number
  /** Each client begins at most one call in each period. */
  readonly periodUs: number
}

export type Variant = 'plain commits' | 'no recovery' | 'no isolation level' | 'no key' | 'plain calls'

/** The concurrent clients of one process. */
export const CLIENTS = 4
export const TIMEOUT_MS = 3_000
/** The code of the error with which a callback rolls back on purpose. */
export const ROLLED_BACK = 'thrown on purpose'

export type Command =
  /** Ask for outcomes while the transactions may still be running. */
  | { readonly kind: 'ask'; readonly txids: readonly string[] }
  /** Begin no more calls, and answer `done` when the running ones have ended. */
  | { readonly kind: 'stop' }
  /** After `stop`: repeat each of these calls until it succeeds, and answer `done`. */
  | { readonly kind: 'complete'; readonly inputs: readonly unknown[] }
  /** Ask for outcomes, wait until the outbox is empty, and answer `done`. */
  | { readonly kind: 'finish'; readonly txids: readonly string[] }

/** A number is that of the calls that have succeeded since the last message. */
export type Progress = number | 'done'

/** One line of a journal. It is written before the process does anything else, so a kill loses none. */
export type Entry =
  | { readonly type: 'invoke'; readonly client: number; readonly input: unknown }
  | { readonly type: 'txid'; readonly client: number; readonly txid: string }
  | { readonly type: 'ok'; readonly client: number; readonly output: unknown }
  | { readonly type: 'fail' | 'unknown'; readonly client: number; readonly error: string }
  | { readonly type: 'outcome'; readonly txid: string; readonly outcome: string }
  | { readonly type: 'redelivery'; readonly messages: number }

export type TimedEntry = Entry & { readonly us: number }

/** `killed`: the process died before the call ended. */
export type Answer = 'ok' | 'fail' | 'unknown' | 'killed'

export interface Call<Input = unknown, Output = unknown> {
  /** Unique over all processes of the run. */
  readonly client: number
  readonly input: Input
  readonly startUs: number
  readonly answer: Answer
  readonly endUs?: number
  readonly txid?: string
  readonly output?: Output
  readonly error?: string
}

export interface Journal<Input = unknown, Output = unknown> {
  readonly calls: readonly Call<Input, Output>[]
  /** The answers of `outcome()`. */
  readonly outcomes: readonly { readonly txid: string; readonly outcome: string }[]
  readonly redeliveries: number
}

/** A last line without its end was cut by a kill. */
export function parseEntries(text: string): TimedEntry[] {
  return text
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line))
}

/** Pairs each invocation with its answer. @param processes the entries of each process */
export function mergeJournals(processes: readonly (readonly TimedEntry[])[]): Journal {
  const calls: Call[] = []
  for (const [number, entries] of processes.entries()) {
    const open = new Map<number, number>()
    const update = (client: number, more: Partial<Call>): void => {
      const at = open.get(client)!
      calls[at] = { ...calls[at]!, ...more }
    }
    for (const entry of entries) {
      if (entry.type === 'invoke') {
        const { client, input, us } = entry
        open.set(client, calls.push({ client: number * CLIENTS + client, input, startUs: us, answer: 'killed' }) - 1)
      } else if (entry.type === 'txid') update(entry.client, { txid: entry.txid })
      else if (entry.type === 'ok') update(entry.client, { answer: 'ok', endUs: entry.us, output: entry.output })
      else if ('error' in entry) update(entry.client, { answer: entry.type, endUs: entry.us, error: entry.error })
    }
  }
  const all = processes.flat()
  return {
    calls: calls.sort((a, b) => a.startUs - b.startUs),
    outcomes: all.filter((entry) => entry.type === 'outcome').map(({ txid, outcome }) => ({ txid, outcome })),
    redeliveries: all.reduce((sum, entry) => sum + (entry.type === 'redelivery' ? entry.messages : 0), 0),
  }
}
