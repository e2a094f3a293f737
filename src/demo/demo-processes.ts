import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Prng } from '../base/index.ts'
import type { NodeStatus } from '../coordinator/admin-api/index.ts'
import { ApplicationProcesses } from './application-processes.ts'
import { type Audit, audit } from './audit.ts'
import { CleanupWatchdog } from './cleanup-watchdog.ts'
import { type Companies, chooseEndpoints, openCompanies } from './companies.ts'
import { DemoDatabases } from './demo-databases.ts'
import { makeFleet } from './fleet.ts'
import { describeConsoles } from './format.ts'
import { InDoubtMonitor } from './in-doubt-monitor.ts'
import type { KillSchedule } from './kill-scheduler.ts'
import { KillScheduler, victimsOf } from './kill-scheduler.ts'
import { LocalEtcd } from './local-databases/index.ts'
import type { Coordinators } from './local-fleet/index.ts'
import { ParticipantProcesses } from './participant-processes.ts'
import { type DemoReport, makeReport } from './report.ts'
import { Statistics } from './statistics.ts'
import type { StopRequest } from './stop-request.ts'
import type { View } from './view.ts'
import { waitFor } from './wait-for.ts'

/** One booking for four seats of the window, so that about a fifth of the bookings finds its seat or room taken. */
const SEATS_PER_BOOKING = 4
/** How long the same branches may stay in doubt after the last kill. */
const IN_DOUBT_MS_MAX = 30_000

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
  #databases: DemoDatabases | undefined
  #etcd: LocalEtcd | undefined
  #participants: ParticipantProcesses | undefined
  #companies: Companies | undefined
  #fleet: Coordinators | undefined
  #applications: ApplicationProcesses | undefined
  #kills: KillScheduler | undefined
  #monitor: InDoubtMonitor | undefined
  #console = ''
  #statuses: (NodeStatus | undefined)[] = []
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
    const say = (line: string): void => this.#view.say(line)
    this.#databases = await DemoDatabases.start(say)
    stop.throwIfRequested()
    if (this.#options.log === 'etcd') {
      say('starting three members of etcd')
      this.#etcd = await LocalEtcd.start({ members: 3 })
    }
    const endpoints = await chooseEndpoints(this.#databases.endpoints)
    const secret = randomBytes(16).toString('hex')
    const onUnexpectedEnd = (line: string): void => this.#fail(line)
    say('starting three coordinators')
    const log = this.#etcd && { kind: 'etcd', endpoints: this.#etcd.endpoints }
    this.#fleet = makeFleet(this.#directory, endpoints, secret, onUnexpectedEnd, log)
    this.#fleet.start()
    this.#console = describeConsoles(endpoints.consoles)
    say(`open their console in a browser: ${this.#console}`)
    this.#statuses = this.#fleet.addresses.map(() => undefined)
    this.#poll(100, () => this.#askStatuses())
    const context = {
      say,
      throwIfCancelled: () => {
        stop.throwIfRequested()
        if (this.#failure !== undefined) throw this.#failure
      },
    }
    await waitFor({ ...context, what: 'the coordinators to elect a leader', missing: async () => this.#leaderless })
    say('starting payments, tickets and insurance')
    this.#participants = new ParticipantProcesses(this.#directory, endpoints, secret, onUnexpectedEnd)
    this.#companies = openCompanies(endpoints, 2)
    await this.#participants.fill(this.#companies, context)
    stop.throwIfRequested()
    const { concurrency } = this.#options
    this.#applications = new ApplicationProcesses(
      { endpoints, concurrency, outcomesFile: this.#outcomesFile },
      (report) => this.#statistics.add(report),
    )
    this.#monitor = new InDoubtMonitor(this.#companies)
    this.#kills = this.#makeKills(this.#fleet, this.#applications, say)
  }

  #makeKills(fleet: Coordinators, applications: ApplicationProcesses, say: (line: string) => void): KillScheduler {
    const victims = victimsOf(fleet, this.#participants!, this.#databases!, this.#etcd)
    return new KillScheduler(
      {
        fleet,
        victims,
        applications,
        statistics: this.#statistics,
        prng: new Prng(this.#options.seed),
        statuses: () => this.#statuses.filter((status) => status !== undefined),
        say,
        onFailure: (line) => this.#fail(line),
      },
      this.#options.kills,
    )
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
    if (once && seconds !== undefined) ends.push(this.#after(seconds * 1_000))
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
    const report = makeReport(this.#statistics, found, this.#monitor!.durationsMs, this.#runMs / 1_000, resources)
    return { report, found }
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
    await Promise.all([this.#fleet?.stop(), this.#participants?.stop()])
    await this.#closeCompanies()
    await Promise.all([this.#databases?.stop(), this.#etcd?.stop()])
    rmSync(this.#directory, { recursive: true, force: true })
    this.#watchdog.dismiss()
  }

  async #closeCompanies(): Promise<void> {
    const { flights, hotels, payments } = this.#companies ?? {}
    this.#companies = undefined
    await Promise.allSettled([flights?.end(), hotels?.pool.end(), payments?.close()])
  }

  /** One line for each company: how it takes part. */
  get #described(): readonly string[] {
    return [...this.#databases!.described, ...this.#participants!.described]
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

  /** Undefined once a coordinator leads. */
  get #leaderless(): string | undefined {
    if (this.#statuses.some((status) => status?.serving)) return undefined
    const answering = this.#statuses.filter((status) => status !== undefined).length
    return `${answering} of ${this.#statuses.length} answer`
  }

  async #askStatuses(): Promise<void> {
    const fleet = this.#fleet!
    this.#statuses = await Promise.all(fleet.members.map(({ id }) => fleet.status(id)))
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
      addresses: this.#fleet!.addresses,
      console: this.#console,
      statuses: this.#statuses,
      applications: this.#applications!.names,
      statistics: this.#statistics,
      inDoubt: this.#monitor!.count,
      elapsedMs: this.#ending ? this.#runMs : performance.now() - this.#startedMs,
      totalMs: this.#totalMs,
      ending: this.#ending,
    })
  }

  #untilFailure(): Promise<void> {
    return this.#until(() => this.#failure !== undefined)
  }

  #until(isTrue: () => boolean): Promise<void> {
    return new Promise((resolve) => this.#poll(100, async () => (isTrue() ? resolve() : undefined)))
  }
}
