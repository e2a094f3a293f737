import { channel } from 'node:diagnostics_channel'
import { type Clock, type ClusterId, type Timer, toError, waitAtMost } from '../../base/index.ts'
import { type AnyResource, detached, PoolWatch } from '../../databases/sql/index.ts'
import type { RecoveryProblem, RecoverySource, ResolveReport, UnresolvedBranch } from '../../protocol/index.ts'
import type { Tenant } from '../tenants/tenant.ts'
import type { TenantObserver } from '../tenants/tenants.ts'
import { CleanUps } from './clean-ups.ts'
import { DECIDING_CLUSTER } from './clusters.ts'
import type { Deciders, Inquirer } from './deciders.ts'
import { InquiryQueue } from './inquiry-queue.ts'
import type { DecidingParts } from './options.ts'
import { type Obstacle, ObstacleLog, problemsOf } from './problems.ts'
import { busyPauseMs, busyTransactions, isWaiting, SCANS, waitingPauseMs } from './scan-schedule.ts'
import { type Scanned, ServerScanner, type ServerScannerParts, SILENT_MS } from './server-scanner.ts'
import type { Server, Servers } from './servers.ts'
import type { Services } from './services/services.ts'

/** Publishes a `RecoveryStatus` after each scan. */
export const RECOVERY_CHANNEL = 'concordat:recovery'
const statuses = channel(RECOVERY_CHANNEL)

export interface RecoveryStatus {
  /** The names of the deciding databases. */
  readonly decideIn: string
  readonly oldestInDoubtMs: number
  /** Those that need an operator. */
  readonly problems: readonly RecoveryProblem[]
}

export interface RecoveryParts extends DecidingParts {
  readonly deciders: Pick<Deciders, 'all' | 'names' | 'inquirerOf'>
  readonly servers: Servers
  readonly services: Services
}

/** Decides when a process looks for abandoned branches, and when it deletes old rows. No timer of it keeps the process alive. */
export class Recovery implements RecoverySource {
  readonly #parts: RecoveryParts
  /** None if the application has a single database, which prepares nothing. */
  readonly #scanners = new Map<Scanned, ServerScanner>()
  readonly #ofServices = new Map<string, ServerScanner>()
  readonly #inquiries = this.#queues((cluster) => this.#parts.deciders.inquirerOf(cluster))
  /** One for each deciding database. */
  readonly #cleanUps: readonly CleanUps[]
  readonly #log: ObstacleLog
  readonly #busyTransactions: number
  readonly #unobserve: ((() => void) | undefined)[] = []
  /** One for all servers, so that the pools of an idle script are empty at the same time, and it exits. */
  #timer: Timer | undefined
  #dueMs = Number.POSITIVE_INFINITY
  #transactions = 0
  #transactionsAtTimer = 0
  #isClosed = false

  constructor(parts: RecoveryParts) {
    const { settings, deciders, servers, services, clock, logger } = parts
    const { resources, tenants, needsClaims } = settings
    const shared = {
      ...parts,
      answering: () => resources.filter(({ name }) => this.#scannerOf(name)?.isAnswering !== false),
      answeringServices: () => services.all.filter(({ name }) => this.#ofServices.get(name)?.isAnswering),
      isClosed: () => this.#isClosed,
      onDamage: () => this.#onChange(),
    }
    this.#parts = parts
    // The first one also deletes the witness rows from the time before the list.
    this.#cleanUps = deciders.all.map((decider, at) => {
      const clusters = at === 0 ? [...new Set([decider.cluster, DECIDING_CLUSTER])] : [decider.cluster]
      return new CleanUps({ ...shared, decider, clusters })
    })
    this.#log = new ObstacleLog(clock, logger)
    this.#busyTransactions = busyTransactions(resources.length + services.all.length)
    if (needsClaims) {
      for (const server of servers.all) this.#addServer(server)
      servers.onAdded = (server) => this.#addServer(server).scan()
      const inquiries = this.#queues((cluster) => services.inquirerOf(cluster))
      for (const service of services.all) {
        const scanned = { server: { members: [service] }, locate: () => services.locate(service), inquiries }
        this.#ofServices.set(service.name, this.#addScanner(scanned))
      }
      this.#unobserve = resources.map((resource) => Recovery.#observe(resource, new WeakRef(this)))
    }
    if (tenants !== undefined) {
      const observer: TenantObserver = {
        opened: ({ database }) => void Recovery.#observe(database, new WeakRef(this)),
        used: (tenant) => this.#cleanUpTenant(tenant),
      }
      tenants.observers.add(observer)
      this.#unobserve.push(() => void tenants.observers.delete(observer))
    }
    this.#schedule(SCANS.firstMs)
  }

  /** The age of the oldest branch that recovery left prepared. Where it can't look for branches, the time since which it can't. */
  get oldestInDoubtMs(): number {
    const nowMs = this.#parts.clock.monotonicMs()
    const ages = [
      ...this.#inDoubt.map(({ ageMs }) => ageMs),
      ...this.#allScanners.map(({ failingSinceMs = nowMs }) => nowMs - failingSinceMs),
      ...this.#cleanUps.map(({ oldestUnverifiedMs }) => oldestUnverifiedMs),
    ]
    return Math.round(ages.reduce((a, b) => Math.max(a, b), 0))
  }

  transactionBegan(): void {
    const count = ++this.#transactions
    if (count === this.#transactionsAtTimer + 1) this.#schedule(Math.min(SCANS.activeMs, this.#parts.settings.keepMs))
    if (count % this.#busyTransactions === 0) this.requestScans()
  }

  /** A statement has been running for `runningMs`. It may be waiting for the lock of an abandoned branch. */
  statementRuns(database: string, runningMs: number): void {
    const scanner = this.#scannerOf(this.#parts.settings.tenants?.serverOf(database)?.name ?? database)
    if (scanner === undefined || !isWaiting(runningMs, scanner.roundTripMs)) return
    scanner.request(waitingPauseMs(scanner.server.members[0]!.kind))
    this.requestScans()
  }

  /** A call has been running for `runningMs`. It may be waiting for an abandoned branch in any service that it reaches. */
  callRuns(runningMs: number): void {
    for (const scanner of this.#ofServices.values())
      if (isWaiting(runningMs, scanner.roundTripMs)) scanner.request(busyPauseMs('service', this.#scanners.size))
  }

  /** The process is busy, or waits for a branch that may be abandoned. */
  requestScans(): void {
    for (const [{ members }, scanner] of this.#scanners)
      scanner.request(busyPauseMs(members[0]!.kind, this.#scanners.size))
  }

  async resolve(): Promise<ResolveReport> {
    const [committed, rolledBack] = [this.#ended('committed'), this.#ended('rolledBack')]
    // No scan would find the helper of a dead process.
    if (this.#scanners.size === 0) await this.#parts.settings.resources[0]?.inDoubt.retireHelpers?.().catch(() => {})
    const scans = this.#resolveAll(this.#allScanners)
    try {
      // A job may be stopped before a silent database times out.
      const isLate = (await waitAtMost(this.#parts.clock, SILENT_MS + 1, scans)) === undefined
      const early = isLate ? await this.#cleanUpAll().catch(() => 0) : 0
      await scans
      const found = {
        committed: this.#ended('committed') - committed,
        rolledBack: this.#ended('rolledBack') - rolledBack,
        inDoubt: this.#inDoubt,
        unavailable: this.#allScanners
          .filter((each) => each.failingSinceMs !== undefined)
          .flatMap(({ server }) => server.members.map(({ name }) => name)),
      }
      return { ...found, deleted: early + (await this.#cleanUpAll()), problems: problemsOf(this.#obstacles) }
    } finally {
      this.#onChange()
    }
  }

  /** Resolves when the running statements have ended. */
  async close(): Promise<void> {
    this.#isClosed = true
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
    for (const unobserve of this.#unobserve) unobserve?.()
    await Promise.all([...this.#allScanners.map((each) => each.close()), ...this.#cleanUps.map((each) => each.running)])
  }

  get #allScanners(): readonly ServerScanner[] {
    return [...this.#scanners.values()]
  }

  #scannerOf(database: string): ServerScanner | undefined {
    const server = this.#parts.servers.of(database)
    return server && this.#scanners.get(server)
  }

  #queues(inquirerOf: (cluster: ClusterId) => Inquirer): (cluster: ClusterId) => InquiryQueue {
    const queues = new Map<ClusterId, InquiryQueue>()
    const create = (cluster: ClusterId): InquiryQueue => new InquiryQueue(inquirerOf(cluster), () => this.#isClosed)
    return (cluster) => queues.getOrInsertComputed(cluster, create)
  }

  #addServer(server: Server): ServerScanner {
    return this.#addScanner({ server, locate: () => this.#parts.servers.locate(server), inquiries: this.#inquiries })
  }

  #addScanner(scanned: Pick<ServerScannerParts, 'server' | 'locate' | 'inquiries'>): ServerScanner {
    const scanner = new ServerScanner({ ...this.#parts, ...scanned, onChange: () => this.#onChange() })
    this.#scanners.set(scanned.server, scanner)
    if (this.#isClosed) void scanner.close()
    return scanner
  }

  /** The check of a server may add scanners. */
  async #resolveAll(scanners: readonly ServerScanner[]): Promise<true> {
    const known = this.#scanners.size
    await Promise.all(scanners.flatMap((scanner) => [scanner.resolve(), scanner.server.check?.().catch(() => {})]))
    return this.#scanners.size === known || this.#resolveAll(this.#allScanners.slice(known))
  }

  /** @returns the number of deleted rows. @throws only if no deciding database works: the others report a problem */
  async #cleanUpAll(): Promise<number> {
    const runs = this.#cleanUps.map((cleanUps) => cleanUps.run())
    const counts = (await Promise.allSettled(runs)).flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
    return counts.length === 0 ? runs[0]! : counts.reduce((sum, count) => sum + count)
  }

  /** No process opens all tenants, so each deletes the old witness rows of those that it uses. */
  #cleanUpTenant({ database: { name, inDoubt }, maintain }: Tenant): void {
    if (inDoubt.witnesses === undefined) return
    const { settings, deciders, clock, logger } = this.#parts
    const forget = async (): Promise<void> => {
      for (const cluster of new Set([DECIDING_CLUSTER, ...deciders.all.map((each) => each.cluster)]))
        await inDoubt.forgetEvidence(cluster, Math.floor(clock.wallMs()) - settings.keepMs, { needsHorizon: true })
    }
    const report = (thrown: unknown): void =>
      logger.warn({ resource: name, err: toError(thrown) }, 'old witness rows of a tenant could not be deleted')
    maintain('witness', settings.keepMs, () => forget().catch(report))
  }

  get #inDoubt(): readonly UnresolvedBranch[] {
    return this.#allScanners.flatMap(({ resolver }) => resolver.inDoubt)
  }

  get #obstacles(): readonly Obstacle[] {
    return [...this.#allScanners, ...this.#cleanUps].flatMap(({ obstacles }) => obstacles)
  }

  #ended(how: 'committed' | 'rolledBack'): number {
    return this.#allScanners.reduce((count, { resolver }) => count + resolver.ended[how], 0)
  }

  #onChange(): void {
    if (this.#isClosed) return
    const obstacles = this.#obstacles
    this.#log.note(obstacles)
    if (this.#inDoubt.some(({ reason }) => reason === 'running' || reason === 'unavailable'))
      this.#schedule(SCANS.activeMs)
    if (!statuses.hasSubscribers) return
    statuses.publish({
      decideIn: this.#parts.deciders.names,
      oldestInDoubtMs: this.oldestInDoubtMs,
      problems: problemsOf(obstacles.filter(({ needsOperator }) => needsOperator)),
    } satisfies RecoveryStatus)
  }

  /** Scans all servers after `delayMs`, unless that is due earlier. */
  #schedule(delayMs: number): void {
    const { clock } = this.#parts
    const dueMs = clock.monotonicMs() + delayMs
    if (this.#isClosed || dueMs >= this.#dueMs) return
    if (this.#timer !== undefined) clock.cancel(this.#timer)
    this.#dueMs = dueMs
    this.#timer = Recovery.#after(clock, delayMs, new WeakRef(this))
  }

  /** The reference is weak, so that the instances which a hot reload abandons stop scanning. */
  static #after(clock: Clock, delayMs: number, weak: WeakRef<Recovery>): Timer {
    return detached(() =>
      clock.after(delayMs, () => {
        const recovery = weak.deref()
        if (recovery !== undefined) recovery.#onTimer()
      }),
    )
  }

  /** Statements outside of transactions. The reference is weak for the same reason. */
  static #observe(resource: AnyResource<unknown>, weak: WeakRef<Recovery>): (() => void) | undefined {
    const { name } = resource
    return PoolWatch.of(resource)?.statements.observe((runningMs) => weak.deref()?.statementRuns(name, runningMs))
  }

  #onTimer(): void {
    const { random } = this.#parts
    const isIdle = this.#transactions === this.#transactionsAtTimer
    this.#transactionsAtTimer = this.#transactions
    this.#dueMs = Number.POSITIVE_INFINITY
    this.#schedule((isIdle ? SCANS.idleMs : SCANS.activeMs) * (1 - random() / 5))
    for (const scanner of this.#allScanners) scanner.scan()
    if (this.#scanners.size === 0) this.#onChange()
    // A process that only loads the application, such as a build, must not create the tables.
    if (this.#transactions === 0) return
    const returns = this.#allScanners.reduce((count, scanner) => count + scanner.returns, 0)
    void this.#cleanUpInTurns(returns)
  }

  /** Each clean-up visits every server. Together they would need a connection to it for each deciding database. */
  async #cleanUpInTurns(returns: number): Promise<void> {
    let running: Promise<void> | undefined
    for (const cleanUps of this.#cleanUps) {
      if (running !== undefined) await waitAtMost(this.#parts.clock, SILENT_MS, running)
      if (this.#isClosed) return
      cleanUps.runIfDue(returns, () => this.#onChange())
      running = cleanUps.running
    }
  }
}
