import { crc32 } from 'node:zlib'
import type { NodeId } from '../../../src/base/index.ts'
import {
  isVoterIn,
  type Raft,
  type RaftEffect,
  type RaftStatus,
  type RecoveredState,
  type WriteEffect,
} from '../../../src/consensus/raft/index.ts'
import type { RaftTap } from '../../../src/consensus/replica/index.ts'
import type { Entry, RaftMessage } from '../../../src/protocol/raft-messages.ts'
import type { Moment } from '../faults/fault.ts'
import type { CheckWorld } from './check-world.ts'
import { CommitQuorums } from './commit-quorums.ts'
import { Configurations } from './configurations.ts'
import { momentIn, momentOf } from './moments.ts'
import { NodeLog } from './node-log.ts'
import { RaftMarks } from './raft-marks.ts'
import { ReadIndexes } from './read-indexes.ts'

/** The committed entry at one index. */
interface Committed {
  readonly term: number
  readonly checksum: number
  readonly by: NodeId
}

/**
 * Checks Raft's properties (Figure 3) over the whole group and the whole run. It judges the effects of the cores, not
 * what a node believes. What it has seen counts for ever: a node keeps its vote through a crash.
 */
export class RaftChecks {
  readonly #world: CheckWorld
  readonly #commitQuorums: CommitQuorums
  readonly #readIndexes: ReadIndexes
  readonly #leaders = new Map<number, NodeId>()
  readonly #votes = new Map<string, NodeId>()
  /** The nodes that started in doubt, and have not ended it since (consensus/raft/lost-log.ts). */
  readonly #inDoubt = new Set<NodeId>()
  /** The highest term in which each node has answered another node. */
  readonly #answeredIn = new Map<NodeId, number>()
  /**
   * The previous term and the checksum of each entry, by index and term. Entries with equal index and term have equal
   * predecessors.
   */
  readonly #entries = new Map<string, { readonly previousTerm: number; readonly checksum: number }>()
  readonly #committed: (Committed | undefined)[] = []
  /** For each index, the term in which its entry was first applied, and so committed at the latest. */
  readonly #committedIn: number[] = []
  readonly #logs = new Map<NodeId, NodeLog>()
  /** The highest index that each node ever wrote, and the value of that when its present run began. */
  readonly #written = new Map<NodeId, number>()
  readonly #promised = new Map<NodeId, number>()

  /** Called at each decisive moment. `to` is the receiver, if the moment is a message. */
  onMoment: (moment: Moment, nodeId: NodeId, to?: NodeId) => void = () => {}

  /** Called once for each entry, when the first node applies it. */
  onCommitted: (entry: Entry) => void = () => {}

  /** Which nodes can vote. */
  readonly configurations: Configurations

  /** @param index the entry from which `voters` are in force */
  constructor(world: CheckWorld, voters: readonly NodeId[], index = 0) {
    this.#world = world
    this.#commitQuorums = new CommitQuorums(world)
    this.#readIndexes = new ReadIndexes(world)
    this.configurations = new Configurations(world, voters, index)
  }

  /** The highest index that any node applied. */
  get committedIndex(): number {
    return this.#committed.length - 1
  }

  /** Observes one run of one node. Once `alive` returns false, further effects are ignored. */
  tap(nodeId: NodeId, alive: () => boolean): RaftTap {
    const marks = new RaftMarks(this.#world)
    let core: Raft | undefined
    let commitIndex = 0
    /** The core's status after its last turn, if it led then. */
    let led: RaftStatus | undefined
    return {
      opened: (raft, recovered) => {
        core = raft
        commitIndex = raft.status().commitIndex
        this.#recovered(nodeId, recovered)
        if (recovered.doubtful) this.onMoment('doubt', nodeId)
      },
      stepped: (effects) => {
        if (effects.length === 0 || !alive() || core === undefined) return
        for (const effect of effects) {
          this.configurations.look(effect)
          marks.look(effect)
          this.#effect(nodeId, core, effect)
          const moment = momentIn(effect, core)
          if (moment !== undefined) this.onMoment(moment, nodeId)
        }
        const status = core.status()
        if (status.commitIndex < commitIndex) {
          this.#world.fail(
            'monotonicCommit',
            `node ${nodeId}: commitIndex fell from ${commitIndex} to ${status.commitIndex}`,
          )
        }
        if (status.commitIndex > commitIndex && status.currentTerm === led?.currentTerm)
          this.#counted(led, status.commitIndex, effects)
        commitIndex = status.commitIndex
        led = status.role === 'leader' ? status : undefined
      },
      sent: (message) => {
        if (!alive()) return
        marks.sent(message)
        this.#sent(message)
        this.#commitQuorums.sent(message, this.#inDoubt.has(nodeId))
        this.#readIndexes.sent(message, this.committedIndex)
        const moment = momentOf(message)
        if (moment !== undefined) this.onMoment(moment, nodeId, message.to)
      },
    }
  }

  /** The highest index that this node had written when its present run began. */
  promisedBefore(nodeId: NodeId): number {
    return this.#promised.get(nodeId) ?? 0
  }

  /** A leader committed `index` in a turn with these effects. The first argument is its status before that turn. */
  #counted(
    { nodeId, currentTerm: term, configuration }: RaftStatus,
    index: number,
    effects: readonly RaftEffect[],
  ): void {
    // §5.4.2: it counts replicas only for entries of its own term. The loss in Figure 8 needs two more elections to show.
    const own = this.#logs.get(nodeId)?.termAt(index) ?? term
    if (own !== term)
      this.#world.fail('commitRule', `node ${nodeId} leads term ${term} and commits ${index} of term ${own}`)
    // A configuration that took effect in this turn may have decided too, but not about its own entry.
    const applied = effects.flatMap((effect) =>
      effect.kind === 'configurationChanged' && effect.index < index ? [effect.configuration] : [],
    )
    this.#commitQuorums.committed(nodeId, term, index, [configuration, ...applied])
  }

  #recovered(nodeId: NodeId, recovered: RecoveredState): void {
    this.#checkTerm(nodeId, recovered)
    if (recovered.doubtful) this.#inDoubt.add(nodeId)
    else this.#inDoubt.delete(nodeId)
    this.#promised.set(nodeId, this.#written.get(nodeId) ?? 0)
    this.#logs.set(nodeId, new NodeLog(recovered))
  }

  /**
   * Runs the core's own checks (consensus/raft/validate.ts), at elections only: they are few, and most invariants matter there.
   */
  #validate(nodeId: NodeId, core: Raft): void {
    try {
      core.validate()
    } catch (error) {
      this.#world.fail('invariant', `node ${nodeId}: ${(error as Error).message}`)
    }
  }

  /**
   * Figure 2: term, vote and log are on disk before the node answers an RPC. Only a node that knows of its loss may
   * have forgotten them.
   */
  #checkTerm(nodeId: NodeId, { hardState, baseTerm, doubtful }: RecoveredState): void {
    const answeredIn = this.#answeredIn.get(nodeId) ?? 0
    const term = Math.max(hardState.currentTerm, baseTerm)
    if (doubtful || term >= answeredIn) return
    this.#world.fail('termForgotten', `node ${nodeId} answered in term ${answeredIn} and comes back in term ${term}`)
  }

  #effect(nodeId: NodeId, core: Raft, effect: RaftEffect): void {
    switch (effect.kind) {
      case 'write':
        this.#write(nodeId, effect)
        break
      case 'apply':
        for (const entry of effect.entries) this.#apply(nodeId, core, entry)
        break
      case 'roleChanged':
        this.#validate(nodeId, core)
        if (effect.role === 'leader') this.#leader(nodeId, effect.term)
        else if (effect.role !== 'follower') this.#candidate(nodeId, core)
        break
      case 'installSnapshot':
        this.#logs.get(nodeId)?.beginAt(effect.snapshot)
        break
      case 'forgetDoubt':
        this.#inDoubt.delete(nodeId)
        break
      default:
        break
    }
  }

  /** Log Matching, by induction: equal index and term mean an equal entry and an equal term before it. */
  #write(nodeId: NodeId, { entries }: WriteEffect): void {
    const log = this.#logs.get(nodeId)!
    const lastIndex = entries.at(-1)?.index ?? 0
    if (lastIndex > (this.#written.get(nodeId) ?? 0)) this.#written.set(nodeId, lastIndex)
    for (const entry of entries) {
      const { index, term } = entry
      const previousTerm = log.termAt(index - 1)
      const replaced = log.termAt(index)
      if (replaced !== undefined && replaced !== term) this.#world.mark('conflicting suffix replaced')
      log.write(index, term)
      if (previousTerm === undefined) {
        this.#world.fail('logMatching', `node ${nodeId}: entry ${index} is written behind a gap`)
        return
      }
      const key = `${index}:${term}`
      const known = this.#entries.get(key)
      const checksum = checksumOf(entry)
      if (known === undefined) this.#entries.set(key, { previousTerm, checksum })
      else if (known.previousTerm !== previousTerm || known.checksum !== checksum) {
        this.#world.fail('logMatching', `node ${nodeId}: entry ${index} of term ${term} differs from another node's`)
      }
    }
  }

  /** A vote counts when it is sent. A vote that a crash removed from the disk was never given. */
  #sent(message: RaftMessage): void {
    const { from, to, term } = message
    if (message.kind === 'appendEntriesResponse' && term > (this.#answeredIn.get(from) ?? 0))
      this.#answeredIn.set(from, term)
    if (message.kind === 'requestVote' && !message.preVote) this.#vote(from, term, from)
    if (message.kind === 'requestVoteResponse' && !message.preVote && message.voteGranted) this.#vote(from, term, to)
  }

  #vote(nodeId: NodeId, term: number, candidate: NodeId): void {
    if (this.#inDoubt.has(nodeId))
      this.#world.fail('voteInDoubt', `node ${nodeId} is in doubt and votes for ${candidate} in term ${term}`)
    const key = `${term}:${nodeId}`
    const known = this.#votes.get(key)
    if (known === undefined) this.#votes.set(key, candidate)
    else if (known !== candidate) {
      this.#world.fail('oneVote', `node ${nodeId} voted for ${known} and for ${candidate} in term ${term}`)
    }
  }

  /** Neither a learner nor a removed node becomes a candidate (thesis §4.2.1, §4.2.3). */
  #candidate(nodeId: NodeId, core: Raft): void {
    const { configuration } = core.status()
    if (isVoterIn(configuration, nodeId)) return
    this.#world.fail('candidateIsVoter', `node ${nodeId} campaigns without a vote: ${JSON.stringify(configuration)}`)
  }

  /**
   * Election Safety: at most one leader in a term. Leader Completeness: it has all entries committed in earlier terms.
   */
  #leader(nodeId: NodeId, term: number): void {
    const known = this.#leaders.get(term)
    if (known !== undefined && known !== nodeId) {
      this.#world.fail('electionSafety', `nodes ${known} and ${nodeId} both lead term ${term}`)
    }
    this.#leaders.set(term, nodeId)
    let last = this.#committed.length - 1
    // If votes are delayed for long, a candidate may win an old term after entries of later terms were committed.
    while (last > 0 && (this.#committedIn[last] ?? term) >= term) last--
    const entry = this.#committed[last]
    const log = this.#logs.get(nodeId)!
    if (entry === undefined || last <= log.baseIndex) return
    // By Log Matching, the logs are equal before this entry too.
    if (log.termAt(last) !== entry.term) {
      this.#world.fail(
        'leaderCompleteness',
        `node ${nodeId} leads term ${term} and has at ${last} not the entry of term ${entry.term} that node ${entry.by} applied`,
      )
    }
  }

  /** State Machine Safety: no two nodes apply different entries at the same index. */
  #apply(nodeId: NodeId, core: Raft, entry: Entry): void {
    const { index, term } = entry
    const checksum = checksumOf(entry)
    const known = this.#committed[index]
    if (known === undefined) {
      this.#committed[index] = { term, checksum, by: nodeId }
      this.#committedIn[index] = core.status().currentTerm
      this.onCommitted(entry)
    } else if (known.term !== term || known.checksum !== checksum) {
      this.#world.fail(
        'stateMachineSafety',
        `at index ${index} node ${known.by} applied an entry of term ${known.term} and node ${nodeId} another, of term ${term}`,
      )
    }
  }
}

function checksumOf(entry: Entry): number {
  return crc32(entry.data, entry.kind)
}
