import {
  type BranchId,
  type Clock,
  type ClusterId,
  type Logger,
  makeGid,
  type Timer,
  type Txid,
  txidTimeMs,
  warn,
} from '../../base/index.ts'
import { committedSiblings } from '../../databases/sql/index.ts'
import { describeSiblings, untilOrphanMs } from '../../protocol/index.ts'
import type { RemoteParticipant } from '../commit/index.ts'

export interface OrphansParts {
  readonly participants: readonly RemoteParticipant[]
  readonly clusterId: ClusterId
  readonly clock: Clock
  readonly logger: Logger
  /** The resolver's grace time. */
  readonly graceMs: number
}

/** A prepared branch that this log can't decide. */
export interface Undecidable {
  readonly cluster: ClusterId
  readonly txid: Txid
  /** Undefined if a participant asked about the transaction: an inquiry names no branch. */
  readonly branch: BranchId | undefined
  /** How long it has been prepared, at least. */
  readonly preparedMs: number
  readonly isPromised?: boolean
}

interface Orphan extends Undecidable {
  readonly resource: string
  /** False: it may still belong to a running transaction. */
  readonly isOld: boolean
}

/** The orphans in one database, service or store. */
export interface OrphanCount {
  readonly name: string
  readonly count: number
}

/** The scans of all databases end at about the same time, so one warning can name the siblings. */
const GATHER_MS = 250
/** How often the warning is repeated while an orphan stays. */
const REMINDER_MS = 3_600_000
/** The maximum number of transactions that one warning names. */
const NAMED_MAX = 10
/** How long the warning waits for the witness rows. */
const EVIDENCE_MS = 1_000
/** A participant asks about a branch at least every five seconds. After this silence it no longer has the branch. */
const SILENCE_MS = 15_000
/** The maximum number of transactions to remember for one participant. */
const ASKED_MAX = 1_000

const ADVICE =
  'No coordinator here ends such a branch, because its decision may be in another log: one that was lost, or one that does not run. It keeps its locks until that log returns or an operator ends it: see "Orphaned branches" in docs/operating/incidents.md'

/** Counts the orphans that a leader finds, and warns about them (P9). */
export class Orphans {
  /** The wall clock at the start of this process. */
  readonly startedMs: number
  readonly #parts: OrphansParts
  /** The result of the last scan of each participant that has succeeded. */
  readonly #scanned = new Map<string, readonly Orphan[]>()
  /** When each connected participant first and last asked about a transaction. */
  readonly #asked = new Map<string, Map<Txid, { readonly firstMs: number; readonly lastMs: number }>>()
  /** When each orphan was last warned about. */
  #warnedMs = new Map<string, number>()
  /** When this leadership began. */
  #sinceMs = 0
  #timer: Timer | undefined

  constructor(parts: OrphansParts) {
    this.#parts = parts
    this.startedMs = parts.clock.wallMs()
  }

  /** Stores the result of a scan. Returns the time until the next of these branches becomes an orphan. */
  scanned(resource: string, branches: readonly Undecidable[]): number {
    // The grace time excludes the short-lived branches of an application whose clock is behind.
    const waits = branches.map((each) => Math.max(this.#untilOrphanMs(each), this.#parts.graceMs - each.preparedMs))
    this.#scanned.set(
      resource,
      branches.map((each, at) => ({ ...each, resource, isOld: waits[at] === 0 })),
    )
    this.#warnSoon()
    return waits.reduce(
      (soonest, waitMs) => (waitMs > 0 ? Math.min(soonest, waitMs) : soonest),
      Number.POSITIVE_INFINITY,
    )
  }

  /** A connected participant asked about a transaction that this log can't decide. */
  asked(participant: string, txid: Txid): void {
    const lastMs = this.#parts.clock.monotonicMs()
    const known = this.#asked.getOrInsertComputed(participant, () => new Map())
    if (known.has(txid) || known.size < ASKED_MAX)
      known.set(txid, { firstMs: known.get(txid)?.firstMs ?? lastMs, lastMs })
    this.#warnSoon()
  }

  all(): readonly Orphan[] {
    return this.#undecidable().filter(({ isOld }) => isOld)
  }

  counts(): readonly OrphanCount[] {
    const counts = new Map<string, number>()
    for (const { resource } of this.all()) counts.set(resource, (counts.get(resource) ?? 0) + 1)
    return [...counts].map(([name, count]) => ({ name, count }))
  }

  /**
   * The witness rows of transactions from this time on may be the only evidence about an orphan. 0 until this leader
   * has scanned every configured participant, and connected participants had time to ask.
   */
  evidenceBoundMs(): number {
    const { participants, clusterId, clock } = this.#parts
    if (participants.some(({ name }) => !this.#scanned.has(name)) || clock.monotonicMs() - this.#sinceMs < SILENCE_MS)
      return 0
    const own = this.#undecidable().filter(({ cluster }) => cluster === clusterId)
    return own.reduce((oldestMs, { txid }) => Math.min(oldestMs, txidTimeMs(txid)), Number.POSITIVE_INFINITY)
  }

  /** A leadership begins or ends. */
  clear(): void {
    this.#sinceMs = this.#parts.clock.monotonicMs()
    this.#scanned.clear()
    this.#asked.clear()
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
    this.#timer = undefined
  }

  #untilOrphanMs({ txid, preparedMs }: Undecidable): number {
    return untilOrphanMs({ txid, preparedMs, nowMs: this.#parts.clock.wallMs(), startedMs: this.startedMs })
  }

  #undecidable(): readonly Orphan[] {
    const { clock, clusterId: cluster } = this.#parts
    const all = [...this.#scanned.values()].flat()
    for (const [resource, txids] of this.#asked) {
      for (const [txid, { firstMs, lastMs }] of txids) {
        const branch = { cluster, txid, branch: undefined, preparedMs: lastMs - firstMs, resource }
        if (clock.monotonicMs() - lastMs > SILENCE_MS) txids.delete(txid)
        else all.push({ ...branch, isOld: this.#untilOrphanMs(branch) === 0 })
      }
    }
    return all
  }

  #warnSoon(): void {
    if (this.#timer !== undefined || (this.#asked.size === 0 && this.all().length === 0)) return
    this.#timer = this.#parts.clock.after(GATHER_MS, () => {
      this.#timer = undefined
      void this.#warn()
    })
  }

  async #warn(): Promise<void> {
    const { clock, logger } = this.#parts
    const nowMs = clock.monotonicMs()
    const all = this.all()
    const keyOf = ({ txid, resource, branch }: Orphan): string => `${txid}/${resource}/${branch}`
    const isDue = (each: Orphan): boolean => nowMs - (this.#warnedMs.get(keyOf(each)) ?? -REMINDER_MS) >= REMINDER_MS
    const due = new Set(all.filter(isDue).map(({ txid }) => txid))
    this.#warnedMs = new Map(
      all.map((each) => [keyOf(each), due.has(each.txid) ? nowMs : this.#warnedMs.get(keyOf(each))!]),
    )
    if (due.size === 0) return
    const named = [...due].slice(0, NAMED_MAX)
    const lines = await Promise.all(named.map((txid) => this.#describe(all.filter((each) => each.txid === txid))))
    const more = due.size > named.length ? ` ${due.size - named.length} more transactions have orphans.` : ''
    const what = all.length === 1 ? '1 prepared branch is' : `${all.length} prepared branches are`
    warn(logger, { orphans: all.length, txids: named }, `${what} orphaned. ${lines.join(' ')}${more} ${ADVICE}`)
  }

  /** @param branches the orphans of one transaction; at least one */
  async #describe(branches: readonly Orphan[]): Promise<string> {
    const { participants, clock } = this.#parts
    const [{ cluster, txid, branch, resource }, ...others] = branches as [Orphan, ...Orphan[]]
    const databases = participants.flatMap(({ name, ended }) => (ended === undefined ? [] : [{ name, inDoubt: ended }]))
    const witnesses = await committedSiblings(databases, { cluster, txid }, clock, EVIDENCE_MS)
    const open = others.flatMap(({ branch, resource, isPromised }) =>
      branch === undefined ? [] : [{ branch, resource, isPromised }],
    )
    const asking = others
      .filter((each) => each.branch === undefined)
      .map((each) => ` ${each.resource} has a branch of it too.`)
    const name = branch === undefined ? `A branch of ${txid}` : makeGid(cluster, txid, branch)
    return `${name} in ${resource}: ${describeSiblings(open, witnesses)}${asking.join('')}`
  }
}
