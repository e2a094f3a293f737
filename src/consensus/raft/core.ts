import { assert, type NodeId, Prng } from '../../base/index.ts'
import {
  type LogIndex,
  NO_INDEX,
  type ReadKey,
  type SnapshotPosition,
  type Term,
} from '../../protocol/raft-messages.ts'
import { StepEffects } from './effects.ts'
import type { Leadership } from './leadership.ts'
import { Durability } from './log/durability.ts'
import { Log } from './log/log.ts'
import { higher, lower } from './log/positions.ts'
import { assertConfiguration, isVoterIn, membersOf } from './membership/configuration.ts'
import type { PendingLoad } from './progress.ts'
import { ForwardedReads } from './reads/forwarded-reads.ts'
import type { Configuration, RaftEffect, RaftOptions, RecoveredState, Role, WriteId } from './types.ts'

/**
 * The whole state of one node, named as in the paper (Figure 2). Only the files of this folder see it, and each changes
 * the part that its name says. validate.ts lists the invariants between the parts.
 */
export class Core {
  readonly options: RaftOptions
  readonly nodeId: NodeId
  readonly log: Log
  readonly durability: Durability
  readonly effects = new StepEffects(() => this.isHardStateDurable)
  readonly #random: Prng

  /** The configuration in force: that of the last applied configuration entry (configuration-in-force.ts). */
  configuration: Configuration
  /** A quorum of `configuration` knows durably that it is in force (configuration-change.ts, rule 4). */
  isConfigurationConfirmed = true
  /** `configuration` was replaced in this step, and advanceConfiguration() has not handled that yet. */
  isConfigurationNew = false

  role: Role = 'follower'
  currentTerm: Term
  votedFor: NodeId | undefined
  /** The leader of currentTerm, as far as this node knows. */
  leader: NodeId | undefined = undefined
  commitIndex: LogIndex
  /** The last entry handed to `apply`. */
  lastApplied: LogIndex

  /**
   * Ticks since the last message of the leader (on the leader: since the last check of the quorum), or since the last
   * campaign. Negative while a follower knows that the leader rests (resting.ts).
   */
  electionElapsedTicks = 0
  heartbeatElapsedTicks = 0
  /** §5.2: random, so that split votes are rare and do not repeat. */
  randomizedTimeoutTicks = 0
  /** Other voters are more fit to lead, so this node lets them campaign first. */
  defersCampaign = false

  /**
   * The write that holds the newest hard state. Until it is durable, this node must not repeat a promise made in it.
   */
  hardStateWriteId = 0 as WriteId
  /** Answers to this node's own (pre-)vote requests, its own included. */
  readonly votes = new Map<NodeId, boolean>()

  /** The shell permits a leader without work to send fewer heartbeats (resting.ts). */
  mayRest = false

  /** On a follower: up to here, the log is known to equal that of this term's leader. */
  matchedIndex: LogIndex = NO_INDEX
  /** On a follower: the highest matchIndex acknowledged in this term, sent or waiting for its write. */
  acknowledgedIndex: LogIndex = NO_INDEX

  /** The lost-log mark: this node lost a part of its log or its vote, so it counts in no quorum (lost-log.ts). */
  hasLostLog: boolean
  /** The shell is clearing the lost-log mark on disk. Until that is durable, a crash brings the mark back. */
  isClearingLostLog = false
  /** An index not lower than any commit index at the time of the loss. Undefined until a leader has reported it. */
  lostLogFloor: LogIndex | undefined = undefined
  /** The key under which this node asks a leader for `lostLogFloor`. */
  lostLogReadKey: ReadKey | undefined = undefined
  lostLogTicksLeft = 0

  /** Defined exactly while this node leads. */
  leading: Leadership | undefined = undefined

  /** The load of committed entries for `apply` that is in progress. */
  applyLoad: PendingLoad | undefined = undefined
  /** The complete snapshot that the shell is installing. Log and state do not change meanwhile. */
  installing: { readonly snapshot: SnapshotPosition; readonly snapshotId: number } | undefined = undefined
  readonly forwardedReads: ForwardedReads
  lastLoadId = 0

  constructor(options: RaftOptions, recovered: RecoveredState) {
    assert(
      options.electionTimeoutTicks > options.heartbeatTicks,
      'the election timeout is longer than the heartbeat interval',
    )
    assert(options.heartbeatTicks >= 1, 'a heartbeat takes at least one tick')
    assert(recovered.lastApplied >= recovered.baseIndex, 'entries before the beginning of the log were applied')
    assert(recovered.lastApplied <= recovered.lastIndex, 'lastApplied is not beyond the end of the log')
    this.options = options
    this.nodeId = options.nodeId
    assertConfiguration(options.configuration)
    this.configuration = options.configuration
    this.log = new Log(recovered)
    this.durability = new Durability(recovered.lastIndex)
    this.#random = new Prng(options.seed)
    const { currentTerm, votedFor, commitIndex } = recovered.hardState
    // The snapshot is a separate file, which may become durable before the log stores the term of the snapshot's last
    // entry. Any promise that this node made in that term was still waiting for the log, so it never left: the node did
    // not vote.
    const isTermLost = currentTerm < recovered.baseTerm
    this.currentTerm = isTermLost ? recovered.baseTerm : currentTerm
    this.votedFor = isTermLost ? undefined : votedFor
    assert(this.log.lastTerm <= this.currentTerm, 'currentTerm on disk is at least the term of the last entry')
    assert(recovered.doubtful || commitIndex <= recovered.lastIndex, 'the commit index on disk is within the log')
    this.commitIndex = higher(recovered.lastApplied, lower(commitIndex, recovered.lastIndex))
    this.hasLostLog = recovered.doubtful
    this.lastApplied = recovered.lastApplied
    this.matchedIndex = this.commitIndex
    this.forwardedReads = new ForwardedReads(options.firstReadKey)
    this.resetElectionTimer()
  }

  /** All other members, voters first. */
  get peers(): readonly NodeId[] {
    return membersOf(this.configuration).filter((member) => member !== this.nodeId)
  }

  /** True when this node's vote counts; others never campaign. */
  get isVoter(): boolean {
    return isVoterIn(this.configuration, this.nodeId)
  }

  /** True when this node's term and vote are on disk. */
  get isHardStateDurable(): boolean {
    return this.durability.isCompleted(this.hardStateWriteId)
  }

  /** Starts a new timeout from [electionTimeoutTicks, 2 × electionTimeoutTicks) (§5.2). */
  resetElectionTimer(): void {
    const { electionTimeoutTicks } = this.options
    this.electionElapsedTicks = 0
    this.randomizedTimeoutTicks = electionTimeoutTicks + this.#random.below(electionTimeoutTicks)
  }

  /** Makes this node campaign within `ticks`, at a random moment. A message of the leader restarts the timeout. */
  expectElectionWithin(ticks: number): void {
    const { electionTimeoutTicks } = this.options
    this.electionElapsedTicks = electionTimeoutTicks
    this.randomizedTimeoutTicks = electionTimeoutTicks + 1 + this.#random.below(ticks)
  }

  /** Enters a higher term, or votes in the current one. Other nodes learn of it only after this step's write. */
  setHardState(term: Term, votedFor: NodeId | undefined): void {
    assert(term >= this.currentTerm, 'currentTerm never decreases')
    if (term > this.currentTerm) {
      // Leader Completeness (§5.4): the leader of the new term holds all committed entries.
      this.matchedIndex = this.commitIndex
      this.acknowledgedIndex = NO_INDEX
    } else {
      assert(this.votedFor === undefined, 'a node votes once in a term')
    }
    this.currentTerm = term
    this.votedFor = votedFor
    this.hardStateWriteId = this.durability.nextWriteId
    this.effects.writeHardState()
  }

  /** Returns the effects of this step. */
  takeEffects(): RaftEffect[] {
    const { log, durability, options } = this
    const effects = this.effects.take({
      hardState: { currentTerm: this.currentTerm, votedFor: this.votedFor, commitIndex: this.commitIndex },
      term: this.currentTerm,
      beginWrite: (lastIndex) => durability.begin(this.currentTerm, lastIndex),
    })
    const { durableIndex } = durability
    log.evict(lower(durableIndex, this.lastApplied), options.cacheBytesMax)
    return effects
  }
}
