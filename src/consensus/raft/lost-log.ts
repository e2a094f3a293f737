import { assert } from '../../base/index.ts'
import type { LogIndex, ReadIndexResponse } from '../../protocol/raft-messages.ts'
import type { Core } from './core.ts'
import { isVoterIn } from './membership/configuration.ts'
import type { Configuration } from './types.ts'

// A doubtful node D lost a part of its log, or its votes, to damage. It must not contradict acknowledgements and votes
// that it gave and no longer remembers. (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST
// 2018, show what happens when such a node takes part as if nothing had happened.)
//
// While D is in doubt, it neither votes nor campaigns, and no leader counts its answers: to the others it is a crashed
// node. Raft is safe with crashed nodes. Whatever D acknowledged was held by a majority, and every majority of voters
// WITHOUT D contains another node that holds it; the same is true of its votes.
//
// So the only dangerous moment is the end of the doubt. D ends it when it applies a configuration C" that directly
// follows a configuration C' in which D has no vote, provided that C" was committed after the doubt began. Usually C"
// repeats C' (configuration-change.ts, rule 4), so the doubt ends before D gets its vote back. Why this is safe:
// - No candidate X can still win by a vote that D forgot, in a term above that of C". X asked for the vote before the
//   doubt began, when no node had applied C". X counts D as a voter, so it had not applied C' either. A node with C" in
//   its log has applied C' (election.ts), so X lacks C". A quorum Q of C' committed C", and D is not in Q. Quorums of
//   neighbouring configurations overlap, so the quorum that D's vote would complete for X overlaps Q, and in a node
//   other than D. That node either voted for X first, and then did not acknowledge C" in its lower term; or it holds
//   C", and then refuses X (§5.4.1). It does not matter whether D votes in C".
// - Nor can X win in the term of C" or a lower one. D votes in no lower term, and in that very term only for a
//   candidate whose log contains C", as D's own does. There is no such candidate: the leader of the term created C",
//   and no other node can hold an entry of a term while it campaigns in that term.
// - An entry that was committed by an acknowledgement that D forgot is in the log of the leader that created C", which
//   was elected without D (see above). So D holds the entry again.
//
// D's own log cannot show whether C" was committed after the doubt began: the leader may be resending the C" of an
// EARLIER doubt. Therefore D asks its leader, as a reader would, for an index that is at least as high as everything
// committed when it asked (thesis §6.4). Only a C" beyond that index is new. D forgets the index in a restart and asks
// again.
//
// None of this depends on why the leader took D's vote away. So an operator may do it, or the leader by itself
// (rebuilding.ts).

/** A tick on a node that does not lead. A doubtful node asks the leader for its `doubtFloor` until it has an answer. */
export function tickDoubt(core: Core): void {
  if (!core.isDoubtful || core.doubtFloor !== undefined || core.leader === undefined) return
  core.doubtTicksLeft--
  if (core.doubtTicksLeft > 0) return
  core.doubtTicksLeft = core.options.electionTimeoutTicks
  // Each repetition uses the same key, because the answer to any of them will do.
  core.doubtReadKey ??= core.forwardedReads.newKey()
  const { nodeId: from, leader: to, currentTerm: term, doubtReadKey: readKey } = core
  core.outbox.send({ kind: 'readIndex', from, to, term, readKey })
}

/** The leader's answer: no entry that was committed when this node started lies beyond that index. */
export function noteDoubtFloor(core: Core, response: ReadIndexResponse): void {
  if (!core.isDoubtful || response.readKey !== core.doubtReadKey || !response.granted) return
  core.doubtFloor ??= response.index
}

/**
 * A configuration was committed directly after `before`. If this node has no vote in `before`, that may end its doubt.
 *
 * @param lastIndexBefore every entry of the new configuration lies beyond this index
 */
export function clearDoubt(core: Core, before: Configuration, lastIndexBefore: LogIndex): void {
  if (!core.isDoubtful || core.isForgettingDoubt || core.doubtFloor === undefined) return
  if (lastIndexBefore < core.doubtFloor) return
  if (isVoterIn(before, core.nodeId)) return
  core.isForgettingDoubt = true
  core.outbox.emit({ kind: 'forgetDoubt' })
}

/**
 * The mark of the doubt is gone from the disk. This node counts only from now on, because an earlier crash would have
 * brought the doubt back.
 */
export function onDoubtForgotten(core: Core): void {
  assert(core.isForgettingDoubt, 'the shell forgets a doubt only on request')
  core.isForgettingDoubt = false
  core.isDoubtful = false
}
