import { openSync, writeSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { Prng, systemClock } from '../base/index.ts'
import { Concordat, OutcomeUnknownError } from '../client/index.ts'
import { Refused, SagaCompensatedError } from '../workflows/saga/index.ts'
import type { ApplicationConfig, ApplicationMessage, ApplicationReport } from './application-messages.ts'
import { openCompanies, openDatabases } from './companies.ts'
import { ACCOUNTS } from './participant-processes.ts'
import { rollbackReason } from './rollback-reason.ts'
import { type Bookings, bookings, databaseBookings, type Trip } from './trip.ts'

/**
 * One application process of the demo. It makes many bookings at a time until it is stopped or killed. It writes every
 * outcome that it receives to a file at once, so that the audit can compare them with the databases even if this
 * process is killed right after.
 */
class Application {
  readonly #config: ApplicationConfig
  readonly #book: Bookings
  readonly #prng: Prng
  readonly #outcomesFile: number
  readonly #concordat: Concordat
  #horizon: number
  #sequence = 0
  #sagasStarted = Promise.resolve()
  #stopping = false
  #pending = emptyReport()

  constructor(config: ApplicationConfig) {
    this.#config = config
    this.#horizon = config.horizon
    this.#prng = new Prng(config.seed)
    this.#outcomesFile = openSync(config.outcomesFile, 'a')
    const { name, endpoints } = config
    const concurrency = config.concurrency + (config.hasAuditor === true ? 3 : 0)
    if ('coordinators' in endpoints) {
      this.#concordat = new Concordat({ coordinators: endpoints.coordinators, name })
      this.#book = bookings(this.#concordat, openCompanies(endpoints, concurrency + 2))
    } else {
      // Recovery keeps one more session of each pool free.
      const { concordat, ...book } = databaseBookings(openDatabases(endpoints, concurrency + 3))
      this.#concordat = concordat
      this.#book = book
    }
  }

  async run(): Promise<void> {
    const isReplica = !('coordinators' in this.#config.endpoints)
    if (isReplica) send({ kind: 'started', txid: await this.#concordat.transaction(async ({ txid }) => txid) })
    const timer = setInterval(() => this.#report(), 50)
    this.#sagasStarted = untilDone(() => this.#book.sagas.start())
    const { bank } = this.#book
    const banking = [
      () => bank.transfer(this.#prng),
      async () => send({ kind: 'audited', isRight: await bank.audit() }),
    ]
    await Promise.all([
      ...Array.from({ length: this.#config.concurrency }, () => this.#bookUntilStopped()),
      ...(this.#config.hasAuditor === true ? banking.map((work) => this.#repeatUntilStopped(work)) : []),
    ])
    await this.#sagasStarted
    await untilDone(() => this.#finishSagas())
    await this.#book.sagas.close()
    clearInterval(timer)
    this.#report()
    if (isReplica) return send({ kind: 'finished' })
    await this.#concordat.close()
    process.exit(0)
  }

  stop(): void {
    this.#stopping = true
  }

  /** Seats and rooms up to about this number exist and are being sold. */
  moveTo(horizon: number): void {
    this.#horizon = horizon
  }

  async #bookUntilStopped(): Promise<void> {
    while (!this.#stopping) {
      const trip = this.#nextTrip()
      await (this.#sequence % 3 === 0 ? this.#bookInSteps(trip) : this.#bookAtOnce(trip))
    }
  }

  /** A kill may fail an attempt. */
  async #repeatUntilStopped(work: () => Promise<void>): Promise<void> {
    while (!this.#stopping) await Promise.all([work().catch(() => {}), pause(50)])
  }

  #nextTrip(): Trip {
    // Wide enough that most seats are free, and narrow enough that some are taken.
    const near = () => this.#horizon + this.#prng.between(1, 10_000)
    return {
      booking: `${this.#config.name}-${++this.#sequence}`,
      seat: near(),
      room: near(),
      account: this.#prng.between(1, ACCOUNTS),
      price: this.#prng.between(50, 900),
      premium: this.#prng.between(2, 30),
    }
  }

  async #bookAtOnce(trip: Trip): Promise<void> {
    const startedMs = systemClock.monotonicMs()
    try {
      await this.#book.atOnce(trip)
      this.#recordOutcome(trip, 'committed')
      this.#pending.committed.push(Date.now())
      this.#pending.latenciesMs.push(systemClock.monotonicMs() - startedMs)
    } catch (error) {
      await this.#failed(trip, error)
    }
  }

  async #bookInSteps(trip: Trip): Promise<void> {
    await this.#sagasStarted
    try {
      await this.#book.inSteps(trip)
      this.#recordOutcome(trip, 'committed')
      this.#pending.inSteps++
    } catch (error) {
      const isUndone = error instanceof SagaCompensatedError
      // Otherwise the saga continues, here or in another process.
      this.#recordOutcome(trip, isUndone ? 'aborted' : 'unknown')
      if (isUndone) this.#pending.undone++
      else this.#pending.unknown++
    }
  }

  /** Waits for all open sagas, including those of killed applications. */
  async #finishSagas(): Promise<void> {
    const { sagas } = this.#book
    for (const state of ['running', 'turning'] as const) {
      while ((await sagas.list({ state, limit: 1 })).length > 0) await pause(50)
    }
  }

  async #failed(trip: Trip, error: unknown): Promise<void> {
    if (error instanceof OutcomeUnknownError) {
      this.#recordOutcome(trip, 'unknown')
      this.#pending.unknown++
      return
    }
    this.#recordOutcome(trip, 'aborted')
    this.#pending.aborted++
    if (error instanceof Refused) this.#pending.refused++
    else this.#pending.faults.push(rollbackReason(error))
    // An error other than a refusal, such as a broken connection: pause before the next booking.
    if (!(error instanceof Refused)) await pause(20)
  }

  #recordOutcome(trip: Trip, outcome: 'committed' | 'aborted' | 'unknown'): void {
    writeSync(this.#outcomesFile, `${trip.booking} ${outcome}\n`)
  }

  #report(): void {
    const { committed, aborted, unknown, inSteps, undone } = this.#pending
    if (committed.length + aborted + unknown + inSteps + undone === 0) return
    send(this.#pending)
    this.#pending = emptyReport()
  }
}

function send(message: ApplicationMessage): void {
  // When the demo's main process was killed, the channel breaks before `disconnect` is emitted. Without a callback
  // `send` would throw.
  process.send?.(message, undefined, undefined, () => {})
}

function emptyReport(): ApplicationReport {
  return {
    kind: 'news',
    committed: [],
    latenciesMs: [],
    aborted: 0,
    refused: 0,
    unknown: 0,
    inSteps: 0,
    undone: 0,
    faults: [],
  }
}

/** Repeats work until it succeeds: the database may have been killed. */
async function untilDone(work: () => Promise<void>): Promise<void> {
  for (;;) {
    try {
      return await work()
    } catch {
      await pause(100)
    }
  }
}

// The demo's main process sends commands over the IPC channel. When the channel closes, this process exits.
let application: Application | undefined
process.on('disconnect', () => process.exit(1))
process.on('message', (config: ApplicationConfig | { kind: 'stop' } | { kind: 'horizon'; horizon: number }) => {
  if (config.kind === 'stop') application?.stop()
  else if (config.kind === 'horizon') application?.moveTo(config.horizon)
  else {
    application = new Application(config)
    application.run().catch((error: unknown) => {
      console.error(error)
      process.exit(1)
    })
  }
})
