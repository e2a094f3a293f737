import { assert, hit, InvariantError, type Logger, type NodeId } from '../../base/index.ts'
import type { Connection, Hello, NodeIdentity, Rejected } from '../../protocol/wire/index.ts'
import { rejectionOf } from '../../protocol/wire/index.ts'
import type {
  ChangeOptions,
  DecisionLogHandler,
  DecisionLogStatus,
  FleetLog,
  MembersRequest,
  MembersView,
  ProposeOptions,
  ProposeResult,
  StopReason,
} from '../decision-log/index.ts'
import {
  Applier,
  isHandedOver,
  NodeRemovedError,
  NotLeaderError,
  ProposalTooLargeError,
  ReadBarriers,
  randomBytes,
  SnapshotStream,
} from '../decision-log/index.ts'
import { Raft, type RaftEffect } from '../raft/index.ts'
import { DiskMonitor } from './health/disk-monitor.ts'
import { FleetHealth } from './health/fleet-health.ts'
import type { HealthFacts } from './health/rules/index.ts'
import { SafeStop } from './health/safe-stop.ts'
import { LeadershipTransfer } from './leadership-transfer.ts'
import { bootstrapMembers, Membership } from './members/membership.ts'
import type { PeerLinks } from './members/peer-links.ts'
import { viewMembers } from './members/view-members.ts'
import type { NodeContext } from './node-context.ts'
import {
  completeTuning,
  electionTimeoutTicksOf,
  PROPOSAL_BYTES_MAX,
  type ReplicaOptions,
  type ReplicaTuning,
  raftOptionsOf,
  tickMsOf,
} from './options.ts'
import { RaftDriver } from './raft-driver.ts'
import { Snapshots } from './snapshots/snapshots.ts'
import { RaftStorage } from './storage/raft-storage.ts'
import { Ticker } from './ticker.ts'

/** After this time, a leader with an unfinished write transfers the leadership. In election timeouts. */
const SLOW_DISK_TIMEOUTS = 2
/** How long a former leader waits for a message of its successor, in election timeouts. */
const SUCCESSOR_TIMEOUTS = 4
/** How long a new node waits for the other members of its group before it campaigns. */
const MEMBERS_WAIT_MS = 5_000
/** How long a lone node waits for the unknown peers in its configuration. Running ones dial it at least every 5 s. */
const UNKNOWN_PEERS_WAIT_MS = 6_000
const PEER_POLL_MS = 20

type RoleChange = Extract<RaftEffect, { kind: 'roleChanged' }>

/** The space in a segment that a payload cannot use: the header page and the frames around the payload. */
const SEGMENT_OVERHEAD_BYTES = 8 * 1024

/**
 * One member of the replicated log: Raft with a durable log and the network. Only this class connects consensus with
 * I/O.
 *
 * The listener belongs to the server. It asks `acceptPeer` about each hello with role `peer`, and passes the connection
 * to `addPeerConnection`. A group of one needs neither.
 *
 * @example
 * const replica = await Replica.open({ nodeId, clusterId, members, directory, disk: nodeDisk, network: tcpNetwork(),
 *   clock: systemClock, seed, logger, onFatal: (error) => stopWith(error) })
 * await replica.start(coordinator)
 */
export class Replica implements FleetLog {
  readonly #options: ReplicaOptions
  readonly #tuning: ReplicaTuning
  readonly #storage: RaftStorage
  readonly #membership: Membership
  readonly #links: PeerLinks
  readonly #raft: Raft
  readonly #applier: Applier
  readonly #reads = new ReadBarriers()
  readonly #driver: RaftDriver
  readonly #snapshots: Snapshots
  readonly #transfer: LeadershipTransfer
  readonly #diskMonitor: DiskMonitor
  readonly #health: FleetHealth
  readonly #safeStop: SafeStop
  #ticker: Ticker | undefined
  #role: RoleChange['role'] = 'follower'
  #leader: NodeId | undefined
  #removed = false
  #mayRest = false
  #state: 'opened' | 'running' | 'stopped' = 'opened'

  private constructor(options: ReplicaOptions, tuning: ReplicaTuning, storage: RaftStorage) {
    const { nodeId, clock, logger, tap, later = setImmediate } = options
    const node: NodeContext = {
      nodeId,
      clock,
      logger,
      status: () => this.#raft.status(),
      enqueue: (event) => this.#driver.enqueue(event),
      onFatal: (error) => this.#fail(error),
    }
    this.#options = options
    this.#tuning = tuning
    this.#storage = storage
    this.#membership = new Membership({
      ...node,
      replica: options,
      storage,
      hasLostLog: () => this.#raft.isDoubtful,
      onHealth: (from, facts) => this.#health.receive(from, facts),
      schedule: () => this.#driver.schedule(),
      onRemoved: () => this.#leave(),
    })
    const { members, links } = this.#membership
    this.#links = links
    const onProgress = () => this.#snapshots.check()
    this.#applier = new Applier({ ...node, later, applied: storage.applied, members, onProgress })
    this.#raft = new Raft(raftOptionsOf(options, tuning, members.configuration), storage.recovered)
    tap?.opened(this.#raft, storage.recovered)
    if (storage.damage !== undefined) warnOfDamage(logger, storage.damage)
    this.#driver = new RaftDriver({
      raft: this.#raft,
      storage,
      applier: this.#applier,
      reads: this.#reads,
      uncommittedBytesMax: tuning.uncommittedBytesMax,
      ticker: () => this.#ticker,
      later,
      send: (message) => links.send(message),
      onRoleChanged: (effect) => this.#roleChanged(effect),
      onConfiguration: (effect) => this.#membership.configuration(effect),
      onSnapshot: (effect) => this.#snapshots.carryOut(effect),
      onTransferFailed: (effect) => this.#transfer.failed(effect),
      takePeerRecords: (writes) => this.#membership.takePeerRecords(writes),
      onFatal: node.onFatal,
      tap,
    })
    this.#snapshots = new Snapshots({
      ...node,
      storage,
      applier: this.#applier,
      tuning,
      send: (message) => this.#driver.send(message),
      onMembers: (installed) => this.#membership.inForce(installed),
    })
    this.#health = new FleetHealth({
      ...node,
      facts: () => this.#healthFacts(),
      addressOf: (member) => this.addressOf(member),
      links,
      handOver: (to) => this.#transfer.transfer(to),
      onReport: (isStopChange) => this.#safeStop.onReport(isStopChange),
    })
    const successorTimeoutMs = SUCCESSOR_TIMEOUTS * tuning.electionTimeoutMs
    this.#transfer = new LeadershipTransfer({ ...node, successorTimeoutMs, links, health: this.#health })
    this.#safeStop = new SafeStop({ ...node, links, health: this.#health })
    this.#diskMonitor = new DiskMonitor({
      tickMs: tickMsOf(tuning),
      patienceTicks: SLOW_DISK_TIMEOUTS * electionTimeoutTicksOf(tuning),
      oldestWriteMs: () => storage.oldestWriteAgeMs,
    })
  }

  /**
   * Opens the directory and reads the log. The node takes part only after `start`.
   *
   * @throws WalLockedError, WalIdentityError, WalNotEmptyError, WalVersionError, WalDamagedError, WalFailedError,
   * ReplicaLogMalformedError, SnapshotDamagedError, SnapshotVersionError
   */
  static async open(options: ReplicaOptions): Promise<Replica> {
    checkMembers(options)
    const tuning = completeTuning(options.options)
    let replica: Replica | undefined
    const storage = await RaftStorage.open({
      disk: options.disk,
      directory: options.directory,
      clusterId: options.clusterId,
      nodeId: options.nodeId,
      clock: options.clock,
      random: () => randomBytes(options, 16),
      segmentBytesMax: tuning.segmentBytesMax,
      bootstrap: bootstrapMembers(options).data,
      mayRebuild: options.network !== undefined,
      hasOthers: options.members.length > 1 || options.join === true,
      later: options.later,
      // The log rejects an append before it reports the failure, so callers that wait for it in here get the error too.
      onFailure: (error) => (replica === undefined ? options.onFatal(error) : replica.#fail(error)),
    })
    try {
      replica = new Replica(options, tuning, storage)
      return replica
    } catch (error) {
      await storage.close()
      throw error
    }
  }

  async start(handler: DecisionLogHandler): Promise<void> {
    assert(this.#state === 'opened', 'a replica is started once')
    this.#state = 'running'
    await this.#snapshots.restore(handler)
    hit('raft.start.restored')
    // The replica may have been stopped meanwhile.
    if (this.#isStopped) return
    this.#applier.start(handler)
    this.#membership.open()
    if (this.#removed) return
    if (this.#options.network !== undefined) this.#awaitPeers(this.#options.clock.monotonicMs())
    // The core requests the committed entries in its first step.
    this.#driver.tick(1)
    this.#applier.whenApplied(this.#raft.status().commitIndex, () => this.#leadAlone())
  }

  propose(payload: Uint8Array, options: ProposeOptions = {}): ProposeResult {
    if (!this.#applier.isLeading) return this.#refused('notLeader')
    const bytesMax = Math.min(PROPOSAL_BYTES_MAX, (this.#tuning.segmentBytesMax ?? Infinity) - SEGMENT_OVERHEAD_BYTES)
    if (payload.length > bytesMax) throw new ProposalTooLargeError(payload.length, bytesMax)
    const hasRoom = !this.#storage.spaceLow || (options.reserve === true && this.#driver.fitsOnDisk(payload))
    if (!hasRoom) return this.#refused('diskFull')
    return this.#driver.propose(payload) ? { kind: 'accepted' } : this.#refused('backPressure')
  }

  readBarrier(): Promise<void> {
    if (this.#removed) return Promise.reject(new NodeRemovedError(this.#options.nodeId))
    if (this.#state !== 'running') return Promise.reject(new NotLeaderError(undefined))
    this.#driver.schedule()
    return this.#reads.add()
  }

  /**
   * The current state as the bytes of a snapshot, for backups. It is linearizable on every member. Close the stream
   * afterwards.
   *
   * @throws NotLeaderError, NodeRemovedError
   */
  async streamSnapshot(): Promise<SnapshotStream> {
    await this.readBarrier()
    return new SnapshotStream(this.#applier.freeze(), this.#options)
  }

  identity(): NodeIdentity {
    return this.#membership.identity()
  }

  memberMinors(): readonly (number | undefined)[] {
    return this.#membership.members.nodeIds.map((nodeId) => this.#links.minorOf(nodeId))
  }

  get leader(): NodeId | undefined {
    return this.#leader
  }

  members(): MembersView {
    const view = viewMembers(this.#membership.members, this.#raft.status(), this.#links)
    const members = view.members.map((each) => ({ ...each, problems: this.#health.problemsOf(each.nodeId) }))
    // This node's own log may not contain its removal; then the other members reported it.
    return { ...view, members, removed: view.removed || this.#removed }
  }

  /** The nodes in the option `members` that the directory does not know. */
  get unknownPeers(): readonly NodeId[] {
    return this.#membership.unknownPeers
  }

  /** Whether this node has always been alone, and the option `members` now lists others. */
  get isAloneAmongUnknownPeers(): boolean {
    return this.#membership.isAloneAmongUnknownPeers
  }

  addressOf(nodeId: NodeId): string | undefined {
    return this.#membership.members.addressOf(nodeId)
  }

  /**
   * Changes the members; resolves with the new members once the change is in force. Only the leader can do it. It
   * refuses a change that would leave fewer live voters than a majority, and voters that have not caught up, unless
   * `force` gives a reason.
   *
   * @throws NotLeaderError, MembersRefusedError (nothing was done), MembersOutcomeUnknownError
   */
  async changeMembers(request: MembersRequest, options?: ChangeOptions): Promise<MembersView> {
    await this.#membership.changes.change(request, options)
    return this.members()
  }

  /**
   * Transfers the leadership to `to`, or to the most up-to-date voter; resolves with the new leader.
   *
   * @throws NotLeaderError, TransferFailedError: this node continues to lead
   */
  transferLeadership(to?: NodeId): Promise<NodeId> {
    return this.#transfer.transfer(to)
  }

  /**
   * Before a planned stop: waits until the other voters are a majority without this node, at the latest for
   * `timeoutMs`. Does not wait when that protects nothing, as when the whole fleet is being stopped.
   */
  async waitToStop(timeoutMs: number): Promise<StopReason> {
    if (this.#state !== 'running' || this.#removed) return 'safe'
    return await this.#safeStop.wait(timeoutMs)
  }

  /** Transfers the leadership before a planned stop, so that no caller has to wait for an election. Never throws. */
  async handOver(timeoutMs: number): Promise<boolean> {
    if (this.#state !== 'running') return true
    return await isHandedOver(this.#transfer.transfer(), this.#options.clock, timeoutMs)
  }

  /**
   * Checks the hello of a peer (role `peer`). Returns undefined to accept it.
   *
   * Codes: NODE_NOT_MEMBER, NODE_REMOVED, NODE_RUNS_TWICE, NODE_STORE_CHANGED, NODE_STORE_OLD, WRONG_CLUSTER,
   * SHUTTING_DOWN.
   *
   * @param from the peer's `address:port`, for the log
   */
  acceptPeer(hello: Hello, from = 'an address unknown'): undefined | Rejected {
    if (this.#state === 'stopped' || this.#removed)
      return rejectionOf('SHUTTING_DOWN', 'this node is shutting down or was removed; try again later')
    return this.#membership.checkPeer(hello, from)
  }

  /** Takes over a connection that `acceptPeer` accepted; its messages go to Raft. */
  addPeerConnection(connection: Connection): void {
    const { node } = connection.remote
    assert(node !== undefined, 'an accepted peer has an identity')
    this.#links.accept(connection, node.nodeId)
  }

  get appliedIndex(): number {
    return this.#applier.appliedIndex
  }

  status(): DecisionLogStatus {
    const { storeId, bytesOnDisk, spaceLow } = this.#storage
    const { states: peers } = this.#links
    const { status: snapshot } = this.#snapshots
    return { raft: this.#raft.status(), storeId, bytesOnDisk, spaceLow, snapshot, peers, removed: this.#removed }
  }

  async close(): Promise<void> {
    this.#stop()
    await this.#snapshots.stop()
    await this.#storage.close()
  }

  /** Stops everything for good and reports the error to the owner, once. */
  #fail(error: Error): void {
    if (this.#state === 'stopped') return
    this.#stop()
    const { code } = error as { readonly code?: string }
    this.#options.logger.error({ err: error, code }, `this node stops: ${error.message}`)
    this.#options.onFatal(error)
  }

  #stop(): void {
    if (this.#state === 'stopped') return
    this.#state = 'stopped'
    this.#stopParticipating()
    this.#applier.stop()
    void this.#snapshots.stop()
  }

  get #isStopped(): boolean {
    return this.#state === 'stopped'
  }

  /**
   * A group of one can campaign at once, but only after it has applied everything that it knows to be committed
   * (consensus/raft/election.ts). Only then does it know the members for certain.
   */
  #leadAlone(): void {
    if (this.#role === 'follower' && this.#membership.isAlone && !this.#membership.isAloneAmongUnknownPeers)
      this.#driver.tick(2 * electionTimeoutTicksOf(this.#tuning))
  }

  #healthFacts(): HealthFacts {
    const { clock, outside } = this.#options
    return {
      missed: this.#links.missed,
      diskFull: this.#storage.spaceLow,
      wallMs: clock.wallMs(),
      ...(outside?.() ?? { answers: new Map(), clients: 0, clientsMiss: new Map() }),
      stop: this.#safeStop.facts(),
    }
  }

  /**
   * Delays the first election until the members of a new group have connected, or a timeout has passed. Otherwise a
   * majority of new nodes could start a log although a member that is not up yet already has one, and would refuse them
   * (membership.ts). If they did start one, that member must find out before it decides again.
   */
  #awaitPeers(sinceMs: number): void {
    if (this.#state !== 'running' || this.#removed) return
    const { clock, join } = this.#options
    const isNew = join !== true && this.#raft.status().lastIndex === 0
    const waitedMs = clock.monotonicMs() - sinceMs
    const awaitsMembers = isNew && !this.#membership.hasMetAll && waitedMs < MEMBERS_WAIT_MS
    const awaitsUnknownPeers = this.#membership.isAloneAmongUnknownPeers && waitedMs < UNKNOWN_PEERS_WAIT_MS
    if (awaitsMembers || awaitsUnknownPeers) {
      clock.after(PEER_POLL_MS, () => this.#awaitPeers(sinceMs))
      return
    }
    this.#startTicking()
    this.#driver.schedule()
  }

  #startTicking(): void {
    const tickMs = tickMsOf(this.#tuning)
    const ticksMax = Math.ceil(this.#tuning.heartbeatMs / tickMs)
    this.#ticker = new Ticker(this.#options.clock, tickMs, ticksMax, (ticks) => this.#wake(ticks))
    this.#health.start()
  }

  #stopParticipating(): void {
    this.#ticker?.stop()
    this.#ticker = undefined
    this.#health.close()
    this.#driver.stop()
    this.#membership.close()
    this.#reads.refuseAll()
    this.#transfer.close()
    // Callers that wait for their proposals learn that the outcome is unknown here.
    this.#applier.following(undefined)
  }

  /** This node was removed for good. It no longer sends anything to other nodes, but still answers status requests. */
  #leave(): void {
    if (this.#removed || this.#state !== 'running') return
    this.#removed = true
    const error = new NodeRemovedError(this.#options.nodeId)
    this.#options.logger.error({ code: error.code }, error.message)
    this.#leader = undefined
    this.#stopParticipating()
  }

  /** @param ticks since the last call */
  #wake(ticks: number): void {
    this.#driver.schedule()
    if (this.#role !== 'leader') return
    this.#membership.tickLeader(this.#raft.status())
    this.#permitRest()
    if (!this.#membership.isAlone && this.#diskMonitor.tick(ticks)) this.#handOverFromStuckDisk()
  }

  /** For a disk that hangs. A full disk is handled by FleetHealth. */
  #handOverFromStuckDisk(): void {
    const { logger } = this.#options
    const { oldestWriteAgeMs, bytesOnDisk } = this.#storage
    const details = { oldestWriteMs: Math.round(oldestWriteAgeMs), bytesOnDisk }
    logger.warn(details, 'the disk has stalled: transferring the leadership to another node')
    this.#transfer.transfer().then(
      (leader) => logger.info({ leader }, `node ${leader} leads now, because the disk of this node hangs`),
      (error: Error) => logger.warn({ err: error }, `this node still leads, although its disk hangs: ${error.message}`),
    )
  }

  #permitRest(): void {
    const isPermitted = this.#options.isBusy?.() !== true
    if (isPermitted === this.#mayRest) return
    this.#mayRest = isPermitted
    this.#driver.enqueue({ kind: 'permitRest', isPermitted })
  }

  #roleChanged(effect: RoleChange): void {
    const { role, term, leader } = effect
    this.#role = role
    this.#leader = leader
    this.#options.logger.info({ role, term, leader }, `${role} in term ${term}`)
    this.#transfer.roleChanged(effect)
    this.#snapshots.roleChanged(role === 'leader', term)
    if (role !== 'leader') this.#applier.following(leader)
    this.#membership.roleChanged(effect)
  }

  #refused(reason: 'notLeader' | 'backPressure' | 'diskFull'): ProposeResult {
    return { kind: 'refused', reason, leader: this.#leader }
  }
}

function warnOfDamage(logger: Logger, damage: Error): void {
  const { code } = damage as { readonly code?: string }
  const what =
    'this node lost a part of its durable state: it has no vote until the other nodes have sent it what it lacks'
  logger.error({ err: damage, code }, `${what}. ${damage.message}`)
}

function checkMembers({ nodeId, members, network, join }: ReplicaOptions): void {
  const ids = members.map((member) => member.nodeId)
  if (join !== true && !ids.includes(nodeId))
    throw new InvariantError(`node ${nodeId} is missing from the members ${ids.join(', ')}`)
  assert(new Set(ids).size === ids.length, 'each member has its own node id')
  assert((members.length === 1 && join !== true) || network !== undefined, 'a group of several needs a network')
}
