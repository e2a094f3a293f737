import type { NodeId } from '../../base/index.ts'
import type { LogIndex } from '../../protocol/raft-messages.ts'
import type { Core } from './core.ts'
import type { Leadership } from './leadership.ts'
import { isVoterIn } from './membership/configuration.ts'

// Leadership transfer (thesis §3.10). The leader takes no more proposals, sends the target the rest of the log, and
// then tells it to campaign at once. The target skips the pre-vote, and nodes that hear a live leader answer its vote
// requests too, so the group has a new leader after one round trip. If any message is lost, the old leader continues
// after an election timeout.

/** Handles the shell's request to transfer the leadership to `to`, or to the most up-to-date voter. */
export function onTransferLeadership(core: Core, to: NodeId | undefined): void {
  const { leading } = core
  if (leading === undefined) {
    core.effects.emit({ kind: 'transferFailed', reason: 'notLeader' })
    return
  }
  if (leading.transfer !== undefined) {
    core.effects.emit({ kind: 'transferFailed', reason: 'busy' })
    return
  }
  const target =
    to === undefined ? mostUpToDateVoter(core, leading) : isPossibleTarget(core, leading, to) ? to : undefined
  if (target === undefined) {
    core.effects.emit({ kind: 'transferFailed', reason: 'noTarget' })
    return
  }
  beginTransfer(core, leading, target, false)
}

/** A removed leader begins a transfer to the most up-to-date voter. @returns false when no voter can take over */
export function transferAfterRemoval(core: Core, leading: Leadership): boolean {
  const successor = mostUpToDateVoter(core, leading)
  if (successor !== undefined) beginTransfer(core, leading, successor, true)
  return successor !== undefined
}

function beginTransfer(core: Core, leading: Leadership, target: NodeId, isAfterRemoval: boolean): void {
  leading.transfer = { target, ticksLeft: core.options.electionTimeoutTicks, isAfterRemoval }
  continueTransfer(core, target)
}

/** Ends a transfer whose target is no longer a voter, after a change of the members. */
export function reviewTransfer(core: Core, leading: Leadership): void {
  const { transfer } = leading
  if (transfer === undefined || isVoterIn(core.configuration, transfer.target)) return
  leading.transfer = undefined
  if (!transfer.isAfterRemoval) core.effects.emit({ kind: 'transferFailed', reason: 'noTarget' })
}

/**
 * Called for each answer of `peer`: if it is the target and has the whole log, tells it to campaign. The message may be
 * lost, so each answer repeats it. A node that already campaigns is in a later term and ignores it.
 */
export function continueTransfer(core: Core, peer: NodeId): void {
  const { leading } = core
  if (leading?.transfer?.target !== peer || matchOf(leading, peer) < core.log.lastIndex) return
  core.effects.send({ kind: 'timeoutNow', from: core.nodeId, to: peer, term: core.currentTerm })
}

/** A tick on the leader. It continues to lead when no other leader was elected within an election timeout. */
export function tickTransfer(core: Core): void {
  const transfer = core.leading?.transfer
  if (transfer === undefined) return
  transfer.ticksLeft--
  if (transfer.ticksLeft > 0) return
  core.leading!.transfer = undefined
  if (!transfer.isAfterRemoval) core.effects.emit({ kind: 'transferFailed', reason: 'timeout' })
}

/** The active voter with the highest matchIndex; of equal ones, the first in the configuration. */
function mostUpToDateVoter(core: Core, leading: Leadership): NodeId | undefined {
  const { voters, votersOutgoing } = core.configuration
  let best: NodeId | undefined
  for (const voter of [...voters, ...votersOutgoing]) {
    if (!isPossibleTarget(core, leading, voter)) continue
    if (best === undefined || matchOf(leading, voter) > matchOf(leading, best)) best = voter
  }
  return best
}

/** Only a voter can win the election, and only one that answered recently is likely to receive `timeoutNow`. */
function isPossibleTarget(core: Core, leading: Leadership, node: NodeId): boolean {
  const progress = leading.followers.get(node)
  if (progress === undefined || progress.hasLostLog || !isVoterIn(core.configuration, node)) return false
  return progress.recentlyActive || progress.wasActive
}

function matchOf(leading: Leadership, node: NodeId): LogIndex | 0 {
  return leading.followers.get(node)?.matchIndex ?? 0
}
