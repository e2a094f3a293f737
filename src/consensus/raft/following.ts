import { assert } from '../../base/index.ts'
import {
  type AppendEntries,
  type AppendEntriesResponse,
  type Entry,
  type LogIndex,
  NO_INDEX,
  NO_TERM,
} from '../../protocol/raft-messages.ts'
import { commitTo } from './commit.ts'
import type { Core } from './core.ts'
import { higher, lower, offset } from './log/positions.ts'
import { followLeader } from './roles.ts'

/** AppendEntries RPC, receiver's side (Figure 2). */
export function onAppendEntries(core: Core, message: AppendEntries): void {
  // Rule 1: the answer carries our term, so an outdated leader steps down. It echoes no round of reads: the sender may
  // lead our term by now, and would take the number for one of its current rounds.
  if (message.term < core.currentTerm) {
    core.effects.respond(refusal(core, { ...message, readRound: 0 }, NO_INDEX))
    return
  }
  followLeader(core, message.from)
  // A snapshot is replacing the log (snapshot-receiving.ts): nothing is compared, appended or committed.
  if (core.installing !== undefined) {
    core.effects.respond(acknowledgement(core, message.from, acknowledgeable(core), message.readRound))
    return
  }
  const aligned = alignWithBase(core, message)
  // Rule 2, the consistency check (§5.3).
  if (core.log.matches(aligned.prevLogIndex, aligned.prevLogTerm)) accept(core, aligned)
  else core.effects.respond(refusal(core, message, message.prevLogIndex))
}

/**
 * A write completed. Acknowledges entries that this leader sent and that were already in the log, but not yet durable.
 */
export function onFollowerDurable(core: Core): void {
  if (core.role !== 'follower' || core.leader === undefined) return
  const matchIndex = acknowledgeable(core)
  if (matchIndex <= core.acknowledgedIndex) return
  core.acknowledgedIndex = matchIndex
  // Round 0 echoes nothing: this answers no message in particular.
  core.effects.respond(acknowledgement(core, core.leader, matchIndex, 0))
}

function accept(core: Core, message: AppendEntries): void {
  const fresh = appendNewEntries(core, message)
  const lastNewIndex = offset(message.prevLogIndex, message.entries.length)
  core.matchedIndex = higher(core.matchedIndex, lastNewIndex)
  // Only durable entries are acknowledged. The answer waits for the write of this step's entries; of the entries that
  // were there before, only the durable ones count, and onFollowerDurable() acknowledges the others later.
  const matchIndex = fresh ? core.matchedIndex : acknowledgeable(core)
  core.acknowledgedIndex = higher(core.acknowledgedIndex, matchIndex)
  core.effects.respond(acknowledgement(core, message.from, matchIndex, message.readRound))
  // Rule 5. Limited by the last entry of THIS message: later entries may still differ from the leader's log.
  commitTo(core, higher(core.commitIndex, lower(message.leaderCommit, lastNewIndex)))
}

/** Rules 3 and 4: appends the new entries, and truncates the log only at a real conflict. */
function appendNewEntries(core: Core, message: AppendEntries): boolean {
  const at = firstNewEntry(core, message)
  if (at === message.entries.length) return false
  const entries = at === 0 ? message.entries : message.entries.slice(at)
  const index = offset(message.prevLogIndex, at + 1)
  if (index <= core.log.lastIndex) truncateFrom(core, index)
  core.log.append(entries)
  core.effects.writeEntries(entries)
  return true
}

/**
 * The position of the first entry that is not in the log. A delayed or repeated message has none. Then the log must not
 * be truncated, because later entries were acknowledged (§5.3).
 */
function firstNewEntry(core: Core, message: AppendEntries): number {
  const { entries, prevLogIndex } = message
  const { log } = core
  for (let at = 0; at < entries.length; at++) {
    const entry = entries[at]!
    assert(entry.index === prevLogIndex + at + 1, 'the entries of a message are consecutive')
    assert(entry.term <= message.term, "no entry has a higher term than its leader's")
    if (!log.matches(entry.index, entry.term)) return at
  }
  return entries.length
}

function truncateFrom(core: Core, index: LogIndex): void {
  assert(index > core.commitIndex, 'a committed entry is never removed')
  assert(index > core.matchedIndex, "an entry that equals the leader's is never removed")
  core.log.truncateFrom(index)
  core.durability.truncateFrom(index)
}

/**
 * Drops the part of a late message that is at or below the base: those entries are committed, so they equal the
 * leader's.
 */
function alignWithBase(core: Core, message: AppendEntries): AppendEntries {
  const { baseIndex } = core.log
  if (message.prevLogIndex >= baseIndex) return message
  const below = Math.min(baseIndex - message.prevLogIndex, message.entries.length)
  const entries: readonly Entry[] = message.entries.slice(below)
  return { ...message, prevLogIndex: baseIndex, prevLogTerm: core.log.termAt(baseIndex), entries }
}

/** The highest index up to which the log is durable and equals the leader's. */
function acknowledgeable(core: Core): LogIndex {
  return lower(core.matchedIndex, core.durability.durableIndex)
}

function acknowledgement(
  core: Core,
  to: AppendEntries['from'],
  matchIndex: LogIndex,
  readRound: number,
): AppendEntriesResponse {
  const { nodeId: from, currentTerm: term } = core
  const hint = { hintIndex: NO_INDEX, hintTerm: NO_TERM }
  return {
    kind: 'appendEntriesResponse',
    from,
    to,
    term,
    success: true,
    matchIndex,
    ...hint,
    readRound,
    doubtful: core.hasLostLog,
  }
}

/**
 * Refuses with a hint for the leader's next attempt: our last entry at or before prevLogIndex whose term is not higher
 * than prevLogTerm. Later entries have terms that the leader's log cannot have there (§5.3, end).
 */
function refusal(core: Core, message: AppendEntries, refusedIndex: LogIndex): AppendEntriesResponse {
  const hintIndex = core.log.highestWithin(message.prevLogIndex, message.prevLogTerm)
  return {
    kind: 'appendEntriesResponse',
    from: core.nodeId,
    to: message.from,
    term: core.currentTerm,
    success: false,
    matchIndex: refusedIndex,
    hintIndex,
    hintTerm: core.log.termAt(hintIndex),
    readRound: message.readRound,
    doubtful: core.hasLostLog,
  }
}
