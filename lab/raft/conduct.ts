import { assert, type NodeId } from '../../src/base/index.ts'
import { isVoterIn } from '../../src/consensus/raft/membership/configuration.ts'
import { hasQuorum } from '../../src/consensus/raft/membership/quorum.ts'
import type { Configuration, RaftEffect, RaftEvent, RaftOptions, RaftStatus } from '../../src/consensus/raft/types.ts'
import type { Entry, RequestVote, Term } from '../../src/protocol/raft-messages.ts'

/**
 * Checks how one run of a node behaves in elections: pre-vote, check-quorum, and protection of a live leader. A
 * violation endangers no data, only the stability of the group, so the safety checks would not notice it.
 */
export class Conduct {
  readonly #options: Omit<RaftOptions, 'seed' | 'firstReadKey'>
  #ticks = 0
  #heardLeaderAt = Number.NEGATIVE_INFINITY
  #leaderSince = 0
  readonly #heardAt = new Map<NodeId, number>()
  readonly #preVotes = new Map<Term, Set<NodeId>>()

  constructor(options: Omit<RaftOptions, 'seed' | 'firstReadKey'>) {
    this.#options = options
  }

  /** Called before each step: records what the node is about to learn. */
  before(event: RaftEvent, status: RaftStatus): void {
    if (event.kind === 'tick') this.#ticks++
    // The leader's process has probably died, so the node need not protect it until it hears from it again.
    if (event.kind === 'unreachable' && event.peer === status.leader) this.#heardLeaderAt = Number.NEGATIVE_INFINITY
    if (event.kind !== 'receive') return
    const { message } = event
    const isLeaders = message.kind === 'appendEntries' || message.kind === 'installSnapshot'
    if (isLeaders && message.term >= status.currentTerm) this.#heardLeaderAt = this.#ticks
    const isAnswer = message.kind === 'appendEntriesResponse' || message.kind === 'installSnapshotResponse'
    // Thesis §6.2 counts who answers; a node in doubt does not count.
    const isInDoubt = message.kind === 'appendEntriesResponse' && message.doubtful
    if (isAnswer && !isInDoubt && message.term === status.currentTerm) {
      this.#heardAt.set(message.from, this.#ticks)
    }
    if (message.kind === 'requestVoteResponse' && message.preVote && message.voteGranted) {
      const grants = this.#preVotes.get(message.term) ?? new Set()
      this.#preVotes.set(message.term, grants.add(message.from))
    }
  }

  /** Called after each step: checks what the node did. */
  after(
    event: RaftEvent,
    was: RaftStatus,
    log: readonly Entry[],
    effects: readonly RaftEffect[],
    is: RaftStatus,
  ): void {
    if (event.kind === 'receive' && event.message.kind === 'requestVote')
      this.#onRequest(event.message, was, log, effects)
    // A committed entry in a refusal counts in any term (election.ts).
    const isFact = event.kind === 'receive' && 'committed' in event.message && is.commitIndex > was.commitIndex
    if (event.kind === 'receive' && event.message.term < was.currentTerm && !isFact) {
      assert(!effects.some((effect) => effect.kind === 'write'), '§5.1: a message of an earlier term changes nothing')
    }
    for (const effect of effects) {
      if (effect.kind !== 'roleChanged') continue
      // Thesis §3.10: during a leadership transfer, the leader itself requests the campaign.
      const isHeir = event.kind === 'receive' && event.message.kind === 'timeoutNow'
      if (effect.role === 'candidate' && !isHeir) this.#onCandidate(effect.term, was.configuration)
      if (effect.role !== 'follower') this.#onCampaign(was)
      if (effect.role === 'leader') this.#leaderSince = this.#ticks
    }
    // New voters get the time that a new leader gets.
    if (was.configuration !== is.configuration) this.#leaderSince = this.#ticks
    if (is.role === 'leader') this.#onLeads(is.configuration)
  }

  #onCampaign({ configuration, doubtful, lastApplied, commitIndex }: RaftStatus): void {
    assert(isVoterIn(configuration, this.#options.nodeId), 'a node without a vote never campaigns')
    assert(!doubtful, 'a node in doubt never campaigns')
    assert(lastApplied === commitIndex, 'no node campaigns with a configuration that may be outdated')
  }

  #onRequest(request: RequestVote, was: RaftStatus, log: readonly Entry[], effects: readonly RaftEffect[]): void {
    const { electionTimeoutTicks } = this.#options
    const isLoyal =
      was.role === 'leader' || (was.leader !== undefined && this.#ticks - this.#heardLeaderAt < electionTimeoutTicks)
    if (isLoyal && !request.leadershipTransfer && request.term > was.currentTerm) {
      assert(effects.length === 0, 'thesis §4.2.3: a node that hears from a live leader ignores requests for votes')
    }
    const answers = effects.flatMap((effect) => {
      if (effect.kind === 'send') return [effect.message]
      return effect.kind === 'write' ? effect.unlocks : []
    })
    if (!answers.some((answer) => answer.kind === 'requestVoteResponse' && answer.voteGranted)) return
    assert(!was.doubtful, 'a node in doubt never votes')
    assert(!was.configuration.retired.includes(request.from), 'no node votes for a node that is known to be removed')
    const last = log.at(-1)
    const lastTerm = last?.term ?? 0
    const isUpToDate =
      request.lastLogTerm > lastTerm || (request.lastLogTerm === lastTerm && request.lastLogIndex >= log.length)
    assert(isUpToDate, '§5.4.1: no node votes, or pre-votes, for a log that lacks entries of its own')
  }

  #onCandidate(term: Term, configuration: Configuration): void {
    const grants = this.#preVotes.get(term)
    const isGranted = (voter: NodeId) => voter === this.#options.nodeId || grants?.has(voter) === true
    assert(hasQuorum(configuration, isGranted), 'thesis §9.6: no node raises its term without a quorum of pre-votes')
  }

  #onLeads(configuration: Configuration): void {
    const patience = 2 * this.#options.electionTimeoutTicks
    if (this.#ticks - this.#leaderSince <= patience) return
    const isHeard = (voter: NodeId) => this.#ticks - (this.#heardAt.get(voter) ?? Number.NEGATIVE_INFINITY) <= patience
    const counts = (voter: NodeId) => voter === this.#options.nodeId || isHeard(voter)
    assert(hasQuorum(configuration, counts), 'thesis §6.2: a leader that hears from no quorum steps down')
  }
}
