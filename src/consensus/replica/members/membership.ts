import type { NodeId } from '../../../base/index.ts'
import type { Endpoint, HandshakeRejectedError, Hello, NodeIdentity, Rejected } from '../../../protocol/wire/index.ts'
import { FleetSplitError, isSameEndpoint, MemberList, NodeNotMemberError, randomId } from '../../decision-log/index.ts'
import type { RaftEffect, RaftStatus } from '../../raft/index.ts'
import type { NodeContext } from '../node-context.ts'
import type { ReplicaOptions } from '../options.ts'
import type { ConfigurationEffect } from '../raft-driver.ts'
import type { RaftStorage } from '../storage/raft-storage.ts'
import type { PeerRecord } from '../storage/records.ts'
import { MemberChanges } from './member-changes.ts'
import { MovedMembers } from './moved-members.ts'
import { PeerAdmission } from './peer-admission.ts'
import { PeerIdentities } from './peer-identities.ts'
import { PeerLinks } from './peer-links.ts'
import { StoreRefusals } from './store-refusals.ts'

export interface MembershipOptions extends NodeContext {
  readonly replica: ReplicaOptions
  readonly storage: RaftStorage
  readonly hasLostLog: () => boolean
  /** A member reported its health. */
  readonly onHealth: (from: NodeId, facts: string) => void
  /** Called when there may be something to write. */
  readonly schedule: () => void
  /** Called when this node was removed from the group. */
  readonly onRemoved: () => void
}

/**
 * Tracks the members as this node knows them, and derives which nodes it dials, which connections it accepts, and which
 * changes are possible.
 */
export class Membership {
  readonly links: PeerLinks
  readonly changes: MemberChanges
  readonly #options: MembershipOptions
  readonly #nodeId: NodeId
  readonly #identities: PeerIdentities
  readonly #admission: PeerAdmission
  readonly #refusals = new StoreRefusals()
  readonly #moved: MovedMembers
  /** The random number that identifies this run (NodeRun). */
  readonly #incarnation: number
  #members: MemberList
  #role: RaftStatus['role'] = 'follower'
  #state: 'prepared' | 'open' | 'closed' = 'prepared'

  constructor(options: MembershipOptions) {
    const { replica, storage, status, enqueue, onHealth } = options
    this.#options = options
    this.#nodeId = replica.nodeId
    this.#incarnation = randomId(replica)
    this.#members = initialMembers(replica, storage)
    this.#identities = new PeerIdentities(storage.peers)
    this.links = new PeerLinks({
      replica,
      identities: this.#identities,
      identity: () => this.identity(),
      onMessage: (message) => enqueue({ kind: 'receive', message }),
      onHealth,
      onUnreachable: (peer) => enqueue({ kind: 'unreachable', peer }),
      onAccepted: (peer) => this.#acceptedBy(peer),
      onRejected: (peer, error) => this.#rejectedBy(peer, error),
    })
    this.#admission = new PeerAdmission({
      replica,
      identities: this.#identities,
      members: () => this.#members,
      self: () => this.identity(),
      hasLostLog: options.hasLostLog,
      appliedIndex: () => status().lastApplied,
      conflictWith: (node) => this.links.conflictWith(node),
    })
    this.changes = new MemberChanges({
      ...options,
      hasNetwork: replica.network !== undefined,
      members: () => this.#members,
      links: this.links,
      storeIdOf: (nodeId) => this.#storeIdOf(nodeId),
    })
    this.#moved = new MovedMembers({
      replica,
      members: () => this.#members,
      endpointOf: (nodeId) => this.links.endpointOf(nodeId),
      storeIdOf: (nodeId) => this.#storeIdOf(nodeId),
      change: (request) => this.changes.change(request),
    })
  }

  get members(): MemberList {
    return this.#members
  }

  /** True when this node is the only voter. */
  get isAlone(): boolean {
    const { voters, votersOutgoing } = this.#members.configuration
    return voters.length === 1 && voters[0] === this.#nodeId && votersOutgoing.length === 0
  }

  /** The identity that this node sends in hello and welcome. */
  identity(): NodeIdentity {
    const { storage, hasLostLog } = this.#options
    const { storeId, durableIndex } = storage
    const run = { incarnation: this.#incarnation, doubtful: hasLostLog() }
    return { nodeId: this.#nodeId, storeId, durableIndex, run }
  }

  /** Whether every other member has accepted this node. */
  get hasMetAll(): boolean {
    return this.#members.nodeIds.every((nodeId) => nodeId === this.#nodeId || this.links.isConnected(nodeId))
  }

  /**
   * The nodes in this node's configuration that its directory does not know. A peer that it has ever connected to is
   * known: after a restart the entry that added the peer may not be applied yet.
   */
  get unknownPeers(): readonly NodeId[] {
    const members = this.#members
    // A directory that waits to be added knows no member.
    if (members.nodeIds.length === 0) return []
    const { replica, storage } = this.#options
    return replica.members
      .map(({ nodeId }) => nodeId)
      .filter((nodeId) => !members.isMember(nodeId) && !members.isRetired(nodeId) && !storage.peers.has(nodeId))
  }

  /** Whether this node has always been alone, and its configuration now lists others. These may begin a second log. */
  get isAloneAmongUnknownPeers(): boolean {
    const [only, second] = this.#members.nodeIds
    const hasBeenAlone = only === this.#nodeId && second === undefined && this.#options.storage.peers.size === 0
    return hasBeenAlone && this.#members.dismissed.length === 0 && this.unknownPeers.length > 0
  }

  /** Begins to dial the other members. Stops at once if the directory says that this node was removed. */
  open(): void {
    this.#state = 'open'
    this.#dial()
    this.#leaveIfRetired()
  }

  /** Ends all connections and the change in progress. */
  close(): void {
    this.#state = 'closed'
    this.links.close()
    this.changes.close()
  }

  /** Checks the hello of a peer. Returns undefined to accept it. */
  checkPeer(hello: Hello, from: string): Rejected | undefined {
    const objection = this.#admission.check(hello, from)
    if (objection === undefined) this.#options.schedule()
    else if (objection.code === 'NODE_NOT_MEMBER' && hello.node !== undefined) this.#stopBesideSecondLog(hello.node)
    return objection
  }

  configuration(effect: ConfigurationEffect): void {
    if (effect.kind === 'configurationProposed') this.changes.proposed(effect)
    else if (effect.kind === 'configurationRefused') this.changes.refused(effect)
    else this.inForce(this.#members.next(effect))
  }

  /** New members are in force: an entry was applied, or a snapshot installed. */
  inForce(members: MemberList): void {
    const { logger } = this.#options.replica
    const { configuration, index, forcedBecause } = members
    const isNew = index !== this.#members.index
    if (isNew && index > this.#options.storage.recovered.lastIndex) this.#moved.noteChange(this.#members, members)
    this.#members = members
    if (isNew) logger.info({ ...configuration, index, forcedBecause }, `the members are ${members.nodeIds.join(', ')}`)
    for (const [member, { storeId }] of members.details)
      if (storeId !== undefined && member !== this.#nodeId) this.#identities.bind(member, storeId)
    this.changes.inForce(members)
    if (this.#state !== 'open') return
    for (const gone of members.dismissed) this.links.expel(gone)
    this.#dial()
    this.#leaveIfRetired()
  }

  roleChanged({ role, leader }: Extract<RaftEffect, { kind: 'roleChanged' }>): void {
    this.#role = role
    if (role === 'leader') return
    this.changes.leadershipLost(leader)
    if (this.#state === 'open') this.#leaveIfRetired()
  }

  /** A tick on the leader: records which committed entries its followers acknowledged, and their addresses. */
  tickLeader({ followers, commitIndex }: RaftStatus): void {
    this.#moved.review()
    for (const { nodeId, matchIndex, doubtful } of followers)
      if (!doubtful) this.#identities.raise(nodeId, Math.min(matchIndex, commitIndex))
  }

  /** The new records about peers that should be written now. `writes`: whether this turn writes to the log anyway. */
  takePeerRecords(writes: boolean): readonly PeerRecord[] {
    if (!writes && !this.#identities.isUrgent) return []
    return this.#identities.takeUnsaved(this.#options.replica.clock.monotonicMs())
  }

  /** A removed leader continues to lead until its followers know of its removal. */
  #leaveIfRetired(): void {
    if (this.#role !== 'leader' && this.#members.isDismissed(this.#nodeId)) this.#options.onRemoved()
  }

  #dial(): void {
    const { members: contacts, network } = this.#options.replica
    if (network === undefined) return
    const endpoints = new Map<NodeId, Endpoint[]>()
    for (const [nodeId, { host, port }] of this.#members.details) endpoints.set(nodeId, [{ host, port }])
    // Until a node is a member, it relies on the contacts in its configuration file, because the entries that it
    // applies may be outdated. Later the configuration file is the second choice: after all members came back at new
    // addresses, only the file knows these.
    const isMember = this.#members.isMember(this.#nodeId)
    for (const { nodeId, host, port } of contacts) {
      const listed = endpoints.get(nodeId) ?? []
      const isWanted = this.#members.isMember(nodeId) || (!isMember && !this.#members.isDismissed(nodeId))
      if (!isWanted || listed.some((each) => isSameEndpoint(each, { host, port }))) continue
      endpoints.set(nodeId, isMember ? [...listed, { host, port }] : [{ host, port }, ...listed])
    }
    endpoints.delete(this.#nodeId)
    this.links.dial(endpoints)
  }

  #acceptedBy(peer: NodeId): void {
    this.#refusals.acceptedBy(peer)
    this.#options.schedule()
  }

  #rejectedBy(peer: NodeId, error: HandshakeRejectedError): void {
    const { replica, onRemoved, onFatal } = this.#options
    if (error.peerCode === 'NODE_REMOVED') {
      onRemoved()
      return
    }
    if (this.#isSplitOff(error)) {
      onFatal(new NodeNotMemberError(splitOff(peer, this.#nodeId), { cause: error }))
      return
    }
    const contacts = replica.members.map((member) => member.nodeId).filter((nodeId) => nodeId !== this.#nodeId)
    const reason = this.#refusals.refusedBy(peer, error, this.#members.configuration, contacts)
    if (reason !== undefined) onFatal(reason)
  }

  /**
   * Whether this new node was started next to an existing log that does not know it, for example because an operator
   * changed one member to three in the configuration files. With the other new nodes it would be a majority, and start
   * a second log. This applies only while its log is empty: later it belongs to a group, and a single mistaken peer
   * must not stop it.
   */
  #isSplitOff({ peerCode, message }: HandshakeRejectedError): boolean {
    const { replica, status } = this.#options
    // A node that dialled itself has a wrong address in its configuration, and gets the same code.
    const isUnknown = peerCode === 'NODE_NOT_MEMBER' && !message.includes('dialled itself')
    return isUnknown && replica.join !== true && status().lastIndex === 0
  }

  /**
   * The same mistake, seen by the old node: the new nodes started their log while it was down. Only it can detect that.
   */
  #stopBesideSecondLog({ nodeId, durableIndex }: NodeIdentity): void {
    if (durableIndex > 0 && this.isAloneAmongUnknownPeers && this.unknownPeers.includes(nodeId))
      this.#options.onFatal(new FleetSplitError(this.#nodeId, nodeId))
  }

  #storeIdOf(nodeId: NodeId): string | undefined {
    if (nodeId === this.#nodeId) return this.#options.storage.storeId
    return this.links.isConnected(nodeId) ? this.#identities.storeIdOf(nodeId) : undefined
  }
}

function splitOff(peer: NodeId, self: NodeId): string {
  return (
    `node ${peer} has a log that does not know node ${self}, so node ${self} must not begin another one. To join it, delete the new ` +
    `directory of node ${self}, start it with join: true, and add it to the members of node ${peer}`
  )
}

/** The members that a new directory begins with. */
export function bootstrapMembers({ members, join }: ReplicaOptions): MemberList {
  return join === true ? MemberList.empty() : MemberList.bootstrap(members)
}

/** The members at the last applied entry: from the directory or, if that is new, from the options. */
function initialMembers(options: ReplicaOptions, { configuration, recovered }: RaftStorage): MemberList {
  if (configuration === undefined) return bootstrapMembers(options)
  return MemberList.from({ ...configuration, index: recovered.lastApplied })
}
