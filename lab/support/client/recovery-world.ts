import { onTestFinished } from 'vitest'
import {
  type BranchId,
  type IssuerId,
  issueTxid,
  makeGid,
  silentLogger,
  sleep,
  type Txid,
} from '../../../src/base/index.ts'
import { DECIDING_CLUSTER, namedClusterOf } from '../../../src/client/deciding-database/clusters.ts'
import type { Verdict } from '../../../src/client/deciding-database/decisions.ts'
import { Recovery, type RecoveryParts } from '../../../src/client/deciding-database/recovery.ts'
import { Servers } from '../../../src/client/deciding-database/servers.ts'
import {
  CALL_MS_MAX,
  type DecisionRow,
  type DecisionTables,
  type PreparedBranch,
  type ResourceKind,
  ResourceUnavailableError,
} from '../../../src/databases/sql/index.ts'
import { VirtualClock } from '../base/virtual-clock.ts'

const KEEP_MS = 3_600_000
const [DEAD, LIVING] = [1 as IssuerId, 2 as IssuerId]

/** A database that has nothing but prepared branches. */
class Database {
  readonly name: string
  readonly kind: ResourceKind
  /** When each branch was prepared. */
  readonly prepared = new Map<Txid, number>()
  readonly ended: Txid[] = []
  listings = 0
  witnessDeletions = 0
  /** The most calls that waited for their round trip at the same time. */
  callsMax = 0
  roundTripMs = 0
  error: Error | undefined
  silentAt: 'list' | 'end' | undefined
  /** Whether the sessions of its branches are still connected. */
  isBusy = false
  #calls = 0
  readonly #clock: VirtualClock

  readonly inDoubt = {
    list: () => this.#list(),
    listOnPrimary: () => this.#list(),
    commit: (branch: PreparedBranch) => this.#end(branch),
    abort: (branch: PreparedBranch) => this.#end(branch),
    forgetEvidence: () => this.#call('list').then(() => this.witnessDeletions++),
  }

  constructor(name: string, kind: ResourceKind, clock: VirtualClock) {
    this.name = name
    this.kind = kind
    this.#clock = clock
  }

  async #list(): Promise<readonly PreparedBranch[]> {
    this.listings += 1
    await this.#call('list')
    const [cluster, branch] = [DECIDING_CLUSTER, 1 as BranchId]
    return [...this.prepared].map(([txid, atMs]) => {
      const ageMs = this.kind === 'mysql' ? undefined : this.#clock.monotonicMs() - atMs
      return { gid: makeGid(cluster, txid, branch), cluster, txid, branch, ageMs }
    })
  }

  async #end({ txid }: PreparedBranch): Promise<{ readonly kind: string }> {
    await this.#call('end')
    if (this.isBusy) return { kind: 'busy' }
    if (!this.prepared.delete(txid)) return { kind: 'unknownGid' }
    this.ended.push(txid)
    return { kind: 'done' }
  }

  async #call(step: 'list' | 'end'): Promise<void> {
    if (this.error !== undefined) throw this.error
    this.callsMax = Math.max(this.callsMax, ++this.#calls)
    if (this.roundTripMs > 0) await sleep(this.#clock, this.roundTripMs)
    this.#calls -= 1
    if (this.silentAt !== step) return
    await sleep(this.#clock, CALL_MS_MAX)
    throw new ResourceUnavailableError(this.name, 'no answer')
  }
}

interface Abandoned {
  readonly database?: Database
  readonly verdict?: Verdict | Error
  readonly inquiryMs?: number
  readonly begunAgoMs?: number
  /** Whether it belongs to the replica of `Load.livingEveryMs`. */
  readonly isLiving?: boolean
}

interface Load {
  /** This process begins transactions. */
  readonly transactionEveryMs?: number
  /** Another replica always has a young branch in `hotels`. */
  readonly livingEveryMs?: number
  /** A statement of this process waits in `hotels`. */
  readonly isWaiting?: boolean
}

/** The recovery of one process on a virtual clock, for tests of its schedule. The simulator tests its safety. */
export class RecoveryWorld {
  readonly recovery: Recovery
  readonly hotels: Database
  readonly cars: Database
  readonly inquiries: Txid[] = []
  readonly warnings: string[] = []
  rows: readonly DecisionRow[] = []
  hasTurn = true
  readonly #clock = new VirtualClock()
  readonly #abandoned = new Map<Txid, Abandoned>()
  #living: Txid | undefined
  #sequence = 0

  /** @param count the number of databases, with the deciding ones */
  constructor(kind: ResourceKind, count = 2, deciding = 1) {
    const clock = this.#clock
    const names = ['flights', 'hotels', 'cars', ...Array.from({ length: count }, (_, index) => `tenant-${index}`)]
    const all = names.map((name) => new Database(name, kind, clock))
    const tables: Partial<DecisionTables> = {
      takeTurn: async () => this.hasTurn,
      commitRows: async () => this.rows,
      raiseWatermark: async () => {},
      deleteCommitRows: async (txids) => {
        this.rows = this.rows.filter(({ txid }) => !txids.includes(txid))
      },
      endedClaims: async () => [],
    }
    this.hotels = all[1]!
    this.cars = all[2]!
    const settings = { resources: all.slice(0, count), services: [], keepMs: KEEP_MS, needsClaims: count > 1 }
    const store = { transact: async (work: (tables: object) => unknown) => work(tables) }
    this.recovery = new Recovery({
      settings,
      deciders: {
        all: all.slice(0, deciding).map((database) => ({
          database,
          store,
          cluster: DECIDING_CLUSTER,
          single: { cluster: DECIDING_CLUSTER, peek: async () => 'undecided' },
          named: { cluster: namedClusterOf(database.name) },
        })),
        names: 'flights',
        inquirerOf: () => ({ name: 'flights', inquire: (txid: Txid) => this.#inquire(txid) }),
      },
      services: { all: [] },
      servers: new Servers(settings as unknown as RecoveryParts['settings']),
      clock,
      random: () => 0,
      logger: { ...silentLogger, warn: (_: object, message: string) => this.warnings.push(message) },
    } as unknown as RecoveryParts)
    onTestFinished(() => void this.recovery.close())
  }

  abandon(how: Abandoned = {}): Txid {
    const txid = this.#txid(how.isLiving === true ? LIVING : DEAD, how.begunAgoMs)
    this.#abandoned.set(txid, how)
    ;(how.database ?? this.hotels).prepared.set(txid, this.#clock.monotonicMs())
    return txid
  }

  expiredRow(database: string): Txid {
    const txid = this.#txid(DEAD, 2 * KEEP_MS)
    this.rows = [...this.rows, { txid, isCommitted: true, others: [database] }]
    return txid
  }

  async run(ms: number, { transactionEveryMs, livingEveryMs, isWaiting }: Load = {}): Promise<void> {
    const clock = this.#clock
    const every = (periodMs: number | undefined, task: () => void) => (periodMs ? [clock.every(periodMs, task)] : [])
    let waitedMs = 0
    const wait = (): void => {
      waitedMs += 50
      this.recovery.statementRuns('hotels', waitedMs)
    }
    const timers = [
      ...every(transactionEveryMs, () => this.recovery.transactionBegan()),
      ...every(livingEveryMs, () => this.#prepareNext()),
      ...every(isWaiting === true ? 50 : undefined, wait),
    ]
    await clock.advance(ms)
    for (const timer of timers) clock.cancel(timer)
  }

  #prepareNext(): void {
    if (this.#living !== undefined) this.hotels.prepared.delete(this.#living)
    this.#living = this.#txid(LIVING)
    this.hotels.prepared.set(this.#living, this.#clock.monotonicMs())
  }

  #txid(issuer: IssuerId, agoMs = 0): Txid {
    return issueTxid(Math.floor(this.#clock.wallMs()) - agoMs, issuer, this.#sequence++ % 256)
  }

  async #inquire(txid: Txid): Promise<Verdict> {
    const { verdict = 'aborted', inquiryMs = 10 } = this.#abandoned.get(txid) ?? {}
    this.inquiries.push(txid)
    await sleep(this.#clock, inquiryMs)
    if (verdict instanceof Error) throw verdict
    return verdict
  }
}
