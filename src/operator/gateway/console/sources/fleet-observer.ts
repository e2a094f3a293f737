import { type Clock, RecentMap, type Timer, type Txid, toError } from '../../../../base/index.ts'
import {
  type AskOptions,
  askLeader,
  askOwnInDoubt,
  askRecent,
  CONSOLE_CLIENT,
  CoordinatorUnreachableError,
  type InDoubtAnswer,
  leaderOf,
  type NodeStatus,
  type PendingApproval,
  type RecentAnswer,
  type RecentTransaction,
  type SettleAnswer,
  type SettlementsAnswer,
  type StatusAnswer,
  tryStatus,
} from '../../../../coordinator/admin-api/index.ts'
import { FleetHistory } from './fleet-history.ts'

export interface ObservedCoordinator extends StatusAnswer {
  readonly node: number
  /** For a coordinator that does not answer: when it last answered this console, and the end of its log then. */
  readonly lastSeen?: { readonly atMs: number; readonly lastIndex: number } | undefined
}

/** This console's snapshot of the fleet. Pages are rendered from it. */
export interface FleetObservation {
  readonly atMs: number
  /** Empty until a coordinator has named the members; `error` then says why none has. */
  readonly coordinators: readonly ObservedCoordinator[]
  readonly error?: string | undefined
  /** The leader's survey; without a leader, that of any coordinator that answers. */
  readonly inDoubt: InDoubtAnswer | undefined
  /** Overrides that are waiting for approval. */
  readonly approvals: readonly PendingApproval[]
}

/** All viewers share one observation, because each one queries every database. */
const FRESH_MS = 900
/** A busy leader has less time to spare, so it is asked less often. */
const BUSY_LEADER = { perSecond: 500, freshMs: 5_000 }
const STATUS_MS_MAX = 1_000
const SURVEY_MS_MAX = 1_500
/** How long a page about one transaction waits for the leader. */
const SETTLE_MS_MAX = 5_000
/** The maximum number of branches or overrides on a page. */
const LISTED_MAX = 200
const REMEMBERED_MAX = 2_000

export interface FleetObserverParts {
  /** The members, or some of their addresses if their ids are not known. */
  readonly members: readonly { readonly id?: number; readonly address: string }[]
  /** The coordinator whose gateway this is. */
  readonly node?: number
  /** Whether overrides may be waiting for approval. */
  readonly hasApprovals: () => boolean
  /** How often to copy the coordinators' history while no page is open. */
  readonly copyMs: number
  readonly ask: Omit<AskOptions, 'timeoutMs'>
  readonly clock: Clock
}

/** Polls all coordinators, even when a majority is down. */
export class FleetObserver {
  readonly history = new FleetHistory()
  readonly #parts: FleetObserverParts
  readonly #timer: Timer
  #last: { readonly atMs: number; readonly seen: Promise<FleetObservation> } | undefined
  #askedMs = Number.NEGATIVE_INFINITY
  #freshMs = FRESH_MS
  #cluster: string | undefined
  #addresses: ReadonlyMap<number, string>
  /** Given addresses at which a node has answered. They may be tunnels, so they win over those of the member list. */
  readonly #given = new Map<number, string>()
  readonly #lastSeen = new Map<number, ObservedCoordinator['lastSeen']>()
  /** Under load, the leader has forgotten a listed transaction by the time an operator clicks on it. */
  readonly #listed = new RecentMap<string, RecentTransaction>(REMEMBERED_MAX)

  constructor(parts: FleetObserverParts) {
    const { members, clock, copyMs } = parts
    this.#parts = parts
    this.#addresses = new Map(members.flatMap(({ id, address }) => (id === undefined ? [] : [[id, address]])))
    this.#timer = clock.every(copyMs, () => {
      if (clock.monotonicMs() - this.#askedMs >= copyMs / 2) void this.#askAll()
    })
  }

  /** The fleet's name, once a coordinator has answered. */
  get cluster(): string | undefined {
    return this.#cluster
  }

  /** Returns an observation that is at most a second old, or five if the leader is busy. */
  observe(): Promise<FleetObservation> {
    const nowMs = this.#parts.clock.monotonicMs()
    if (this.#last === undefined || nowMs - this.#last.atMs > this.#freshMs)
      this.#last = { atMs: nowMs, seen: this.#observe() }
    return this.#last.seen
  }

  /** The addresses of the coordinators that answer. */
  async answering(): Promise<readonly string[]> {
    return addressesOf((await this.observe()).coordinators)
  }

  async transaction(txid: Txid): Promise<SettleAnswer | Error> {
    const question = { method: 'settle', txid, cluster: undefined, waitMs: SURVEY_MS_MAX } as const
    return askLeader(await this.answering(), question, this.#options(SETTLE_MS_MAX)).catch(explain)
  }

  async overrides(): Promise<SettlementsAnswer | Error> {
    const question = { method: 'settle.list', limit: LISTED_MAX } as const
    return askLeader(await this.answering(), question, this.#options(SETTLE_MS_MAX)).catch(explain)
  }

  /** The answers of the coordinators that have led since they started. */
  async recent(question: Parameters<typeof askRecent>[1]): Promise<readonly (RecentAnswer | Error)[]> {
    const leaders = (await this.observe()).coordinators.filter(({ status }) => status?.history?.terms.length)
    const asking = leaders.map(async ({ address }) => {
      const answer = await askRecent(address, question, this.#options(STATUS_MS_MAX))
      for (const each of answer.transactions) this.#listed.set(each.txid, each)
      return answer
    })
    return Promise.all(asking.map((answer) => answer.catch(toError)))
  }

  /** A transaction that `recent` has returned. */
  listed(txid: string): RecentTransaction | undefined {
    return this.#listed.get(txid)
  }

  close(): void {
    this.#parts.clock.cancel(this.#timer)
  }

  async #observe(): Promise<FleetObservation> {
    const { coordinators, error } = await this.#askAll()
    const leader = leaderOf(coordinators)
    const [inDoubt, approvals] = await Promise.all([
      this.#survey(coordinators, leader),
      leader === undefined || !this.#parts.hasApprovals() ? [] : this.#approvals(leader),
    ])
    return { atMs: this.#parts.clock.wallMs(), coordinators, error, inDoubt, approvals }
  }

  async #askAll(): Promise<Pick<FleetObservation, 'coordinators' | 'error'>> {
    this.#askedMs = this.#parts.clock.monotonicMs()
    const error = this.#addresses.size === 0 ? await this.#findMembers() : undefined
    const asked = await Promise.all([...this.#addresses].map(([node, address]) => this.#ask(node, address)))
    const leader = leaderOf(asked)
    if (leader !== undefined) this.#learn(leader)
    // A former member is not down, and after a forced recovery it must not be started again.
    const coordinators = asked.filter(({ node, status }) => status !== undefined || this.#addresses.has(node))
    const isBusy = leader !== undefined && this.history.latestPerSecond >= BUSY_LEADER.perSecond
    this.#freshMs = isBusy ? BUSY_LEADER.freshMs : FRESH_MS
    return { coordinators, error }
  }

  /** @returns why no coordinator answered */
  async #findMembers(): Promise<string | undefined> {
    const asking = this.#parts.members.map(({ address }) => tryStatus(address, this.#options(STATUS_MS_MAX)))
    const answers = await Promise.all(asking)
    for (const { address, status } of answers) if (status !== undefined) this.#given.set(status.node, address)
    const status = answers.find((each) => each.status !== undefined)?.status
    if (status !== undefined) this.#learn(status)
    return status === undefined ? answers[0]?.error : undefined
  }

  async #ask(node: number, address: string): Promise<ObservedCoordinator> {
    const answer = await tryStatus(address, this.#options(STATUS_MS_MAX), this.history.knownMs(node))
    if (answer.status === undefined) return { ...answer, node, lastSeen: this.#lastSeen.get(node) }
    const nowMs = this.#parts.clock.wallMs()
    this.#lastSeen.set(node, { atMs: nowMs, lastIndex: answer.status.lastIndex })
    this.history.add(answer.status, nowMs)
    return { ...answer, node: answer.status.node }
  }

  /** Membership changes are not reflected in the configuration file. */
  #learn({ members, cluster }: NodeStatus): void {
    this.#cluster = cluster
    this.#addresses = new Map(members.map(({ node, address }) => [node, this.#given.get(node) ?? address]))
  }

  async #approvals({ node }: NodeStatus): Promise<readonly PendingApproval[]> {
    const address = this.#addresses.get(node) ?? ''
    return await askLeader([address], { method: 'approvals' }, this.#options(STATUS_MS_MAX)).then(
      ({ orders }) => orders,
      () => [],
    )
  }

  async #survey(
    seen: readonly ObservedCoordinator[],
    leader: NodeStatus | undefined,
  ): Promise<InDoubtAnswer | undefined> {
    const question = { limit: LISTED_MAX, waitMs: SURVEY_MS_MAX }
    const options = this.#options(2 * SURVEY_MS_MAX)
    if (leader !== undefined) {
      const asking = askLeader(addressesOf(seen), { method: 'in-doubt', ...question }, options)
      const answer = await asking.catch(() => undefined)
      if (answer !== undefined) return answer
    }
    const answering = seen.filter(({ status }) => status !== undefined)
    const own = answering.find(({ node }) => node === this.#parts.node) ?? answering[0]
    return own && (await askOwnInDoubt(own.address, question, options).catch(() => undefined))
  }

  #options(timeoutMs: number): AskOptions {
    return { ...this.#parts.ask, name: CONSOLE_CLIENT, timeoutMs }
  }
}

/** Of the coordinators that answer, the leader first. */
function addressesOf(coordinators: readonly ObservedCoordinator[]): readonly string[] {
  const leader = leaderOf(coordinators)
  const answering = coordinators.filter(({ status }) => status !== undefined)
  return answering
    .sort((a, b) => Number(b.status === leader) - Number(a.status === leader))
    .map(({ address }) => address)
}

/** The error's own advice is for the command line. */
function explain(thrown: unknown): Error {
  if (!(thrown instanceof CoordinatorUnreachableError)) return toError(thrown)
  return new Error('Only the leader knows all of this, and no leader answers.')
}
