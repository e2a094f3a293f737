import { assert, unreachable } from '../../base/index.ts'
import type { RaftMessage, Term } from '../../protocol/raft-messages.ts'
import { applyCommitted, onLoadedForApply } from './commit.ts'
import { Core } from './core.ts'
import {
  onHardStateDurable,
  onHigherTerm,
  onLeaderUnreachable,
  onRequestVote,
  onRequestVoteResponse,
  onTimeoutNow,
  tickCheckQuorum,
  tickElection,
} from './election.ts'
import { onAppendEntries, onFollowerDurable } from './following.ts'
import { onCompact } from './log/compaction.ts'
import { onLostLogCleared, tickLostLog } from './lost-log.ts'
import { advanceConfiguration, isChangePending, onChangeConfiguration } from './membership/configuration-change.ts'
import type { Progress } from './progress.ts'
import { onPropose } from './proposing.ts'
import { quietTicksOf } from './quiet-ticks.ts'
import { onReadIndexResponse, tickForwardedReads } from './reads/read-forwarding.ts'
import { onRead, onReadIndexRequest } from './reads/read-index.ts'
import {
  onAppendEntriesResponse,
  onLeaderDurable,
  onLoadedForFollower,
  onUnreachable,
  tickBatches,
  tickHeartbeat,
} from './replication.ts'
import { onRest } from './resting.ts'
import { onChunkStored, onInstallSnapshot, onSnapshotInstalled, onSnapshotRejected } from './snapshot-receiving.ts'
import { onInstallSnapshotResponse, onSnapshotFailed, tickSnapshots } from './snapshot-sending.ts'
import { onTransferLeadership, tickTransfer } from './transfer.ts'
import type { RaftEffect, RaftEvent, RaftOptions, RaftStatus, RecoveredState, WriteId } from './types.ts'
import { validate } from './validate.ts'

/**
 * One node of a Raft group (Ongaro, Ousterhout: "In Search of an Understandable Consensus Algorithm", extended version;
 * "§" and "Figure" mean that paper, "thesis" Ongaro's dissertation).
 *
 * Events in, effects out: no clock, no I/O, and only seeded randomness, so the same events give the same effects. The
 * shell carries out the effects in the given order and reports completions as events.
 *
 * @example
 * const raft = new Raft(options, recovered)
 * for (const effect of raft.step({ kind: 'tick' })) shell.carryOut(effect)
 */
export class Raft {
  readonly #core: Core

  /** @throws InvariantError when `recovered` is inconsistent: a node with a damaged disk must not take part */
  constructor(options: RaftOptions, recovered: RecoveredState) {
    this.#core = new Core(options, recovered)
    // Entries that are known to be committed from the disk are applied first. The first step returns the effect for it.
    applyCommitted(this.#core)
  }

  /**
   * Handles one event and returns what the shell must do now.
   *
   * @throws InvariantError when something happened that Raft rules out; the process must stop
   */
  step(event: RaftEvent): RaftEffect[] {
    const core = this.#core
    switch (event.kind) {
      case 'tick':
        this.#tick()
        break
      case 'receive':
        this.#receive(event.message)
        break
      case 'propose':
        onPropose(core, event.proposals)
        break
      case 'read':
        onRead(core, event.readId)
        break
      case 'written':
        this.#written(event.writeId, event.term)
        break
      case 'loaded':
        onLoadedForApply(core, event.loadId, event.entries)
        onLoadedForFollower(core, event.loadId, event.entries)
        break
      case 'unreachable':
        onUnreachable(core, event.peer)
        onLeaderUnreachable(core, event.peer)
        break
      case 'changeConfiguration':
        onChangeConfiguration(core, event.target, event.context, event.force)
        break
      case 'transferLeadership':
        onTransferLeadership(core, event.to)
        break
      case 'deferCampaign':
        core.defersCampaign = event.isBehind
        break
      case 'permitRest':
        core.mayRest = event.isPermitted
        break
      case 'compact':
        onCompact(core, event.through)
        break
      case 'snapshotFailed':
        onSnapshotFailed(core, event.to, event.term)
        break
      case 'chunkStored':
        onChunkStored(core, event)
        break
      case 'snapshotInstalled':
        onSnapshotInstalled(core, event.snapshot, event.configuration)
        break
      case 'snapshotRejected':
        onSnapshotRejected(core, event.snapshot)
        break
      case 'doubtForgotten':
        onLostLogCleared(core)
        break
      default:
        unreachable(event)
    }
    advanceConfiguration(core)
    return core.takeEffects()
  }

  /** A view for status pages and tests. */
  status(): RaftStatus {
    return statusOf(this.#core)
  }

  /** The size that `uncommittedBytesMax` limits. Cheap, unlike `status()`, because the shell reads it in every turn. */
  get uncommittedBytes(): number {
    return this.#core.leading?.uncommittedBytes ?? 0
  }

  /** True during a leadership transfer, while the leader refuses proposals. */
  get isTransferring(): boolean {
    return this.#core.leading?.transfer !== undefined
  }

  /** The number of upcoming ticks that only advance counters; see quiet-ticks.ts. */
  get quietTicks(): number {
    return quietTicksOf(this.#core)
  }

  /** True while this node counts in no quorum, because it lost a part of its log or its votes. */
  get isDoubtful(): boolean {
    return this.#core.hasLostLog
  }

  /**
   * For tests: takes time proportional to the entries in memory.
   *
   * @throws InvariantError when an invariant does not hold
   */
  validate(): void {
    validate(this.#core)
  }

  #tick(): void {
    const core = this.#core
    if (core.leading === undefined) {
      tickForwardedReads(core)
      tickLostLog(core)
      tickElection(core)
    } else {
      tickCheckQuorum(core)
      tickTransfer(core)
      tickSnapshots(core)
      tickBatches(core)
      tickHeartbeat(core)
    }
  }

  #receive(message: RaftMessage): void {
    const core = this.#core
    assert(message.to === core.nodeId, 'a node receives only messages addressed to it')
    if (message.term > core.currentTerm && !onHigherTerm(core, message)) return
    switch (message.kind) {
      case 'requestVote':
        onRequestVote(core, message)
        break
      case 'requestVoteResponse':
        onRequestVoteResponse(core, message)
        break
      case 'appendEntries':
        onAppendEntries(core, message)
        break
      case 'appendEntriesResponse':
        onAppendEntriesResponse(core, message)
        break
      case 'timeoutNow':
        onTimeoutNow(core, message)
        break
      case 'rest':
        if (message.term === core.currentTerm && core.leader === message.from) onRest(core)
        break
      case 'readIndex':
        onReadIndexRequest(core, message)
        break
      case 'readIndexResponse':
        onReadIndexResponse(core, message)
        break
      case 'installSnapshot':
        onInstallSnapshot(core, message)
        break
      case 'installSnapshotResponse':
        onInstallSnapshotResponse(core, message)
        break
      default:
        unreachable(message)
    }
  }

  #written(writeId: WriteId, term: Term): void {
    const core = this.#core
    if (!core.durability.complete(writeId, term)) return
    if (core.isHardStateDurable) core.effects.releaseAnswers()
    onHardStateDurable(core)
    onFollowerDurable(core)
    onLeaderDurable(core)
  }
}

/** Returns an independent copy of the state. */
function statusOf(core: Core): RaftStatus {
  const { nodeId, role, currentTerm, votedFor, leader, commitIndex, lastApplied, leading } = core
  return {
    nodeId,
    role,
    currentTerm,
    votedFor,
    leader,
    commitIndex,
    lastApplied,
    lastIndex: core.log.lastIndex,
    durableIndex: core.durability.durableIndex,
    serving: leading?.serving ?? false,
    isNewLeader: leading?.isFirstPeriod ?? false,
    uncommittedBytes: leading?.uncommittedBytes ?? 0,
    baseIndex: core.log.baseIndex,
    configuration: core.configuration,
    changePending: leading !== undefined && isChangePending(core, leading),
    doubtful: core.hasLostLog,
    transferTarget: leading?.transfer?.target,
    followers: [...(leading?.followers ?? [])].map(([follower, progress]) => ({
      nodeId: follower,
      matchIndex: progress.matchIndex,
      nextIndex: progress.nextIndex,
      state: stateOf(progress),
      // Just after a check of the quorum no follower has answered in the new period yet.
      recentlyActive: progress.recentlyActive || progress.wasActive,
      doubtful: progress.hasLostLog,
    })),
  }
}

function stateOf(progress: Progress): 'probe' | 'replicate' | 'loading' | 'snapshot' {
  return progress.load === undefined ? progress.state : 'loading'
}
