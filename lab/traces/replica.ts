import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { type Clock, systemClock, type Txid } from '../../src/base/index.ts'
import type { Concordat, DecidingDatabaseOptions, OutcomeOptions } from '../../src/client/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { VirtualClock } from '../support/base/virtual-clock.ts'
import type { Deployment } from './databases.ts'
import { Link } from './link.ts'
import type * as production from './product.ts'
import { Recorder, type Recording } from './recorder.ts'
import type { Fault, Work } from './scenario.ts'
import { type Call, DATABASES, type Database } from './trace.ts'

/** The shortest that the client accepts. */
export const KEEP_MS = 1_000

export interface ReplicaParts {
  /** The production code, or a mutant of it. */
  readonly product: typeof production
  readonly deployment: Deployment
  readonly recording: Recording
  readonly wallMs: () => number
}

interface Client {
  readonly resource: Resource<unknown>
  insert(id: number, seat: number, hasParameters: boolean): Promise<unknown>
  end(): Promise<void>
}

const ignore = (): void => {}

/** An instance of the application with its own pools. Its timers run only when the scenario moves its clock. */
export class Replica {
  readonly clock: VirtualClock
  readonly links: Readonly<Record<Database, Link>>
  isDead = false
  readonly #parts: ReplicaParts
  readonly #recorder: Recorder
  readonly #clients = new Map<Database, Client>()
  #concordat!: Concordat
  /** The number of actions that have not ended. */
  #running = 0
  #faults: readonly Fault[] = []

  private constructor(name: string, parts: ReplicaParts) {
    const link = (database: Database) => new Link(parts.deployment[database], () => this.crash())
    this.#parts = parts
    this.clock = Object.assign(new VirtualClock(), { wallMs: parts.wallMs })
    this.links = { flights: link('flights'), hotels: link('hotels'), cars: link('cars') }
    this.#recorder = new Recorder(parts.recording, name, (call, database) => this.#armAt(call, database))
  }

  static async start(name: string, parts: ReplicaParts): Promise<Replica> {
    const replica = new Replica(name, parts)
    for (const database of DATABASES) replica.#clients.set(database, await replica.#connect(database))
    const resources = [...replica.#clients.values()].map(({ resource }) => resource)
    const options: DecidingDatabaseOptions = {
      decideIn: resources[0]!,
      resources,
      create: true,
      keepMs: KEEP_MS,
      deadlockDetection: false,
      logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
    }
    replica.#concordat = new parts.product.Concordat(options, undefined, { clock: replica.clock })
    return replica
  }

  get isRunning(): boolean {
    return this.#running > 0 && !this.isDead
  }

  track(action: Promise<void>): void {
    this.#running += 1
    void action.finally(() => (this.#running -= 1))
  }

  expect(faults: readonly Fault[]): void {
    this.#faults = [...this.#faults, ...faults]
  }

  /** Runs the transaction that is recorded. */
  async transaction(work: Work, id: number): Promise<void> {
    const reply = this.#recorder.begin('transaction()', 'flights')
    await this.#book(work, id, (txid) => Object.assign(this.#parts.recording, { txid })).then(
      () => reply('committed'),
      ({ code }) => reply(code === 'TXN_OUTCOME_UNKNOWN' || code === 'BRANCH_ESCAPED' ? 'unknown' : 'aborted'),
    )
  }

  async otherTransaction(id: number): Promise<void> {
    await this.#book('text', id, ignore).catch(ignore)
  }

  async outcome(options: OutcomeOptions): Promise<void> {
    const reply = this.#recorder.begin('outcome()', 'flights')
    await this.#concordat.outcome(this.#parts.recording.txid, options).then(reply, ignore)
  }

  async resolve(): Promise<void> {
    await this.#concordat.resolve().catch(ignore)
  }

  /** For the databases this is the death of the process: its connections close, and it sends nothing more. */
  crash(): void {
    this.#recorder.crash()
    this.isDead = true
    for (const link of Object.values(this.links)) link.cut('dead')
  }

  /** Call it after `crash`. */
  async close(): Promise<void> {
    let isClosed = false
    const ending = [...this.#clients.values()].map((client) => client.end())
    void Promise.allSettled([this.#concordat.close()]).then(() => (isClosed = true))
    void Promise.allSettled(ending)
    while (!isClosed) await this.clock.advance(5_000)
    for (const link of Object.values(this.links)) link.close()
  }

  #book(work: Work, id: number, onBegin: (txid: Txid) => void): Promise<void> {
    return this.#concordat.transaction(async ({ txid }) => {
      onBegin(txid as Txid)
      for (const database of ['hotels', 'cars', ...(work === 'elsewhere' ? [] : ['flights'])] as Database[]) {
        const client = this.#clients.get(database)!
        await client.insert(id, id, work === 'parameters')
        if (work === `violates ${database}`) await client.insert(-id, id, false)
      }
      if (work === 'throws') throw new Error('the application has changed its mind')
    })
  }

  #armAt(call: Call, database: Database): void {
    const fault = this.#faults.find((each) => each.at === call && each.in === database)
    if (fault === undefined) return
    this.#faults = this.#faults.filter((each) => each !== fault)
    this.links[database].arm(fault)
  }

  async #connect(name: Database): Promise<Client> {
    const { product, deployment, wallMs } = this.#parts
    const url = await this.links[name].listen()
    const clock: Clock = { ...systemClock, wallMs }
    const into = 'INSERT INTO bookings VALUES'
    if (deployment[name].kind === 'mysql') {
      const pool = mysql2.createPool({ uri: url, connectionLimit: 4 })
      const resource = product.mysql(pool, { name, clock })
      this.#recorder.attach(resource)
      return { resource, insert: (id, seat) => resource.query(`${into} (${id}, ${seat})`), end: () => pool.end() }
    }
    const pool = new pg.Pool({ connectionString: url, max: 4 }).on('error', ignore)
    const resource = product.postgres(pool, { name, clock })
    this.#recorder.attach(resource)
    const insert: Client['insert'] = (id, seat, hasParameters) =>
      hasParameters ? resource.query(`${into} ($1, $2)`, [id, seat]) : resource.query(`${into} (${id}, ${seat})`)
    return { resource, insert, end: () => pool.end() }
  }
}
