import type { NodeId } from '../../../src/base/index.ts'
import type { Configuration } from '../../../src/consensus/raft/index.ts'
import type { RaftMessage } from '../../../src/protocol/raft-messages.ts'
import type { CheckWorld } from './check-world.ts'

/** What one follower told the leader of one term. */
interface Acknowledged {
  /** The highest index that it acknowledged. */
  held: number
  /** The value of `held` at the last answer that it gave while not in doubt (consensus/raft/lost-log.ts). */
  counted: number
}

/**
 * Checks that a leader commits an entry only when a majority of the voters has acknowledged it (Figure 2, leaders, last
 * rule). A commit that comes too early loses data only if the right nodes fail next; this check needs no such luck.
 */
export class CommitQuorums {
  readonly #world: Pick<CheckWorld, 'fail'>
  /** By term and follower. An answer counts once it is sent, so the leader never knows more than this. */
  readonly #acknowledged = new Map<string, Acknowledged>()

  constructor(world: Pick<CheckWorld, 'fail'>) {
    this.#world = world
  }

  /** @param isInDoubt whether the sender is in doubt, whatever its message says */
  sent(message: RaftMessage, isInDoubt: boolean): void {
    if (message.kind !== 'appendEntriesResponse') return
    const key = `${message.term}:${message.from}`
    const known = this.#acknowledged.get(key) ?? { held: 0, counted: 0 }
    this.#acknowledged.set(key, known)
    if (message.success) known.held = Math.max(known.held, message.matchIndex)
    if (!isInDoubt) known.counted = known.held
  }

  /** @param configurations those that were in force on the leader during the turn; any of them may have decided */
  committed(leader: NodeId, term: number, index: number, configurations: readonly Configuration[]): void {
    const holds = (voter: NodeId) =>
      voter === leader || (this.#acknowledged.get(`${term}:${voter}`)?.counted ?? 0) >= index
    // Not consensus/raft/membership/quorum.ts: a mistake there must not blind this check.
    const isMajority = (voters: readonly NodeId[]) => 2 * voters.filter(holds).length > voters.length
    const decides = ({ voters, votersOutgoing }: Configuration) =>
      isMajority(voters) && (votersOutgoing.length === 0 || isMajority(votersOutgoing))
    if (configurations.some(decides)) return
    const { voters, votersOutgoing } = configurations.at(-1)!
    const all = [...new Set([...voters, ...votersOutgoing])]
    const what = `node ${leader} commits ${index} in term ${term}, but of the voters [${all}] only [${all.filter(holds)}] count`
    this.#world.fail('commitQuorum', what)
  }
}
