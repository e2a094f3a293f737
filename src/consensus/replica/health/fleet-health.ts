import type { NodeId, Timer } from '../../../base/index.ts'
import type { MemberProblem } from '../../decision-log/index.ts'
import type { RaftStatus } from '../../raft/index.ts'
import type { PeerLinks } from '../members/peer-links.ts'
import type { NodeContext } from '../node-context.ts'
import { describeProblem } from './describe-problem.ts'
import {
  betterLeader,
  compareHealth,
  type Diagnosis,
  decodeFacts,
  diagnose,
  encodeFacts,
  type HealthFacts,
  type HealthReport,
  NO_HISTORY,
  reviewLeader,
} from './rules/index.ts'

/** The interval at which members report their health to each other. */
const REPORT_EVERY_MS = 1_000
/** An older report is ignored: its member is down or isolated, which Raft detects itself. */
const REPORT_VALID_MS = 5_000

export interface FleetHealthOptions extends NodeContext {
  /** This node's own facts, as of now. */
  readonly facts: () => HealthFacts
  readonly addressOf: (nodeId: NodeId) => string | undefined
  readonly links: Pick<PeerLinks, 'broadcastHealth'>
  readonly handOver: (to: NodeId) => Promise<NodeId>
  /** Called for each received report. `isStopChange`: the member's intent to stop has changed. */
  readonly onReport: (isStopChange: boolean) => void
}

/**
 * Exchanges health reports among the members. The leader transfers the leadership when another member has been more fit
 * to lead for a while; rules/ contains the rules.
 */
export class FleetHealth {
  readonly #options: FleetHealthOptions
  readonly #reports = new Map<NodeId, HealthReport>()
  #diagnosis: Diagnosis = new Map()
  #history = NO_HISTORY
  #isBehind = false
  /** The problems of this node that were last logged. */
  #loggedProblems = ''
  #timer: Timer | undefined

  constructor(options: FleetHealthOptions) {
    this.#options = options
  }

  start(): void {
    this.#timer = this.#options.clock.every(REPORT_EVERY_MS, () => this.#exchange())
  }

  close(): void {
    if (this.#timer !== undefined) this.#options.clock.cancel(this.#timer)
    this.#timer = undefined
  }

  /** Handles a member's health report. */
  receive(from: NodeId, text: string): void {
    const facts = decodeFacts(text)
    if (facts === undefined) return
    const known = this.#reports.get(from)?.stop?.wish ?? 'stays'
    this.#record(from, facts)
    this.#options.onReport((facts.stop?.wish ?? 'stays') !== known)
  }

  /** The newest report of each member, this one included. */
  get reports(): ReadonlyMap<NodeId, HealthReport> {
    return this.#reports
  }

  /** Reports this node's health now, without waiting for the next second. */
  announce(): void {
    const { nodeId, facts, links } = this.#options
    const own = facts()
    links.broadcastHealth(encodeFacts(own))
    this.#record(nodeId, own)
  }

  problemsOf(nodeId: NodeId): readonly MemberProblem[] {
    const address = this.#options.addressOf(nodeId)
    return (this.#diagnosis.get(nodeId) ?? []).map((problem) => describeProblem(problem, address))
  }

  /** Orders members by how well they would lead, the best first. */
  compare(a: NodeId, b: NodeId): number {
    return compareHealth(this.#diagnosis.get(a), this.#diagnosis.get(b))
  }

  #record(nodeId: NodeId, { wallMs, ...facts }: HealthFacts): void {
    const heardMs = this.#options.clock.monotonicMs()
    this.#reports.set(nodeId, { ...facts, clockMs: wallMs - heardMs, heardMs })
  }

  #exchange(): void {
    const { clock, status } = this.#options
    this.announce()
    const nowMs = clock.monotonicMs()
    for (const [member, { heardMs }] of this.#reports)
      if (nowMs - heardMs > REPORT_VALID_MS) this.#reports.delete(member)
    this.#diagnosis = diagnose(this.#reports)
    this.#logOwnProblems()
    const raft = status()
    if (raft.role === 'leader') this.#review(successorsOf(raft), nowMs)
    else this.#compareWithOthers(raft)
  }

  #review(successors: readonly NodeId[], nowMs: number): void {
    const { nodeId: self } = this.#options
    const { history, successor } = reviewLeader(this.#history, { nowMs, self, diagnosis: this.#diagnosis, successors })
    this.#history = history
    if (successor !== undefined) this.#handOver(successor)
  }

  #handOver(successor: NodeId): void {
    const { nodeId, logger, handOver } = this.#options
    const problems = this.problemsOf(nodeId)
    const why = problems.map(({ message }) => `it ${message}`).join('; ')
    const details = { successor, problems: problems.map(({ kind }) => kind) }
    logger.warn(details, `this node transfers the leadership to node ${successor}, which is more fit to lead: ${why}`)
    handOver(successor).then(
      (leader) => logger.info({ leader }, `node ${leader} now leads`),
      (error: Error) =>
        logger.warn({ err: error }, `this node still leads, although another is more fit to lead: ${error.message}`),
    )
  }

  /**
   * Compares this node with the other reporting voters, without the leader: a new election happens when the leader is
   * gone.
   */
  #compareWithOthers({ configuration, leader }: RaftStatus): void {
    const { nodeId: self, enqueue } = this.#options
    const successors = configuration.voters.filter((voter) => voter !== leader && this.#reports.has(voter))
    const isBehind = betterLeader({ self, diagnosis: this.#diagnosis, successors }) !== undefined
    if (isBehind === this.#isBehind) return
    this.#isBehind = isBehind
    // If other voters would lead better, this node campaigns after them.
    enqueue({ kind: 'deferCampaign', isBehind })
  }

  #logOwnProblems(): void {
    const { nodeId, logger } = this.#options
    const problems = this.problemsOf(nodeId)
    const kinds = problems.map(({ kind }) => kind).join()
    if (kinds === this.#loggedProblems) return
    this.#loggedProblems = kinds
    for (const { kind, message, advice } of problems) logger.warn({ problem: kind }, `this node ${message}. ${advice}`)
    if (problems.length === 0) logger.info({}, 'this node has no more problems that make it less fit to lead')
  }
}

/** The voters that can take over now, the most up-to-date first. */
export function successorsOf({ configuration, followers }: RaftStatus): readonly NodeId[] {
  return followers
    .filter(
      ({ nodeId, recentlyActive, doubtful }) => recentlyActive && !doubtful && configuration.voters.includes(nodeId),
    )
    .toSorted((a, b) => b.matchIndex - a.matchIndex)
    .map(({ nodeId }) => nodeId)
}
