import { type NodeId, unreachable } from '../../base/index.ts'
import type {
  LogIndex,
  RaftMessage,
  RequestVote,
  RequestVoteResponse,
  Term,
  TimeoutNow,
} from '../../protocol/raft-messages.ts'
import { commitTo } from './commit.ts'
import type { Core } from './core.ts'
import { votersOf } from './membership/configuration.ts'
import { hasQuorum, tally } from './membership/quorum.ts'
import { rebuildLostLogs } from './rebuilding.ts'
import { broadcastAppend } from './replication.ts'
import { quorumTicks } from './resting.ts'
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from './roles.ts'

/** A tick on a node that does not lead: it campaigns when it has not heard a leader for a whole timeout (§5.2). */
export function tickElection(core: Core): void {
  core.electionElapsedTicks++
  // Waits one more election timeout, so that a voter that is more fit to lead can win first. If none can, because only
  // this node has the whole log or the others lack a majority, this node campaigns after all.
  const delayTicks = core.defersCampaign ? core.options.electionTimeoutTicks : 0
  if (core.electionElapsedTicks < core.randomizedTimeoutTicks + delayTicks) repeatVoteRequests(core)
  else if (mayCampaign(core)) campaign(core)
  // Does not reset the elapsed time to 0: that would count as having heard the leader, and this node would protect a
  // dead one (§4.2.3).
  else core.expectElectionWithin(core.options.electionTimeoutTicks)
}

/**
 * §5.1: repeats unanswered requests. A node that heard the leader just before this node did not answer the pre-vote
 * then, and would grant it now. Without the repetition the group would wait for another timeout.
 */
function repeatVoteRequests(core: Core): void {
  const { role, votes, options } = core
  if (role === 'follower' || core.electionElapsedTicks % options.heartbeatTicks !== 0) return
  // A candidate's first requests wait until its own vote is on disk, and so must these.
  if (role === 'candidate' && !core.isHardStateDurable) return
  const isPreVote = role === 'preCandidate'
  const term = isPreVote ? ((core.currentTerm + 1) as Term) : core.currentTerm
  for (const message of voteRequests(core, isPreVote, term, false)) {
    if (!votes.has(message.to)) core.effects.send(message)
  }
}

/**
 * True when this node may campaign. Learners and removed nodes may not, nor may a node with a lost log (lost-log.ts),
 * nor one whose log is being replaced by a snapshot.
 *
 * A node must also have applied everything that it knows to be committed, because that may include a configuration. A
 * leader proposes a configuration only after it has applied the previous one, and a node that has the new entry knows
 * that the previous one is committed. So a candidate that has applied what it knows is at most one configuration behind
 * any other node, and the quorums of neighbouring configurations overlap. With two configurations in between they need
 * not (etcd-io/raft: hup() refuses with unapplied changes).
 */
export function mayCampaign(core: Core): boolean {
  const isInstalling = core.installing !== undefined
  return core.isVoter && !core.hasLostLog && !isInstalling && core.lastApplied === core.commitIndex
}

/**
 * The connection to the leader broke. Most likely the leader's process died, and its machine reset the connection. This
 * node campaigns soon, at a random moment within half a timeout, instead of after the full silence of §5.2. If only its
 * own route to the leader broke, the others still hear the leader and refuse the pre-vote (thesis §4.2.3), so nothing
 * is disturbed.
 */
export function onLeaderUnreachable(core: Core, peer: NodeId): void {
  const { electionTimeoutTicks } = core.options
  if (core.role !== 'follower' || core.leader !== peer) return
  if (core.electionElapsedTicks < electionTimeoutTicks) core.expectElectionWithin(Math.ceil(electionTimeoutTicks / 2))
}

/**
 * Thesis §6.2 (check-quorum): a leader steps down when no quorum answered it within an election timeout, because a
 * newer leader may exist.
 */
export function tickCheckQuorum(core: Core): void {
  core.electionElapsedTicks++
  if (core.electionElapsedTicks < quorumTicks(core) || core.leading === undefined) return
  const { leading } = core
  const isActive = (voter: NodeId) => voter === core.nodeId || leading.isActive(voter)
  if (!hasQuorum(core.configuration, isActive)) {
    becomeFollower(core, core.currentTerm, undefined)
    return
  }
  core.electionElapsedTicks = 0
  rebuildLostLogs(core, leading)
  leading.beginPeriod(core.log.lastIndex)
}

/**
 * Handles the higher term of a message (§5.1): enters that term where the rules say so.
 *
 * @returns false when this node must ignore the message altogether
 */
export function onHigherTerm(core: Core, message: RaftMessage): boolean {
  switch (message.kind) {
    case 'requestVote':
      // Thesis §4.2.3: a node that hears from a live leader does not help to depose it and does not even enter the
      // term, unless that leader requested the campaign (thesis §3.10). Requests of nodes that are known to be removed
      // are ignored.
      if ((hasLiveLeader(core) && !message.leadershipTransfer) || core.configuration.retired.includes(message.from))
        return false
      // A pre-vote asks about a term that has not begun yet.
      if (!message.preVote) becomeFollower(core, message.term, undefined)
      return true
    case 'requestVoteResponse':
      // A granted pre-vote carries the term that the request asked about.
      if (!(message.preVote && message.voteGranted)) becomeFollower(core, message.term, undefined)
      return true
    case 'appendEntries':
    case 'installSnapshot':
    case 'timeoutNow':
    case 'rest':
      // Only the leader of a term sends these.
      becomeFollower(core, message.term, message.from)
      return true
    case 'appendEntriesResponse':
    case 'installSnapshotResponse':
    case 'readIndex':
    case 'readIndexResponse':
      becomeFollower(core, message.term, undefined)
      return true
    default:
      return unreachable(message)
  }
}

/**
 * The leader wants this node to lead (thesis §3.10). It campaigns at once, without a pre-vote: the leader that this
 * disturbs has requested it.
 */
export function onTimeoutNow(core: Core, message: TimeoutNow): void {
  if (message.term < core.currentTerm || core.role !== 'follower' || !mayCampaign(core)) return
  requestVotes(core, true)
}

/** RequestVote RPC, receiver's side (Figure 2), and its pre-vote. */
export function onRequestVote(core: Core, request: RequestVote): void {
  // A refusal carries our term, so that an outdated candidate learns it (Figure 2, RequestVote, rule 1).
  if (!wouldVoteFor(core, request)) core.effects.respond(answer(core, request, core.currentTerm, false))
  else if (request.preVote) core.effects.respond(answer(core, request, request.term, true))
  else grantVote(core, request)
}

function grantVote(core: Core, request: RequestVote): void {
  if (core.votedFor === request.from) {
    // A repeated request. While the vote is being written, the first answer already waits for that write.
    if (core.isHardStateDurable) core.effects.send(answer(core, request, core.currentTerm, true))
    return
  }
  core.setHardState(core.currentTerm, request.from)
  core.resetElectionTimer()
  core.effects.sendOnceWritten(answer(core, request, core.currentTerm, true))
}

/** RequestVote RPC, the candidate's side (§5.2). */
export function onRequestVoteResponse(core: Core, response: RequestVoteResponse): void {
  const { preVote, voteGranted, committed } = response
  if (core.role !== (preVote ? 'preCandidate' : 'candidate')) return
  // Before the check of the term: a pre-vote does not bring its receiver into our term, so the answer may carry an
  // earlier one.
  if (committed !== undefined && learnCommit(core, committed)) return
  // An answer to an earlier pre-vote says nothing about this one, unless it is a refusal in our term.
  if (response.term !== (preVote && voteGranted ? core.currentTerm + 1 : core.currentTerm)) return
  recordVote(core, response.from, voteGranted)
}

/**
 * A node without a vote received this node's request, so the two have different configurations. If that node knows an
 * entry to be committed, and this node has the same entry, this node may commit it too (Log Matching, §5.3). A new
 * configuration may be among the committed entries, so the campaign ends, and the next one uses the configuration then
 * in force. Without this, the remaining one of two voters could need the vote of the removed one for ever: the removed
 * node may have the longer log, and it does not campaign. (tikv/raft-rs: maybe_commit_by_vote)
 *
 * @returns true when commitIndex rose
 */
function learnCommit(core: Core, { index, term }: { readonly index: LogIndex; readonly term: Term }): boolean {
  if (index <= core.commitIndex || !core.log.matches(index, term)) return false
  becomeFollower(core, core.currentTerm, undefined)
  commitTo(core, index)
  return true
}

/** A write completed. If it held a candidate's vote for itself, that vote counts from now on. */
export function onHardStateDurable(core: Core): void {
  if (core.role !== 'candidate' || core.votes.has(core.nodeId) || !core.isHardStateDurable) return
  recordVote(core, core.nodeId, true)
}

function campaign(core: Core): void {
  becomePreCandidate(core)
  for (const message of voteRequests(core, true, (core.currentTerm + 1) as Term, false)) core.effects.send(message)
  recordVote(core, core.nodeId, true)
}

function recordVote(core: Core, voter: NodeId, granted: boolean): void {
  core.votes.set(voter, granted)
  switch (tally(core.configuration, core.votes)) {
    case 'open':
      return
    case 'lost':
      becomeFollower(core, core.currentTerm, undefined)
      return
    case 'won':
      if (core.role === 'preCandidate') requestVotes(core, false)
      else startLeading(core)
  }
}

function startLeading(core: Core): void {
  becomeLeader(core)
  broadcastAppend(core)
}

/**
 * The requests wait until the candidate's own vote is durable: otherwise it could vote twice in one term after a crash
 * (§5.2).
 */
function requestVotes(core: Core, leadershipTransfer: boolean): void {
  becomeCandidate(core)
  for (const message of voteRequests(core, false, core.currentTerm, leadershipTransfer)) {
    core.effects.sendOnceWritten(message)
  }
}

function voteRequests(core: Core, preVote: boolean, term: Term, leadershipTransfer: boolean): RequestVote[] {
  const { lastIndex, lastTerm } = core.log
  const position = { lastLogIndex: lastIndex, lastLogTerm: lastTerm }
  return votersOf(core.configuration)
    .filter((voter) => voter !== core.nodeId)
    .map((to) => ({
      kind: 'requestVote',
      from: core.nodeId,
      to,
      term,
      preVote,
      ...position,
      leadershipTransfer,
    }))
}

/** True on a leader, and on a node that heard the leader within the shortest election timeout. */
function hasLiveLeader(core: Core): boolean {
  return core.leader !== undefined && core.electionElapsedTicks < quorumTicks(core)
}

function wouldVoteFor(core: Core, request: RequestVote): boolean {
  if (request.term < core.currentTerm || core.hasLostLog) return false
  if (core.configuration.retired.includes(request.from) || hasPrecedence(core, request)) return false
  const { votedFor } = core
  // If the request's term is higher than ours, we have not voted in it yet.
  const isFree = request.term > core.currentTerm || votedFor === undefined || votedFor === request.from
  // This term already has a leader, elected without this vote, so no other candidate can win it.
  const isDecided = request.term === core.currentTerm && core.leader !== undefined && votedFor !== request.from
  // §5.4.1, the election restriction: the winner must hold all committed entries.
  return isFree && !isDecided && core.log.isUpToDate(request.lastLogIndex, request.lastLogTerm)
}

/**
 * True when this node has just requested pre-votes itself and goes first: of two nodes with equal logs, the one with
 * the lower id. When a leader's process dies, all its followers notice at once and campaign within milliseconds. Two
 * that granted each other's pre-votes would split the vote, and the group would lose another timeout.
 */
function hasPrecedence(core: Core, { preVote, from, lastLogIndex, lastLogTerm }: RequestVote): boolean {
  const hasJustAsked = core.role === 'preCandidate' && core.electionElapsedTicks < core.options.heartbeatTicks
  if (!preVote || !hasJustAsked || from < core.nodeId) return false
  return lastLogIndex === core.log.lastIndex && lastLogTerm === core.log.lastTerm
}

function answer(core: Core, request: RequestVote, term: Term, voteGranted: boolean): RequestVoteResponse {
  const { preVote } = request
  const committed = voteGranted || core.isVoter || core.hasLostLog ? undefined : lastCommitted(core)
  return { kind: 'requestVoteResponse', from: core.nodeId, to: request.from, term, preVote, voteGranted, committed }
}

function lastCommitted({ commitIndex: index, log }: Core): { readonly index: LogIndex; readonly term: Term } {
  return { index, term: log.termAt(index) }
}
