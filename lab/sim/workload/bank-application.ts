import { type Prng, sleep } from '../../../src/base/index.ts'
import { Concordat, OutcomeUnknownError, type Transaction, TransactionAbortedError } from '../../../src/client/index.ts'
import type { Process } from '../kernel/process.ts'
import { TICKET_SECRET } from '../participants/joining-machine.ts'
import { Application } from './application.ts'
import { isMistake } from './client-errors.ts'
import { isOpen, type NotebookEntry, type OperationResult } from './notebook.ts'
import { ObservedCoordinators } from './observed-coordinators.ts'
import { type BankOperation, drawMisbehaviour, type Misbehaviour } from './operation.ts'
import type { Place, PlaceClient } from './place.ts'
import { carryOut, type TransferContext, TransferRefusedError } from './transfer.ts'
import type { Workload } from './workload.ts'

/** The limit of concurrent operations in one application. With more, most would only wait for locks. */
const OPEN_MAX = 10
/** The limit of attempts for one operation. */
const ATTEMPTS_MAX = 3
/** How often to ask for the outcome of a transaction with one database. After that it stays unknown. */
const LONE_QUESTIONS_MAX = 5

/** The accounts that the applications share. */
export interface Bank {
  readonly places: readonly Place[]
  nextOperation(random: Prng): BankOperation
  /** An audit has committed and saw `sum`. */
  audited(txid: string, sum: number): void
}

/** One run of an application's process, with its production client. */
interface ApplicationRun {
  readonly process: Process
  readonly random: Prng
  readonly concordat: Concordat
  readonly clients: ReadonlyMap<Place, PlaceClient>
  /** The process is closing: operations that have not begun are left to its next run. */
  isLeaving: boolean
}

/**
 * An application of the bank. It carries out operations with the production client, asks for unknown outcomes, and
 * repeats aborted operations. It may die at any await. Its notebook survives, and its next run first asks about the
 * operations in it.
 */
export class BankApplication extends Application {
  readonly #bank: Bank
  readonly #notebook: NotebookEntry[] = []

  constructor(workload: Workload, bank: Bank, number: number) {
    super(workload, `app-${number}`, `127.0.3.${number}`)
    this.#bank = bank
  }

  get #openCount(): number {
    let count = 0
    for (const entry of this.#notebook) if (isOpen(entry)) count += 1
    return count
  }

  /** Why the application has not settled. */
  unsettled(): readonly string[] {
    const open = this.#notebook.filter(isOpen)
    if (open.length === 0) return []
    const [{ operation, progress, current }] = open as [NotebookEntry]
    return [`${this.name} has ${open.length} open operations: ${operation.id} is ${progress} by ${current?.txid}`]
  }

  protected async main(process: Process): Promise<void> {
    const run = this.#open(process)
    for (const entry of this.#notebook) if (isOpen(entry)) void this.#resume(run, entry)
    const { isCalm, size } = this.workload
    const pauseMs = Math.round((size.durationMs * size.applications) / Math.max(1, size.transactions))
    const quota = Math.ceil(size.transactions / size.applications)
    while (this.workload.isLoading && this.#notebook.length < quota) {
      await sleep(process.clock, run.random.below(2 * pauseMs + 1))
      if (!process.alive || !this.workload.isLoading) return
      if (!isCalm && run.random.chance(0.003)) return this.#leave(run)
      if (this.#openCount >= OPEN_MAX) continue
      if (!isCalm && run.random.chance(0.01)) this.#dieSoon(run)
      void this.#begin(run)
    }
  }

  /** Kills the process during its work, most likely between PREPARE and the end of phase two. */
  #dieSoon({ process, random }: ApplicationRun): void {
    const { world } = this.workload
    const death = random.pick(['killed', 'power'] as const)
    world.after(random.below(40), () => {
      if (!process.alive || !this.workload.isLoading) return
      world.mark(`application: dies at work, ${death}`)
      process.kill(death)
      world.after(random.pick([10, 300, 3_000]), () => this.start())
    })
  }

  #open(process: Process): ApplicationRun {
    const { world, fleet, oracle } = this.workload
    const random = () => process.random.uint32() / 2 ** 32
    const port = new ObservedCoordinators({
      coordinators: this.connect(process, process.random.chance(0.5) ? fleet.clusterId : undefined),
      oracle,
      by: this.name,
      now: () => world.nowMs,
    })
    const options = {
      decisionTimeoutMs: process.random.pick([300, 1_000, 5_000]),
      closeTimeoutMs: 2_000,
      secret: TICKET_SECRET,
    }
    const { clock, randomFill } = process
    return {
      process,
      random: process.random,
      concordat: Concordat.over(port, options, { clock, random, randomFill }),
      clients: new Map(this.#bank.places.map((place) => [place, place.open(process)])),
      isLeaving: false,
    }
  }

  /** A planned restart: the application closes its client normally, and starts again. */
  async #leave(run: ApplicationRun): Promise<void> {
    const { world } = this.workload
    const { concordat, process, clients } = run
    run.isLeaving = true
    world.mark('application: closes its client while it works')
    await concordat.close()
    if (!process.alive) return
    for (const client of clients.values()) void client.close()
    process.exit()
    world.after(20, () => this.start())
  }

  async #begin(run: ApplicationRun): Promise<void> {
    const operation = this.#bank.nextOperation(run.random)
    const isLone = new Set(operation.legs.map(({ place }) => place)).size === 1
    const entry: NotebookEntry = { operation, progress: 'waiting', attempts: 0, current: undefined, isLone }
    this.#notebook.push(entry)
    await this.#tryAll(run, entry)
  }

  /** Continues an operation of an earlier run, which died. */
  async #resume(run: ApplicationRun, entry: NotebookEntry): Promise<void> {
    // Without a txid, no transaction was begun.
    if (entry.current === undefined) entry.progress = 'waiting'
    if (entry.progress !== 'waiting') {
      // Only the process that ran a transaction with one database can ask for its outcome.
      if (entry.isLone) return this.#end(entry, 'lost')
      this.workload.world.mark('application: asks about what an earlier run began')
      entry.progress = 'asking'
      await this.#learn(run, entry, 'always')
    }
    if (run.process.alive) await this.#tryAll(run, entry)
  }

  async #tryAll(run: ApplicationRun, entry: NotebookEntry): Promise<void> {
    while (run.process.alive && !run.isLeaving && entry.progress === 'waiting') {
      if (entry.attempts >= ATTEMPTS_MAX || !this.workload.isLoading) return this.#end(entry, 'gaveUp')
      entry.attempts += 1
      entry.progress = 'running'
      const isKnown = await this.#tryOnce(run, entry)
      if (run.process.alive && !isKnown) await this.#learn(run, entry, 'ifPrepared')
    }
  }

  /** Returns false when the outcome is unknown. */
  async #tryOnce({ process, random, concordat, clients }: ApplicationRun, entry: NotebookEntry): Promise<boolean> {
    const { world, oracle } = this.workload
    entry.current = undefined
    const askedMs = world.nowMs
    const misbehaviour: Misbehaviour = entry.operation.isAudit ? 'none' : drawMisbehaviour(random)
    const controller = new AbortController()
    const signal = random.chance(0.06) ? controller.signal : undefined
    const timeoutMs = random.chance(0.1) ? random.between(1, 200) : random.pick([1_500, 3_000, 8_000])
    if (signal !== undefined) process.clock.after(random.below(60), () => controller.abort())
    const work = async (tx: Transaction): Promise<number> => {
      const attempt = oracle.effects.began(tx.txid, entry.operation.id)
      entry.current = { ...attempt, txid: tx.txid }
      const clientOf: TransferContext['clientOf'] = (place) => clients.get(place)!
      const context = { clock: process.clock, clientOf, attempt, misbehaviour, dawdleMs: random.between(1, 2_000) }
      const sum = await carryOut(tx, entry.operation, context)
      oracle.answers.wantsCommit(tx.txid)
      return sum
    }
    try {
      const sum = await concordat.transaction({ timeoutMs, ...(signal !== undefined && { signal }) }, work)
      if (!process.alive) return true
      if (entry.operation.isAudit) this.#bank.audited(entry.current!.txid, sum)
      oracle.answers.heard(entry.current!.txid, { by: this.name, heard: 'committed', askedMs })
      this.#end(entry, 'committed')
      return true
    } catch (thrown) {
      return !process.alive || this.#failed(entry, thrown, askedMs)
    }
  }

  #failed(entry: NotebookEntry, thrown: unknown, askedMs: number): boolean {
    const { oracle, world } = this.workload
    if (isMistake(thrown)) world.fail('client', `${this.name}: ${thrown.stack ?? thrown.message}`)
    const txid = entry.current?.txid
    if (thrown instanceof OutcomeUnknownError) {
      this.workload.count('unknown')
      oracle.answers.heard(thrown.txid, { by: this.name, heard: 'unknown', askedMs })
      entry.progress = 'asking'
      return false
    }
    // Every other error means that the transaction was rolled back.
    if (txid !== undefined) oracle.answers.heard(txid, { by: this.name, heard: 'aborted', askedMs })
    this.workload.count('aborted')
    if (thrown instanceof TransactionAbortedError) world.mark(`application: aborted, ${thrown.reason}`)
    else world.mark(`application: threw ${(thrown as { code?: unknown }).code ?? (thrown as Error).name}`)
    if (thrown instanceof TransferRefusedError) this.#end(entry, 'refused')
    else entry.progress = 'waiting'
    return true
  }

  /** Asks for the outcome of the present attempt until it is known. */
  async #learn(
    { process, concordat }: ApplicationRun,
    entry: NotebookEntry,
    presumeAbort: 'always' | 'ifPrepared',
  ): Promise<void> {
    const { oracle, world } = this.workload
    const { txid } = entry.current!
    for (let count = 1; ; count++) {
      const askedMs = world.nowMs
      const heard = await concordat.outcome(txid, { timeoutMs: 3_000, presumeAbort }).catch((thrown: unknown) => {
        if (isMistake(thrown)) world.fail('client', `${this.name}: ${thrown.stack ?? thrown.message}`)
        return undefined
      })
      if (!process.alive) return
      if (heard !== undefined) oracle.answers.heard(txid, { by: this.name, heard, askedMs })
      if (heard === 'committed') return this.#end(entry, 'committed')
      if (heard === 'aborted') {
        entry.progress = 'waiting'
        return
      }
      if (heard === 'forgotten' || (entry.isLone && count >= LONE_QUESTIONS_MAX)) return this.#end(entry, 'lost')
      // P9: the process died before the txid was claimed, so nothing is prepared, and the answer stays the same.
      if (heard === 'unknown' && !entry.isLone && !oracle.confirmedClaims.covers(txid)) {
        world.mark('application: asks about a txid that was never claimed')
        return this.#end(entry, 'lost')
      }
      await sleep(process.clock, 100)
      if (!process.alive) return
    }
  }

  #end(entry: NotebookEntry, result: OperationResult): void {
    entry.progress = result
    this.workload.count(result)
  }
}
