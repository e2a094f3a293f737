import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { expect } from 'vitest'
import { javascriptOf } from '../support/javascript.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'
import type { Report, Request, Settings, Step } from './application.support.ts'
import type { Bookings } from './bookings.support.ts'
import { buildOf, NODE_FLAGS, type Release } from './releases.support.ts'

const PROGRAM = join(import.meta.dirname, 'application.support.ts')

/** The number of commits that counts as progress. */
const PROGRESS = 10

/** A transaction whose application has stalled with a branch prepared in MariaDB. */
export interface StalledTransaction {
  readonly txid: string
  /** Kills the application with SIGKILL, and waits until another process has finished the transaction correctly. */
  abandon(): Promise<void>
}

/** An application of one release that makes bookings continuously. It is killed at the end of the test. */
export class ApplicationProcess {
  readonly release: Release
  /** The txids of its committed transactions, oldest first. */
  readonly committed: string[] = []
  readonly #bookings: Bookings
  readonly #process: TestProcess
  /** Reports that no call has consumed yet. */
  readonly #reports: Report[] = []

  private constructor(release: Release, bookings: Bookings, settings: Settings) {
    this.release = release
    this.#bookings = bookings
    this.#process = TestProcess.node([...NODE_FLAGS, javascriptOf(PROGRAM), JSON.stringify(settings)])
    createInterface({ input: this.#process.child.stdout }).on('line', (line) => this.#receive(JSON.parse(line)))
  }

  /** @param coordinators without them, PostgreSQL is the deciding database */
  static async start(release: Release, bookings: Bookings, coordinators?: readonly string[]) {
    const { folder, version } = buildOf(release)
    const settings = { folder, urls: bookings.urls, ...(coordinators !== undefined && { coordinators }) }
    const application = new ApplicationProcess(release, bookings, settings)
    expect((await application.#next('ready')).version).toBe(version)
    application.resume()
    return application
  }

  /** Waits until it has committed more transactions. */
  async progress(): Promise<void> {
    const goal = this.committed.length + PROGRESS
    await this.#until('commits transactions', () => this.committed.length >= goal)
  }

  /** Resolves when its running transactions have ended. */
  async pause(): Promise<void> {
    this.#send({ kind: 'pause' })
    await this.#next('paused')
  }

  resume(): void {
    this.#send({ kind: 'start' })
  }

  async outcome(txid: string): Promise<string> {
    this.#send({ kind: 'outcome', txid })
    return (await this.#next('outcome')).outcome
  }

  /** Shuts it down gracefully. */
  async close(): Promise<void> {
    this.#send({ kind: 'close' })
    await this.#process.outputAt(0)
  }

  /**
   * Stalls it in the middle of a commit. MariaDB lets no other session finish a prepared branch while its own session is
   * open, so the branch stays in doubt until `abandon`, however slow the test is.
   */
  async stallBefore(step: Step): Promise<StalledTransaction> {
    this.#send({ kind: 'stall', before: step })
    const { txid } = await this.#next('stalled')
    return { txid, abandon: () => this.#abandon(txid, step) }
  }

  async #abandon(txid: string, step: Step): Promise<void> {
    const what = `the branch that the ${this.release} release prepared before its ${step} step`
    expect(await this.#bookings.isPrepared(txid), `${what} is in doubt`).toBe(true)
    expect(await this.#process.kill()).toBe('SIGKILL')
    await until(`${what} is finished`, async () => !(await this.#bookings.isPrepared(txid)))
    const expected = step === 'commit' ? ['flights', 'hotels'] : []
    expect(await this.#bookings.databasesWith(txid), `the databases that committed ${what}`).toEqual(expected)
  }

  #send(request: Request): void {
    this.#process.child.stdin.write(`${JSON.stringify(request)}\n`)
  }

  #receive(report: Report): void {
    if (report.kind !== 'result') return void this.#reports.push(report)
    this.#bookings.record(report.txid, report.result)
    if (report.result === 'committed') this.committed.push(report.txid!)
  }

  async #next<Kind extends Report['kind']>(kind: Kind): Promise<Report & { readonly kind: Kind }> {
    const report = await this.#until(`reports "${kind}"`, () => this.#reports.shift())
    expect(report.kind).toBe(kind)
    return report as Report & { readonly kind: Kind }
  }

  #until<T>(what: string, check: () => T | undefined | false): Promise<T> {
    const name = `an application of the ${this.release} release`
    return until(`${name} ${what}`, () => {
      if (!this.#process.isRunning) throw new Error(`${name} has exited:\n${this.#process.stderr}`)
      return check()
    })
  }
}
