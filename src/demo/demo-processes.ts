import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Prng } from '../base/index.ts'
import { ApplicationProcesses } from './application-processes.ts'
import { type Audit, audit } from './audit.ts'
import { CleanupWatchdog } from './cleanup-watchdog.ts'
import type { Companies, Databases, DecideIn } from './companies.ts'
import { DemoConsole } from './console/demo-console.ts'
import { DemoDatabases } from './demo-databases.ts'
import { FleetProcesses } from './fleet-processes.ts'
import { InDoubtMonitor } from './in-doubt-monitor.ts'
import type { KillSchedule } from './kill-scheduler.ts'
import { KillScheduler } from './kill-scheduler.ts'
import { type DemoReport, makeReport } from './report.ts'
import { Statistics } from './statistics.ts'
import type { StopRequest } from './stop-request.ts'
import type { View } from './view.ts'
import type { WaitContext } from './wait-for.ts'

/** One booking for four seats of the window, so that about a fifth of the bookings finds its seat or room taken. */
const SEATS_PER_BOOKING = 4
/** How long the same branches may stay in doubt after the last kill. */
const IN_DOUBT_MS_MAX = 30_000
/** How much longer than `seconds` a run may take if it has booked nothing. */
const FIRST_BOOKING_MS_MAX = 120_000

/** How `concordat demo` runs. */
export interface DemoOptions {
  /** End after `seconds` or `killsMax`, instead of running until Ctrl-C or q. */
  readonly once: boolean
  /** Undefined: until `killsMax`, or until the demo is stopped. */
  readonly seconds: number | undefined
  /** Print the report as one line of JSON on stdout; progress goes to stderr. */
  readonly json: boolean
  readonly applications: number
  /** Concurrent bookings in each application. */
  readonly concurrency: number
  readonly kills: KillSchedule
  readonly killsMax: number | undefined
  readonly seed: number
  /** Adds transfers and an auditor at the level `globally serializable`. */
  readonly hasAuditor?: boolean
  readonly decideIn: DecideIn
  /** Where the coordinators keep the decisions. */
  readonly log: 'raft' | 'etcd'
}

/** All processes of the demo, in the order in which they start. */
export class DemoProcesses {
  readonly #options: DemoOptions
  readonly #view: View
  readonly #directory = mkdtempSync(join(tmpdir(), 'cdt-demo-'))
  readonly #outcomesFile = join(this.#directory, 'told')
  readonly #watchdog: CleanupWatchdog
  readonly #statistics = new Statistics()
  readonly #totals = { right: 0, wrong: 0 }
  readonly #console = new DemoConsole()
  #consoleLink: string | undefined
  #databases: DemoDatabases | undefined
  #fleet: FleetProcesses | undefined
  #companies: Companies | Databases | undefined
  #applications: ApplicationProcesses | undefined
  #kills: KillScheduler | undefined
  #monitor: InDoubtMonitor | undefined
  #timers: NodeJS.Timeout[] = []
  #startedMs = 0
  #runMs = 0
  #ending = false
  #failure: Error | undefined

  constructor(options: DemoOptions, view: View, live: boolean) {
    this.#options = options
    this.#view = view
    this.#watchdog = new CleanupWatchdog(this.#directory, live)
    writeFileSync(this.#outcomesFile, '')
  }

  async setUp(stop: StopRequest): Promise<void> {
    const { decideIn, concurrency, seed, kills, hasAuditor } = this.#options
    const say = (line: string): void => this.#view.say(line)
    const fail = (line: string): void => this.#fail(line)
    const databases = await DemoDatabases.start(decideIn, say, hasAuditor)
    this.#databases = databases
    stop.throwIfRequested()
    const withFleet = decideIn === 'fleet' ? await this.#startFleet(databases, stop) : undefined
    this.#companies = withFleet ?? databases.clients
    stop.throwIfRequested()
    if (!this.#options.json) await this.#startConsole(databases, withFleet?.endpoints.coordinators, stop)
    const monitor = new InDoubtMonitor(this.#companies)
    this.#monitor = monitor
    const endpoints = withFleet?.endpoints ?? databases.endpoints
    this.#applications = new ApplicationProcesses(
      { endpoints, concurrency, outcomesFile: this.#outcomesFile, hasAuditor },
      {
        onReport: (report) => this.#statistics.add(report),
        onAudit: (isRight) => {
          this.#totals[isRight ? 'right' : 'wrong'] += 1
        },
        onReplicaKill: (issuer) => monitor.killedReplicas.add(issuer, performance.now()),
        onUnexpectedEnd: fail,
      },
    )
    this.#kills = new KillScheduler(
      {
        victims: this.#fleet?.victims ?? [],
        applications: this.#applications,
        statistics: this.#statistics,
        prng: new Prng(seed),
        leader: () => this.#fleet?.leader,
        say,
        onFailure: fail,
      },
      kills,
    )
  }

  async #startFleet(databases: DemoDatabases, stop: StopRequest): Promise<Companies> {
    const fleet = new FleetProcesses(this.#directory, databases, (line) => this.#fail(line))
    this.#fleet = fleet
    const companies = await fleet.start(this.#options.log, this.#waitContext(stop))
    this.#poll(100, () => fleet.askStatuses())
    return companies
  }

  async #startConsole(
    databases: DemoDatabases,
    coordinators: readonly string[] | undefined,
    stop: StopRequest,
  ): Promise<void> {
    const context = { ...this.#waitContext(stop), onUnexpectedEnd: (line: string) => this.#fail(line) }
    this.#consoleLink = await this.#console.start(this.#directory, databases, coordinators, context)
    this.#view.say(`open the console: ${this.#consoleLink}`)
  }

  #waitContext(stop: StopRequest): WaitContext {
    return {
      say: (line) => this.#view.say(line),
      throwIfCancelled: () => {
        stop.throwIfRequested()
        if (this.#failure !== undefined) throw this.#failure
      },
    }
  }

  /** Why bookings were rolled back that no company refused. */
  get faults(): ReadonlyMap<string, number> {
    return this.#statistics.faults
  }

  async run(stop: StopRequest): Promise<void> {
    this.#startedMs = performance.now()
    this.#monitor!.start(25)
    for (let i = 0; i < this.#options.applications; i++) this.#applications!.start()
    this.#kills!.start()
    this.#poll(1_000, () => this.#everySecond())
    this.#poll(250, async () => this.#draw())
    const { once, seconds, killsMax } = this.#options
    const ends = [stop.asked, this.#untilFailure()]
    if (once && seconds !== undefined) ends.push(this.#after(seconds * 1_000).then(() => this.#untilBooked()))
    if (once && killsMax !== undefined) ends.push(this.#until(() => this.#statistics.killsInAll >= killsMax))
    await Promise.race(ends)
    this.#runMs = performance.now() - this.#startedMs
    if (this.#failure !== undefined) throw this.#failure
  }

  /** Stops the kills and the load, waits until nothing is in doubt, and reads the databases. */
  async end(): Promise<{ readonly report: DemoReport; readonly found: Audit }> {
    this.#view.say('finishing open bookings')
    this.#ending = true
    await this.#kills!.stop()
    await this.#applications!.stop(60_000)
    this.#view.say('waiting until no branch is in doubt')
    await this.#untilNoneInDoubt()
    this.#monitor!.stop()
    this.#statistics.measureOutages(Number.POSITIVE_INFINITY)
    this.#view.say('auditing the companies')
    const found = await audit(this.#companies!, this.#outcomesFile)
    const resources = this.#described.map((line) => line.replace(/\s+/g, ' '))
    const run = { decideIn: this.#options.decideIn, seconds: this.#runMs / 1_000, resources }
    const report = makeReport(run, this.#statistics, found, this.#monitor!)
    return { report: this.#options.hasAuditor === true ? { ...report, totals: this.#totals } : report, found }
  }

  /** Waits until nothing is in doubt, as long as branches keep ending. */
  async #untilNoneInDoubt(): Promise<void> {
    let deadlineMs = performance.now() + IN_DOUBT_MS_MAX
    let left = Number.POSITIVE_INFINITY
    while (left > 0 && performance.now() < deadlineMs) {
      // A company that has just restarted may not answer yet.
      const found = await this.#monitor!.poll().catch(() => left)
      if (found < left) deadlineMs = performance.now() + IN_DOUBT_MS_MAX
      left = found
      if (left > 0) await new Promise((resolve) => setTimeout(resolve, 100))
    }
  }

  async tearDown(): Promise<void> {
    for (const timer of this.#timers) clearTimeout(timer)
    this.#timers = []
    this.#monitor?.stop()
    await this.#kills?.stop().catch(() => {})
    this.#applications?.killAll()
    await this.#console.stop()
    await this.#fleet?.stop()
    await this.#databases?.stop()
    rmSync(this.#directory, { recursive: true, force: true })
    this.#watchdog.dismiss()
  }

  /** One line for each company: how it takes part. */
  get #described(): readonly string[] {
    return [...this.#databases!.described, ...(this.#fleet?.described ?? [])]
  }

  #fail(line: string): void {
    this.#failure ??= new Error(line)
  }

  #after(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#timers.push(setTimeout(resolve, delayMs)))
  }

  /** Runs `task` periodically, never twice at a time. */
  #poll(periodMs: number, task: () => Promise<void>): void {
    const slot = this.#timers.length
    const turn = async (): Promise<void> => {
      await task().catch((error: Error) => this.#fail(error.message))
      if (this.#timers.length > slot) this.#timers[slot] = setTimeout(turn, periodMs)
    }
    this.#timers.push(setTimeout(turn, 0))
  }

  async #everySecond(): Promise<void> {
    this.#statistics.nextSecond()
    this.#statistics.measureOutages(Date.now())
    const horizon = this.#statistics.committed * SEATS_PER_BOOKING
    // A database that is down gets more seats a second later; until then some thousands are left.
    const isExtended = await this.#databases!.extendTo(horizon + 20_000).then(
      () => true,
      () => false,
    )
    if (isExtended) this.#applications!.moveTo(horizon)
  }

  get #totalMs(): number | undefined {
    const { once, seconds } = this.#options
    return once && seconds !== undefined ? seconds * 1_000 : undefined
  }

  #draw(): void {
    this.#view.draw({
      described: this.#described,
      console: this.#consoleLink,
      fleet: this.#fleet?.state,
      applications: this.#applications!.names,
      statistics: this.#statistics,
      inDoubt: this.#monitor!.count,
      locksFreeMs: this.#monitor!.killedReplicas.freeAfterMs.at(-1),
      elapsedMs: this.#ending ? this.#runMs : performance.now() - this.#startedMs,
      totalMs: this.#totalMs,
      ending: this.#ending,
    })
  }

  /** On a busy machine, a short run can be over before any booking has committed. */
  #untilBooked(): Promise<void> {
    const deadlineMs = performance.now() + FIRST_BOOKING_MS_MAX
    return this.#until(() => this.#statistics.committed > 0 || performance.now() > deadlineMs)
  }

  #untilFailure(): Promise<void> {
    return this.#until(() => this.#failure !== undefined)
  }

  #until(isTrue: () => boolean): Promise<void> {
    return new Promise((resolve) => this.#poll(100, async () => (isTrue() ? resolve() : undefined)))
  }
}
