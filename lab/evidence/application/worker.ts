// The part that all application programs share. They run in a project outside of the repository, where `concordat` is the installed package.
import { openSync, writeSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { Prng } from '../../../src/base/prng.ts'
import { nowUs } from '../../../test/list-append/plan.ts'
import { CLIENTS, type Command, type Entry, type Order, type Progress, ROLLED_BACK } from '../journal.ts'

export const order = JSON.parse(process.argv[2]!) as Order
export const prng = new Prng(order.seed)

export interface Program<Input> {
  /** @param period the number of the current period, which is the same in all processes */
  plan(client: number, period: number): Input
  perform(input: Input, client: number): Promise<unknown>
  outcome?(txid: string, waitMs: number): Promise<string>
  /** Resolves when the work in the background is done. */
  drain?(): Promise<void>
}

const PROGRESS_MS = 100
const ASK_MS = 3_000
const journal = openSync(order.journal, 'a')
const report = (progress: Progress): void => void process.send?.(progress)

export const elapsedUs = (): number => nowUs() - order.startUs

export function note(entry: Entry): void {
  writeSync(journal, `${JSON.stringify({ us: elapsedUs(), ...entry })}\n`)
}

let callbacks = 0

/** Fails every tenth callback of this process. Call it after the writes. */
export function sometimesThrow(): void {
  if (++callbacks % 10 === 3) throw Object.assign(new Error(ROLLED_BACK), { code: ROLLED_BACK })
}

/** Runs the clients until the process is killed. */
export function work<Input>(program: Program<Input>): void {
  let isWorking = true
  let succeeded = 0

  async function runClient(client: number): Promise<void> {
    for (let period = 0; isWorking; period++) {
      period = Math.max(period, Math.floor(elapsedUs() / order.periodUs))
      const earlyMs = (period * order.periodUs - elapsedUs()) / 1_000
      if (earlyMs > 0) await pause(earlyMs)
      await call(client, program.plan(client, period))
    }
  }

  /** @returns whether it has succeeded */
  async function call(client: number, input: Input): Promise<boolean> {
    note({ type: 'invoke', client, input })
    try {
      note({ type: 'ok', client, output: await program.perform(input, client) })
      succeeded += 1
      return true
    } catch (error) {
      note({ client, ...classified(error) })
      return false
    }
  }

  async function complete(inputs: readonly Input[]): Promise<void> {
    const shared = inputs.values()
    const runOne = async (_: unknown, client: number): Promise<void> => {
      for (const input of shared) while (!(await call(client, input))) await pause(PROGRESS_MS)
    }
    await Promise.all(Array.from({ length: CLIENTS }, runOne))
  }

  async function ask(txid: string, waitMs: number): Promise<void> {
    const outcome = await program.outcome?.(txid, waitMs).catch(() => 'no answer')
    if (outcome !== undefined) note({ type: 'outcome', txid, outcome })
  }

  async function obey(command: Command): Promise<void> {
    if (command.kind === 'ask') return void Promise.all(command.txids.map((txid) => ask(txid, ASK_MS)))
    isWorking = false
    await clients
    if (command.kind === 'complete') await complete(command.inputs as readonly Input[])
    if (command.kind === 'finish') {
      for (const txid of command.txids) await ask(txid, 0)
      await program.drain?.()
    }
    report('done')
  }

  const clients = Promise.all(Array.from({ length: CLIENTS }, (_, client) => runClient(client)))
  process.on('message', obey)
  process.on('disconnect', () => process.exit(1))
  setInterval(() => {
    if (succeeded > 0) report(succeeded)
    succeeded = 0
  }, PROGRESS_MS)
}

/** Every error but one claims that the transaction will never commit, and the checkers hold it to that. */
function classified(error: unknown): { readonly type: 'fail' | 'unknown'; readonly error: string } {
  const { code, reason, message } = error as Record<string, unknown>
  return {
    type: code === 'TXN_OUTCOME_UNKNOWN' ? 'unknown' : 'fail',
    error: [code ?? message, reason && `(${reason})`].filter(Boolean).join(' '),
  }
}
