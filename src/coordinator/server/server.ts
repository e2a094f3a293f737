import { ConfigError, isLoopback, type Logger, type NodeId, scrubbing, sleep, truncate } from '../../base/index.ts'
import type { FleetLog, StopReason } from '../../consensus/decision-log/index.ts'
import { resourceFromUrl } from '../../databases/from-url.ts'
import type { Resource } from '../../databases/sql/index.ts'
import { resourceOfJoined, tenantsName } from '../../protocol/index.ts'
import {
  type Connection,
  type Endpoint,
  type Hello,
  type LeaderHint,
  type Listener,
  listen,
  ProtocolError,
  parseEndpoint,
  type Rejected,
  RejectionCode,
  type RemoteParty,
  type TlsOptions,
  type Welcome,
  welcomeOf,
} from '../../protocol/wire/index.ts'
import {
  Authorizer,
  accessDigest,
  checkOwnCertificate,
  hasTokens,
  refuseViewer,
  tlsOptionsOf,
} from '../access/index.ts'
import {
  ActivityRecorder,
  AdminHandler,
  Approvals,
  BackupHandler,
  CallerLog,
  lateDecisions,
  makeStatus,
  oldestInDoubtMs,
  Reachability,
  RecentDecisions,
  ResourceChecks,
  TransactionTimes,
} from '../admin/index.ts'
import type { NodeStatus } from '../admin-api/index.ts'
import { CONSOLE_CLIENT } from '../admin-api/index.ts'
import { Coordinator } from '../commit/index.ts'
import type { ServerConfig } from '../config/index.ts'
import { NO_DATA } from '../config/index.ts'
import { DeadlockDetector } from '../deadlock/index.ts'
import type { InspectedDatabase } from '../participants/index.ts'
import {
  ConfiguredParticipants,
  connectedParticipants,
  DATABASE_SESSIONS_MAX,
  type OpenedService,
  openHttpServices,
  ParticipantRegistry,
  refuseParticipant,
} from '../participants/index.ts'
import { Resolver, tenantDatabases } from '../resolver/index.ts'
import { ClientSession } from './client-session.ts'
import { openLog } from './open-log.ts'
import { ParticipantSession } from './participant-session.ts'
import { type ChosenSeams, chooseSeams, drawSeed, type ServerSeams } from './seams.ts'
import { tenantServersOf } from './tenant-servers.ts'

/** How long a stopping server waits for pending decisions. */
const DRAIN_MS = 5_000

/**
 * How long to wait until another node leads. It normally takes one round trip; the replica gives up on a candidate
 * after an election timeout.
 */
const HAND_OVER_MS = 1_000

/**
 * One coordinator process: a replica of the decision log, the coordinator on top of it, the resolver, and the port for
 * peers and clients.
 *
 * @example
 * import { CoordinatorServer, loadConfig } from 'concordat/server'
 * import { pino } from 'pino'
 *
 * const server = await CoordinatorServer.start(loadConfig('concordat.yaml'), pino())
 * process.once('SIGTERM', () => void server.stop())
 */
export class CoordinatorServer {
  /** Resolves with a fatal error. The process must then exit. */
  readonly failed: Promise<Error>
  readonly #config: ServerConfig
  readonly #logger: Logger
  readonly #seams: ChosenSeams
  readonly #access: Authorizer
  readonly #callerLog: CallerLog
  readonly #replica: FleetLog
  readonly #resources: readonly Resource<unknown>[]
  /** The names under which applications may record database branches. */
  readonly #databaseNames: readonly string[]
  readonly #coordinator: Coordinator
  readonly #resolver: Resolver
  readonly #deadlocks: DeadlockDetector
  readonly #checks: ResourceChecks
  readonly #reachability: Reachability
  readonly #backups: BackupHandler
  readonly #handler: AdminHandler
  readonly #participants: ParticipantRegistry
  readonly #services: readonly OpenedService[]
  readonly #configured: ConfiguredParticipants
  readonly #sessions = new Set<ClientSession | ParticipantSession>()
  readonly #recent: RecentDecisions | undefined
  readonly #activity: ActivityRecorder | undefined
  readonly #startedMs: number
  #accessDigest: string
  #listener: Listener | undefined
  #tls: TlsOptions | undefined

  private constructor(
    config: ServerConfig,
    logger: Logger,
    seams: ChosenSeams,
    replica: FleetLog,
    resources: readonly Resource<unknown>[],
    services: readonly OpenedService[],
    failed: Promise<Error>,
  ) {
    const { clock } = seams
    this.#config = config
    this.#logger = logger
    this.#seams = seams
    const access = new Authorizer(config)
    this.#access = access
    this.#accessDigest = accessDigest(config.access)
    this.#callerLog = new CallerLog(logger, clock)
    this.#startedMs = clock.monotonicMs()
    this.#replica = replica
    this.#resources = resources
    const tenantServers = tenantServersOf(config.resources, resources)
    const tenants = tenantDatabases(tenantServers)
    const databases = [...resources, ...tenants]
    this.#databaseNames = [...config.resources, ...tenants].map(({ name }) => name)
    this.#services = services
    this.failed = failed
    this.#participants = new ParticipantRegistry(
      config.participants.map(({ name }) => name),
      seams.withTrace,
    )
    const { keepMs, keepCount, openMax } = config.transactions
    // Only the console shows these statistics, and they add a cost to every decision.
    const times = config.http === undefined ? undefined : new TransactionTimes(clock)
    this.#recent = config.http === undefined ? undefined : new RecentDecisions(clock)
    const oldestMs = () => oldestInDoubtMs(this.#coordinator, this.#resolver.status(), clock.monotonicMs())
    this.#activity = config.http === undefined ? undefined : new ActivityRecorder(clock, oldestMs)
    this.#coordinator = new Coordinator({
      log: replica,
      clusterId: config.cluster,
      clock,
      seed: drawSeed(seams),
      randomFill: seams.randomFill,
      options: { keepMs, keepCount, openMax, ...seams.coordination },
      logger,
      participants: seams.participants ?? this.#participants,
      observers: [
        { leading: () => this.#announceLeader(config.node), following: (leader) => this.#announceLeader(leader) },
        ...[...(seams.observers ?? []), times, this.#recent, this.#activity].filter((each) => each !== undefined),
      ],
    })
    this.#configured = new ConfiguredParticipants(databases, services, {
      clusterId: config.cluster,
      coordinator: this.#coordinator,
      registry: this.#participants,
      logger,
    })
    this.#resolver = new Resolver({
      coordinator: this.#coordinator,
      clusterId: config.cluster,
      participants: this.#configured.participants,
      clock,
      seed: drawSeed(seams),
      options: { scanMs: config.resolver.scanMs, graceMs: config.resolver.graceMs },
      logger,
    })
    this.#deadlocks = new DeadlockDetector({ resources, clock, logger })
    this.#checks = new ResourceChecks({ resources, clock, logger })
    this.#reachability = new Reachability({
      clock,
      checks: this.#checks,
      participants: this.#participants,
      clients: () => this.#sessions.size,
    })
    this.#backups = new BackupHandler(replica, clock)
    this.#handler = new AdminHandler({
      access,
      approvals: new Approvals({
        clock,
        randomFill: seams.randomFill,
        get isNeeded() {
          return access.rules?.approvals === 'againstDecision'
        },
      }),
      callerLog: this.#callerLog,
      coordinator: this.#coordinator,
      log: replica,
      clusterId: config.cluster,
      node: config.node,
      clock,
      resources: databases,
      tenantServers: tenantServers.map(({ server }) => tenantsName(server)),
      resolver: this.#resolver,
      recovery: this.#resolver.recovery,
      sources: () => [...this.#configured.sources, ...connectedParticipants(this.#participants)],
      backups: this.#backups,
      times,
      activity: this.#activity,
      status: () => this.status(),
      reachability: this.#reachability,
    })
  }

  /**
   * Opens the data directory, listens on the port and joins the fleet.
   *
   * @param given replaces seams; the simulator replaces all of them
   * @throws ConfigError for an invalid address, and the errors of the log and the port
   */
  static async start(
    config: ServerConfig,
    output: Logger,
    given: Partial<ServerSeams> = {},
  ): Promise<CoordinatorServer> {
    const logger = scrubbing(output)
    const tls = tlsOptionsOf(config, logger)
    const seams = chooseSeams(given, tls)
    const endpoint = listenEndpoint(config, given.network === undefined)
    const { promise: failed, resolve: fail } = Promise.withResolvers<Error>()
    const services = openHttpServices(config, seams)
    const resources = seams.resources ?? (await openResources(config.resources))
    const replica = await openLog(config, seams, {
      tls,
      outside: () => server.#reachability.now(),
      isBusy: () => server.#coordinator.isBusy,
      logger,
      onFatal: fail,
    })
    const server = new CoordinatorServer(config, logger, seams, replica, resources, services, failed)
    try {
      await server.#open(endpoint, tls)
      server.#checks.start()
    } catch (error) {
      await server.stop()
      throw error
    }
    return server
  }

  /** The port it listens on. */
  get port(): number {
    return this.#listener?.port ?? 0
  }

  /** For tests and the simulator. */
  get coordinator(): Coordinator {
    return this.#coordinator
  }

  /** For tests and the simulator. */
  get replica(): FleetLog {
    return this.#replica
  }

  get isLeading(): boolean {
    return this.#coordinator.isLeading
  }

  /** The configured databases, for inspecting what prepared branches block there. */
  get databases(): readonly InspectedDatabase[] {
    const { cluster } = this.#config
    return this.#configured.sources
      .filter(({ kind }) => kind !== 'service')
      .map(({ name, read }) => ({ name, look: () => read(cluster) }))
  }

  /** This node's own view of itself and the fleet. */
  status(): NodeStatus {
    return makeStatus({
      coordinator: this.#coordinator.status(),
      resolver: this.#resolver.status(),
      deadlocks: this.#deadlocks.status,
      fatalOf: (resource) => this.#checks.fatalOf(resource) ?? this.#configured.obstacleOf(resource),
      config: this.#config,
      accessDigest: this.#accessDigest,
      members: this.#replica.members(),
      participants: this.#participants.list(),
      rates: this.isLeading ? this.#recent?.rates() : undefined,
      late: lateDecisions(this.#coordinator, this.#seams.clock.monotonicMs()),
      uptimeMs: this.#seams.clock.monotonicMs() - this.#startedMs,
      residentBytes: this.#seams.residentBytes(),
      wallMs: this.#seams.clock.wallMs(),
    })
  }

  /**
   * @internal Applies new access rules, also to open connections, and closes those that are no longer allowed.
   * @throws ConfigError if the rules exclude this coordinator itself; the old rules then remain
   */
  setAccess(rules: ServerConfig['access']): void {
    if (this.#tls !== undefined) checkOwnCertificate(this.#tls, rules)
    this.#access.rules = rules
    this.#accessDigest = accessDigest(rules)
    for (const session of this.#clients()) session.identifyAgain()
    for (const connection of this.#listener?.connections ?? []) {
      const { remote, remoteAddress: address, certificate } = connection
      const denial = this.#access.denialOfHello(remote as Hello, { address, certificate })
      if (denial === undefined) continue
      this.#logger.warn({ remoteAddress: address, code: denial.code }, `closed a connection: ${denial.message}`)
      connection.close('its access was revoked')
    }
  }

  /**
   * Call before `stop`. Waits up to `timeoutMs` until the other coordinators form a majority without this one, and
   * keeps serving meanwhile. Returns at once if waiting would protect nothing, as when all are being stopped.
   */
  waitToStop(timeoutMs: number): Promise<StopReason> {
    return this.#replica.waitToStop(timeoutMs)
  }

  /**
   * Hands over the leadership, so that no caller waits for an election. Then refuses new transactions, waits up to 5 s
   * for pending decisions, and closes everything.
   */
  async stop(): Promise<void> {
    // First, because the new leader continues open transactions within a round trip, while draining can take seconds.
    await this.#replica.handOver(HAND_OVER_MS)
    await Promise.race([this.#coordinator.drain(), sleep(this.#seams.clock, DRAIN_MS), this.failed])
    this.#activity?.close()
    this.#checks.close()
    this.#deadlocks.close()
    this.#backups.close()
    await this.#resolver.close()
    for (const session of this.#sessions) session.close('this coordinator is stopping')
    await this.#listener?.close()
    await this.#coordinator.close()
    this.#configured.close()
    for (const { service } of this.#services) service.close()
    await Promise.allSettled(this.#resources.map((resource) => resource.inDoubt.close()))
  }

  async #open(endpoint: Endpoint, tls: TlsOptions | undefined): Promise<void> {
    this.#tls = tls
    this.#listener = await listen({
      network: this.#seams.network,
      ...endpoint,
      tls,
      isCertificateOptional: () => hasTokens(this.#access.rules),
      clusterId: this.#config.cluster,
      accept: (hello, remote) => this.#greet(hello, remote),
      onConnection: (connection) => this.#accept(connection),
      clock: this.#seams.clock,
      logger: this.#logger,
    })
    await this.#coordinator.start()
    this.#resolver.start()
    const { cluster, node, data } = this.#config
    const tlsNote =
      tls === undefined ? 'without TLS, so on loopback only' : tls.requestClientCertificate ? 'mutual TLS' : 'TLS'
    this.#logger.info(
      { ...endpoint, ...(data === NO_DATA ? {} : { data }) },
      `coordinator ${node} of ${cluster} listens on ${endpoint.host}:${this.port} (${tlsNote})`,
    )
  }

  #greet(hello: Hello, remote: RemoteParty): Welcome | Rejected {
    if (hello.role === 'kv') return noStore(hello.name)
    const denial = this.#access.denialOfHello(hello, remote)
    if (denial !== undefined) {
      this.#coordinator.noteRefusal(denial.code)
      return { kind: 'rejected', ...denial }
    }
    if (hello.role === 'peer') {
      const rejection = this.#replica.acceptPeer(hello, remote.address)
      if (rejection !== undefined) return rejection
    }
    if (hello.role === 'participant') {
      const rejection = refuseParticipant(hello.name, remote, this.#config)
      if (rejection !== undefined) return rejection
    }
    if (hello.role === 'client') {
      const connected = () => this.#clients().map(({ caller }) => caller)
      const rejection = refuseViewer(this.#access.callerOf(remote, hello.token), connected)
      if (rejection !== undefined) return rejection
    }
    return welcomeOf({
      clusterId: this.#config.cluster,
      node: this.#replica.identity(),
      leader: this.#hint(this.#coordinator.status().leader),
    })
  }

  #clients(): readonly ClientSession[] {
    return [...this.#sessions].filter((session) => session instanceof ClientSession)
  }

  #accept(connection: Connection): void {
    const { role } = connection.remote as Hello
    if (role === 'peer') {
      this.#replica.addPeerConnection(connection)
      return
    }
    const session = role === 'participant' ? this.#acceptParticipant(connection) : this.#acceptClient(connection)
    this.#sessions.add(session)
  }

  #acceptClient(connection: Connection): ClientSession {
    return new ClientSession(connection, {
      coordinator: this.#coordinator,
      handler: this.#handler,
      access: this.#access,
      deadlocks: this.#deadlocks,
      participants: this.#seams.participants ?? this.#participants,
      limits: this.#config.clients,
      databases: this.#databaseNames,
      hint: (leader) => this.#hint(leader),
      onEnd: (ended, reason) => {
        this.#sessions.delete(ended)
        if ((connection.remote as Hello).name !== CONSOLE_CLIENT) this.#coordinator.clientGone()
        this.#logEnd(connection, reason)
      },
    })
  }

  #acceptParticipant(connection: Connection): ParticipantSession {
    const session = new ParticipantSession(connection, {
      coordinator: this.#coordinator,
      resolver: this.#resolver,
      registry: this.#participants,
      deadlocks: this.#deadlocks,
      hint: (leader) => this.#hint(leader),
      onEnd: (ended, reason) => {
        this.#sessions.delete(ended)
        this.#participants.leave(ended.name, ended)
        const isPermanent = resourceOfJoined(ended.name) !== undefined && !this.#participants.knows(ended.name)
        if (isPermanent) this.#coordinator.participantGone(ended.name)
        this.#logEnd(connection, reason)
      },
    })
    this.#participants.enter(session.name, session)
    return session
  }

  /** Disconnects are normal; only a protocol error is worth a warning, because it means a misconfiguration. */
  #logEnd(connection: Connection, reason: Error): void {
    const { name, role } = connection.remote as Hello
    const { code } = reason as { readonly code?: string }
    const details = { remoteAddress: connection.remoteAddress, name: truncate(name, 200), code }
    const message = `the connection of ${role} ${details.name} ended: ${truncate(reason.message, 1_000)}`
    if (reason instanceof ProtocolError) this.#callerLog.warn(this.#access.callerAt(connection), details, message)
    else this.#logger.debug(details, message)
  }

  #hint(leader: NodeId | undefined): LeaderHint | undefined {
    const address = leader === undefined ? undefined : this.#replica.addressOf(leader)
    return leader === undefined || address === undefined ? undefined : { nodeId: leader, address }
  }

  #announceLeader(leader: NodeId | undefined): void {
    const hint = this.#hint(leader)
    for (const session of this.#sessions) session.announce(hint)
  }
}

/**
 * The address to listen on. Without mutual TLS it must be loopback, because every client that reaches the port can
 * decide transactions.
 */
function listenEndpoint(config: ServerConfig, isExposed: boolean): Endpoint {
  const own = config.members.find(({ id }) => id === config.node)
  const address = config.listen ?? own?.address ?? ''
  const endpoint = parseEndpoint(address)
  if (isExposed && config.tls?.ca === undefined && !isLoopback(endpoint.host)) {
    throw new ConfigError(
      `without mutual TLS a coordinator listens on loopback only, but its address is ${address}; set tls.key, tls.cert and tls.ca, or listen on 127.0.0.1`,
    )
  }
  return endpoint
}

function noStore(name: string): Rejected {
  const message = `this is the address of a coordinator, not of the key-value store ${JSON.stringify(name.slice(0, 80))}; use the participant's own address`
  return { kind: 'rejected', code: RejectionCode.wrongService, message }
}

/**
 * Creates the configured databases for the resolver, without connecting to them.
 *
 * @throws ConfigError when a URL's scheme does not match its kind, DriverMissingError when a driver is not installed
 */
async function openResources(resources: ServerConfig['resources']): Promise<readonly Resource<unknown>[]> {
  return await Promise.all(
    resources.map(async ({ name, kind, url, witness, allowUnflushed = false }) => {
      const options = { name, allowUnflushed, ...(witness !== undefined && { witness }) }
      const resource = await resourceFromUrl(url, options, DATABASE_SESSIONS_MAX)
      if (resource.kind === kind) return resource
      await resource.inDoubt.close()
      throw new ConfigError(
        `resource ${name}: its kind is ${kind}, but its URL is for ${resource.kind}; correct one of them`,
      )
    }),
  )
}
