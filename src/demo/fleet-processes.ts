import { randomBytes } from 'node:crypto'
import type { NodeStatus } from '../coordinator/admin-api/index.ts'
import { type Companies, chooseEndpoints, openCompanies } from './companies.ts'
import type { DemoDatabases } from './demo-databases.ts'
import { makeFleet } from './fleet.ts'
import { type DemoVictim, type Leader, victimsOf } from './kill-scheduler.ts'
import { LocalEtcd } from './local-databases/index.ts'
import type { Coordinators } from './local-fleet/index.ts'
import { ParticipantProcesses } from './participant-processes.ts'
import type { FleetState } from './view.ts'
import { type WaitContext, waitFor } from './wait-for.ts'

/** The coordinators, and the companies that need them. With a deciding database the demo runs none of these. */
export class FleetProcesses {
  readonly #directory: string
  readonly #databases: DemoDatabases
  readonly #onUnexpectedEnd: (line: string) => void
  #etcd: LocalEtcd | undefined
  #coordinators: Coordinators | undefined
  #participants: ParticipantProcesses | undefined
  #companies: Companies | undefined
  #statuses: readonly (NodeStatus | undefined)[] = []

  constructor(directory: string, databases: DemoDatabases, onUnexpectedEnd: (line: string) => void) {
    this.#directory = directory
    this.#databases = databases
    this.#onUnexpectedEnd = onUnexpectedEnd
  }

  /** Resolves when all processes answer. Call `stop` also if it throws. */
  async start(logKind: 'raft' | 'etcd', context: WaitContext): Promise<Companies> {
    const { say } = context
    if (logKind === 'etcd') {
      say('starting three members of etcd')
      this.#etcd = await LocalEtcd.start({ members: 3 })
    }
    const endpoints = await chooseEndpoints(this.#databases.endpoints)
    const secret = randomBytes(16).toString('hex')
    say('starting three coordinators')
    const log = this.#etcd && { kind: 'etcd', endpoints: this.#etcd.endpoints }
    this.#coordinators = makeFleet(this.#directory, endpoints, secret, this.#onUnexpectedEnd, log)
    this.#coordinators.start()
    await waitFor({ ...context, what: 'the coordinators to elect a leader', missing: () => this.#leaderless() })
    say('starting payments, tickets and insurance')
    this.#participants = new ParticipantProcesses(this.#directory, endpoints, secret, this.#onUnexpectedEnd)
    this.#companies = openCompanies(endpoints, 2)
    await this.#participants.fill(this.#companies, context)
    return this.#companies
  }

  /** One line for each company that is not a database. */
  get described(): readonly string[] {
    return this.#participants!.described
  }

  get victims(): readonly DemoVictim[] {
    return victimsOf(this.#coordinators!, this.#participants!, this.#databases, this.#etcd)
  }

  get state(): FleetState {
    return { addresses: this.#coordinators!.addresses, statuses: this.#statuses }
  }

  /** The last known leader, if it runs. */
  get leader(): Leader | undefined {
    const status = this.#statuses.find((each) => each?.serving)
    if (status === undefined) return undefined
    const { name, isRunning } = this.#coordinators!.processOf(status.node)
    return isRunning ? { name, term: status.term } : undefined
  }

  async askStatuses(): Promise<void> {
    const coordinators = this.#coordinators!
    this.#statuses = await Promise.all(coordinators.members.map(({ id }) => coordinators.status(id)))
  }

  /** Idempotent. */
  async stop(): Promise<void> {
    await Promise.all([this.#coordinators?.stop(), this.#participants?.stop()])
    const { flights, hotels, payments } = this.#companies ?? {}
    this.#companies = undefined
    await Promise.allSettled([flights?.end(), hotels?.pool.end(), payments?.close()])
    await this.#etcd?.stop()
  }

  /** Undefined once a coordinator leads. */
  async #leaderless(): Promise<string | undefined> {
    await this.askStatuses()
    if (this.leader !== undefined) return undefined
    const answering = this.#statuses.filter((status) => status !== undefined).length
    return `${answering} of ${this.#statuses.length} answer`
  }
}
