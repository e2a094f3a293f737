import type { NodeId, Timer } from '../../base/index.ts'
import { NotLeaderError, TransferFailedError } from '../decision-log/index.ts'
import type { RaftEffect } from '../raft/index.ts'
import type { FleetHealth } from './health/fleet-health.ts'
import { successorsOf } from './health/fleet-health.ts'
import type { PeerLinks } from './members/peer-links.ts'
import type { NodeContext } from './node-context.ts'

export interface LeadershipTransferOptions extends Pick<NodeContext, 'nodeId' | 'clock' | 'status' | 'enqueue'> {
  /** How long a former leader waits for a message of the new leader. */
  readonly successorTimeoutMs: number
  readonly links: Pick<PeerLinks, 'failureOf'>
  /** The members' fitness to lead. */
  readonly health: Pick<FleetHealth, 'compare' | 'problemsOf'>
}

/** A transfer in progress, and the callers that wait for its end. */
interface Pending {
  /** Undefined: the core chooses the most up-to-date voter. */
  readonly target: NodeId | undefined
  readonly leader: PromiseWithResolvers<NodeId>
  /** A timeout that runs from the time when this node stops leading until it knows the new leader. */
  timer?: Timer
}

/**
 * Transfers the leadership (thesis §3.10) and reports the result to the callers. There is one transfer at a time, so
 * the core's answer is for all waiting callers.
 */
export class LeadershipTransfer {
  readonly #options: LeadershipTransferOptions
  #pending: Pending | undefined

  constructor(options: LeadershipTransferOptions) {
    this.#options = options
  }

  /**
   * Resolves with the new leader, once this node knows it. During a transfer, a caller that requests the same target,
   * or any, waits for that transfer.
   *
   * @param to undefined: the most up-to-date voter
   * @throws NotLeaderError, TransferFailedError
   */
  async transfer(to?: NodeId): Promise<NodeId> {
    const { status, enqueue } = this.#options
    const { role, leader, transferTarget } = status()
    if (role !== 'leader') throw new NotLeaderError(leader)
    const target = this.#targetOf(to)
    const pending = this.#pending
    if (pending !== undefined) {
      const isSame = to === undefined || to === (pending.target ?? transferTarget)
      if (!isSame) throw new TransferFailedError('busy')
      return await pending.leader.promise
    }
    const begun: Pending = { target, leader: Promise.withResolvers<NodeId>() }
    this.#pending = begun
    enqueue({ kind: 'transferLeadership', to: target })
    return await begun.leader.promise
  }

  failed({ reason }: Extract<RaftEffect, { kind: 'transferFailed' }>): void {
    if (reason === 'notLeader') this.#rejectAll(new NotLeaderError(this.#options.status().leader))
    else this.#rejectAll(this.#failure(reason, this.#pending?.target))
  }

  /** Role or known leader changed. */
  roleChanged({ role, leader }: Extract<RaftEffect, { kind: 'roleChanged' }>): void {
    const pending = this.#pending
    if (pending === undefined) return
    if (role === 'leader') this.#rejectAll(new TransferFailedError('timeout'))
    else if (leader !== undefined) this.#take()?.resolve(leader)
    else this.#expectLeader(pending)
  }

  /**
   * This node stopped leading, and there is no new leader yet. The new leader's first message will name it, but may
   * never arrive here: this node may be isolated, or no longer a member.
   */
  #expectLeader(pending: Pending): void {
    const { clock, successorTimeoutMs } = this.#options
    pending.timer ??= clock.after(successorTimeoutMs, () => this.#rejectAll(new NotLeaderError(undefined)))
  }

  close(): void {
    this.#rejectAll(new NotLeaderError(undefined))
  }

  /** Returns the target for the core: never a member that would have to transfer the leadership back at once (health/). */
  #targetOf(to: NodeId | undefined): NodeId | undefined {
    const { nodeId, status, health } = this.#options
    if (to !== undefined) {
      if (health.compare(to, nodeId) > 0) throw new TransferFailedError('unfit', to, health.problemsOf(to)[0]?.message)
      return to
    }
    const raft = status()
    // Without such members, the core chooses the most up-to-date voter itself.
    if (!raft.configuration.voters.some((voter) => health.problemsOf(voter).length > 0)) return undefined
    const [best] = successorsOf(raft).toSorted((a, b) => health.compare(a, b))
    if (best === undefined) throw new TransferFailedError('noTarget')
    return best
  }

  #failure(reason: 'busy' | 'noTarget' | 'timeout', target: NodeId | undefined): TransferFailedError {
    return new TransferFailedError(
      reason,
      target,
      target === undefined ? undefined : this.#options.links.failureOf(target),
    )
  }

  #rejectAll(error: Error): void {
    this.#take()?.reject(error)
  }

  #take(): PromiseWithResolvers<NodeId> | undefined {
    const pending = this.#pending
    this.#pending = undefined
    if (pending?.timer !== undefined) this.#options.clock.cancel(pending.timer)
    return pending?.leader
  }
}
