import { ByteWriter, type Clock, isArmed, type NodeId, type Timer } from '../../base/index.ts'
import type { DecisionLog, ProposeResult } from '../../consensus/decision-log/index.ts'
import { encodeCommands, type LedgerCommand } from '../ledger/index.ts'
import { packCommand } from './executions.ts'
import type { CoordinatorOptions } from './options.ts'
import { hitRecord } from './record-crash-points.ts'

/** The callbacks of a caller that waits for a record. */
export interface LedgerProposer {
  /** The log has accepted the record. From now on it may take effect, even after this leadership. */
  accepted(): void
  /** The log has refused the record, so it will never take effect. */
  dropped(reason: 'backPressure' | 'diskFull'): void
}

/** A record that waits for the log. */
export interface LedgerProposal {
  readonly command: LedgerCommand
  /** The caller that waits for it. A record without one stays in the queue until the log accepts it. */
  readonly proposer: LedgerProposer | undefined
  /** Whether it may use the disk's reserved space, because it ends or forbids a transaction that exists. */
  readonly reserve: boolean
}

/** Runs a task after the current one, or after this turn. In Node `queueMicrotask`; the simulator has its own. */
export type Schedule = (task: () => void) => void

export interface ProposalQueueParts {
  readonly log: DecisionLog
  readonly clock: Clock
  readonly schedule: Schedule
  readonly options: CoordinatorOptions
  /** Called when the log refuses a record because this node does not lead. */
  readonly notLeader: (leader: NodeId | undefined) => void
}

type RefusedProposal = Extract<ProposeResult, { kind: 'refused' }>

/**
 * Puts the records of one turn into as few log entries as possible, in order. Records wait here for a while when the
 * log has no room.
 */
export class ProposalQueue {
  readonly #parts: ProposalQueueParts
  #proposals: LedgerProposal[] = []
  #scheduled = false
  #flushing = false
  #stalledSinceMs: number | undefined
  #retry: Timer | undefined

  constructor(parts: ProposalQueueParts) {
    this.#parts = parts
  }

  /** The number of records that the log has not accepted yet. */
  get length(): number {
    return this.#proposals.length
  }

  /** True during a call to the log, when the offered records may already take effect. */
  get flushing(): boolean {
    return this.#flushing
  }

  add(proposal: LedgerProposal): void {
    const command = packCommand(proposal.command)
    this.#proposals.push(command === proposal.command ? proposal : { ...proposal, command })
    if (this.#scheduled || this.#stalledSinceMs !== undefined) return
    this.#scheduled = true
    this.#parts.schedule(this.#flushScheduled)
  }

  /** Drops the records that the log has not accepted, without notifying their callers. */
  clear(): void {
    this.#proposals = []
    this.#resume()
  }

  /** Offers the waiting records again, because the log has room. */
  unstall(): void {
    if (this.#stalledSinceMs !== undefined) this.flush()
  }

  /** Offers all records to the log, until it refuses one. */
  flush(): void {
    // The log may apply records during the call and so re-enter this method.
    if (this.#flushing) return
    this.#flushing = true
    const refused = this.#offerAll()
    this.#flushing = false
    if (refused === undefined) this.#resume()
    else if (refused.reason === 'notLeader') this.#parts.notLeader(refused.leader)
    else this.#stall(refused.reason)
  }

  readonly #flushScheduled = (): void => {
    this.#scheduled = false
    if (this.#stalledSinceMs === undefined) this.flush()
  }

  #offerAll(): RefusedProposal | undefined {
    while (this.#proposals.length > 0) {
      const batch = this.#takeBatch()
      if (isArmed()) for (const { command } of batch) hitRecord(command, 'before-propose')
      const result = this.#parts.log.propose(encode(batch), { reserve: batch.every(({ reserve }) => reserve) })
      if (result.kind === 'refused') {
        this.#proposals = [...batch, ...this.#proposals]
        return result
      }
      // Progress, so the time limit starts again. If records arrive faster than the log accepts them, `openMax` limits
      // them instead.
      this.#stalledSinceMs = undefined
      if (isArmed()) for (const { command } of batch) hitRecord(command, 'proposed')
      for (const { proposer } of batch) proposer?.accepted()
    }
    return undefined
  }

  #takeBatch(): LedgerProposal[] {
    const all = this.#proposals
    const count = this.#batchLength()
    this.#proposals = count === all.length ? [] : all.slice(count)
    return count === all.length ? all : all.slice(0, count)
  }

  #batchLength(): number {
    const { batchCommandsMax, batchBytesMax } = this.#parts.options
    const limit = Math.min(this.#proposals.length, batchCommandsMax)
    let bytes = 0
    for (let i = 0; i < limit; i++) {
      bytes += estimateBytes(this.#proposals[i]!.command)
      if (bytes > batchBytesMax) return Math.max(i, 1)
    }
    return limit
  }

  #stall(reason: 'backPressure' | 'diskFull'): void {
    const { clock, options } = this.#parts
    const nowMs = clock.monotonicMs()
    this.#stalledSinceMs ??= nowMs
    const full = reason === 'diskFull'
    this.#retry ??= clock.after(full ? options.diskFullRetryMs : options.backPressureRetryMs, this.#retryNow)
    // A full disk does not recover within a caller's time limit. Records that may use the reserved space continue
    // without the others.
    if (full && this.#drop(reason, ({ reserve }) => !reserve)) this.flush()
    if (!full && nowMs - this.#stalledSinceMs >= options.backPressureMaxMs) this.#drop(reason, () => true)
  }

  readonly #retryNow = (): void => {
    this.#retry = undefined
    this.unstall()
  }

  #resume(): void {
    this.#stalledSinceMs = undefined
    if (this.#retry !== undefined) this.#parts.clock.cancel(this.#retry)
    this.#retry = undefined
  }

  /** Drops records whose callers can repeat them. Decisions about transactions that participants know are kept. */
  #drop(reason: 'backPressure' | 'diskFull', which: (proposal: LedgerProposal) => boolean): boolean {
    const dropped = this.#proposals.filter((proposal) => proposal.proposer !== undefined && which(proposal))
    const gone = new Set(dropped)
    this.#proposals = this.#proposals.filter((proposal) => !gone.has(proposal))
    for (const { proposer } of dropped) proposer?.dropped(reason)
    return dropped.length > 0
  }
}

function encode(proposals: readonly LedgerProposal[]): Uint8Array {
  const writer = new ByteWriter(64 + proposals.length * 96)
  encodeCommands(
    proposals.map(({ command }) => command),
    writer,
  )
  return writer.finish()
}

/** About the size that `encodeCommands` needs. Strings count as two bytes per character. */
function estimateBytes(command: LedgerCommand): number {
  let bytes = 40
  if (command.kind === 'completed') bytes += 16 * command.txids.length
  else if ('branches' in command && command.branches !== undefined) {
    for (const branch of command.branches) {
      bytes += 12 + 2 * (branch.participant.length + (branch.evidence?.length ?? 0))
    }
  }
  return bytes
}
