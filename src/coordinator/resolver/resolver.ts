import type { SeamPoints } from '../../base/index.ts'
import { type Clock, type ClusterId, type Logger, Prng, silentLogger, type Txid, withPoints } from '../../base/index.ts'
import { databaseOf, PLACEHOLDER_BRANCH, type RecoverySource } from '../../protocol/index.ts'
import type { RemoteParticipant } from '../commit/index.ts'
import type { ResolverCoordinator } from './branch-settler.ts'
import { InDoubtScanner } from './in-doubt-scanner.ts'
import { Orphans } from './orphans.ts'
import { RecoveryReporter } from './recovery-reporter.ts'
import { RESOLVER_DEFAULTS, type ResolverOptions } from './resolver-options.ts'
import type { ResolverStatus } from './resolver-status.ts'

/** The crash points of the resolver's calls. */
const RESOLVER_POINTS: SeamPoints<RemoteParticipant> = {
  decide: ({ txid }) => ({
    txid,
    before: 'coordinator.resolver.before-settle',
    after: 'coordinator.resolver.settled',
    isDone: ({ kind }) => kind === 'done',
  }),
}

export interface ResolverParts {
  readonly coordinator: ResolverCoordinator
  readonly clusterId: ClusterId
  /** The databases, under the names that applications use, and the services with URLs. The caller closes them. */
  readonly participants: readonly RemoteParticipant[]
  readonly clock: Clock
  /** Seeds the jitter of retries. */
  readonly seed: number
  readonly options?: Partial<ResolverOptions>
  readonly logger?: Logger
}

/** The maximum number of undelivered decisions to scan for unconfigured databases. */
const SCANNED_MAX = 10_000

/**
 * Finds prepared branches that their application does not finish, and settles them as their transaction was decided
 * (P7). The application may be dead, or cut off from its database. The resolver works only while its coordinator leads.
 */
export class Resolver {
  /** For applications. */
  readonly recovery: RecoverySource
  readonly #parts: ResolverParts
  readonly #options: ResolverOptions
  readonly #scanners: readonly InDoubtScanner[]
  readonly #orphans: Orphans
  #unobserve: (() => void) | undefined

  constructor(parts: ResolverParts) {
    const { coordinator, clusterId, clock, logger = silentLogger } = parts
    this.#parts = parts
    this.#options = { ...RESOLVER_DEFAULTS, ...parts.options }
    const prng = new Prng(parts.seed)
    this.#orphans = new Orphans({ ...parts, logger, graceMs: this.#options.graceMs })
    const shared = { orphans: this.#orphans, coordinator, clusterId, clock, prng, options: this.#options, logger }
    this.#scanners = parts.participants.map(
      (remote) => new InDoubtScanner({ ...shared, remote: withPoints(remote, RESOLVER_POINTS) }),
    )
    this.recovery = new RecoveryReporter({
      ...shared,
      graceMs: this.#options.graceMs,
      scanners: this.#scanners,
      unconfigured: () => this.#unconfigured(),
    })
  }

  /** Starts. The resolver works whenever its coordinator leads. */
  start(): void {
    if (this.#unobserve !== undefined) return
    this.#unobserve = this.#parts.coordinator.observe({
      leading: () => this.#begin(),
      following: () => this.#end(),
      clientGone: () => this.scan(),
      // These requests end a transaction whose calls may have left executions that no request names.
      abortRequested: () => this.#expectStrays(),
      requested: (_txid, [first]) => first?.participant === PLACEHOLDER_BRANCH.participant && this.#expectStrays(),
    })
    if (this.#parts.coordinator.isLeading) this.#begin()
  }

  /** Scans every participant now, and again after the grace time. */
  scan(): void {
    for (const scanner of this.#scanners) scanner.alert()
  }

  /**
   * Reports that a connected participant inquired about `txid`. The resolver can't scan such a participant for orphans.
   */
  asked(participant: string, txid: Txid): void {
    const { coordinator } = this.#parts
    if (coordinator.isLeading && coordinator.needsOperator(txid)) this.#orphans.asked(participant, txid)
  }

  /** The wall clock at this resolver's creation. */
  get startedMs(): number {
    return this.#orphans.startedMs
  }

  status(): ResolverStatus {
    return {
      running: this.#unobserve !== undefined && this.#parts.coordinator.isLeading,
      resources: this.#scanners.map((scanner) => scanner.status()),
      unconfigured: this.#unconfigured(),
      orphans: this.#orphans.counts(),
    }
  }

  /** Stops scanning. Running calls to databases end by themselves. */
  async close(): Promise<void> {
    this.#unobserve?.()
    this.#unobserve = undefined
    this.#end()
  }

  #expectStrays(): void {
    for (const scanner of this.#scanners) scanner.expectStrays()
  }

  #begin(): void {
    this.#orphans.clear()
    for (const scanner of this.#scanners) scanner.start()
  }

  #end(): void {
    for (const scanner of this.#scanners) scanner.stop()
    this.#orphans.clear()
  }

  #unconfigured(): ResolverStatus['unconfigured'] {
    const configured = new Set(this.#scanners.map(({ name }) => name))
    const oldMs = this.#parts.clock.monotonicMs() - this.#options.graceMs
    const counts = new Map<string, number>()
    for (const [, record] of this.#parts.coordinator.overdue(oldMs, SCANNED_MAX)) {
      const database = databaseOf(record)
      if (database !== undefined && !configured.has(database)) counts.set(database, (counts.get(database) ?? 0) + 1)
    }
    return [...counts].map(([participant, branchCount]) => ({ participant, branchCount }))
  }
}
