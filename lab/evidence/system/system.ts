import { appendFileSync, mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { findMysql, LocalServers } from '../../../src/demo/local-databases/index.ts'
import { type Coordinators, type ServerProcess, until } from '../../../src/demo/local-fleet/index.ts'
import { type Database, type Product, startDatabase } from '../../../test/isolation/database.support.ts'
import { nowUs } from '../../../test/list-append/plan.ts'
import type { Installation } from '../installation.ts'
import { CLIENTS } from '../journal.ts'
import type { Scenario } from '../scenarios.ts'
import { PRODUCTS } from '../workloads/checks.ts'
import { Applications, applicationName } from './applications.ts'
import { urlsFor } from './databases.ts'
import { createFleet } from './fleet.ts'
import { Network } from './network.ts'
import { Services } from './services.ts'

/** How long the system may fail to do what it should. Generous, because the machine may be busy. */
export const PATIENCE_MS = 120_000

export interface SystemPlan {
  readonly scenario: Scenario
  readonly installation: Pick<Installation, 'directory' | 'command' | 'programOf'>
  readonly applications: number
  /** The most calls per second of all clients together. */
  readonly rate: number
  readonly seed: number
  readonly plannedMs: number
  /** The path of the run's files in the output directory, without an extension. */
  readonly stem: string
  readonly signal: AbortSignal
}

/** The servers and processes of one run. All are new, so that no run depends on an earlier one. */
export class System {
  readonly network = new Network()
  readonly databases: Database[] = []
  readonly signal: AbortSignal
  readonly services: Services | undefined
  fleet: Coordinators | undefined
  readonly #plan: SystemPlan
  readonly #servers = new LocalServers()
  #applications: Applications | undefined
  #startUs = 0
  #unexpectedEnd: string | undefined

  constructor(plan: SystemPlan) {
    this.#plan = plan
    this.signal = plan.signal
    this.services = plan.scenario.hasServices ? new Services() : undefined
  }

  get applications(): Applications {
    if (this.#applications === undefined) throw new Error('the system has not started')
    return this.#applications
  }

  /** The time since the applications were started. */
  readonly nowMs = (): number => Math.round((nowUs() - this.#startUs) / 1_000)

  /** Call `close` even if this fails. */
  async start(): Promise<void> {
    const { scenario, installation, applications, rate, seed, plannedMs, stem } = this.#plan
    const { databases, network } = this
    this.signal.throwIfAborted()
    const starts = productsOf(scenario).map((product) => startDatabase(this.#servers, product, { name: 'harness' }))
    // Those that have started must be closed, even if another has failed.
    for (const start of await Promise.allSettled(starts)) if (start.status === 'fulfilled') databases.push(start.value)
    await Promise.all(starts)
    for (const [index, database] of databases.entries())
      for (const sql of scenario.workload.schema(index, plannedMs)) await database.direct(sql)
    const directory = mkdtempSync(join(installation.directory, 'run-'))
    const onUnexpectedEnd = (line: string): void => {
      this.#unexpectedEnd ??= line
    }
    if (scenario.hasFleet) {
      this.fleet = await createFleet({ command: installation.command, directory, databases, network, onUnexpectedEnd })
      this.fleet.start()
      await this.leader()
    }
    const names = Array.from({ length: applications }, (_, slot) => applicationName(slot))
    const urls = await Promise.all(names.map((name) => urlsFor(name, databases, network)))
    const [logFile, variant] = [`${stem}.log`, scenario.control?.variant]
    writeFileSync(logFile, '')
    // With services, a process lives for a few seconds, so V8's optimizing compilers cost more time than they save.
    const flags = scenario.hasServices ? ['--no-opt', '--no-maglev'] : []
    const program = [...flags, installation.programOf('checkout-service')]
    const services = await this.services?.start({
      program,
      logFile,
      databases,
      network,
      seed,
      variant,
      onUnexpectedEnd,
    })
    await this.until('the services listen', () => this.services?.isListening !== false)
    this.#startUs = nowUs()
    this.#applications = new Applications({
      program: [...flags, installation.programOf(scenario.program)],
      directory,
      logFile,
      urls,
      onUnexpectedEnd,
      order: {
        coordinators: this.fleet?.addresses ?? [],
        services,
        variant,
        seed,
        startUs: this.#startUs,
        periodUs: (applications * CLIENTS * 1e6) / rate,
      },
    })
    this.startProcesses()
  }

  startProcesses(): void {
    this.fleet?.start()
    for (const slot of this.applications.slots) this.applications.start(slot)
  }

  async killProcesses(): Promise<void> {
    await Promise.all([this.#applications?.kill(), ...(this.fleet?.processes ?? []).map((each) => each.kill())])
  }

  leader(): Promise<ServerProcess> {
    return this.until('a coordinator leads', () => this.fleet?.leaderProcess())
  }

  /** @throws Error after `PATIENCE_MS`, or as soon as a process has ended by itself or the run is interrupted */
  until<T>(what: string, check: () => Promise<T | undefined | false> | T | undefined | false): Promise<T> {
    const checkUnlessFailed = () => {
      this.signal.throwIfAborted()
      if (this.#unexpectedEnd !== undefined) throw new Error(this.#unexpectedEnd)
      return check()
    }
    return until(what, checkUnlessFailed, PATIENCE_MS)
  }

  async close(): Promise<void> {
    await this.killProcesses()
    await this.services?.close()
    this.network.close()
    await Promise.all(this.databases.map((database) => database.close()))
    await this.#servers.close()
    for (const { name, log } of this.fleet?.processes ?? [])
      appendFileSync(`${this.#plan.stem}.log`, `--- ${name}\n${log}`)
  }
}

function productsOf({ hasServices }: Scenario): readonly Product[] {
  return hasServices ? [...PRODUCTS, 'PostgreSQL', findMysql() === undefined ? 'MariaDB' : 'MySQL'] : PRODUCTS
}
