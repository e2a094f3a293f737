import { assert, type Clock, type NodeId, toError, withPoints } from '../../base/index.ts'
import { type Entry, EntryKind, type LogIndex, type SnapshotPosition, type Term } from '../../protocol/index.ts'
import { type ConfigurationData, decodeConfiguration, entryBytes } from '../raft/index.ts'
import { APPLY_POINTS } from './crash-points.ts'
import type { DecisionLogHandler, FrozenState, StateRestore } from './decision-log.ts'
import { ApplyFailedError } from './errors.ts'
import type { MemberList } from './member-list.ts'

/**
 * The time limit for applying entries in one turn of the event loop, so that a long replay does not delay heartbeats.
 */
const SLICE_MS = 5
/** The same limit in entries, for simulated clocks that do not advance during the work. */
const SLICE_ENTRIES = 4096
/** With more bytes of waiting entries than this, replay stops reading from disk, and a leader refuses proposals. */
const BACKLOG_BYTES_MAX = 8 * 1024 * 1024

type Item =
  | { readonly kind: 'entries'; readonly entries: readonly Entry[]; readonly bytes: number }
  | { readonly kind: 'leading'; readonly term: Term }

export interface ApplierOptions {
  readonly clock: Clock
  /** Runs the task later in the event loop, after I/O had its turn. */
  readonly later: (task: () => void) => void
  /** The last entry that the state machine has applied at the start. */
  readonly applied: SnapshotPosition
  /** The members at that entry. */
  readonly members: MemberList
  /** Called after each slice. */
  readonly onProgress?: () => void
  readonly onFatal: (error: Error) => void
}

/** The state machine at one entry. */
export interface FrozenAt {
  readonly position: SnapshotPosition
  readonly configuration: ConfigurationData
  readonly state: FrozenState
}

/**
 * Passes committed entries to the state machine in order, one at a time, in slices of a few milliseconds. `leading` is
 * queued in order with them, so a leader has applied everything before it may decide.
 */
export class Applier {
  readonly #options: ApplierOptions
  #handler: DecisionLogHandler | undefined
  #items: Item[] = []
  #reportedRole: 'nothing' | 'leading' | 'following' = 'nothing'
  #reportedLeader: NodeId | undefined
  /** The number of entries of the first item that are already applied. */
  #offset = 0
  #backlogBytes = 0
  #appliedIndex: LogIndex
  #appliedTerm: Term
  #members: MemberList
  #appliedBytes = 0
  #scheduled = false
  #stopped = false
  #isReplacing = false
  /** Waiting reads and loads. There are few, because the reads of a turn share one. */
  #waiting: { readonly isDue: () => boolean; readonly task: () => void }[] = []

  constructor(options: ApplierOptions) {
    this.#options = options
    this.#appliedIndex = options.applied.index
    this.#appliedTerm = options.applied.term
    this.#members = options.members
  }

  /** True between the calls of `leading` and `following`, while the state machine may decide. */
  get isLeading(): boolean {
    return this.#reportedRole === 'leading'
  }

  /** The last entry that the state machine has applied. */
  get appliedIndex(): LogIndex {
    return this.#appliedIndex
  }

  /** The total size of the entries applied since the start. */
  get appliedBytes(): number {
    return this.#appliedBytes
  }

  /** False while the backlog of entries to apply is too long to add more. */
  get hasRoom(): boolean {
    return this.#backlogBytes <= BACKLOG_BYTES_MAX
  }

  start(handler: DecisionLogHandler): void {
    this.#handler = withPoints(handler, APPLY_POINTS)
    this.#schedule()
  }

  /** Adds committed entries to be applied after all earlier ones. */
  push(entries: readonly Entry[]): void {
    let bytes = 0
    for (const entry of entries) bytes += entry.data.length
    this.#backlogBytes += bytes
    this.#items.push({ kind: 'entries', entries, bytes })
    this.#schedule()
  }

  /** Calls `handler.leading` once all entries added so far are applied. */
  pushLeading(term: Term): void {
    this.#items.push({ kind: 'leading', term })
    this.#schedule()
  }

  /**
   * This node does not lead. Calls `handler.following` at once, before the waiting entries, and drops a pending
   * `leading`.
   */
  following(leader: NodeId | undefined): void {
    if (this.#items.some((item) => item.kind === 'leading')) {
      // This keeps `#offset` valid: it belongs to the first item, and that is never a `leading` item when it is partly
      // done.
      this.#items = this.#items.filter((item) => item.kind !== 'leading')
    }
    const isChange = this.#reportedRole !== 'following' || this.#reportedLeader !== leader
    this.#reportedRole = 'following'
    this.#reportedLeader = leader
    if (isChange && this.#handler !== undefined) this.#call((handler) => handler.following(leader))
  }

  /** True when the members at the last applied entry are confirmed. */
  get isConfirmed(): boolean {
    return this.#members.confirmed
  }

  /** True while the state machine restores a snapshot asynchronously, and so is at no entry. */
  get isReplacing(): boolean {
    return this.#isReplacing
  }

  /** Freezes the state machine at the last applied entry. Must not be called from within `apply`. */
  freeze(): FrozenAt {
    assert(this.#handler !== undefined, 'only a started state machine is frozen')
    const state = this.#handler.freeze()
    const position = { index: this.#appliedIndex, term: this.#appliedTerm }
    return { position, configuration: this.#members.data, state }
  }

  /**
   * Replaces the state machine by that of a snapshot, which `finish` does. Waiting entries that the snapshot covers are
   * dropped, so each entry takes effect exactly once. If `finish` returns a promise, entries and reads wait for it.
   */
  replace(position: SnapshotPosition, members: MemberList, finish: StateRestore['finish']): void | Promise<void> {
    assert(position.index >= this.#appliedIndex, 'a snapshot is not older than the applied entries')
    const finishing = finish()
    if (!(finishing instanceof Promise)) return this.#continueAt(position, members)
    this.#isReplacing = true
    return finishing.then(() => {
      this.#isReplacing = false
      this.#continueAt(position, members)
      this.#schedule()
    })
  }

  #continueAt(position: SnapshotPosition, members: MemberList): void {
    this.#items = this.#items.flatMap((item) =>
      item.kind === 'leading' ? [item] : entriesAfter(item.entries, position.index),
    )
    this.#offset = 0
    this.#backlogBytes = 0
    for (const item of this.#items) if (item.kind === 'entries') this.#backlogBytes += item.bytes
    this.#appliedIndex = position.index
    this.#appliedTerm = position.term
    this.#members = members
    this.#wake()
  }

  /** Runs `task` once `index` is applied, or at once if it already is. */
  whenApplied(index: LogIndex, task: () => void): void {
    this.#when(() => this.#appliedIndex >= index, task)
  }

  /** Runs `task` once there is room for more entries from disk. */
  whenRoom(task: () => void): void {
    this.#when(() => this.hasRoom, task)
  }

  /** Stops applying, and drops all queued entries and waiting tasks. */
  stop(): void {
    this.#stopped = true
    this.#items = []
    this.#waiting = []
  }

  #when(isDue: () => boolean, task: () => void): void {
    if (!this.#isReplacing && isDue()) task()
    else this.#waiting.push({ isDue, task })
  }

  #schedule(): void {
    if (this.#scheduled || this.#stopped || this.#handler === undefined || this.#items.length === 0) return
    this.#scheduled = true
    // A microtask, so that this turn's messages and writes go out first, and the caller is never re-entered.
    queueMicrotask(() => this.#run())
  }

  #run(): void {
    this.#scheduled = false
    if (this.#stopped || this.#isReplacing) return
    const deadline = this.#options.clock.monotonicMs() + SLICE_MS
    let left = SLICE_ENTRIES
    while (this.#items.length > 0) {
      if (left-- === 0 || this.#options.clock.monotonicMs() >= deadline) {
        this.#yield()
        break
      }
      if (!this.#next()) return
    }
    this.#wake()
    this.#options.onProgress?.()
  }

  #yield(): void {
    this.#scheduled = true
    this.#options.later(() => this.#run())
  }

  /** Applies one entry, or calls `leading`. Returns false when that failed or the handler stopped the node. */
  #next(): boolean {
    const item = this.#items[0]!
    if (item.kind === 'leading') {
      this.#items.shift()
      this.#reportedRole = 'leading'
      return this.#call((handler) => handler.leading(item.term))
    }
    const entry = item.entries[this.#offset]
    if (entry !== undefined) {
      this.#offset++
      if (entry.kind === EntryKind.command && !this.#apply(entry)) return false
      this.#applied(entry)
    }
    if (this.#offset >= item.entries.length) {
      this.#items.shift()
      this.#offset = 0
      this.#backlogBytes -= item.bytes
    }
    return true
  }

  #apply(entry: Entry): boolean {
    return this.#call((handler) => handler.apply(entry.data, entry.index, entry.term), entry.index)
  }

  #applied(entry: Entry): void {
    this.#appliedIndex = entry.index
    this.#appliedTerm = entry.term
    this.#appliedBytes += entryBytes(entry)
    if (entry.kind !== EntryKind.configuration) return
    this.#members = this.#members.next({ ...decodeConfiguration(entry.data), index: entry.index })
  }

  #call(call: (handler: DecisionLogHandler) => void, index?: LogIndex): boolean {
    try {
      call(this.#handler!)
      return !this.#stopped
    } catch (error) {
      this.stop()
      this.#options.onFatal(index === undefined ? toError(error) : new ApplyFailedError(index, { cause: error }))
      return false
    }
  }

  #wake(): void {
    if (this.#waiting.length === 0) return
    const waiting = this.#waiting
    this.#waiting = []
    for (const { isDue, task } of waiting) this.#when(isDue, task)
  }
}

/** The entries after `index`, which a snapshot does not cover, as a new item. */
function entriesAfter(entries: readonly Entry[], index: LogIndex): Item[] {
  const left = entries.filter((entry) => entry.index > index)
  if (left.length === 0) return []
  return [{ kind: 'entries', entries: left, bytes: left.reduce((bytes, entry) => bytes + entry.data.length, 0) }]
}
