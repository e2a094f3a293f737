import type { ServerConfig } from '../../../src/coordinator/config/config.ts'
import type { HttpPlace } from '../../../src/protocol/http/http-exchange.ts'
import type { Process } from '../kernel/process.ts'
import type { FoundState } from '../oracle/index.ts'
import { HTTP_CALM, SERVICE_CREDENTIALS, SimHttpExchange } from '../participants/http-world.ts'
import { JoiningMachine } from '../participants/joining-machine.ts'
import { KvMachine } from '../participants/kv-machine.ts'
import type { ParticipantMachine } from '../participants/machine.ts'
import { ServiceDatabase } from '../participants/service-database.ts'
import { ServiceMachine } from '../participants/service-machine.ts'
import { type BankDatabase, branchPlaceOf } from './bank-database.ts'
import type { BankPlan, ServicePlan } from './bank-plan.ts'
import { JoinedPlace, joiningProgramOf } from './joined-place.ts'
import { KvPlace } from './kv-place.ts'
import { ServicePlace } from './service-place.ts'
import type { Workload } from './workload.ts'

/** The process that reads the stores at the end. */
const AUDITOR = { name: 'auditor', host: '127.0.3.99' }

/** The bank's key-value stores and services, each on machines of its own. There may be none. */
export class BankParticipants {
  readonly stores: readonly KvPlace[]
  readonly services: readonly ServicePlace[]
  readonly machines: ParticipantMachine[] = []
  readonly #workload: Workload
  readonly #plan: BankPlan
  /** The data in the stores, read at the end. */
  #read: readonly FoundState[] | 'reading' | undefined

  constructor(workload: Workload, plan: BankPlan) {
    this.#workload = workload
    this.#plan = plan
    this.stores = plan.stores.map((store) => {
      const machine = this.#add(new KvMachine(workload.world, { ...store, ...this.#nextMachine() }))
      return new KvPlace(machine, plan.accounts, plan.openingBalance)
    })
    this.services = plan.services.map((service) => this.#makeService(service))
  }

  /** The services as the coordinators' configuration has them. */
  get configured(): ServerConfig['participants'] {
    return this.#plan.services.map(({ name, isHttp, instances }) => ({
      name,
      url: isHttp ? Array.from({ length: instances }, (_, index) => urlOf(name, index + 1)) : [],
      ...(isHttp && SERVICE_CREDENTIALS),
      plainHttp: true,
      timeoutMs: this.#plan.httpTimeoutMs,
      concurrency: 8,
    }))
  }

  httpExchange(process: Process, place: HttpPlace): SimHttpExchange {
    const chaos = () => (this.#workload.isLoading ? this.#plan.chaos : HTTP_CALM)
    return new SimHttpExchange(process, place, chaos, (name) => this.#workload.world.mark(name))
  }

  /** Creates a service with two instances in front of a database. */
  addJoined(database: BankDatabase): JoinedPlace {
    const { world, oracle } = this.#workload
    const { name } = database
    const program = joiningProgramOf(database)
    const onVote = (machine: ParticipantMachine, txid: string, branch: number): void => {
      oracle.branches.votedCommit(txid, branchPlaceOf(name, branch))
      this.#dieSoon(machine)
    }
    const machines = [1, 2].map((number) =>
      this.#add(new JoiningMachine(world, { ...this.#nextMachine(), name: `${name}-desk-${number}`, program, onVote })),
    )
    return new JoinedPlace(database, machines, this.#workload)
  }

  /**
   * Why the bank has not settled. When nothing else is left, it reads the stores for `found`.
   *
   * @param others the reasons of the applications and databases
   */
  unsettled(others: readonly string[]): readonly string[] {
    const reasons = [...others, ...this.machines.flatMap((machine) => machine.unsettled())]
    if (reasons.length > 0) {
      // If another transaction has run since, this data is out of date.
      if (this.#read !== 'reading') this.#read = undefined
      return reasons
    }
    if (this.#read === undefined && this.stores.length > 0) this.#startReading()
    return this.#read === 'reading' ? ['the stores are being read'] : []
  }

  /** The committed data, once the bank has settled. */
  found(): readonly FoundState[] {
    const stores = this.#read === 'reading' || this.#read === undefined ? [] : this.#read
    return [...stores, ...this.services.map(({ database }) => database.found())]
  }

  #startReading(): void {
    this.#read = 'reading'
    const main = async (process: Process): Promise<void> => {
      const found: FoundState[] = []
      for (const place of this.stores) {
        const store = place.store(process)
        found.push(await place.read(store))
        await store.close()
      }
      this.#read = found
      process.exit()
    }
    this.#workload.world.spawn({ ...AUDITOR, main })
  }

  #makeService(service: ServicePlan): ServicePlace {
    const { world, oracle } = this.#workload
    const { accounts, openingBalance } = this.#plan
    const { name, instances, isHttp } = service
    const fail = (check: string, what: string): void => world.fail(check, what)
    const database = new ServiceDatabase(name, accounts, openingBalance, oracle, fail)
    const machines = Array.from({ length: instances }, (_, index) => {
      const instance = index + 1
      const url = isHttp ? urlOf(name, instance) : undefined
      return this.#add(new ServiceMachine(world, { ...service, ...this.#nextMachine(), instance, url, database }))
    })
    return new ServicePlace(name, accounts, database, machines)
  }

  /** The options that every kind of machine has. */
  #nextMachine() {
    const { fleet } = this.#workload
    return {
      host: `127.0.5.${this.machines.length + 1}`,
      clusterId: fleet.clusterId,
      coordinators: () => fleet.addresses,
      onVote: (machine: ParticipantMachine): void => this.#dieSoon(machine),
    }
  }

  #add<Machine extends ParticipantMachine>(machine: Machine): Machine {
    this.machines.push(machine)
    return machine
  }

  /** Participants in doubt are the most interesting to kill, and random faults seldom hit them then. */
  #dieSoon(machine: ParticipantMachine): void {
    const { world } = this.#workload
    const random = world.random('deaths at votes')
    if (!this.#workload.isLoading || !random.chance(this.#plan.deathsAtVotes)) return
    const process = world.process(machine.name)
    const death = random.pick(['killed', 'power'] as const)
    world.after(random.below(random.pick([1, 10, 100])), () => {
      if (process?.alive !== true || !this.#workload.isLoading) return
      world.mark(`participant: dies when it has voted, ${death}`)
      process.kill(death)
      world.after(random.pick([10, 300, 3_000]), () => machine.start())
    })
  }
}

function urlOf(service: string, instance: number): string {
  return `http://${service}-${instance}.test`
}
