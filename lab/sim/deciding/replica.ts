import { silentLogger, toError } from '../../../src/base/index.ts'
import {
  Concordat,
  type DecidingDatabaseOptions,
  type OutcomeOptions,
  type ResolveReport,
} from '../../../src/client/index.ts'
import type { Resource } from '../../../src/databases/sql/index.ts'
import { type SimSession, simResource } from '../databases/index.ts'
import type { Process } from '../kernel/process.ts'
import type { Channels } from '../kernel/types.ts'
import type { SimWorld } from '../kernel/world.ts'
import type { DecidingOracle } from './oracle.ts'
import type { Server } from './server.ts'
import { ACCOUNT_TABLE, type Servers, WORK_TABLE } from './servers.ts'

const DATABASES = ['flights', 'hotels', 'cars'] as const
export type DatabaseName = (typeof DATABASES)[number]

/** The shortest that the client accepts. Claims are kept for 24 s. */
export const KEEP_MS = 1_000
/** Shorter than the time in which a server notices a silent client by itself. */
export const TIMEOUT_MS = 8_000

export interface ReplicaParts {
  readonly world: SimWorld
  readonly servers: Servers
  readonly oracle: DecidingOracle
  readonly synchronousFailover: boolean
  /** Receives each transaction when it begins. */
  readonly transactions: Transaction[]
}

export interface ReplicaOptions {
  /** Default: all. */
  readonly databases?: readonly DatabaseName[]
  /** Where `flights` leads. Default: to the primary. */
  readonly server?: Server
  readonly wallOffsetMs?: number
}

export interface Transaction {
  readonly txid: string
  readonly databases: readonly DatabaseName[]
  /** Never settles if the process dies. */
  readonly result: Promise<'committed' | 'aborted' | 'unknown'>
}

/** An application process with the production client. The oracle sees every answer that it gets. */
export class Replica {
  readonly process: Process
  readonly databases: readonly DatabaseName[]
  readonly warnings: string[] = []
  /** The number of its running transactions. */
  running = 0
  readonly #parts: ReplicaParts
  readonly #concordat: Concordat
  readonly #resources: ReadonlyMap<DatabaseName, Resource<SimSession>>
  #server: Server | undefined

  constructor(parts: ReplicaParts, name: string, { databases = DATABASES, server, wallOffsetMs = 0 }: ReplicaOptions) {
    const { world, servers, synchronousFailover } = parts
    const process = world.spawn({ name, host: name, main() {}, clock: { wallOffsetMs } })
    const { clock, random, randomFill } = process
    const channels: Channels = {
      ...process.channels,
      connect: (address) => process.channels.connect(address === 'flights' ? this.server.name : address),
    }
    const host = { clock, random, channels, alive: true }
    this.#parts = parts
    this.#server = server
    this.process = process
    this.databases = databases
    this.#resources = new Map(
      databases.map((each) => [
        each,
        simResource(host, { name: each, engine: servers[each].engine, sessions: 8, witness: false }),
      ]),
    )
    const options: DecidingDatabaseOptions = {
      decideIn: this.#resources.get('flights')!,
      resources: [...this.#resources.values()],
      logger: { ...silentLogger, warn: (_details, message) => void this.warnings.push(String(message)) },
      keepMs: KEEP_MS,
      synchronousFailover,
    }
    this.#concordat = new Concordat(options, undefined, { clock, randomFill, random: () => random.uint32() / 2 ** 32 })
  }

  get server(): Server {
    return this.#server ?? this.#parts.servers.flights
  }

  /** New connections go to this server, or to the primary. */
  leadTo(server: Server | undefined): void {
    this.#server = server
  }

  /** The same, and its connections to the previous server break. */
  moveTo(server: Server | undefined): void {
    this.#parts.world.network.reset(this.process.host, this.server.name)
    this.leadTo(server)
  }

  /** Writes a row in each database, and updates an account there if one is given. Resolves when the transaction has its txid. */
  begin(databases = this.databases, account?: number): Promise<Transaction> {
    const { oracle, transactions } = this.#parts
    return new Promise((begun) => {
      let txid = ''
      const committing = this.#concordat.transaction({ timeoutMs: TIMEOUT_MS }, async (tx) => {
        // `result` does not exist before the first await.
        txid = await Promise.resolve(tx.txid)
        transactions.push({ txid, databases, result })
        begun(transactions.at(-1)!)
        for (const name of databases) {
          const session = await tx.enlist(this.#resources.get(name)!)
          await session.insert(WORK_TABLE, { key: txid })
          if (account !== undefined) await session.add(ACCOUNT_TABLE, account, 'uses', 1)
        }
      })
      this.running += 1
      const result: Transaction['result'] = committing
        .then(
          () => 'committed' as const,
          (error) => (this.#codeOf(error) === 'TXN_OUTCOME_UNKNOWN' ? 'unknown' : 'aborted'),
        )
        .then((answer) => {
          this.running -= 1
          if (this.process.alive) oracle.answered(txid, this.process.name, answer)
          return answer
        })
    })
  }

  async run(databases = this.databases): Promise<Awaited<Transaction['result']>> {
    return (await this.begin(databases)).result
  }

  /** @returns the outcome, or the code of the error */
  async outcome(
    { txid }: Pick<Transaction, 'txid'>,
    presumeAbort: OutcomeOptions['presumeAbort'] = 'always',
  ): Promise<string> {
    const answer = await this.#concordat
      .outcome(txid, { timeoutMs: 3_000, presumeAbort })
      .catch((error) => this.#codeOf(error))
    if (this.process.alive) this.#parts.oracle.answered(txid, this.process.name, answer)
    return answer
  }

  /** @returns undefined if the clean-up failed */
  resolve(): Promise<ResolveReport | undefined> {
    return this.#concordat.resolve().catch((error) => void this.#codeOf(error))
  }

  kill(death: 'killed' | 'power' = 'killed'): void {
    this.process.kill(death)
  }

  /** An error without a code, such as a broken assertion, fails the run. */
  #codeOf(thrown: unknown): string {
    const error: Error & { readonly code?: unknown } = toError(thrown)
    const isBug = typeof error.code !== 'string' || /assert|invariant/i.test(`${error.name} ${error.code}`)
    if (isBug && this.process.alive) this.#parts.world.fail('uncaught', `${this.process.name}: ${error.message}`, error)
    return String(error.code)
  }
}
