import { ByteWriter, type NodeId } from '../../../src/base/index.ts'
import type {
  DecisionLog,
  DecisionLogHandler,
  DecisionLogStatus,
  ProposeOptions,
  ProposeResult,
} from '../../../src/consensus/decision-log/decision-log.ts'
import { simpleConfiguration } from '../../../src/consensus/raft/index.ts'
import { decodeCommands, encodeCommands, type LedgerCommand } from '../../../src/coordinator/ledger/index.ts'
import { type LogIndex, NO_INDEX, type Term } from '../../../src/protocol/raft-messages.ts'

export const NODE = 1 as NodeId
export const OTHER_NODE = 2 as NodeId

export const LOG_ID = '0123456789abcdef'

export function payload(command: LedgerCommand): Uint8Array {
  const writer = new ByteWriter()
  encodeCommands([command], writer)
  return writer.finish()
}

/** A state machine's state after a number of records. */
export interface StateAt {
  readonly index: number
  /** Encodes the state now. Records that were applied since must not be in it. */
  pieces(): readonly Uint8Array[]
}

/**
 * A DecisionLog in memory that the test controls: it can delay and refuse records, lose the leadership at any point,
 * and replay.
 */
export class MemoryLog implements DecisionLog {
  /** Committed payloads, in order; shared by the logs of one group. */
  readonly committed: Uint8Array[]
  /** Accepted, but not committed. */
  waiting: Uint8Array[] = []
  /** While true, accepted proposals wait for `commit`. */
  held = false
  refuse: 'notLeader' | 'backPressure' | 'diskFull' | undefined
  /** Whether the full disk has reserved space for decisions. */
  reserveLeft = true
  /** How often a record was proposed. */
  offers = 0
  spaceLow = false
  closed = false
  /** Unless this is cleared before the start, the log has the identity LOG_ID, in a record that `committed` leaves out. */
  isIdentified = true
  minors: readonly (number | undefined)[] = []
  #handler: DecisionLogHandler | undefined
  #applied = 0
  #term = 0
  #leading = false
  #scheduled = false
  #barriers: { resolve: () => void; reject: (error: Error) => void }[] = []

  constructor(committed: Uint8Array[] = []) {
    this.committed = committed
  }

  /** What the coordinator started this log with. */
  get handler(): DecisionLogHandler | undefined {
    return this.#handler
  }

  async start(handler: DecisionLogHandler): Promise<void> {
    this.#handler = handler
    if (!this.isIdentified) return
    const writer = new ByteWriter()
    encodeCommands([{ kind: 'identity', logId: LOG_ID, createdMs: 0, unclaimedBeforeMs: 0 }], writer)
    handler.apply(writer.finish(), 0)
  }

  memberMinors(): readonly (number | undefined)[] {
    return this.minors
  }

  /** Applies what the group committed, then leads. */
  lead(term = this.#term + 1): void {
    this.#applyAll()
    this.#term = term
    this.#leading = true
    this.#handler?.leading(term)
  }

  /**
   * Loses the leadership. The first `survivors` of the pending proposals were on a majority and commit now, under the
   * next leader; the others are lost.
   */
  follow(survivors = 0): void {
    this.#leading = false
    const kept = this.waiting.slice(0, survivors)
    this.waiting = []
    for (const { reject } of this.#barriers.splice(0)) reject(new Error('not the leader any more'))
    this.#handler?.following(OTHER_NODE)
    this.committed.push(...kept)
    this.#applyAll()
  }

  /** What this node has applied, in pieces, as a snapshot file would contain it. */
  snapshot(): StateAt {
    const frozen = this.#handler!.freeze()
    const index = this.#applied
    return {
      index,
      pieces: () => {
        const pieces: Uint8Array[] = []
        for (let piece = frozen.next(); piece !== undefined; piece = frozen.next()) pieces.push(piece)
        frozen.close()
        return pieces
      },
    }
  }

  /** Starts from a snapshot instead of the first record, or skips records that this node had not applied yet. */
  install({ index, pieces }: StateAt): void {
    const restore = this.#handler!.restore()
    for (const piece of pieces()) restore.add(piece)
    restore.finish()
    this.#applied = index
  }

  propose(payload: Uint8Array, { reserve = false }: ProposeOptions = {}): ProposeResult {
    if (!this.#leading) return { kind: 'refused', reason: 'notLeader', leader: OTHER_NODE }
    this.offers++
    const mayUseReserve = this.refuse === 'diskFull' && reserve && this.reserveLeft
    if (this.refuse !== undefined && !mayUseReserve) return { kind: 'refused', reason: this.refuse, leader: undefined }
    this.waiting.push(payload)
    if (!this.held) this.#schedule()
    return { kind: 'accepted' }
  }

  /** Commits and applies the first `count` pending proposals. */
  commit(count = this.waiting.length): void {
    this.committed.push(...this.waiting.splice(0, count))
    this.#applyAll()
    for (const { resolve } of this.#barriers.splice(0)) resolve()
  }

  async readBarrier(): Promise<void> {
    if (!this.#leading) throw new Error('not the leader')
    if (!this.held) return
    await new Promise<void>((resolve, reject) => this.#barriers.push({ resolve, reject }))
  }

  status(): DecisionLogStatus {
    const index = this.committed.length as LogIndex
    return {
      raft: {
        nodeId: NODE,
        role: this.#leading ? 'leader' : 'follower',
        currentTerm: this.#term as Term,
        votedFor: undefined,
        leader: this.#leading ? NODE : OTHER_NODE,
        commitIndex: index,
        lastApplied: index,
        lastIndex: index,
        durableIndex: index,
        serving: this.#leading,
        uncommittedBytes: 0,
        baseIndex: NO_INDEX,
        configuration: simpleConfiguration([NODE, OTHER_NODE]),
        changePending: false,
        isNewLeader: false,
        doubtful: false,
        transferTarget: undefined,
        followers: [],
      },
      storeId: 'memory',
      bytesOnDisk: 0,
      spaceLow: this.spaceLow,
      peers: [],
    }
  }

  async close(): Promise<void> {
    this.closed = true
  }

  /** Every committed record, in order. */
  records(): LedgerCommand[] {
    return this.committed.flatMap((payload) => decodeCommands(payload))
  }

  /** Every record that is not committed yet. */
  waitingRecords(): LedgerCommand[] {
    return this.waiting.flatMap((payload) => decodeCommands(payload))
  }

  #schedule(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    queueMicrotask(() => {
      this.#scheduled = false
      if (!this.held) this.commit()
    })
  }

  #applyAll(): void {
    while (this.#applied < this.committed.length) {
      const payload = this.committed[this.#applied++]!
      this.#handler?.apply(payload, this.#applied)
    }
  }
}
