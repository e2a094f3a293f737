import { Counter, collectDefaultMetrics, type Metric, Registry } from 'prom-client'
import { type BranchId, type Clock, RecentMap, systemClock, type Txid } from '../../base/index.ts'
import type { NodeStatus } from '../../coordinator/admin-api/index.ts'
import type { CoordinatorObserver } from '../../coordinator/commit/index.ts'
import type { BranchRecord } from '../../protocol/index.ts'
import { DurationHistogram, REQUEST_SECONDS } from '../http-thread/index.ts'
import { GAUGES, type GaugeInputs } from './gauges.ts'
import { participantLabels } from './participant-labels.ts'

const WRITE_SECONDS = [0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1]
/** Each sample wakes the process. */
const LOOP_SAMPLE_MS = 100
/** A request that is refused, or repeated after its decision, leaves an entry until it is evicted as the oldest. */
const COLLECTING_MAX = 20_000

const NO_INPUTS: GaugeInputs = { databaseSamples: new Map(), sampledAtMs: new Map(), freeBytes: undefined }

/** One line of the Prometheus exposition. */
interface Sample {
  readonly metricName?: string
  readonly labels?: object | undefined
  readonly value: number
}

/** A coordinator's metrics, in the Prometheus text format. */
export class Metrics {
  readonly writes = new DurationHistogram(WRITE_SECONDS)
  readonly requests = new DurationHistogram()
  readonly #registry = new Registry()
  readonly #changes = this.#counter(
    'leader_changes_total',
    'Changes of the leader that this coordinator saw, its own elections included',
  )
  readonly #aborts = this.#counter('aborts_total', 'Aborts, by their cause', ['reason', 'participant'])
  readonly #refusals = this.#counter('refusals_total', 'Requests that it refused', ['code'])
  readonly #settled = this.#counter(
    'branches_settled_total',
    'Prepared branches that the coordinators ended, because their application did not',
    ['participant', 'by'],
  )
  readonly #blockedSeconds = this.#counter(
    'blocked_session_seconds_total',
    'How long sessions have waited behind prepared branches, added up; its rate is how many do so on average',
    ['participant'],
  )
  readonly #decided = { committed: 0, aborted: 0 }
  readonly #clock: Clock
  readonly #labelOf: (participant: string) => string
  readonly #durations: TransactionDurations
  #leaderlessMs = 0
  /** Undefined while a leader is known. */
  #leaderlessSinceMs: number | undefined

  /** @param configured the names of databases and services */
  constructor(configured: readonly string[] = [], clock: Clock = systemClock) {
    this.#clock = clock
    this.#leaderlessSinceMs = clock.monotonicMs()
    this.#labelOf = participantLabels(configured)
    this.#durations = new TransactionDurations(clock, this.#labelOf)
    // `rate` misses the first event of a series that does not begin at 0, and these events are rare.
    for (const participant of configured.map(this.#labelOf)) {
      this.#blockedSeconds.inc({ participant }, 0)
      for (const by of ['resolver', 'operator']) this.#settled.inc({ participant, by }, 0)
    }
    collectDefaultMetrics({ register: this.#registry, eventLoopMonitoringPrecision: LOOP_SAMPLE_MS })
  }

  /** The hooks that the coordinator calls. */
  get observer(): CoordinatorObserver {
    const durations = this.#durations
    return {
      leading: () => this.#leaderChanged(true),
      following: (leader) => this.#leaderChanged(leader !== undefined),
      requested: (txid, branches) => durations.requested(txid, branches),
      voted: (txid, branch) => durations.voted(txid, branch),
      ended: (participant, inDoubtMs) => durations.inDoubt.add(this.#labelOf(participant), inDoubtMs),
      decided: (txid, outcome, durationMs) => {
        this.#decided[outcome.kind] += 1
        if (durationMs !== undefined) durations.decided(txid, durationMs)
        if (outcome.kind !== 'aborted') return
        const { reason, participant } = outcome
        this.#aborts.inc({ reason, participant: participant === undefined ? '' : this.#labelOf(participant) })
      },
      refused: (code) => this.#refusals.inc({ code }),
      recovered: (_txid, _branch, participant, _decision, by) => {
        this.#settled.inc({ participant: this.#labelOf(participant), by })
      },
    }
  }

  /** Adds to the total time for which a database's sessions were blocked. */
  addBlockedTime(participant: string, seconds: number): void {
    this.#blockedSeconds.inc({ participant: this.#labelOf(participant) }, seconds)
  }

  get contentType(): string {
    return this.#registry.contentType
  }

  /** The response to a scrape. */
  text(status: NodeStatus, inputs = NO_INPUTS): Promise<string> {
    for (const { name, help, isLeaderOnly, read } of GAUGES) {
      const readings = isLeaderOnly === true && !status.serving ? [] : read(status, inputs)
      const samples = readings.map(([value, labels]) => ({ value, labels }))
      this.#set('gauge', name, help, samples)
    }
    const decided = Object.entries(this.#decided).map(([outcome, value]) => ({ labels: { outcome }, value }))
    this.#set('counter', 'transactions_total', 'Decisions of this coordinator while it led', decided)
    const deadlocks = [{ value: status.deadlocks.found }]
    this.#set('counter', 'deadlocks_total', 'Deadlocks over several databases that it found', deadlocks)
    const leaderless = [{ value: this.#leaderlessUntil(this.#clock.monotonicMs()) / 1_000 }]
    this.#set('counter', 'leaderless_seconds_total', 'How long it has known no leader', leaderless)
    const { decisions, votes, inDoubt } = this.#durations
    this.#histogram('decision', 'From the commit request to the decision', decisions, 'votes')
    this.#histogram('vote', 'From the commit request to a vote that the leader asked for', votes, 'participant')
    this.#histogram('in_doubt', 'From the request until a branch is known to have ended', inDoubt, 'participant')
    this.#histogram('disk_write', 'Durable writes of the log', this.writes)
    this.#histogram('http_request', 'Requests to the HTTP gateway', this.requests, 'route', 'code')
    return this.#registry.metrics()
  }

  #leaderChanged(isKnown: boolean): void {
    const nowMs = this.#clock.monotonicMs()
    this.#leaderlessMs = this.#leaderlessUntil(nowMs)
    this.#leaderlessSinceMs = isKnown ? undefined : nowMs
    if (isKnown) this.#changes.inc()
    this.#durations.clear()
  }

  #leaderlessUntil(nowMs: number): number {
    return this.#leaderlessMs + (nowMs - (this.#leaderlessSinceMs ?? nowMs))
  }

  #histogram(what: string, help: string, { bounds, series }: DurationHistogram, ...labelNames: string[]): void {
    const name = `${what}_duration_seconds`
    const samples = [...series].flatMap(([key, { counts, seconds }]) => {
      const labels = Object.fromEntries(labelNames.map((label, at) => [label, key.split('\n')[at]]))
      const sample = (part: string, value: number, more?: object): Sample => {
        return { metricName: `concordat_${name}_${part}`, labels: { ...labels, ...more }, value }
      }
      let total = 0
      const buckets = counts.map((count, at) => {
        total += count
        return sample('bucket', total, { le: bounds[at] ?? '+Inf' })
      })
      return [...buckets, sample('sum', seconds), sample('count', total)]
    })
    this.#set('histogram', name, help, samples)
  }

  /** Exposes values that are counted elsewhere. A `Gauge` without labels would report 0 for an unknown value. */
  #set(type: string, shortName: string, help: string, values: readonly Sample[]): void {
    const name = `concordat_${shortName}`
    this.#registry.removeSingleMetric(name)
    this.#registry.registerMetric({ name, get: () => ({ name, help, type, values }) } as unknown as Metric)
  }

  #counter(name: string, help: string, labelNames: string[] = []): Counter {
    return new Counter({ name: `concordat_${name}`, help, labelNames, registers: [this.#registry] })
  }
}

const lacksVote = ({ vote }: BranchRecord): boolean => vote === undefined

/** Measures decisions and votes. It keeps nothing for a transaction whose votes came with its request. */
export class TransactionDurations {
  readonly decisions = new DurationHistogram()
  readonly votes = new DurationHistogram()
  readonly inDoubt = new DurationHistogram([...REQUEST_SECONDS.slice(1), 60, 300, 1_800])
  readonly #collecting = new RecentMap<Txid, { readonly missing: BranchRecord[]; readonly sinceMs: number }>(
    COLLECTING_MAX,
  )
  readonly #clock: Clock
  readonly #labelOf: (participant: string) => string

  constructor(clock: Clock, labelOf: (participant: string) => string) {
    this.#clock = clock
    this.#labelOf = labelOf
  }

  clear(): void {
    this.#collecting.clear()
  }

  requested(txid: Txid, branches: readonly BranchRecord[]): void {
    if (!branches.some(lacksVote) || this.#collecting.has(txid)) return
    this.#collecting.set(txid, { missing: branches.filter(lacksVote), sinceMs: this.#clock.monotonicMs() })
  }

  voted(txid: Txid, branch: BranchId): void {
    const { missing = [], sinceMs = 0 } = this.#collecting.get(txid) ?? {}
    const at = missing.findIndex((each) => each.branch === branch)
    if (at < 0) return
    const [voter] = missing.splice(at, 1)
    this.votes.add(this.#labelOf(voter!.participant), this.#clock.monotonicMs() - sinceMs)
  }

  decided(txid: Txid, durationMs: number): void {
    const isGathered = this.#collecting.size > 0 && this.#collecting.delete(txid)
    this.decisions.add(isGathered ? 'gathered' : 'sent', durationMs)
  }
}
