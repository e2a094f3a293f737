import type { NodeId } from '../../../base/index.ts'
import { type Entry, EntryKind, type LogIndex } from '../../../protocol/raft-messages.ts'
import { advanceLeaderCommit } from '../commit.ts'
import type { Core } from '../core.ts'
import type { Leadership } from '../leadership.ts'
import { offset } from '../log/positions.ts'
import { Progress } from '../progress.ts'
import { acknowledgeRound } from '../reads/read-index.ts'
import { broadcastAppend } from '../replication.ts'
import { becomeFollower } from '../roles.ts'
import { broadcastHeartbeat, sendAppend } from '../sending.ts'
import { reviewTransfer, transferAfterRemoval } from '../transfer.ts'
import type { Configuration, ConfigurationRefusal, ConfigurationTarget } from '../types.ts'
import {
  configurationTowards,
  isJoint,
  isMalformedTarget,
  isVoterIn,
  leaveJoint,
  sameConfiguration,
} from './configuration.ts'
import { encodeConfiguration } from './configuration-codec.ts'

// Membership changes, as in etcd-io/raft: a configuration takes effect when its entry is APPLIED, not when it is
// appended. (With thesis §4.1 it takes effect when appended, and must be reverted when the entry is lost.) Why this is
// safe:
//
// 1. A leader takes a change only when it has applied the previous change and its own no-op. Otherwise an uncommitted
//    change of an earlier leader could come back (Ongaro, "bug in single-server membership changes", raft-dev, 2015).
// 2. Quorums of successive configurations overlap: a change adds or removes one voter, or uses joint consensus (§6,
//    §4.3).
// 3. No node campaigns or leads with a configuration that is more than one step behind that of another node
//    (election.ts, mayCampaign).
//
// Why it always completes:
//
// 4. A leader that has applied a configuration proposes it a second time, to confirm it. A node that has this second
//    entry on disk also has there that the first one is committed (rule 1). So once the second entry is committed, a
//    quorum of the configuration uses it after any crash. Before that, all nodes that know of the change may crash, and
//    the others would wait for the votes of removed nodes. Therefore no node counts as removed, and no change as done,
//    before it is confirmed.

const NO_CONTEXT = new Uint8Array(0)

/** Handles an operator's request to change the members. */
export function onChangeConfiguration(
  core: Core,
  target: ConfigurationTarget,
  context: Uint8Array,
  force: boolean,
): void {
  const { leading } = core
  const refusal = leading === undefined ? refused('notLeader') : refusalOf(core, leading, target, force)
  if (leading === undefined || refusal !== undefined) {
    core.effects.emit({ kind: 'configurationRefused', leader: core.leader, ...(refusal ?? refused('notLeader')) })
    return
  }
  proposeConfiguration(core, leading, configurationTowards(core.configuration, target), context)
}

/** True when the leader would take a change now (rule 1). */
export function isChangePossible(core: Core, leading: Leadership): boolean {
  return leading.serving && leading.transfer === undefined && !isChangePending(core, leading)
}

/** True while a change is not applied here or not confirmed, or the configuration is joint. */
export function isChangePending(core: Core, leading: Leadership): boolean {
  return isUnapplied(core, leading) || isJoint(core.configuration) || !core.isConfigurationConfirmed
}

function isUnapplied(core: Core, leading: Leadership): boolean {
  return leading.pendingConfigurationIndex > core.lastApplied
}

/**
 * True when making this learner a voter now would delay commits by at most about an election timeout. It must be
 * answering, and must have everything that the log contained at the check of the quorum before the last one, which was
 * one to two election timeouts ago. These are the rounds of thesis §4.2.1, each an election timeout long.
 */
export function hasCaughtUp(leading: Leadership, learner: NodeId): boolean {
  const progress = leading.followers.get(learner)
  if (progress === undefined || progress.state !== 'replicate') return false
  return progress.matchIndex >= leading.lastIndexAtCheckBefore && (progress.recentlyActive || progress.wasActive)
}

/** Appends a configuration to the leader's log. The caller has checked that a change is possible. */
export function proposeConfiguration(
  core: Core,
  leading: Leadership,
  configuration: Configuration,
  context: Uint8Array,
): void {
  const index = appendConfiguration(core, leading, configuration, context)
  core.effects.emit({ kind: 'configurationProposed', index, term: core.currentTerm })
}

/** Proposes the configuration in force a second time (rule 4). */
export function confirmConfiguration(core: Core, leading: Leadership): void {
  proposeByItself(core, leading, core.configuration)
}

/** Proposes a change that the leader makes by itself. The shell's context stays as it is. */
export function proposeByItself(core: Core, leading: Leadership, configuration: Configuration): void {
  appendConfiguration(core, leading, configuration, NO_CONTEXT)
}

/**
 * Runs at the end of each step: handles configurations that took effect in it, and proposes the next one of a change in
 * progress.
 */
export function advanceConfiguration(core: Core): void {
  while (core.isConfigurationNew) {
    core.isConfigurationNew = false
    if (core.leading === undefined) stopCampaign(core)
    else updateFollowers(core, core.leading)
    // The new quorum may already have acknowledged what a commit or a round of reads waited for.
    advanceLeaderCommit(core)
    acknowledgeRound(core)
  }
  const { leading } = core
  if (leading === undefined || !leading.serving || isUnapplied(core, leading)) return
  if (!isChangePending(core, leading)) {
    if (!core.isVoter) stepDownAfterRemoval(core, leading)
  } else if (leading.transfer === undefined) {
    // A joint configuration should not last long (thesis §4.3).
    if (isJoint(core.configuration)) proposeByItself(core, leading, leaveJoint(core.configuration))
    else confirmConfiguration(core, leading)
  }
}

function refusalOf(
  core: Core,
  leading: Leadership,
  target: ConfigurationTarget,
  force: boolean,
): ChangeRefusal | undefined {
  const { configuration } = core
  const members = [...target.voters, ...target.learners]
  if (isMalformedTarget(target)) return refused('malformed', repeated(members))
  const retired = members.filter((node) => configuration.retired.includes(node))
  if (retired.length > 0) return refused('retired', retired)
  if (!leading.serving) return refused('notServing')
  if (leading.transfer !== undefined) return refused('transferring')
  if (isChangePending(core, leading)) return refused('changePending')
  if (!force && sameConfiguration(configurationTowards(configuration, target), configuration))
    return refused('unchanged')
  const early = target.voters.filter((node) => !isVoterIn(configuration, node) && !hasCaughtUp(leading, node))
  return force || early.length === 0 ? undefined : refused('notCaughtUp', early)
}

interface ChangeRefusal {
  readonly reason: ConfigurationRefusal
  readonly nodes: readonly NodeId[]
}

function refused(reason: ConfigurationRefusal, nodes: readonly NodeId[] = []): ChangeRefusal {
  return { reason, nodes }
}

function repeated(nodes: readonly NodeId[]): NodeId[] {
  return [...new Set(nodes.filter((node, at) => nodes.indexOf(node) !== at))].sort((a, b) => a - b)
}

function appendConfiguration(
  core: Core,
  leading: Leadership,
  configuration: Configuration,
  context: Uint8Array,
): LogIndex {
  const entry: Entry = {
    term: core.currentTerm,
    index: offset(core.log.lastIndex, 1),
    kind: EntryKind.configuration,
    data: encodeConfiguration({ configuration, context }),
  }
  leading.pendingConfigurationIndex = entry.index
  core.log.append([entry])
  core.effects.writeEntries([entry])
  broadcastAppend(core)
  return entry.index
}

/**
 * A candidate that counted votes by the previous configuration gives up. This is rare, because it had applied
 * everything that it knew to be committed.
 */
function stopCampaign(core: Core): void {
  if (core.role !== 'follower') becomeFollower(core, core.currentTerm, undefined)
}

function updateFollowers(core: Core, leading: Leadership): void {
  const { followers } = leading
  const peers = core.peers
  for (const [peer, progress] of followers) {
    if (peers.includes(peer)) continue
    // This tells the node that it was removed. No later leader will.
    if (progress.state === 'replicate') sendAppend(core, peer, progress, [])
    followers.delete(peer)
  }
  for (const peer of peers) {
    if (followers.has(peer)) continue
    const progress = new Progress(core.options, offset(core.log.lastIndex, 1))
    // A new follower had no time to answer yet, and must not make the leader step down at the next check of the quorum.
    progress.recentlyActive = true
    followers.set(peer, progress)
  }
  reviewTransfer(core, leading)
  broadcastAppend(core)
}

/**
 * Thesis §4.2.2: a removed leader leads until its removal is confirmed and it has transferred the leadership. It sends
 * the commit index to every member and makes the most up-to-date voter campaign (thesis §3.10). So no node waits for a
 * timeout, no entry that it accepted is lost, and in a group of two the remaining voter learns that it is alone.
 * Meanwhile this leader does not count itself.
 */
function stepDownAfterRemoval(core: Core, leading: Leadership): void {
  if (leading.transfer !== undefined) return
  if (!leading.isLeaving) {
    leading.isLeaving = true
    broadcastHeartbeat(core)
    if (transferAfterRemoval(core, leading)) return
  }
  becomeFollower(core, core.currentTerm, undefined)
}
