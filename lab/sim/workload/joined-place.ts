import type { Prng } from '../../../src/base/index.ts'
import type { Transaction } from '../../../src/client/index.ts'
import type { Process } from '../kernel/process.ts'
import type { Channels } from '../kernel/types.ts'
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

/** The content of a call: legs of one operation, which share a branch. */
export interface JoinedLegs {
  readonly operation: string
  readonly legs: readonly Omit<Leg, 'place'>[]
}

/**
 * Accounts in a database that applications cannot reach directly. They call a service in front of it, and the call
 * joins their transaction.
 */
export class JoinedPlace implements Place {
  readonly name: string
  readonly accounts: number
  readonly machines: readonly JoiningMachine<JoinedLegs>[]

  constructor({ name, accounts }: BankDatabase, machines: readonly JoiningMachine<JoinedLegs>[]) {
    this.name = name
    this.accounts = accounts
    this.machines = machines
  }

  open({ channels, random }: Process): PlaceClient {
    return new JoiningClient(this, channels, random)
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
  readonly #channels: Channels
  readonly #random: Prng

  constructor(place: JoinedPlace, channels: Channels, random: Prng) {
    this.#place = place
    this.#channels = channels
    this.#random = random
  }

  /**
   * Each call has its own branch, at any instance. An audit would need too many calls, so its first call reads all
   * accounts.
   */
  async work(tx: Transaction, operation: string, { place, ...leg }: Leg, attempt: OperationAttempt): Promise<number> {
    const { name: database, machines } = this.#place
    const { account, amount, isLocked = false } = leg
    if (isLocked && account > 0) return 0
    const legs = isLocked ? Array.from({ length: place.accounts }, (_, account) => ({ ...leg, account })) : [leg]
    const headers = await tx.headers({ branches: 1 })
    if (amount !== 0) attempt.effects.push({ database, account, amount })
    const { workAddress } = this.#random.pick(machines)
    const call = { headers, work: { operation, legs } }
    const answer = await callService<JoiningCall<JoinedLegs>, JoiningAnswer>(this.#channels, workAddress, call)
    tx.joined(answer.headers)
    if (answer.balance === undefined) throw new Error(answer.message)
    return answer.balance
  }

  async close(): Promise<void> {}
}
