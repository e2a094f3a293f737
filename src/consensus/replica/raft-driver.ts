import { assert, hit, isArmed, packed, toError, unreachable, withPoints } from '../../base/index.ts'
import type { Entry, RaftMessage } from '../../protocol/index.ts'
import type { Applier, ReadBarriers } from '../decision-log/index.ts'
import { hitWrites, MESSAGE_POINTS } from '../decision-log/index.ts'
import {
  ENTRY_OVERHEAD_BYTES,
  entriesBytes,
  type Raft,
  type RaftEffect,
  type RaftEvent,
  type WriteEffect,
} from '../raft/index.ts'
import type { RaftTap } from './options.ts'
import type { SnapshotEffect } from './snapshots/snapshots.ts'
import type { RaftStorage } from './storage/raft-storage.ts'
import type { PeerRecord } from './storage/records.ts'
import type { Ticker } from './ticker.ts'

type LoadEffect = Extract<RaftEffect, { kind: 'load' }>

/** The core's effects about membership changes. */
export type ConfigurationEffect = Extract<
  RaftEffect,
  { kind: 'configurationChanged' | 'configurationProposed' | 'configurationRefused' }
>

export interface RaftDriverOptions {
  readonly raft: Raft
  readonly storage: RaftStorage
  readonly applier: Applier
  readonly reads: ReadBarriers
  readonly uncommittedBytesMax: number
  /** Undefined while the node does not tick: it is alone, stopped or removed. */
  readonly ticker: () => Ticker | undefined
  /** Runs the task at the end of this turn of the event loop. */
  readonly later: (task: () => void) => void
  /** @returns false when the message could not be queued */
  readonly send: (message: RaftMessage) => boolean
  readonly onRoleChanged: (effect: Extract<RaftEffect, { kind: 'roleChanged' }>) => void
  readonly onConfiguration: (effect: ConfigurationEffect) => void
  readonly onSnapshot: (effect: SnapshotEffect) => void
  readonly onTransferFailed: (effect: Extract<RaftEffect, { kind: 'transferFailed' }>) => void
  /** The new records about peers that should be written now. `writes`: whether this turn writes to the log anyway. */
  readonly takePeerRecords: (writes: boolean) => readonly PeerRecord[]
  readonly onFatal: (error: Error) => void
  readonly tap: RaftTap | undefined
}

/**
 * Steps the core and carries out its effects, once per turn of the event loop. All events of a turn (messages,
 * completions, proposals, reads, ticks) are stepped together. Then all writes go out as ONE append, and all messages to
 * a peer as one write. So the load determines the size of a batch, and nothing waits for a timer.
 *
 * 1. `step` is never entered from within an effect: effects only queue events.
 * 2. A message in `unlocks` is sent only after its write is durable.
 * 3. After a failure nothing is sent any more.
 */
export class RaftDriver {
  readonly #options: RaftDriverOptions
  readonly #raft: Raft
  #events: RaftEvent[] = []
  #proposals: Uint8Array[] = []
  #proposedBytes = 0
  /** The size of the entries accepted from the leader in this turn. They reach the storage at its end. */
  #acceptedBytes = 0
  #ticks = 0
  /** The newest durable write. Its completion covers all earlier ones. */
  #durable: WriteEffect | undefined
  #scheduled = false
  #stopped = false

  constructor(options: RaftDriverOptions) {
    this.#options = withPoints(options, MESSAGE_POINTS)
    this.#raft = options.raft
  }

  /** Queues an event for the end of this turn. */
  enqueue(event: RaftEvent): void {
    this.#events.push(event)
    this.schedule()
  }

  /** Queues ticks besides those of the ticker. */
  tick(count: number): void {
    this.#ticks += count
    this.schedule()
  }

  /** Whether the disk has room for this proposal, after those that were accepted in this turn. */
  fitsOnDisk(payload: Uint8Array): boolean {
    return this.#options.storage.hasRoomFor(this.#proposedBytes + payload.length + ENTRY_OVERHEAD_BYTES)
  }

  /**
   * Accepts a proposal if the core will have room for it. Call this only while this node leads.
   *
   * Committed entries count too until this node has written and applied them. The other nodes may be a majority without
   * this disk, and faster than this state machine; then nothing else would limit this node's memory.
   */
  propose(payload: Uint8Array): boolean {
    if (this.#raft.isTransferring) return false
    const { storage, applier, uncommittedBytesMax } = this.#options
    const bytes = payload.length + ENTRY_OVERHEAD_BYTES
    // The core's count is that of the last turn. Within a turn it can only decrease before these proposals are stepped.
    const inFlight = Math.max(this.#raft.uncommittedBytes, storage.pendingBytes) + this.#proposedBytes
    // The core's rule, applied in advance: when nothing is waiting, one proposal of any size is accepted.
    if ((inFlight > 0 && inFlight + bytes > uncommittedBytesMax) || !applier.hasRoom) return false
    this.#proposedBytes += bytes
    this.#proposals.push(payload)
    this.schedule()
    return true
  }

  get #leads(): boolean {
    return this.#raft.status().role === 'leader'
  }

  /** Schedules a turn unless one is already scheduled. */
  schedule(): void {
    if (this.#scheduled || this.#stopped) return
    this.#scheduled = true
    this.#options.later(() => this.#turn())
  }

  /** Stops stepping and sending, and drops all queued events. */
  stop(): void {
    this.#stopped = true
    this.#events = []
    this.#proposals = []
  }

  #turn(): void {
    this.#scheduled = false
    if (this.#stopped) return
    try {
      this.#carryOut(this.#stepAll())
      this.#options.ticker()?.wakeWithin(this.#raft.quietTicks + 1)
    } catch (error) {
      this.#options.onFatal(toError(error))
    }
  }

  #stepAll(): RaftEffect[] {
    const effects: RaftEffect[] = []
    const step = (event: RaftEvent): void => {
      for (const effect of this.#raft.step(event)) effects.push(effect)
    }
    this.#stepQuietTicks(step)
    const durable = this.#durable
    this.#durable = undefined
    if (durable !== undefined) step({ kind: 'written', writeId: durable.writeId, term: durable.term })
    const events = this.#events
    this.#events = []
    this.#acceptedBytes = 0
    for (const event of events) {
      // Proposals accepted earlier are stepped before the transfer, so that they are not lost with the leadership.
      if (event.kind === 'transferLeadership') this.#stepProposals(step)
      step(this.#withBackPressure(event))
    }
    this.#stepProposals(step)
    const readId = this.#options.reads.takeBatch()
    if (readId !== undefined) step({ kind: 'read', readId })
    for (; this.#ticks > 0; this.#ticks--) step({ kind: 'tick' })
    return effects
  }

  /**
   * Ticks that only advance counters are stepped before the turn's messages, because the answers depend on them. The
   * others are stepped after them, so a heartbeat that has already arrived prevents an election.
   */
  #stepQuietTicks(step: (event: RaftEvent) => void): void {
    const elapsed = this.#options.ticker()?.take() ?? 0
    const quiet = Math.min(elapsed, this.#raft.quietTicks)
    for (let tick = 0; tick < quiet; tick++) step({ kind: 'tick' })
    this.#ticks += elapsed - quiet
  }

  /**
   * Proposals accepted just before a transfer wait for its end. If the leadership moves, they are lost, as `accepted`
   * allows. If the transfer fails, this node continues to lead, and its callers would never learn that their proposals
   * were refused.
   */
  #stepProposals(step: (event: RaftEvent) => void): void {
    if (this.#proposals.length === 0 || this.#raft.isTransferring) return
    const proposals = this.#proposals
    this.#proposals = []
    this.#proposedBytes = 0
    step({ kind: 'propose', proposals: packed(proposals) })
  }

  #carryOut(effects: readonly RaftEffect[]): void {
    this.#options.tap?.stepped(effects)
    // Messages are sent before the writes: a follower needs two network hops more than this node until its write is
    // durable. They assert nothing about this node's writes, because a write in progress proves nothing (rule 2).
    const writes: WriteEffect[] = []
    for (const effect of effects) {
      if (effect.kind === 'write') writes.push(effect)
      else if (effect.kind === 'send') this.#send(effect.message)
    }
    this.#write(writes)
    for (const effect of effects) {
      if (this.#stopped) return
      if (effect.kind !== 'write' && effect.kind !== 'send') this.#carryOutOne(effect)
    }
    if (this.#proposals.length > 0 && !this.#raft.isTransferring) this.schedule()
  }

  /**
   * A follower whose state machine lags far behind takes no more entries. AppendEntries without entries is a heartbeat,
   * so the leader returns to the last acknowledged entry and offers one entry per heartbeat until the follower takes it
   * (consensus/raft/progress.ts). Nothing else would limit this node's memory, because it acknowledges entries that are
   * on disk, not applied. The same happens when the reserve of its disk is used up: the other nodes decide without it,
   * its votes still find space, and it continues when there is space again.
   *
   * The core caches the entries that this node takes, so they must not keep alive the network buffer in which they
   * arrived.
   */
  #withBackPressure(event: RaftEvent): RaftEvent {
    if (event.kind !== 'receive' || event.message.kind !== 'appendEntries') return event
    const { applier, storage } = this.#options
    const { entries } = event.message
    if (entries.length === 0) return event
    const bytes = this.#acceptedBytes + entriesBytes(entries)
    const hasRoom = applier.hasRoom && storage.hasRoomFor(bytes)
    if (hasRoom) this.#acceptedBytes = bytes
    const taken = hasRoom ? withOwnMemory(entries) : []
    return { kind: 'receive', message: { ...event.message, entries: taken } }
  }

  #carryOutOne(effect: Exclude<RaftEffect, { kind: 'write' | 'send' }>): void {
    const { applier, reads } = this.#options
    switch (effect.kind) {
      case 'apply':
        applier.push(effect.entries)
        break
      case 'load':
        this.#load(effect)
        break
      case 'proposed':
        break
      case 'proposalRefused':
        // The proposals are lost with the leadership, as `accepted` allows. propose() has already checked that there is
        // room.
        assert(effect.reason === 'notLeader', 'the core has room for accepted proposals')
        break
      case 'readReady':
        applier.whenApplied(effect.index, () => reads.resolve(effect.readId))
        break
      case 'readRefused':
        reads.refuse(effect.readId, effect.leader)
        break
      case 'roleChanged':
        this.#options.onRoleChanged(effect)
        break
      case 'serving':
        applier.pushLeading(effect.term)
        break
      case 'configurationChanged':
      case 'configurationProposed':
      case 'configurationRefused':
        this.#options.onConfiguration(effect)
        if (effect.kind === 'configurationChanged') hit('raft.configuration.applied')
        break
      case 'sendSnapshot':
      case 'chunkAcknowledged':
      case 'storeChunk':
      case 'installSnapshot':
      case 'forgetDoubt':
        this.#options.onSnapshot(effect)
        break
      case 'transferFailed':
        this.#options.onTransferFailed(effect)
        break
      default:
        unreachable(effect)
    }
  }

  #write(writes: readonly WriteEffect[]): void {
    const peers = this.#options.takePeerRecords(writes.length > 0)
    if (writes.length === 0 && peers.length === 0) return
    if (isArmed()) hitWrites(writes, 'before-write', this.#leads)
    this.#options.storage.append(writes, peers, () => this.#written(writes))
  }

  #written(writes: readonly WriteEffect[]): void {
    const last = writes.at(-1)
    if (this.#stopped || last === undefined) return
    if (isArmed()) hitWrites(writes, 'durable', this.#leads)
    try {
      for (const write of writes) for (const message of write.unlocks) this.#send(message)
    } catch (error) {
      this.#options.onFatal(toError(error))
      return
    }
    this.#durable = last
    this.schedule()
  }

  /** Sends a message that asserts nothing about this node's disk. */
  send(message: RaftMessage): void {
    if (!this.#stopped) this.#send(message)
  }

  #send(message: RaftMessage): void {
    this.#options.tap?.sent(message)
    const isQueued = this.#options.send(message)
    if (isQueued) return
    // Only the leader's stream of entries has a position that must be reset. The senders of all other messages repeat
    // them.
    if (message.kind === 'appendEntries') this.enqueue({ kind: 'unreachable', peer: message.to })
  }

  /** Loads old entries from disk. Waits while the state machine lags far behind, so that memory stays limited. */
  #load(effect: LoadEffect): void {
    this.#options.applier.whenRoom(() => {
      this.#options.storage.load(effect.from, effect.to, effect.bytesMax).then(
        (entries) => {
          if (entries.length > 0) this.enqueue({ kind: 'loaded', loadId: effect.loadId, entries })
        },
        (error: unknown) => {
          if (!this.#stopped) this.#options.onFatal(toError(error))
        },
      )
    })
  }
}

function withOwnMemory(entries: readonly Entry[]): readonly Entry[] {
  const data = packed(entries.map((entry) => entry.data))
  return entries.map((entry, at) => ({ ...entry, data: data[at]! }))
}
