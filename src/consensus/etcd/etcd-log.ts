import { assert, CodecError, type NodeId, sleep, toError } from '../../base/index.ts'
import type { LogIndex, Term } from '../../protocol/index.ts'
import {
  type Connection,
  type Hello,
  type NodeIdentity,
  PROTOCOL_MINOR,
  type Rejected,
} from '../../protocol/wire/index.ts'
import type { MembersView, StopReason } from '../decision-log/index.ts'
import {
  Applier,
  type DecisionLogHandler,
  type DecisionLogStatus,
  type FleetLog,
  isHandedOver,
  MemberList,
  NodeRunsTwiceError,
  NotLeaderError,
  ProposalTooLargeError,
  type ProposeResult,
  ReadBarriers,
  randomId,
  SnapshotStream,
  TransferFailedError,
} from '../decision-log/index.ts'
import { EtcdClient } from './client/client.ts'
import { GrpcError } from './client/grpc-error.ts'
import { Continuity } from './continuity.ts'
import { awaitSuccessor, removeLeader, runForLeader } from './election.ts'
import { EtcdLogDamagedError, EtcdLogUnsupportedError } from './errors.ts'
import { FailureReporter } from './failure-reporter.ts'
import { FencedLeadership } from './fenced-leadership.ts'
import { Keys } from './keys.ts'
import { LeaderMonitor } from './leader-monitor.ts'
import { createLeaderState, guardRollback, type LeaderState } from './leader-state.ts'
import { LeaseSession } from './lease-session.ts'
import { EtcdLogReader, type LogView } from './log-reader.ts'
import { BATCH_BYTES_MAX } from './log-writer.ts'
import type { EtcdLogOptions } from './options.ts'
import { type ReadPage, readSnapshot } from './snapshot-reader.ts'
import { addressesOf, type FleetFacts, raftStatusOf, viewFleet } from './status-views.ts'
import { type KnownLeader, readHead, type SnapshotManifest } from './values.ts'

/** The delay before a retry when etcd has failed to respond. */
const RETRY_MS = 100
/** After its own leadership has ended, a coordinator lets the others campaign first for this long. */
const ABSTENTION_MS = 200
const POLL_MS = 10

/**
 * The decision log in etcd. The coordinators keep nothing on disk: one of them leads, because it created the leader's
 * key, and appends; the others watch.
 *
 * Safety rests on the fence in `FencedLeadership`, not on the lease. The lease only determines when the next
 * coordinator may campaign.
 */
export class EtcdLog implements FleetLog {
  readonly #options: EtcdLogOptions
  readonly #client: EtcdClient
  readonly #keys: Keys
  readonly #continuity: Continuity
  readonly #session: LeaseSession
  readonly #reader: EtcdLogReader
  readonly #applier: Applier
  readonly #reads = new ReadBarriers()
  readonly #monitor: LeaderMonitor
  readonly #failures: FailureReporter
  readonly #peers = new Set<Connection>()
  #handler: DecisionLogHandler | undefined
  #leader: NodeId | undefined
  #term = 0
  #leaderState: LeaderState | undefined
  #following: AbortController | undefined
  /** How long to wait before campaigning when there is next no leader. */
  #abstentionMs = 0
  #isReading = false
  #isFull = false
  #isClosed = false
  #loop: Promise<void> | undefined

  constructor(options: EtcdLogOptions) {
    const { clock, later, nodeId, address } = options
    this.#options = options
    this.#keys = new Keys(options.prefix)
    this.#failures = new FailureReporter(options)
    // Coordinators begin with different members of etcd, which divides the load.
    this.#client = new EtcdClient(options, clock, { firstEndpoint: nodeId })
    const store = { client: this.#client, keys: this.#keys }
    this.#continuity = new Continuity({
      ...options,
      ...store,
      onRollback: () => this.#interrupt('the log in etcd was rolled back'),
      onFatal: (error) => this.#fail(error),
    })
    this.#session = new LeaseSession({
      ...store,
      continuity: this.#continuity,
      clock,
      self: { node: nodeId, address, run: randomId(options), protocolMinor: PROTOCOL_MINOR },
      ttlSeconds: options.leaseSeconds,
      newLeaseId: () => randomId(options),
      onLost: (why) => {
        if (!this.#isClosed) this.#failures.leaseLost(this.#client.timeout.slowestMs)
        this.#interrupt(`its lease is lost: ${why}`)
      },
      onDuplicate: () => this.#fail(new NodeRunsTwiceError(nodeId)),
      onLeader: (key, revision) => this.#leaderState?.leadership.noteKey(key, revision),
    })
    this.#monitor = new LeaderMonitor({
      network: options.network,
      tls: options.fleetTls,
      clock,
      seed: nodeId,
      clusterId: options.clusterId,
      identity: () => this.identity(),
      onGone: (leader) => void this.#depose(leader),
    })
    this.#applier = new Applier({
      clock,
      later,
      applied: { index: 0 as LogIndex, term: 0 as Term },
      members: MemberList.bootstrap(options.members),
      onProgress: () => this.#leaderState?.taker.check(),
      onFatal: (error) => this.#fail(error),
    })
    this.#reader = new EtcdLogReader({
      ...store,
      continuity: this.#continuity,
      onEntries: (entries) => this.#applier.push(entries),
      install: (manifest, readPage) => this.#install(manifest, readPage),
      whenRoom: () => this.#whenRoom(),
    })
  }

  async start(handler: DecisionLogHandler): Promise<void> {
    assert(this.#handler === undefined, 'a log is started once')
    this.#handler = handler
    this.#applier.start(handler)
    this.#loop = this.#run()
  }

  propose(payload: Uint8Array): ProposeResult {
    const leaderState = this.#activeLeaderState
    if (leaderState === undefined) return { kind: 'refused', reason: 'notLeader', leader: this.#otherLeader }
    if (payload.length > BATCH_BYTES_MAX) throw new ProposalTooLargeError(payload.length, BATCH_BYTES_MAX)
    const leader = this.#options.nodeId
    if (this.#isFull) return { kind: 'refused', reason: 'diskFull', leader }
    return leaderState.writer.add(payload) ? { kind: 'accepted' } : { kind: 'refused', reason: 'backPressure', leader }
  }

  readBarrier(): Promise<void> {
    if (this.#isClosed || this.#handler === undefined) return Promise.reject(new NotLeaderError(undefined))
    const read = this.#reads.add()
    if (!this.#isReading) {
      this.#isReading = true
      this.#options.later(() => void this.#read())
    }
    return read
  }

  status(): DecisionLogStatus {
    const { clock, nodeId } = this.#options
    const newest = this.#leaderState?.taker.newest ?? this.#reader.newest
    const facts = this.#facts()
    return {
      raft: raftStatusOf(facts),
      storeId: this.#continuity.storeId,
      bytesOnDisk: this.#reader.live.bytes + (newest?.bytes ?? 0),
      spaceLow: this.#isFull,
      removed: false,
      snapshot: newest && {
        index: newest.index,
        term: newest.term,
        bytes: newest.bytes,
        ageMs: Math.max(0, clock.wallMs() - newest.takenAtMs),
      },
      peers: viewFleet(facts).members.flatMap(({ nodeId: peer, address = '', connected }) =>
        peer === nodeId ? [] : [{ nodeId: peer, address, connected }],
      ),
    }
  }

  get appliedIndex(): number {
    return this.#applier.appliedIndex
  }

  get leader(): NodeId | undefined {
    return this.#leader
  }

  /**
   * The protocol's minor version of each other coordinator that runs or is listed in `members`. For one that is not
   * running, the last one that this process saw, if any. It is read when a leadership begins, and with each lease
   * renewal.
   */
  memberMinors(): readonly (number | undefined)[] {
    const peers = [...addressesOf(this.#facts()).keys()].filter((node) => node !== this.#options.nodeId)
    return peers.map((node) => this.#session.minorOf(node))
  }

  identity(): NodeIdentity {
    const { nodeId } = this.#options
    return { nodeId, storeId: this.#continuity.storeId, durableIndex: this.#reader.lastIndex }
  }

  /** The configured coordinators and the running ones. */
  members(): MembersView {
    return viewFleet(this.#facts())
  }

  addressOf(nodeId: NodeId): string | undefined {
    return addressesOf(this.#facts()).get(nodeId)
  }

  /** @throws EtcdLogUnsupportedError always */
  changeMembers(): Promise<MembersView> {
    return Promise.reject(
      new EtcdLogUnsupportedError(
        'this fleet keeps its log in etcd, so its coordinators do not vote and need not be added or removed. To add one, start it with the same log.prefix and a node id of its own; to remove one, stop it. Then update members in the configuration files',
      ),
    )
  }

  /**
   * Gives up the leadership; the first other coordinator that notices takes it.
   *
   * @throws NotLeaderError, TransferFailedError when no other coordinator took over, EtcdLogUnsupportedError with a
   * target
   */
  async transferLeadership(to?: NodeId): Promise<NodeId> {
    const leaderState = this.#activeLeaderState
    if (leaderState === undefined) throw new NotLeaderError(this.#otherLeader)
    if (to !== undefined) {
      throw new EtcdLogUnsupportedError(
        'this fleet keeps its log in etcd, where the first coordinator to notice takes over, so none can be chosen. Leave out the node',
      )
    }
    const others = this.members().members.filter(
      ({ nodeId, alive }) => alive === true && nodeId !== this.#options.nodeId,
    )
    if (others.length === 0) throw new TransferFailedError('alone')
    // Drain first, so that no caller is left with an unknown outcome.
    await leaderState.writer.drain()
    // The others get as much time as a member of etcd gets for an answer.
    if (this.#leaderState === leaderState) this.#abstentionMs = this.#client.timeout.ms
    leaderState.leadership.end('it hands over')
    return await awaitSuccessor({
      ...this.#options,
      term: leaderState.leadership.term,
      current: () => ({ leader: this.#otherLeader ?? (this.#activeLeaderState && this.#leader), term: this.#term }),
      isClosed: () => this.#isClosed,
    })
  }

  /** Gives up the leadership before a planned stop, so that no caller has to wait for the lease. Never throws. */
  handOver(timeoutMs: number): Promise<boolean> {
    return isHandedOver(this.transferLeadership(), this.#options.clock, timeoutMs)
  }

  /** One coordinator is enough to decide, so this one may stop at once. It is `pointless` to wait when it is alone. */
  async waitToStop(): Promise<StopReason> {
    return this.members().members.filter(({ alive }) => alive === true).length > 1 ? 'safe' : 'pointless'
  }

  /** Accepts the coordinators that follow the same log. They notice at once when this process ends. */
  acceptPeer({ node }: Hello): undefined | Rejected {
    if (node?.storeId === this.#continuity.storeId) return undefined
    const message = 'this coordinator keeps its log in etcd, and yours keeps another one; give all of them the same log'
    return { kind: 'rejected', code: 'WRONG_LOG', message }
  }

  /** Nothing is sent over the connection. The peer only watches for it to close. */
  addPeerConnection(connection: Connection): void {
    connection.onMessage = () => {}
    this.#peers.add(connection)
    connection.onClose = () => this.#peers.delete(connection)
  }

  /** The current state as the bytes of a snapshot, for backups. @throws NotLeaderError when etcd does not answer */
  async streamSnapshot(): Promise<SnapshotStream> {
    await this.readBarrier()
    return new SnapshotStream(this.#applier.freeze(), this.#options)
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#follow(undefined)
    this.#isClosed = true
    this.#interrupt('this coordinator stops')
    this.#reads.refuseAll()
    this.#applier.stop()
    for (const peer of this.#peers) peer.close('this coordinator stops')
    // Deletes this coordinator's keys, so that the others need not wait for its lease to expire.
    await this.#session.close().catch(() => undefined)
    this.#client.close()
    await this.#loop
  }

  #facts(): FleetFacts {
    const newest = this.#leaderState?.taker.newest ?? this.#reader.newest
    return {
      nodeId: this.#options.nodeId,
      members: this.#options.members,
      running: this.#session.nodes,
      leader: this.#leader,
      isLeading: this.#applier.isLeading,
      term: this.#term,
      lastIndex: this.#reader.lastIndex,
      appliedIndex: this.#applier.appliedIndex,
      baseIndex: newest?.index ?? 0,
      waitingBytes: this.#leaderState?.writer.waitingBytes ?? 0,
    }
  }

  /** Undefined unless this coordinator may decide now. */
  get #activeLeaderState(): LeaderState | undefined {
    // This checks the lease too: after a pause of the process, it may run before any timer.
    const mayLead = this.#applier.isLeading && this.#session.lease !== undefined
    return mayLead && this.#leaderState?.leadership.isOver === false ? this.#leaderState : undefined
  }

  get #otherLeader(): NodeId | undefined {
    return this.#leader === this.#options.nodeId ? undefined : this.#leader
  }

  /** Follows the log, and leads whenever there is no leader, until the log is closed. */
  async #run(): Promise<void> {
    while (!this.#isClosed) {
      try {
        await this.#continuity.identify()
        await this.#session.open()
        const view = await this.#reader.catchUp()
        this.#failures.answered()
        this.#follow(view.leader)
        const isOwn = view.leader?.node === this.#options.nodeId
        // A key of this node's own is from an earlier run, or from an attempt whose answer was lost.
        if (view.leader !== undefined && isOwn) await removeLeader(this.#client, this.#keys, view.leader.createRevision)
        else if (view.leader === undefined && this.#abstentionMs === 0) await this.#campaign()
        else if (await this.#watch(view)) await this.#campaign()
      } catch (error) {
        await this.#failed(error)
      }
    }
  }

  /** Follows the leader, or waits out the abstention if there is none. @returns true when a leader's key is gone */
  async #watch(view: LogView): Promise<boolean> {
    // Without a lease this coordinator could not take over.
    if (this.#session.lease === undefined) return false
    const following = new AbortController()
    this.#following = following
    if (view.leader === undefined) this.#options.clock.after(this.#abstentionMs, () => following.abort())
    this.#abstentionMs = 0
    return (await this.#reader.follow(view, (leader) => this.#follow(leader), following.signal)) === 'noLeader'
  }

  /** Tries to become the leader, and leads until that ends. */
  async #campaign(): Promise<void> {
    const { lease } = this.#session
    if (this.#isClosed || lease === undefined) return
    const { nodeId, address, clock } = this.#options
    const store = { client: this.#client, keys: this.#keys }
    const candidate = { node: nodeId, address, leadership: randomId(this.#options) }
    const term = await runForLeader(this.#client, this.#keys, candidate, lease)
    if (term === undefined) return
    // From now on only this coordinator appends. So this reads everything before its term.
    const view = await this.#reader.catchUp()
    // The lease may have ended meanwhile, by `close` too, and nothing would end a leadership that begins afterwards.
    if (this.#session.lease !== lease || view.leader?.leadership !== candidate.leadership) return
    const leadership = new FencedLeadership({ ...store, clock, term, candidate })
    const onSpace = (isFull: boolean): void => this.#noteSpace(isFull)
    const parts = { ...this.#options, ...store, leadership, applier: this.#applier, reader: this.#reader, onSpace }
    await this.#lead(createLeaderState(parts, view), view)
  }

  async #lead(leaderState: LeaderState, { mark }: LogView): Promise<void> {
    const { leadership } = leaderState
    const { logger, nodeId } = this.#options
    this.#leaderState = leaderState
    // An election is a write, so there is room again. No append could detect that, because proposals are refused
    // meanwhile.
    this.#isFull = false
    try {
      if (mark?.guardedAtMs === 0) await guardRollback(leaderState, this.#keys, mark, this.#options)
      // `memberMinors` must be up to date before anything is decided.
      await this.#session.refresh()
      if (!leadership.isOver) {
        this.#leader = nodeId
        this.#term = leadership.term
        this.#applier.pushLeading(leadership.term as Term)
      }
      const why = await leadership.ended
      if (!this.#isClosed) logger.warn({ term: leadership.term }, `this coordinator stops leading: ${why}`)
    } finally {
      leadership.end('it failed')
      this.#leaderState = undefined
      this.#follow(undefined)
    }
    if (this.#isClosed) return
    this.#abstentionMs ||= ABSTENTION_MS
    await removeLeader(this.#client, this.#keys, leadership.term)
  }

  /** Removes the key of a leader whose process is gone. */
  async #depose({ node, createRevision }: KnownLeader): Promise<void> {
    this.#options.logger.info({ node, term: createRevision }, 'the leader’s process is gone')
    // If this fails, the key disappears when its lease expires.
    await removeLeader(this.#client, this.#keys, createRevision).catch(() => undefined)
  }

  #follow(leader: KnownLeader | undefined): void {
    if (this.#isClosed) return
    this.#leader = leader?.node
    this.#term = leader?.createRevision ?? this.#term
    if (this.#otherLeader !== undefined) this.#isFull = false
    this.#monitor.watch(this.#otherLeader === undefined ? undefined : leader)
    this.#applier.following(this.#otherLeader)
  }

  async #install(manifest: SnapshotManifest, readPage: ReadPage): Promise<void> {
    const restoring = this.#handler!.restore()
    await readSnapshot(readPage, this.#keys, manifest, (content) => restoring.add(content))
    if (this.#isClosed) return
    const position = { index: manifest.index as LogIndex, term: manifest.term as Term }
    this.#applier.replace(position, MemberList.bootstrap(this.#options.members), () => restoring.finish())
  }

  /** Serves the waiting reads. Each waits until the log as of its request has been applied. */
  async #read(): Promise<void> {
    for (let read = this.#reads.takeBatch(); read !== undefined; read = this.#reads.takeBatch()) {
      const id = read
      try {
        const { head, leader, revision } = await this.#continuity.read()
        const leadership = this.#leaderState?.leadership
        leadership?.noteKey(leader, revision)
        if (leadership?.isOver === true) throw new NotLeaderError(undefined)
        const { index } = readHead(head?.value)
        this.#applier.whenApplied(index as LogIndex, () => this.#reads.resolve(id))
      } catch {
        this.#reads.refuse(id, this.#otherLeader)
      }
    }
    this.#isReading = false
  }

  /** Resolves when the state machine takes more entries, or the log is closed: a stopped one never has room again. */
  async #whenRoom(): Promise<void> {
    while (!this.#applier.hasRoom && !this.#isClosed) await sleep(this.#options.clock, POLL_MS)
  }

  /** Interrupts the main loop, whether it is leading or following. */
  #interrupt(why: string): void {
    this.#leaderState?.leadership.end(why)
    this.#following?.abort()
  }

  #noteSpace(isFull: boolean): void {
    if (isFull && !this.#isFull) this.#failures.full()
    this.#isFull = isFull
  }

  async #failed(error: unknown): Promise<void> {
    if (this.#isClosed) return
    if (error instanceof CodecError) return this.#fail(new EtcdLogDamagedError(this.#options.prefix, error))
    if (!(error instanceof GrpcError)) return this.#fail(toError(error))
    this.#failures.failed(error)
    if (error.reason === 'noSpace') this.#noteSpace(true)
    // The leader's lease may have ended like this one, so what this coordinator knows about the leader is stale.
    if (this.#session.lease === undefined) this.#follow(undefined)
    await sleep(this.#options.clock, RETRY_MS)
  }

  #fail(error: Error): void {
    if (this.#isClosed) return
    this.#options.logger.error({ err: error }, `this coordinator stops: ${error.message}`)
    void this.close()
    this.#options.onFatal(error)
  }
}
