import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { onTestFinished } from 'vitest'
import { Concordat, service, type Transaction } from '../../src/client/index.ts'
import type { OpenBranchView } from '../../src/participant/index.ts'
import type { Fleet } from '../support/fleet.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'
import type { ApplicationOrders } from './booking-application.ts'
import type { ServiceOrders } from './booking-service.ts'

const SERVICE = fileURLToPath(new URL('./booking-service.ts', import.meta.url))
const APPLICATION = fileURLToPath(new URL('./booking-application.ts', import.meta.url))

/** What differs from an instance that does its work. */
export type InstanceOrders = Pick<ServiceOrders, 'prepareMs' | 'holdsVote' | 'die'>

/** A service whose instances are processes, and the store that they share. */
export class BookingService {
  readonly name: string
  readonly store: string
  readonly #fleet: Fleet

  constructor(fleet: Fleet, name: string) {
    this.#fleet = fleet
    this.name = name
    this.store = join(fleet.directory, name)
    for (const folder of ['aside', 'booked']) mkdirSync(join(this.store, folder), { recursive: true })
    writeFileSync(join(this.store, 'calls'), '')
  }

  /** Starts an instance; the same `instance` has the same journal. */
  async start(instance: string, given: InstanceOrders = {}): Promise<Instance> {
    const { cluster, addresses } = this.#fleet
    const orders: ServiceOrders = {
      name: this.name,
      instance,
      coordinators: addresses,
      clusterId: cluster,
      journal: join(this.store, `journal-${instance}`),
      store: this.store,
      ...given,
    }
    const started = await Instance.start(this.name, SERVICE, orders)
    // A leader aborts a transaction at once if it has not met the service yet.
    await until(`the leader knows ${this.name}`, async () =>
      (await this.#fleet.leader()).participants?.some(({ name }) => name === this.name),
    )
    return started
  }

  /** Lets the instances with `holdsVote` vote. */
  releaseVote(): void {
    writeFileSync(join(this.store, 'vote'), '')
  }

  /** Branches whose work became real. */
  get booked(): readonly string[] {
    return readdirSync(join(this.store, 'booked'))
  }

  /** Branches whose work waits. */
  get aside(): readonly string[] {
    return readdirSync(join(this.store, 'aside'))
  }

  /** Handlers that were called: `instance handler`. */
  get calls(): readonly string[] {
    const lines = readFileSync(join(this.store, 'calls'), 'utf8').trim().split('\n')
    return lines.map((line) => line.split(' ').slice(0, 2).join(' '))
  }
}

/** One process of a service. */
export class Instance {
  readonly name: string
  readonly url: string
  readonly process: TestProcess

  private constructor(name: string, process: TestProcess, url: string) {
    this.name = name
    this.process = process
    this.url = url
  }

  /** Starts a program that says its port first. */
  static async start(name: string, program: string, orders: object): Promise<Instance> {
    const process = TestProcess.ordered(program, orders)
    return new Instance(name, process, `http://127.0.0.1:${await process.firstLine()}`)
  }

  /** The work of one call, inside the transaction. */
  async book(tx: Transaction, seat: string): Promise<void> {
    const branch = await tx.enlist(service(this.name))
    const answer = await fetch(this.url, { method: 'POST', headers: branch.headers(), body: seat })
    if (!answer.ok) throw new Error(await answer.text())
  }

  /** Branches that have not ended on this instance. */
  async open(): Promise<readonly OpenBranchView[]> {
    return (await (await fetch(`${this.url}/open`)).json()) as OpenBranchView[]
  }
}

/** Runs an application until it is killed at its crash point, and answers its transaction's id. */
export async function crashApplication(fleet: Fleet, orders: Omit<ApplicationOrders, 'coordinators'>): Promise<string> {
  const crashing = TestProcess.ordered(APPLICATION, { coordinators: fleet.addresses, ...orders })
  if (orders.die === 'afterCommitRequest') {
    await until('the log has the request', async () => (await fleet.leader()).transactions.preparing === 1)
    await crashing.kill()
  }
  await crashing.outputAt('SIGKILL')
  return crashing.firstLine()
}

/** An application in the test's own process. */
export function application(fleet: Fleet): Concordat {
  const concordat = new Concordat({ coordinators: fleet.addresses, closeTimeoutMs: 1_000 })
  onTestFinished(() => concordat.close())
  return concordat
}
