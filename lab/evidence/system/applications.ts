import { closeSync, existsSync, fstatSync, openSync, readFileSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { ServerProcess } from '../../../src/demo/local-fleet/index.ts'
import { type Command, type Journal, mergeJournals, type Order, type Progress, parseEntries } from '../journal.ts'

/** Nothing of the caller's environment steers the processes under test. */
export const PLAIN_ENVIRONMENT = { PATH: process.env.PATH }
const TAIL_BYTES = 16_384

export const applicationName = (slot: number): string => `application ${slot + 1}`

export interface ApplicationsPlan {
  /** Node's flags, and the program. */
  readonly program: readonly string[]
  readonly directory: string
  readonly logFile: string
  /** For each slot. */
  readonly urls: readonly (readonly string[])[]
  readonly order: Omit<Order, 'urls' | 'journal' | 'number'>
  readonly onUnexpectedEnd: (line: string) => void
}

interface Replica {
  readonly process: ServerProcess
  readonly journal: string
  succeeded: number
  commandsOpen: number
}

/** Replicas of one program. A killed one is replaced by a new process that knows nothing of it. */
export class Applications {
  readonly slots: readonly number[]
  readonly #plan: ApplicationsPlan
  readonly #all: Replica[] = []
  readonly #current: Replica[] = []

  constructor(plan: ApplicationsPlan) {
    this.#plan = plan
    this.slots = plan.urls.map((_, slot) => slot)
  }

  /** The successful calls that all processes have reported. */
  get succeeded(): number {
    return this.#all.reduce((sum, { succeeded }) => sum + succeeded, 0)
  }

  /** Whether every process has answered its commands. */
  get isDone(): boolean {
    return this.#current.every(({ commandsOpen }) => commandsOpen === 0)
  }

  processAt(slot: number): ServerProcess {
    return this.#current[slot]!.process
  }

  start(slot: number): void {
    const { program, directory, logFile, urls, order, onUnexpectedEnd } = this.#plan
    const number = this.#all.length
    const journal = join(directory, `journal-${number}`)
    const own: Order = { ...order, urls: urls[slot]!, journal, number, seed: order.seed * 10_000 + number }
    const onMessage = (progress: Progress): void => {
      if (progress === 'done') replica.commandsOpen -= 1
      else replica.succeeded += progress
    }
    const plan = {
      args: [...program, JSON.stringify(own)],
      env: PLAIN_ENVIRONMENT,
      logFile,
      onMessage,
      onUnexpectedEnd,
    }
    const replica = {
      process: new ServerProcess({ name: applicationName(slot), ...plan }),
      journal,
      succeeded: 0,
      commandsOpen: 0,
    }
    this.#all.push(replica)
    this.#current[slot] = replica
    replica.process.start()
  }

  /** @returns a test of whether every process, or some process, has had `calls` more successes */
  progressBy(calls: number, which: 'every' | 'some' = 'every'): () => boolean {
    const goals = this.#current.map(({ succeeded }) => succeeded + calls)
    return () => this.#current[which](({ succeeded }, slot) => succeeded >= goals[slot]!)
  }

  /** The preferred slot, unless its process is still starting and another is not. */
  workingSlot(preferred: number): number {
    return [preferred, ...this.slots].find((slot) => this.#current[slot]!.succeeded > 0) ?? preferred
  }

  command(slot: number, command: Command): void {
    const replica = this.#current[slot]!
    if (command.kind !== 'ask') replica.commandsOpen += 1
    replica.process.send(command)
  }

  /** Lets the next replica ask for the outcomes of the transactions that a fault has just interrupted in this one. */
  askAbout(slot: number): void {
    const latest = new Map<number, string>()
    for (const entry of parseEntries(tailOf(this.#current[slot]!.journal)))
      if (entry.type === 'txid') latest.set(entry.client, entry.txid)
    this.command((slot + 1) % this.slots.length, { kind: 'ask', txids: [...latest.values()] })
  }

  async kill(): Promise<void> {
    await Promise.all(this.#current.map(({ process }) => process.kill()))
  }

  journal(): Journal {
    return mergeJournals(
      this.#all.map(({ journal }) => (existsSync(journal) ? parseEntries(readFileSync(journal, 'utf8')) : [])),
    )
  }
}

/** The last lines only, because the proxies stall while this process reads. */
function tailOf(path: string): string {
  const file = openSync(path, 'r')
  const buffer = Buffer.alloc(TAIL_BYTES)
  const from = Math.max(0, fstatSync(file).size - TAIL_BYTES)
  const text = buffer.toString('utf8', 0, readSync(file, buffer, 0, TAIL_BYTES, from))
  closeSync(file)
  return from === 0 ? text : text.slice(text.indexOf('\n') + 1)
}
