import { type Gid, parseGid, txidTimeMs } from '../../../src/base/index.ts'
import type { Evidence, PhaseTwoVerb } from '../../../src/databases/sql/index.ts'
import type { Channel } from '../kernel/types.ts'
import { ENGINES, type Engine, type EngineRules } from './engine.ts'
import {
  type DatabaseObserver,
  type HostProcess,
  type MarkCallback,
  nobodyObserves,
  noFaults,
  type ServerFaults,
} from './host.ts'
import { PreparedTransactions } from './prepared.ts'
import type { PreparedListing } from './requests.ts'
import { DatabaseSession, type SessionDatabase } from './session.ts'
import { Locks, Store, type StoreTransaction } from './store/index.ts'

export interface SimDatabaseOptions {
  /** The name of its channel, at which sessions connect. */
  readonly name: string
  readonly engine: Engine
  /** The limit of prepared branches. Default: none. */
  readonly preparedMax?: number
  /** Default 100. */
  readonly connectionsMax?: number
  /** How long a statement waits for a row. Default: without limit. */
  readonly lockTimeoutMs?: number | undefined
  /** How long a statement waits before the database looks for a deadlock, if its engine does so. Default 1,000. */
  readonly deadlockMs?: number
  readonly mark?: MarkCallback
  readonly observer?: DatabaseObserver
}

/** The table of witness rows, by gid. */
export const WITNESS_TABLE = 'witness'
/** What a server reports about itself: `id`, `timeline` and `isStandby`. It is empty unless a world fills it. */
export const SERVER_TABLE = 'server'
/** The key in a table with one row. */
export const ONLY_ROW = 1

/**
 * A simulated database. This object is its disk and lives as long as the world. `serve` starts its process; `crash` is
 * the effect of that process's death on the data.
 *
 * A crash keeps committed and prepared transactions, and rolls back everything else.
 */
export class SimDatabase implements SessionDatabase {
  readonly name: string
  readonly rules: EngineRules
  readonly faults: ServerFaults = noFaults()
  readonly store = new Store()
  readonly prepared: PreparedTransactions
  readonly mark: MarkCallback
  readonly #options: SimDatabaseOptions
  readonly #sessions = new Set<DatabaseSession>()
  /** The numbers of committed transactions, if the engine remembers them. */
  readonly #committed = new Set<number>()
  /** Witness rows of transactions before this time may have been removed. */
  #forgottenMs = 0
  #run: { readonly host: HostProcess; readonly locks: Locks } | undefined
  #lastId = 0

  constructor(options: SimDatabaseOptions) {
    this.name = options.name
    this.rules = ENGINES[options.engine]
    this.#options = options
    this.mark = options.mark ?? (() => {})
    this.prepared = new PreparedTransactions({
      rules: this.rules,
      preparedMax: options.preparedMax ?? Number.POSITIVE_INFINITY,
      observer: options.observer ?? nobodyObserves,
      mark: this.mark,
      end: (tx, verb) => this.end(tx, verb),
    })
    this.store.createTable(WITNESS_TABLE, 'gid')
    this.store.createTable(SERVER_TABLE, 'key')
  }

  /** Accepts connections in a new process. The previous process must be gone, and `crash` called. */
  serve(host: HostProcess): void {
    const { lockTimeoutMs: timeoutMs, deadlockMs = 1_000 } = this.#options
    const policy = { victim: this.rules.victim, deadlockMs, timeoutMs }
    this.#run = { host, locks: new Locks(host.clock, policy) }
    host.channels.listen(this.name, (channel) => this.#accept(host, channel))
  }

  /** The process has ended in any way. Repeated calls are harmless. */
  crash(): void {
    if (this.#run === undefined) return
    // This must be first: otherwise a lock that is released now could wake a waiting session.
    this.#run.locks.crash()
    this.prepared.crash()
    this.store.crash(this.#run.locks)
    this.#run = undefined
    this.#sessions.clear()
  }

  get locks(): Locks {
    if (this.#run === undefined) throw new Error('the database does not run')
    return this.#run.locks
  }

  end(tx: StoreTransaction, verb: PhaseTwoVerb): void {
    if (verb === 'ROLLBACK') return this.store.rollBack(tx, this.locks)
    if (this.rules.remembersOutcomes) this.#committed.add(tx.id)
    this.store.commit(tx, this.locks)
  }

  /** The evidence that a branch notes, so that its outcome can be proven later. */
  tokenOf({ id }: StoreTransaction): string | undefined {
    return this.rules.remembersOutcomes ? String(id) : undefined
  }

  list(nowMs: number): readonly PreparedListing[] {
    return [...this.prepared.all].map(({ gid, tx, preparedMs }) => ({
      gid,
      ageMs: this.rules.tellsAge ? nowMs - preparedMs : undefined,
      token: tx && this.tokenOf(tx),
    }))
  }

  /** How a branch ended. A missing witness row proves an abort only if the branch was to leave one. */
  evidence(gid: Gid, token: string | undefined): Evidence {
    const witness = this.store.table(WITNESS_TABLE)
    if (witness.cells.get(gid)?.committed !== undefined) return 'committed'
    if (token === undefined || this.prepared.get(gid) !== undefined) return 'none'
    if (this.rules.remembersOutcomes) return this.#committed.has(Number(token)) ? 'committed' : 'aborted'
    return txidTimeMs(parseGid(gid)!.txid) < this.#forgottenMs ? 'none' : 'aborted'
  }

  /** Removes the witness rows of transactions that began earlier. */
  forget(beforeMs: number): void {
    const witness = this.store.table(WITNESS_TABLE)
    for (const cell of witness.cells.values()) {
      const madeMs = Number(cell.committed?.madeMs ?? beforeMs)
      if (madeMs >= beforeMs || cell.holder !== undefined) continue
      cell.committed = undefined
      witness.tidy(cell)
      this.#forgottenMs = Math.max(this.#forgottenMs, madeMs + 1)
    }
  }

  /**
   * An administrator ends a prepared branch by hand. False when there is no such branch, or only its session may end
   * it.
   */
  settleByHand(gid: Gid, verb: PhaseTwoVerb): boolean {
    const branch = this.prepared.get(gid)
    if (this.#run === undefined || branch?.tx === undefined || branch.isSettling || branch.owner !== undefined) {
      return false
    }
    void this.prepared.settle(gid, verb, this, () => undefined)
    return true
  }

  #accept(host: HostProcess, channel: Channel): void {
    this.#lastId += 1
    const { faults, mark } = this
    const isFull = this.#sessions.size >= (this.#options.connectionsMax ?? 100)
    if (isFull || (faults.refuseChance > 0 && host.random.chance(faults.refuseChance))) {
      mark('database: too many connections')
      channel.send({ kind: 'fatal', reason: 'connectionsFull' })
      channel.close()
      return
    }
    const onEnd = (): void => void this.#sessions.delete(session)
    const session = new DatabaseSession({ id: this.#lastId, host, channel, faults, mark, onEnd }, this)
    this.#sessions.add(session)
  }
}
