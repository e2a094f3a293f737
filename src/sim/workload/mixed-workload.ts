import type { Resource } from '../../resources/index.ts'
import type { HttpPlace, ServerConfig } from '../../server/index.ts'
import type { Process } from '../kernel/process.ts'
import type { FleetView, Victim, Workload, WorkloadSize } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'
import { type FoundState, Oracle } from '../oracle/index.ts'
import { HTTP_CALM, SERVICE_CREDENTIALS, SimHttpExchange } from '../participants/http-world.ts'
import { JoiningMachine } from '../participants/joining-machine.ts'
import { KvMachine } from '../participants/kv-machine.ts'
import type { ParticipantMachine } from '../participants/machine.ts'
import { ServiceDatabase } from '../participants/service-database.ts'
import { ServiceMachine } from '../participants/service-machine.ts'
import { type BankDatabase, branchPlaceOf } from './bank-database.ts'
import { BankWorkload } from './bank-workload.ts'
import { JoinedPlace, joiningProgramOf } from './joined-place.ts'
import { KvPlace } from './kv-place.ts'
import { calmMixed, drawMixed, type MixedPlan, type ServicePlan } from './mixed-plan.ts'
import { ServicePlace } from './service-place.ts'

/** The process that reads the stores at the end. */
const AUDITOR = { name: 'auditor', host: '127.0.3.99' }

/**
 * A service that is called at its URL may vote early and die between its handler and its journal. After its restart it
 * does not know how much time the branch had left, so it keeps the branch for 40 s, in case a coordinator asks for the
 * vote.
 */
const IN_DOUBT_MS_MAX = 60_000

/**
 * A bank whose accounts are in databases, key-value stores and services. Its audits lock and read all accounts. See
 * Workload.
 */
export class MixedWorkload implements Workload {
  readonly oracle: Oracle
  readonly victims: readonly Victim[]
  readonly services: ServerConfig['participants']
  readonly #world: SimWorld
  readonly #fleet: FleetView
  readonly #plan: MixedPlan
  readonly #bank: BankWorkload
  readonly #stores: readonly KvPlace[]
  readonly #servicePlaces: readonly ServicePlace[]
  readonly #machines: ParticipantMachine[]
  #hosts = 0
  /** The data in the stores, read at the end. */
  #read: readonly FoundState[] | 'reading' | undefined

  constructor(world: SimWorld, fleet: FleetView, size: WorkloadSize) {
    this.#world = world
    this.#fleet = fleet
    this.oracle = new Oracle(world)
    const plan = size.calm === true ? calmMixed() : drawMixed(world.random('mixed'))
    this.#plan = plan
    this.#stores = plan.stores.map((store) => {
      const machine = new KvMachine(world, { ...store, ...this.#shared(), host: this.#nextHost() })
      return new KvPlace(machine, plan.accounts, plan.bank.openingBalance)
    })
    this.#servicePlaces = plan.services.map((service) => this.#makeService(service))
    this.#machines = [
      ...this.#stores.map(({ machine }) => machine),
      ...this.#servicePlaces.flatMap(({ machines }) => machines),
    ]
    const joined = size.joining === true ? plan.bank.databases[0]?.name : undefined
    this.#bank = new BankWorkload(world, fleet, size, {
      reach: (database) => (database.name === joined ? this.#makeJoined(database) : database),
      oracle: this.oracle,
      plan: plan.bank,
      others: [...this.#stores, ...this.#servicePlaces],
      found: () => this.#found(),
      locked: () => this.#servicePlaces.flatMap((place) => place.locked()),
      audits: plan.audits,
      doubtMaxMs: IN_DOUBT_MS_MAX,
    })
    this.victims = [...this.#bank.victims, ...this.#machines]
    this.services = plan.services.map(({ name, isHttp, instances }) => ({
      name,
      url: isHttp ? Array.from({ length: instances }, (_, index) => urlOf(name, index + 1)) : [],
      ...(isHttp && SERVICE_CREDENTIALS),
      plainHttp: true,
      timeoutMs: plan.httpTimeoutMs,
      concurrency: 8,
    }))
  }

  readonly resources = (process: Process): readonly Resource<unknown>[] => this.#bank.resources(process)

  readonly httpExchange = (process: Process, place: HttpPlace): SimHttpExchange => {
    const chaos = () => (this.#bank.isLoading ? this.#plan.chaos : HTTP_CALM)
    return new SimHttpExchange(process, place, chaos, (name) => this.#world.mark(name))
  }

  readonly tally = (): Readonly<Record<string, number>> => this.#bank.tally()

  start(): void {
    for (const machine of this.#machines) machine.restart()
    this.#bank.start()
  }

  stopLoad(): void {
    this.#bank.stopLoad()
  }

  unsettled(): readonly string[] {
    const reasons = [...this.#bank.unsettled(), ...this.#machines.flatMap((machine) => machine.unsettled())]
    if (reasons.length > 0) {
      // If another transaction has run since, this data is out of date.
      if (this.#read !== 'reading') this.#read = undefined
      return reasons
    }
    if (this.#read === undefined) this.#startReading()
    return this.#read === 'reading' ? ['the stores are being read'] : []
  }

  checkStep(): void {}

  checkEnd(): void {
    this.#bank.checkEnd()
  }

  #found(): readonly FoundState[] {
    const stores = this.#read === 'reading' || this.#read === undefined ? [] : this.#read
    return [...stores, ...this.#servicePlaces.map((place) => place.found())]
  }

  #startReading(): void {
    this.#read = 'reading'
    const main = async (process: Process): Promise<void> => {
      const found: FoundState[] = []
      for (const place of this.#stores) {
        const store = place.store(process)
        found.push(await place.read(store))
        await store.close()
      }
      this.#read = found
      process.exit()
    }
    this.#world.spawn({ ...AUDITOR, main })
  }

  #makeService(service: ServicePlan): ServicePlace {
    const { accounts, bank } = this.#plan
    const { name, instances, isHttp } = service
    const fail = (check: string, what: string): void => this.#world.fail(check, what)
    const database = new ServiceDatabase(name, accounts, bank.openingBalance, this.oracle, fail)
    const machines = Array.from({ length: instances }, (_, index) => {
      const instance = index + 1
      const url = isHttp ? urlOf(name, instance) : undefined
      const own = { instance, url, database, host: this.#nextHost() }
      return new ServiceMachine(this.#world, { ...service, ...this.#shared(), ...own })
    })
    return new ServicePlace(name, accounts, database, machines)
  }

  /** Creates a service with two instances in front of a database. */
  #makeJoined(database: BankDatabase): JoinedPlace {
    const { name } = database
    const program = joiningProgramOf(database)
    const onVote = (machine: ParticipantMachine, txid: string, branch: number): void => {
      this.oracle.branches.votedCommit(txid, branchPlaceOf(name, branch))
      this.#dieSoon(machine)
    }
    const machines = [1, 2].map((number) => {
      const own = { name: `${name}-desk-${number}`, host: this.#nextHost() }
      return new JoiningMachine(this.#world, { ...this.#shared(), ...own, program, onVote })
    })
    this.#machines.push(...machines)
    return new JoinedPlace(database, machines)
  }

  #shared() {
    const onVote = (machine: ParticipantMachine): void => this.#dieSoon(machine)
    return { clusterId: this.#fleet.clusterId, coordinators: () => this.#fleet.addresses, onVote }
  }

  /** Participants in doubt are the most interesting to kill, and random faults seldom hit them then. */
  #dieSoon(machine: ParticipantMachine): void {
    const world = this.#world
    const random = world.random('deaths at votes')
    if (!this.#bank.isLoading || !random.chance(this.#plan.deathsAtVotes)) return
    const process = world.process(machine.name)
    const death = random.pick(['killed', 'power'] as const)
    world.after(random.below(random.pick([1, 10, 100])), () => {
      if (process?.alive !== true || !this.#bank.isLoading) return
      world.mark(`participant: dies when it has voted, ${death}`)
      process.kill(death)
      world.after(random.pick([10, 300, 3_000]), () => machine.restart())
    })
  }

  #nextHost(): string {
    this.#hosts += 1
    return `127.0.5.${this.#hosts}`
  }
}

function urlOf(service: string, instance: number): string {
  return `http://${service}-${instance}.test`
}
