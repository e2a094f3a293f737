import { assert, type NodeId } from '../../base/index.ts'
import type { AppendEntriesResponse, Entry, LogIndex } from '../../protocol/raft-messages.ts'
import { awaitsBatch, isCommitWaiting } from './batching.ts'
import { advanceLeaderCommit } from './commit.ts'
import type { Core } from './core.ts'
import { checkLoaded, requestLoad } from './log/loads.ts'
import { entriesBytes, entryBytes, higher, lower, offset } from './log/positions.ts'
import type { Progress } from './progress.ts'
import { acknowledgeRound } from './reads/read-index.ts'
import { heartbeatTicks, restIfQuiet } from './resting.ts'
import { announceConfiguration, askForSnapshot, broadcastHeartbeat, sendAppend } from './sending.ts'
import { continueTransfer } from './transfer.ts'
import type { LoadId } from './types.ts'

const NO_ENTRIES: readonly Entry[] = []
/** A byte limit that allows one entry, because the first one always fits. */
const ONE_ENTRY_BYTES = 1

/** Sends every follower the entries that it lacks, as far as its window allows. */
export function broadcastAppend(core: Core): void {
  for (const [peer, progress] of core.leading?.followers ?? []) replicateTo(core, peer, progress)
}

/** A tick on the leader. */
export function tickBatches(core: Core): void {
  if (isCommitWaiting(core)) sendBatches(core)
}

/** Sends the entries that were held back for spare followers (batching.ts). */
function sendBatches(core: Core): void {
  for (const [peer, progress] of core.leading?.followers ?? []) {
    progress.wasFed = false
    if (progress.hasBatch) replicateTo(core, peer, progress)
  }
}

/** A tick on the leader. */
export function tickHeartbeat(core: Core): void {
  if (core.leading === undefined) return
  core.heartbeatElapsedTicks++
  if (core.heartbeatElapsedTicks < heartbeatTicks(core)) {
    announceConfiguration(core)
    return
  }
  core.heartbeatElapsedTicks = 0
  for (const progress of core.leading.followers.values()) progress.offerDue = true
  sendBatches(core)
  // The heartbeat of a rest ends it for a moment, but not the period within which a quorum must answer.
  const { electionElapsedTicks } = core
  broadcastHeartbeat(core)
  if (restIfQuiet(core, core.leading)) core.electionElapsedTicks = electionElapsedTicks
}

/** An answer to AppendEntries of this term (§5.3, leader's side). */
export function onAppendEntriesResponse(core: Core, response: AppendEntriesResponse): void {
  const progress = core.leading?.followers.get(response.from)
  if (progress === undefined || response.term !== core.currentTerm) return
  progress.recentlyActive = true
  progress.hasLostLog = response.doubtful
  if (isEcho(response)) progress.readRound = Math.max(progress.readRound, response.readRound)
  if (response.success) noteMatch(core, response.from, progress, response.matchIndex)
  else onRefusal(core, response, progress)
  acknowledgeRound(core)
  continueTransfer(core, response.from)
}

/**
 * True when the answer confirms this leader's round of reads. A refusal confirms it too, because its sender knows no
 * later leader. Two answers do not: that of a node that lost its votes, because it may have known a later leader; and a
 * refusal of index 0, where logs cannot differ. The latter answers a message of an earlier term, which this node may
 * have led itself.
 */
function isEcho({ doubtful, success, matchIndex }: AppendEntriesResponse): boolean {
  return !doubtful && (success || matchIndex > 0)
}

/** Sends a follower the entries loaded for it. Late answers are dropped. */
export function onLoadedForFollower(core: Core, loadId: LoadId, entries: readonly Entry[]): void {
  for (const [peer, progress] of core.leading?.followers ?? []) {
    const load = progress.load
    if (load?.loadId !== loadId) continue
    progress.load = undefined
    // Acknowledgements of an earlier leader's entries may have raised nextIndex meanwhile.
    if (load.from === progress.nextIndex && !progress.inFlight.isFull) {
      checkLoaded(core, load, entries)
      const fitting = fittingPrefix(entries, messageBytesMax(core, progress))
      if (progress.state === 'probe') sendProbe(core, peer, progress, fitting)
      else sendPipelined(core, peer, progress, fitting)
    }
    replicateTo(core, peer, progress)
    return
  }
}

/** The leader's own disk made progress, which may complete a commit. */
export function onLeaderDurable(core: Core): void {
  advanceLeaderCommit(core)
  releaseBatches(core)
}

/** A follower that the last commit needed gets the entries that were held back for it. */
function releaseBatches(core: Core): void {
  for (const [peer, progress] of core.leading?.followers ?? []) {
    if (progress.hasBatch && !progress.isSpare) replicateTo(core, peer, progress)
  }
}

/** The connection to the peer broke, and the messages in flight are lost: continue from the last acknowledged index. */
export function onUnreachable(core: Core, peer: NodeId): void {
  const progress = core.leading?.followers.get(peer)
  if (progress?.state !== 'replicate') return
  // The entry after matchIndex may be compacted by now, but the follower may have it without having acknowledged it.
  progress.probeFrom(offset(higher(progress.matchIndex, core.log.baseIndex), 1))
}

/** The follower's durable log equals the leader's up to `matchIndex`. */
export function noteMatch(core: Core, peer: NodeId, progress: Progress, matchIndex: LogIndex): void {
  assert(matchIndex <= core.log.lastIndex, "matchIndex is not beyond the leader's log")
  progress.acknowledge(matchIndex, core.log.baseIndex)
  advanceLeaderCommit(core)
  replicateTo(core, peer, progress)
  releaseBatches(core)
}

/**
 * The follower's entry at prevLogIndex is missing or has another term. Its hint is the highest index at which the logs
 * could agree. Compared with the leader's own terms, the hint skips all entries of a conflicting term at once, so the
 * search takes one round trip per conflicting term, not per entry (§5.3, end).
 */
function onRefusal(core: Core, response: AppendEntriesResponse, progress: Progress): void {
  const refusedIndex = response.matchIndex
  if (refusedIndex <= progress.matchIndex) {
    if (response.doubtful) progress.forgetMatch()
    else progress.isContradicted = true
  }
  const { log } = core
  if (progress.state === 'snapshot') {
    // It still lacks the entry at baseIndex, so it still needs the snapshot.
    askForSnapshot(core, response.from, progress)
    return
  }
  if (progress.isStaleRefusal(refusedIndex)) return
  const { hintIndex, hintTerm } = response
  // A follower that has the entry at baseIndex names that entry or a later one.
  const agreedIndex = hintIndex < log.baseIndex ? hintIndex : log.highestWithin(hintIndex, hintTerm)
  progress.suspect()
  // Each refusal must lower nextIndex, whatever the hint says.
  progress.probeFrom(lower(refusedIndex, offset(agreedIndex, 1)))
  replicateTo(core, response.from, progress)
}

/** Sends `peer` what it lacks: entries as far as its window allows, or a snapshot if those entries are compacted. */
export function replicateTo(core: Core, peer: NodeId, progress: Progress): void {
  const { log, options } = core
  if (progress.nextIndex <= log.baseIndex && progress.state !== 'snapshot') progress.needSnapshot()
  progress.hasBatch = awaitsBatch(core, progress)
  if (progress.hasBatch) return
  if (progress.state === 'snapshot') {
    askForSnapshot(core, peer, progress)
    return
  }
  if (progress.state === 'probe') {
    probe(core, peer, progress)
    return
  }
  while (progress.load === undefined && progress.nextIndex <= log.lastIndex && !progress.inFlight.isFull) {
    if (progress.nextIndex >= log.cachedFrom) {
      sendPipelined(core, peer, progress, log.slice(progress.nextIndex, log.lastIndex, options.messageBytesMax))
    } else {
      progress.load = requestLoad(core, progress.nextIndex, log.lastIndex, options.messageBytesMax)
    }
  }
}

/**
 * Sends one message to find out whether the logs agree. It carries entries if they are in memory, because they may fit.
 * When the question is whether the follower takes entries at all, they are loaded from disk, but only once the logs are
 * known to agree.
 */
function probe(core: Core, peer: NodeId, progress: Progress): void {
  if (progress.probeSent || progress.load !== undefined) return
  const { log } = core
  const { nextIndex } = progress
  const bytesMax = messageBytesMax(core, progress)
  if (nextIndex > log.lastIndex) sendProbe(core, peer, progress, NO_ENTRIES)
  else if (nextIndex >= log.cachedFrom) {
    sendProbe(core, peer, progress, log.slice(nextIndex, log.lastIndex, bytesMax))
  } else if (progress.intake !== 'open' && progress.isAgreed) {
    progress.load = requestLoad(core, nextIndex, log.lastIndex, bytesMax)
  } else sendProbe(core, peer, progress, NO_ENTRIES)
}

/** The byte limit of one message to this follower: a single entry if it took none recently. */
function messageBytesMax(core: Core, progress: Progress): number {
  return progress.intake === 'closed' ? ONE_ENTRY_BYTES : core.options.messageBytesMax
}

function sendProbe(core: Core, peer: NodeId, progress: Progress, entries: readonly Entry[]): void {
  progress.noteProbe(entries.length > 0)
  sendAppend(core, peer, progress, entries)
}

function sendPipelined(core: Core, peer: NodeId, progress: Progress, entries: readonly Entry[]): void {
  sendAppend(core, peer, progress, entries)
  const lastIndex = offset(progress.nextIndex, entries.length - 1)
  progress.inFlight.add(lastIndex, entriesBytes(entries))
  progress.nextIndex = offset(lastIndex, 1)
  progress.wasFed = true
}

/** The longest prefix that fits into one message. The shell may load more than that. */
function fittingPrefix(entries: readonly Entry[], bytesMax: number): readonly Entry[] {
  let bytes = 0
  for (const [count, entry] of entries.entries()) {
    bytes += entryBytes(entry)
    if (bytes > bytesMax && count > 0) return entries.slice(0, count)
  }
  return entries
}
