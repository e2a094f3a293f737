import {
  branchIdField,
  type Clock,
  type ClusterId,
  CodecError,
  decodeField,
  encodeField,
  parseNodeId,
  RecentMap,
  record,
  type Timer,
  toError,
  txidField,
} from '../../base/index.ts'
import type { Decision, Vote } from '../../protocol/index.ts'
import { type Disk, type Position, type StoredRecord, Wal, type WalOptions, type WalRecord } from '../../wal/index.ts'
import type { BranchKey } from '../endpoint/branch-key.ts'
import type { BranchEnd } from '../endpoint/local-participant.ts'
import {
  type BranchState,
  type BranchTimeouts,
  isOver,
  type Journal,
  type JournalEntry,
  JournalOverError,
  type RecordedVote,
} from './journal.ts'

/**
 * A record's type is the new state of a branch, by its position in this list, from 1. Never reorder it: it is on disk.
 *
 *     payload  | txid 16 | branch u8 |
 *
 * Recovery rule: the last record of each branch applies. journal.ts says what each state means. A damaged journal does not open.
 */
const STATES: readonly BranchState[] = ['joined', 'prepared', 'refused', 'readOnly', 'committed', 'aborted', 'unknown']
const payloadField = record<Omit<JournalEntry, 'state'>>((read) => ({
  txid: read(txidField),
  branch: read(branchIdField),
}))

const STATE_OF: Record<Vote, BranchState> = { readOnly: 'readOnly', commit: 'prepared', abort: 'refused' }

const SEGMENT_BYTES = 1024 * 1024
/** Default of `rewriteRecords`. */
const REWRITE_RECORDS = 20_000
/**
 * How long the end of a branch may wait to share a write with the next record. Only its acknowledgement is delayed.
 * Writing it at once would delay joins and votes, for which locks are held.
 */
const LINGER_MS = 5
/** Always 1, because a directory belongs to one instance. */
const NODE_ID = parseNodeId(1)

export interface JournalTuning {
  /** Compact the journal after this many records. Default 20,000. */
  readonly rewriteRecords?: number
  /** Size of the log's segments. Default 1 MiB. */
  readonly segmentBytesMax?: number
}

export interface WalJournalOptions extends JournalTuning, Pick<WalOptions, 'defer' | 'random'> {
  readonly directory: string
  readonly clusterId: ClusterId
  readonly disk: Disk
  readonly clock: Clock
  /** Limit of remembered ended branches. */
  readonly endedMax: number
  /** Called once, at the first failed write. The instance can't vote any more. */
  readonly onFailure: (error: Error) => void
}

interface Pending {
  readonly record: WalRecord
  readonly durable: () => void
  readonly fail: (error: Error) => void
}

/**
 * A journal in an instance's own log (src/wal). It can't write in one transaction with the handlers, so the order matters:
 * `joined` is written before the work, votes and ends after their handlers. A crash in between repeats the handler.
 *
 * To compact the log, it appends the current state of every branch and removes everything before that. It uses the
 * appended states, not the durable ones, so that a vote on its way to the disk is never followed by an older state.
 */
export class WalJournal implements Journal<undefined> {
  readonly isShared = false
  readonly found: readonly JournalEntry[]
  readonly #wal: Wal
  readonly #options: WalJournalOptions
  readonly #states: States
  #recordsSinceRewrite = 0
  #rewriting = false
  /** Ends that wait to share a write. */
  #lingering: Pending[] = []
  #linger: Timer | undefined

  private constructor(wal: Wal, states: States, options: WalJournalOptions) {
    this.#wal = wal
    this.#states = states
    this.#options = options
    this.found = [...states.all()]
  }

  /**
   * Opens the journal, or creates one in an empty directory.
   *
   * @throws WalLockedError while another process uses it, WalIdentityError for another cluster's, WalDamagedError,
   * WalFailedError
   */
  static async open(options: WalJournalOptions): Promise<WalJournal> {
    const states = new States(options.endedMax)
    const wal = await Wal.open({
      ...options,
      identity: { clusterId: options.clusterId, nodeId: NODE_ID },
      segmentBytesMax: options.segmentBytesMax ?? SEGMENT_BYTES,
      onRecord: (stored) => states.set(decode(stored)),
    })
    return new WalJournal(wal, states, options)
  }

  get spaceLow(): boolean {
    return this.#wal.spaceLow
  }

  join(key: BranchKey): Promise<void> {
    return this.#append(key, 'joined')
  }

  async work<T>(_key: BranchKey, _timeouts: BranchTimeouts, work: (sql: undefined) => Promise<T> | T): Promise<T> {
    return work(undefined)
  }

  refuse(key: BranchKey): Promise<void> {
    return this.#append(key, 'refused')
  }

  async vote(
    key: BranchKey,
    _limitMs: number,
    ask: (sql: undefined) => Promise<Vote>,
    isWanted: () => boolean,
  ): Promise<RecordedVote | undefined> {
    const vote = await ask(undefined)
    if (!isWanted()) return undefined
    await this.#append(key, STATE_OF[vote])
    return { vote, end: vote === 'readOnly' ? 'readOnly' : undefined }
  }

  async end(key: BranchKey, _decision: Decision, carryOut: (sql: undefined) => Promise<BranchEnd>): Promise<BranchEnd> {
    const end = await carryOut(undefined)
    await this.#append(key, end)
    return end
  }

  /** Resolves when the entry is on disk; rejects if the log is closed or has failed. */
  append(entry: JournalEntry): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#lingering.push({ record: encode(entry), durable: resolve, fail: reject })
      if (entry.state !== 'committed' && entry.state !== 'aborted') this.#write()
      else this.#linger ??= this.#options.clock.after(LINGER_MS, () => this.#write())
      this.#states.set(entry)
      this.#recordsSinceRewrite += 1
      this.#rewriteIfDue()
    })
  }

  close(): Promise<void> {
    this.#write()
    return this.#wal.close()
  }

  async #append({ txid, branch }: BranchKey, state: BranchState): Promise<void> {
    try {
      await this.append({ txid, branch, state })
    } catch (thrown) {
      throw new JournalOverError(
        'the journal is closed or has failed, so this instance can’t vote any more; restart the process',
        { cause: toError(thrown) },
      )
    }
  }

  #write(): void {
    if (this.#linger !== undefined) this.#options.clock.cancel(this.#linger)
    this.#linger = undefined
    const pending = this.#lingering
    this.#lingering = []
    if (pending.length === 0) return
    const records = pending.map(({ record }) => record)
    const written = (): void => {
      for (const { durable } of pending) durable()
    }
    const failed = (thrown: unknown): void => {
      for (const { fail } of pending) fail(toError(thrown))
    }
    try {
      this.#wal.append(records, written, failed)
    } catch (thrown) {
      failed(thrown)
    }
  }

  #rewriteIfDue(): void {
    // At least twice the number of branches, or a journal with many branches would compact all the time.
    const due = Math.max(this.#options.rewriteRecords ?? REWRITE_RECORDS, 2 * this.#states.size)
    if (this.#rewriting || this.#recordsSinceRewrite < due) return
    this.#rewriting = true
    this.#recordsSinceRewrite = 0
    const records = [...this.#states.all()].map(encode)
    const [first] = this.#wal.append(records, () => this.#removeBefore(first))
  }

  #removeBefore(position: Position | undefined): void {
    const done = (): void => {
      this.#rewriting = false
    }
    if (position === undefined) return done()
    // If removing a file fails, the log reports it through onFailure; after close() there is nothing to do.
    this.#wal.removeBefore(position).then(done, done)
  }
}

/** The last state of every open and remembered branch. */
class States {
  readonly #open = new Map<string, JournalEntry>()
  /** Oldest first. */
  readonly #ended: RecentMap<string, JournalEntry>

  constructor(endedMax: number) {
    this.#ended = new RecentMap(endedMax)
  }

  get size(): number {
    return this.#open.size + this.#ended.size
  }

  set(entry: JournalEntry): void {
    const key = `${entry.txid}/${entry.branch}`
    if (!isOver(entry.state)) {
      this.#open.set(key, entry)
      return
    }
    this.#open.delete(key)
    this.#ended.set(key, entry)
  }

  *all(): Iterable<JournalEntry> {
    yield* this.#open.values()
    yield* this.#ended.values()
  }
}

function encode(entry: JournalEntry): WalRecord {
  return { type: STATES.indexOf(entry.state) + 1, payload: encodeField(payloadField, entry) }
}

function decode({ type, payload }: StoredRecord): JournalEntry {
  const state = STATES[type - 1]
  if (state === undefined) {
    throw new CodecError(
      `the journal contains a record of type ${type}, which this release can't read; use a newer release`,
    )
  }
  return { ...decodeField(payloadField, payload), state }
}
