import { type ClusterId, isExecution, type Prng, parseGid } from '../../../src/base/index.ts'
import type { Resource } from '../../../src/databases/sql/index.ts'
import { type DatabaseObserver, type Engine, SimDatabase, type SimSession, simResource } from '../databases/index.ts'
import type { Process } from '../kernel/process.ts'
import type { Victim } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'
import type { FoundState, Oracle } from '../oracle/index.ts'
import { DatabaseClient } from './database-client.ts'
import type { Place, PlaceClient } from './place.ts'

/** The options of one of the bank's databases. */
export interface BankDatabaseOptions {
  readonly name: string
  readonly host: string
  readonly engine: Engine
  readonly accounts: number
  readonly openingBalance: number
  /** PostgreSQL's max_prepared_transactions. */
  readonly preparedMax: number
  /** How long a statement waits for a row. 0: the database's default, which is no limit in PostgreSQL and 50 s in MariaDB. */
  readonly lockTimeoutMs: number
  /** MariaDB only: whether branches leave witness rows, which prove every outcome. */
  readonly witness: boolean
}

/** The size of an application's pool. */
const SESSIONS = 6
/** How long a session waits in PostgreSQL before it looks for a deadlock. Usually shorter than the lock timeout. */
const DEADLOCK_MS = 100
/** MariaDB's default for innodb_lock_wait_timeout. */
const MARIADB_LOCK_MS = 50_000

/** One simulated database with accounts, for applications and resolvers. */
export class BankDatabase implements Victim, Place {
  readonly kind = 'database'
  readonly name: string
  readonly host: string
  readonly server: SimDatabase
  readonly #world: SimWorld
  readonly #options: BankDatabaseOptions

  constructor(world: SimWorld, oracle: Oracle, cluster: ClusterId, options: BankDatabaseOptions) {
    this.#world = world
    this.#options = options
    this.name = options.name
    this.host = options.host
    const isPostgres = options.engine === 'postgres'
    this.server = new SimDatabase({
      name: options.name,
      engine: options.engine,
      ...(isPostgres && { preparedMax: options.preparedMax }),
      lockTimeoutMs: options.lockTimeoutMs || (isPostgres ? undefined : MARIADB_LOCK_MS),
      deadlockMs: DEADLOCK_MS,
      mark: (what) => world.mark(what),
      observer: observerOf(oracle, cluster, options.name),
    })
    const { store } = this.server
    store.createTable('accounts', 'id')
    store.createTable('entries')
    const { accounts, openingBalance } = options
    store.load(
      'accounts',
      Array.from({ length: accounts }, (_, id) => ({ id, balance: openingBalance })),
    )
  }

  get accounts(): number {
    return this.#options.accounts
  }

  /** Whether the database can prove the outcome of every branch. */
  get hasEvidence(): boolean {
    return this.#options.engine === 'postgres' || this.#options.witness
  }

  start(): void {
    const { name, host } = this
    if (this.#world.process(name) !== undefined) return
    this.server.crash()
    this.#world.spawn({
      name,
      host,
      main: (process) => this.server.serve(process),
      onDeath: () => {
        if (this.#world.process(name) === undefined) this.server.crash()
      },
    })
  }

  /** A resource for the database, with its own pool in `process`. */
  resource(process: Process, sessions: number): Resource<SimSession> {
    const { name, engine, witness } = this.#options
    return simResource(process, { name, engine, sessions, witness: witness && engine === 'mariadb' })
  }

  open(process: Process): PlaceClient {
    return new DatabaseClient(this.resource(process, SESSIONS))
  }

  /** The committed data, for checks. */
  found(): FoundState {
    const database = this.name
    const { store } = this.server
    return {
      effects: store.committedRows('entries').map(({ operation, txid, account, amount }) => ({
        database,
        operation: String(operation),
        txid: String(txid),
        account: Number(account),
        amount: Number(amount),
      })),
      accounts: store
        .committedRows('accounts')
        .map(({ id, balance }) => ({ database, account: Number(id), balance: Number(balance) })),
    }
  }

  /** An administrator ends a prepared branch by hand, against all advice. */
  meddle(oracle: Oracle, random: Prng): void {
    const gids = [...this.server.prepared.all].map(({ gid }) => gid)
    const gid = gids.length === 0 ? undefined : random.pick(gids)
    const identity = gid === undefined ? undefined : parseGid(gid)
    if (gid === undefined || identity === undefined) return
    const how = random.pick(['committed', 'aborted'] as const)
    if (!this.server.settleByHand(gid, how === 'committed' ? 'COMMIT' : 'ROLLBACK')) return
    oracle.branches.force(identity.txid, branchPlaceOf(this.name, identity.branch), how)
    this.#world.mark(`database: an administrator ends a prepared branch, ${how}`)
    this.#world.note(this.name, () => `an administrator ends ${gid}: ${how}`)
  }

  /** The locked rows. */
  locked(): readonly string[] {
    return this.server.store.lockedRows().map((row) => `${this.name}/${row}`)
  }
}

/** Reports the branches of this cluster to the oracle. */
function observerOf({ branches }: Oracle, cluster: ClusterId, database: string): DatabaseObserver {
  const tell = (gid: string, to: (txid: string, where: string, branch: number) => void): void => {
    const identity = parseGid(gid)
    if (identity?.cluster === cluster) to(identity.txid, branchPlaceOf(database, identity.branch), identity.branch)
  }
  return {
    prepared: (gid: string) => tell(gid, (txid, where, branch) => branches.prepared(txid, where, isExecution(branch))),
    ended: (gid: string, how: 'committed' | 'aborted') => tell(gid, (txid, where) => branches.ended(txid, where, how)),
    emptied: (gid: string) => tell(gid, (txid, where) => branches.emptied(txid, where)),
  }
}

/** The oracle's name for a branch in a database. */
export function branchPlaceOf(database: string, branch: number): string {
  return `${database}#${branch}`
}
