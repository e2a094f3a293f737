import { type NodeId, waitAtMost } from '../../../base/index.ts'
import type { StopReason } from '../../decision-log/index.ts'
import { hasQuorum, type RaftStatus } from '../../raft/index.ts'
import type { PeerLinks } from '../members/peer-links.ts'
import type { NodeContext } from '../node-context.ts'
import type { FleetHealth } from './fleet-health.ts'
import { reviewStop, type StopFacts, stampOf } from './rules/index.ts'

/** How long a member may take to acknowledge this node's stop request. Normally one round trip. */
const ANSWER_MS = 1_500
/**
 * A stopping member reports once a second. An older report is from its previous run: it has restarted, and has not
 * reported yet.
 */
const LEAVES_VALID_MS = 1_500
/** A voter that lacks more entries than this needs a moment before it can replace another one. */
const BEHIND_MAX = 1_000

const REVIEW_MS = 250

interface SafeStopParts extends NodeContext {
  readonly links: Pick<PeerLinks, 'isConnected'>
  readonly health: FleetHealth
}

/** Delays a planned shutdown until the other members are a majority without this one. `reviewStop` has the rule. */
export class SafeStop {
  readonly #parts: SafeStopParts
  #wish: StopFacts['wish'] = 'stays'
  #askedMs = 0
  #answersDueMs = 0
  #review: () => void = () => {}

  constructor(parts: SafeStopParts) {
    this.#parts = parts
  }

  /** What this node reports to the others. */
  facts(): StopFacts {
    const heard = [...this.#parts.health.reports].flatMap(([member, { stop }]) =>
      stop === undefined || stop.wish === 'stays' ? [] : [[member, stop.askedMs] as const],
    )
    return { wish: this.#wish, askedMs: this.#askedMs, heard, behind: behindOf(this.#parts.status()) }
  }

  /**
   * Handles another member's report.
   *
   * @param isStopChange its intent to stop has changed, and it waits for an acknowledgement
   */
  onReport(isStopChange: boolean): void {
    if (isStopChange) this.#parts.health.announce()
    this.#review()
  }

  /** Resolves when this node may stop, at the latest after `timeoutMs`. */
  async wait(timeoutMs: number): Promise<StopReason> {
    const { clock, health } = this.#parts
    this.#wish = 'asks'
    this.#askedMs = stampOf(clock.wallMs(), this.facts().heard)
    this.#answersDueMs = clock.monotonicMs() + ANSWER_MS
    health.announce()
    const decided = new Promise<StopReason>((resolve) => {
      this.#review = () => {
        const verdict = this.#verdict()
        if (verdict !== 'wait') resolve(verdict)
      }
    })
    this.#review()
    // A member that has crashed sends no report that would trigger a review.
    const timer = clock.every(REVIEW_MS, () => this.#review())
    const reason = (await waitAtMost(clock, timeoutMs, decided)) ?? 'timeout'
    clock.cancel(timer)
    this.#review = () => {}
    this.#wish = 'leaves'
    health.announce()
    return reason
  }

  #verdict(): ReturnType<typeof reviewStop> {
    const { clock, status, links, health } = this.#parts
    const { nodeId, configuration } = status()
    const oldestMs = clock.monotonicMs() - LEAVES_VALID_MS
    return reviewStop({
      self: nodeId,
      askedMs: this.#askedMs,
      voters: [...configuration.voters, ...configuration.votersOutgoing],
      hasQuorum: (holds) => hasQuorum(configuration, holds),
      isConnected: (member) => links.isConnected(member),
      reports: new Map(
        [...health.reports].filter(([, { stop, heardMs }]) => stop?.wish !== 'leaves' || heardMs > oldestMs),
      ),
      isPatient: clock.monotonicMs() >= this.#answersDueMs,
    })
  }
}

function behindOf({ role, configuration, followers, lastIndex }: RaftStatus): readonly NodeId[] {
  if (role !== 'leader') return []
  return followers
    .filter(
      ({ matchIndex, recentlyActive, doubtful }) => !recentlyActive || doubtful || lastIndex - matchIndex > BEHIND_MAX,
    )
    .map(({ nodeId }) => nodeId)
    .filter((nodeId) => configuration.voters.includes(nodeId))
}
