import type { Clock } from '../../../base/index.ts'
import type { Authorizer } from '../../../coordinator/access/index.ts'
import type { PendingApproval } from '../../../coordinator/admin-api/index.ts'
import {
  type AskOptions,
  askLeader,
  askOwnInDoubt,
  type InDoubtAnswer,
  leaderOf,
  type NodeStatus,
  type StatusAnswer,
  tryStatus,
} from '../../../coordinator/admin-api/index.ts'
import type { ServerConfig } from '../../../coordinator/config/index.ts'

export interface ObservedCoordinator extends StatusAnswer {
  readonly node: number
  /**
   * For a coordinator that does not answer: when it last answered this gateway, which polls only while a page is open.
   */
  readonly lastSeenMs?: number | undefined
}

/** This gateway's snapshot of the fleet. Pages are rendered from it. */
export interface FleetObservation {
  readonly atMs: number
  readonly cluster: string
  /** The coordinator whose gateway this is. */
  readonly node: number
  readonly coordinators: readonly ObservedCoordinator[]
  /** The leader's survey; without a leader, that of any coordinator that answers. */
  readonly inDoubt: InDoubtAnswer | undefined
  /** Overrides that are waiting for approval. */
  readonly approvals: readonly PendingApproval[]
}

/** All viewers share one observation, because each one queries every database. */
const FRESH_MS = 1_000
const STATUS_MS_MAX = 1_000
const SURVEY_MS_MAX = 1_500
/** The maximum number of branches on a page, oldest first. */
const LISTED_MAX = 200

export interface FleetObserverParts {
  readonly config: Pick<ServerConfig, 'cluster' | 'node' | 'members'>
  readonly access: Pick<Authorizer, 'rules'>
  readonly ask: Omit<AskOptions, 'timeoutMs'>
  readonly clock: Clock
}

/** Polls all coordinators, even when a majority is down. */
export class FleetObserver {
  readonly #parts: FleetObserverParts
  #last: { readonly atMs: number; readonly seen: Promise<FleetObservation> } | undefined
  /** The addresses of later members, by node. */
  readonly #addresses: Map<number, string>
  readonly #seenMs = new Map<number, number>()

  constructor(parts: FleetObserverParts) {
    this.#parts = parts
    this.#addresses = new Map(parts.config.members.map(({ id, address }) => [id, address]))
  }

  /** Returns an observation that is at most a second old. */
  observe(): Promise<FleetObservation> {
    const nowMs = this.#parts.clock.monotonicMs()
    if (this.#last === undefined || nowMs - this.#last.atMs > FRESH_MS)
      this.#last = { atMs: nowMs, seen: this.#observe() }
    return this.#last.seen
  }

  async #observe(): Promise<FleetObservation> {
    const { config, access, clock } = this.#parts
    const coordinators = await Promise.all([...this.#addresses].map(([node, address]) => this.#ask(node, address)))
    const leader = leaderOf(coordinators)
    if (leader !== undefined) this.#learn(leader)
    const [inDoubt, approvals] = await Promise.all([
      this.#survey(coordinators, leader),
      leader === undefined || access.rules?.approvals !== 'againstDecision' ? [] : this.#approvals(leader),
    ])
    return { atMs: clock.wallMs(), cluster: config.cluster, node: config.node, coordinators, inDoubt, approvals }
  }

  async #ask(node: number, address: string): Promise<ObservedCoordinator> {
    const answer = await tryStatus(address, { ...this.#parts.ask, timeoutMs: STATUS_MS_MAX })
    if (answer.status === undefined) return { ...answer, node, lastSeenMs: this.#seenMs.get(node) }
    this.#seenMs.set(node, this.#parts.clock.wallMs())
    return { ...answer, node: answer.status.node }
  }

  /** Membership changes are not reflected in the configuration file. */
  #learn({ members }: NodeStatus): void {
    this.#addresses.clear()
    for (const { node, address } of members) this.#addresses.set(node, address)
  }

  async #approvals({ node }: NodeStatus): Promise<readonly PendingApproval[]> {
    const options = { ...this.#parts.ask, timeoutMs: STATUS_MS_MAX }
    const address = this.#addresses.get(node) ?? ''
    return await askLeader([address], { method: 'approvals' }, options).then(
      ({ orders }) => orders,
      () => [],
    )
  }

  async #survey(
    seen: readonly ObservedCoordinator[],
    leader: NodeStatus | undefined,
  ): Promise<InDoubtAnswer | undefined> {
    const question = { limit: LISTED_MAX, waitMs: SURVEY_MS_MAX }
    const options = { ...this.#parts.ask, timeoutMs: 2 * SURVEY_MS_MAX }
    const answering = seen.filter(({ status }) => status !== undefined)
    const addresses = answering.map(({ address }) => address)
    if (leader !== undefined) {
      const answer = await askLeader(addresses, { method: 'in-doubt', ...question }, options).catch(() => undefined)
      if (answer !== undefined) return answer
    }
    const own = answering.find(({ node }) => node === this.#parts.config.node) ?? answering[0]
    return own && (await askOwnInDoubt(own.address, question, options).catch(() => undefined))
  }
}
