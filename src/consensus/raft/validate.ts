import { assert } from '../../base/index.ts'
import { EntryKind, type LogIndex } from '../../protocol/raft-messages.ts'
import { countedBytes } from './commit.ts'
import type { Core } from './core.ts'
import type { Leadership } from './leadership.ts'
import { offset } from './log/positions.ts'
import { assertConfiguration } from './membership/configuration.ts'

/**
 * The invariants of a node between two steps. Those of a single type are numbered in its own comment.
 *
 * 1. baseIndex <= lastApplied <= commitIndex <= lastIndex.
 * 2. Every entry outside the cache is durable and applied, or was on disk at start-up, so it can be loaded from disk.
 * 3. No entry is newer than currentTerm.
 * 4. A node leads if and only if it has a Leadership; then votedFor and leader are the node itself.
 * 5. A node that campaigns knows no leader; a candidate voted for itself.
 * 6. A leader serves if and only if its no-op is applied; no round of reads begins before that.
 * 7. uncommittedBytes is the size of the uncommitted commands of the leader's term.
 * 8. On a follower, matchedIndex is within the log.
 * 9. The configuration in force is consistent.
 * 10. A node that leads or campaigns is a voter with an intact log. Exception: a removed leader stays until its removal
 *     is confirmed and it has transferred the leadership. A node that campaigns has applied everything that it knows to
 *     be committed.
 * 11. A leader tracks the progress of exactly the other members.
 * 12. The unapplied entries of a leader's own term include at most one configuration, and none while the log that it
 *     had at its election is not applied.
 * 13. A node that installs a snapshot is a follower and applies nothing meanwhile, and its commitIndex is below the
 *     snapshot.
 * 14. Only a follower that knows its leader has waiting forwarded reads.
 *
 * @throws InvariantError naming the first one that does not hold
 */
export function validate(core: Core): void {
  const { log, durability } = core
  log.validate()
  durability.validate(log.lastIndex)
  assert(log.baseIndex <= core.lastApplied, '1: compacted entries were applied')
  assert(core.lastApplied <= core.commitIndex, '1: only committed entries are applied')
  assert(core.commitIndex <= log.lastIndex, '1: commitIndex is within the log')
  assert(log.cachedFrom <= durability.durableIndex + 1, '2: entries outside the cache are durable')
  assert(log.lastTerm <= core.currentTerm, '3: no entry is newer than the term')
  assertConfiguration(core.configuration)
  assert(!core.isConfigurationNew, '9: a step finishes what its new configuration requires')
  const isLeaving = core.leading?.transfer !== undefined || !core.isConfigurationConfirmed
  assert(core.role === 'follower' || core.isVoter || isLeaving, '10: a node that leads or campaigns is a voter')
  assert(core.role === 'follower' || !core.hasLostLog, '10: a node that leads or campaigns has not lost its log')
  assert((core.leading !== undefined) === (core.role === 'leader'), '4: exactly a leader has a Leadership')
  if (core.leading !== undefined) validateLeader(core, core.leading)
  else validateOther(core)
  validateInstalling(core)
  const knowsLeader = core.role === 'follower' && core.leader !== undefined
  assert(knowsLeader || core.forwardedReads.count === 0, '14: forwarded reads wait only while a leader is known')
}

function validateInstalling({ installing, role, applyLoad, commitIndex }: Core): void {
  if (installing === undefined) return
  assert(role === 'follower', '13: a node that installs a snapshot is a follower')
  assert(applyLoad === undefined, '13: no entries are loaded for a state machine that is being replaced')
  assert(commitIndex < installing.snapshot.index, '13: a snapshot is installed only above commitIndex')
}

function validateLeader(core: Core, leading: Leadership): void {
  const { log } = core
  assert(core.leader === core.nodeId && core.votedFor === core.nodeId, '4: a leader voted for itself')
  const { noopIndex } = leading
  const isKnown = (index: LogIndex) => index >= log.baseIndex
  assert(!isKnown(noopIndex) || log.termAt(noopIndex) === core.currentTerm, "the no-op has the leader's term")
  const before = offset(noopIndex, -1)
  assert(!isKnown(before) || log.termAt(before) < core.currentTerm, 'the no-op is the first entry of its term')
  assert(
    leading.serving === core.lastApplied >= leading.noopIndex,
    '6: a leader serves exactly when its no-op is applied',
  )
  assert(leading.serving || !leading.reads.isRoundUnderWay, '6: no round of reads begins before the no-op is applied')
  for (const progress of leading.followers.values()) progress.validate(log.baseIndex, log.lastIndex)
  validateMembers(core, leading)
  let bytes = 0
  const from = Math.max(core.commitIndex + 1, leading.noopIndex) as LogIndex
  if (from <= log.lastIndex) for (const entry of log.sliceAll(from, log.lastIndex)) bytes += countedBytes(entry)
  assert(bytes === leading.uncommittedBytes, '7: uncommittedBytes is the size of the uncommitted commands')
}

function validateMembers(core: Core, leading: Leadership): void {
  const { log, lastApplied } = core
  const { followers, pendingConfigurationIndex } = leading
  const peers = core.peers
  assert(followers.size === peers.length, '11: a leader tracks exactly the other members')
  for (const peer of peers) assert(followers.has(peer), '11: a leader tracks exactly the other members')
  assert(pendingConfigurationIndex <= log.lastIndex, '12: a pending change is in the log')
  const from = Math.max(lastApplied + 1, leading.noopIndex) as LogIndex
  if (from < log.cachedFrom || from > log.lastIndex) return
  for (const { kind, index } of log.sliceAll(from, log.lastIndex)) {
    if (kind !== EntryKind.configuration) continue
    assert(leading.serving && index === pendingConfigurationIndex, '12: one change at a time')
  }
}

function validateOther(core: Core): void {
  assert(core.leader !== core.nodeId, '4: only a leader knows itself as leader')
  assert(core.role === 'follower' || core.leader === undefined, '5: a node that campaigns knows no leader')
  assert(core.role !== 'candidate' || core.votedFor === core.nodeId, '5: a candidate voted for itself')
  assert(
    core.role === 'follower' || core.lastApplied === core.commitIndex,
    '10: a node that campaigns has applied all that it knows to be committed',
  )
  assert(core.role !== 'follower' || core.votes.size === 0, '5: a follower counts no votes')
  assert(core.matchedIndex <= core.log.lastIndex, '8: matchedIndex is within the log')
}
