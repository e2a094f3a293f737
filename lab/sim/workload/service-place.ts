import type { Prng } from '../../../src/base/index.ts'
import { type ServiceBranch, service, type Transaction } from '../../../src/client/index.ts'
import type { Process } from '../kernel/process.ts'
import type { Channels } from '../kernel/types.ts'
import type { OperationAttempt } from '../oracle/index.ts'
import type { ServiceDatabase } from '../participants/service-database.ts'
import type { ServiceCall, ServiceMachine, ServiceReply } from '../participants/service-machine.ts'
import type { Leg, Place, PlaceClient } from './place.ts'
import { callService } from './place.ts'

/** Accounts in a service. Applications call one of its instances. */
export class ServicePlace implements Place {
  readonly name: string
  readonly accounts: number
  readonly database: ServiceDatabase
  readonly machines: readonly ServiceMachine[]

  constructor(name: string, accounts: number, database: ServiceDatabase, machines: readonly ServiceMachine[]) {
    this.name = name
    this.accounts = accounts
    this.database = database
    this.machines = machines
  }

  open({ channels, random }: Process): PlaceClient {
    return new ServiceClient(this, channels, random)
  }
}

/**
 * The chance that an application announces a single call. Some transfers call the service again anyway, and fail.
 * Audits always do.
 */
const CALLED_ONCE = 0.3

/** A transaction's branch in the service, and the instance that has it. */
interface Joined {
  readonly branch: ServiceBranch
  readonly address: string
  /**
   * Whether the first call was announced as the only one, so that the service may vote with its answer. A second call
   * is refused.
   */
  readonly isCalledOnce: boolean
}

class ServiceClient implements PlaceClient {
  readonly failing = undefined
  readonly #place: ServicePlace
  readonly #channels: Channels
  readonly #random: Prng
  readonly #joined = new WeakMap<Transaction, Promise<Joined>>()

  constructor(place: ServicePlace, channels: Channels, random: Prng) {
    this.#place = place
    this.#channels = channels
    this.#random = random
  }

  async work(tx: Transaction, operation: string, leg: Leg, attempt: OperationAttempt): Promise<number> {
    const { account, amount, isLocked = false } = leg
    let joining = this.#joined.get(tx)
    if (joining === undefined) {
      joining = this.#join(tx, !isLocked && this.#random.chance(CALLED_ONCE))
      this.#joined.set(tx, joining)
    }
    const { branch, address, isCalledOnce } = await joining
    if (amount !== 0) attempt.effects.push({ database: this.#place.name, account, amount })
    const call = { ticket: branch.ticket(), work: { operation, account, amount, isLocked }, isLast: isCalledOnce }
    const reply = await callService<ServiceCall, ServiceReply>(this.#channels, address, call)
    if ('error' in reply) throw new Error(reply.error)
    branch.answered(reply.headers)
    return reply.balance - amount
  }

  async close(): Promise<void> {}

  async #join(tx: Transaction, isCalledOnce: boolean): Promise<Joined> {
    const address = this.#random.pick(this.#place.machines).workAddress
    return { branch: await tx.enlist(service(this.#place.name)), address, isCalledOnce }
  }
}
