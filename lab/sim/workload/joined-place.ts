import { sleep } from '../../../src/base/index.ts'
import type { Transaction } from '../../../src/client/index.ts'
import type { Process } from '../kernel/process.ts'
import type { OperationAttempt } from '../oracle/index.ts'
import type {
  JoiningAnswer,
  JoiningCall,
  JoiningMachine,
  JoiningMachineOptions,
} from '../participants/joining-machine.ts'
import type { BankDatabase } from './bank-database.ts'
import { DatabaseClient } from './database-client.ts'
import type { Leg, Place, PlaceClient } from './place.ts'
import { callService } from './place.ts'
import type { Workload } from './workload.ts'

/** The content of a call: legs of one operation, which share a branch. */
export interface JoinedLegs {
  readonly operation: string
  readonly legs: readonly Omit<Leg, 'place'>[]
}

/**
 * What may happen to a call. Each can leave a stray: a prepared branch that no commit lists.
 *
 * - `doubled`: a proxy sends it to both instances, and passes on the first response;
 * - `replayed`: a proxy sends it again later, perhaps after the commit;
 * - `retried`: a proxy loses the response, and sends it again;
 * - `lost`: the response is lost;
 * - `optional`: an optional call that would create money precedes it, and that call's response is lost.
 */
const MISHAPS = ['doubled', 'replayed', 'retried', 'lost', 'optional'] as const
type Mishap = (typeof MISHAPS)[number]

/** It is low, because a stray keeps its row locked for up to some seconds. */
const MISHAP_CHANCE = 0.12

/**
 * Accounts in a database that applications cannot reach directly. They call a service in front of it, and the call
 * joins their transaction.
 */
export class JoinedPlace implements Place {
  readonly name: string
  readonly accounts: number
  readonly machines: readonly JoiningMachine<JoinedLegs>[]
  readonly #workload: Workload

  constructor({ name, accounts }: BankDatabase, machines: readonly JoiningMachine<JoinedLegs>[], workload: Workload) {
    this.name = name
    this.accounts = accounts
    this.machines = machines
    this.#workload = workload
  }

  open(process: Process): PlaceClient {
    return new JoiningClient(this, process, this.#workload)
  }
}

/** The size of one instance's pool. */
const SESSIONS = 6

/** The program of the service in front of a database. */
export function joiningProgramOf(database: BankDatabase): JoiningMachineOptions<JoinedLegs>['program'] {
  return (process) => {
    const resource = database.resource(process, SESSIONS)
    const client = new DatabaseClient(resource)
    const handler = async (tx: Transaction, { operation, legs }: JoinedLegs): Promise<number> => {
      // The caller has already noted the intended effects.
      const attempt: OperationAttempt = { txid: tx.txid, operation, effects: [] }
      let sum = 0
      for (const leg of legs) sum += await client.work(tx, operation, { ...leg, place: database }, attempt)
      return sum
    }
    return { resource, handler }
  }
}

class JoiningClient implements PlaceClient {
  readonly failing = undefined
  readonly #place: JoinedPlace
  readonly #process: Process
  readonly #workload: Workload
  /** The accounts for which each transaction has made a call. */
  readonly #called = new WeakMap<Transaction, number[]>()

  constructor(place: JoinedPlace, process: Process, workload: Workload) {
    this.#place = place
    this.#process = process
    this.#workload = workload
  }

  /**
   * Each call has its own branch, at any instance. An audit would need too many calls, so its first call reads all
   * accounts.
   */
  async work(tx: Transaction, operation: string, { place, ...leg }: Leg, attempt: OperationAttempt): Promise<number> {
    const { account, amount, isLocked = false } = leg
    if (isLocked && account > 0) return 0
    const legs = isLocked ? Array.from({ length: place.accounts }, (_, account) => ({ ...leg, account })) : [leg]
    const called = this.#called.getOrInsert(tx, [])
    const independent = !called.includes(account)
    called.push(account)
    const mishap = isLocked ? undefined : this.#drawMishap()
    if (mishap === 'optional') await this.#abandonCall(tx, operation, (account + 1) % place.accounts)
    const headers = await tx.headers({ branches: 1, independent })
    if (amount !== 0) attempt.effects.push({ database: place.name, account, amount })
    const answer = await this.#deliver({ headers, work: { operation, legs } }, mishap)
    tx.joined(answer.headers)
    if (answer.balance === undefined) throw new Error(answer.message)
    return answer.balance
  }

  async close(): Promise<void> {}

  #drawMishap(): Mishap | undefined {
    const { random } = this.#process
    if (this.#workload.isCalm || !random.chance(MISHAP_CHANCE)) return undefined
    const mishap = random.pick(MISHAPS)
    this.#workload.world.mark(`joining: a call is ${mishap}`)
    return mishap
  }

  /** The attempt does not note this effect, so the oracle fails if it is ever committed. */
  async #abandonCall(tx: Transaction, operation: string, account: number): Promise<void> {
    const headers = await tx.headers({ branches: 1, independent: true, optional: true })
    await this.#deliver({ headers, work: { operation, legs: [{ account, amount: 1 }] } }, 'lost').catch(() => {})
  }

  async #deliver(call: JoiningCall<JoinedLegs>, mishap: Mishap | undefined): Promise<JoiningAnswer> {
    const { channels, clock, random } = this.#process
    const { machines } = this.#place
    const send = ({ workAddress } = random.pick(machines)): Promise<JoiningAnswer> =>
      callService(channels, workAddress, call)
    switch (mishap) {
      case 'doubled':
        return Promise.race(machines.map((machine) => send(machine)))
      case 'replayed':
        sleep(clock, random.pick([5, 50, 1_000]))
          .then(() => send())
          .catch(() => {})
        return send()
      case 'retried':
        await send()
        return send()
      case 'lost':
        await send()
        throw new Error('the response was lost')
      case 'optional':
      case undefined:
        return send()
    }
  }
}
