import { assert } from '../../base/index.ts'
import type { LogIndex, ReadIndexResponse } from '../../protocol/raft-messages.ts'
import type { Core } from './core.ts'
import { isVoterIn } from './membership/configuration.ts'
import type { Configuration } from './types.ts'

// A node D lost a part of its log, or its votes, to damage. It records that in a durable *lost-log mark*, which
// messages and status report as `doubtful`. D must not contradict acknowledgements and votes that it gave and no longer
// remembers. (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018, show what happens
// when such a node takes part as if nothing had happened.) Below, "the loss" is the moment at which the mark is set.
//
// While D has the mark, it neither votes nor campaigns, and no leader counts its answers: to the others it is a crashed
// node. Raft is safe with crashed nodes. Whatever D acknowledged was held by a majority, and every majority of voters
// WITHOUT D contains another node that holds it; the same is true of its votes.
//
// So the only dangerous moment is when the mark is cleared. D clears it when it applies a configuration C" that
// directly follows a configuration C' in which D has no vote, provided that C" was committed after the loss. Usually C"
// repeats C' (configuration-change.ts, rule 4), so the mark is cleared before D gets its vote back. Why this is safe:
// - No candidate X can still win by a vote that D forgot, in a term above that of C". X asked for the vote before the
//   loss, when no node had applied C". X counts D as a voter, so it had not applied C' either. A node with C" in its
//   log has applied C' (election.ts), so X lacks C". A quorum Q of C' committed C", and D is not in Q. Quorums of
//   neighbouring configurations overlap, so the quorum that D's vote would complete for X overlaps Q, and in a node
//   other than D. That node either voted for X first, and then did not acknowledge C" in its lower term; or it holds
//   C", and then refuses X (§5.4.1). It does not matter whether D votes in C".
// - Nor can X win in the term of C" or a lower one. D votes in no lower term, and in that very term only for a
//   candidate whose log contains C", as D's own does. There is no such candidate: the leader of the term created C",
//   and no other node can hold an entry of a term while it campaigns in that term.
// - An entry that was committed by an acknowledgement that D forgot is in the log of the leader that created C", which
//   was elected without D (see above). So D holds the entry again.
//
// D's own log cannot show whether C" was committed after the loss: the leader may be resending the C" of an EARLIER
// loss. Therefore D asks its leader, as a reader would, for an index that is at least as high as everything committed
// when it asked (thesis §6.4). Only a C" beyond that index is new. D forgets the index in a restart and asks again.
//
// None of this depends on why the leader took D's vote away. So an operator may do it, or the leader by itself
// (rebuilding.ts).

/**
 * A tick on a node that does not lead. A node with a lost log asks the leader for its `lostLogFloor` until it has an
 * answer.
 */
export function tickLostLog(core: Core): void {
  if (!core.hasLostLog || core.lostLogFloor !== undefined || core.leader === undefined) return
  core.lostLogTicksLeft--
  if (core.lostLogTicksLeft > 0) return
  core.lostLogTicksLeft = core.options.electionTimeoutTicks
  // Each repetition uses the same key, because the answer to any of them will do.
  core.lostLogReadKey ??= core.forwardedReads.newKey()
  const { nodeId: from, leader: to, currentTerm: term, lostLogReadKey: readKey } = core
  core.effects.send({ kind: 'readIndex', from, to, term, readKey })
}

/** The leader's answer: no entry that was committed when this node started is beyond that index. */
export function noteLostLogFloor(core: Core, response: ReadIndexResponse): void {
  if (!core.hasLostLog || response.readKey !== core.lostLogReadKey || !response.granted) return
  core.lostLogFloor ??= response.index
}

/**
 * A configuration was committed directly after `before`. If this node has no vote in `before`, that may clear its
 * lost-log mark.
 *
 * @param lastIndexBefore every entry of the new configuration is beyond this index
 */
export function reviewLostLog(core: Core, before: Configuration, lastIndexBefore: LogIndex): void {
  if (!core.hasLostLog || core.isClearingLostLog || core.lostLogFloor === undefined) return
  if (lastIndexBefore < core.lostLogFloor) return
  if (isVoterIn(before, core.nodeId)) return
  core.isClearingLostLog = true
  core.effects.emit({ kind: 'forgetDoubt' })
}

/**
 * The lost-log mark is gone from the disk. This node counts only from now on, because an earlier crash would have
 * brought the mark back.
 */
export function onLostLogCleared(core: Core): void {
  assert(core.isClearingLostLog, 'the shell clears the lost-log mark only on request')
  core.isClearingLostLog = false
  core.hasLostLog = false
}
