import {
  type Address,
  type Clock,
  type ClusterId,
  type Logger,
  type NodeId,
  parseAddress,
  warn,
} from '../../base/index.ts'
import type { WaitListener } from '../../protocol/index.ts'
import {
  type Connection,
  HandshakeRejectedError,
  type Hello,
  helloOf,
  isAccessDenied,
  type LeaderHint,
  Link,
  logReloads,
  type Message,
  type Network,
  type PeerRole,
  RejectionCode,
  type ServerMessage,
  type TlsOptions,
  type Welcome,
} from '../../protocol/wire/index.ts'
import { UnconfiguredDatabases } from './unconfigured-databases.ts'

export interface CoordinatorConnectionsOptions {
  readonly addresses: readonly Address[]
  readonly tls: TlsOptions | undefined
  readonly token?: string | undefined
  readonly name: string
  /** The role in the handshake. Default `client`. */
  readonly role?: Exclude<PeerRole, 'peer'>
  /** Default: the cluster of the first coordinator that answers. */
  readonly clusterId: ClusterId | undefined
  readonly network: Network
  readonly clock: Clock
  readonly random: () => number
  readonly logger: Logger
}

/** Events of the connections. */
export interface CoordinatorEvents {
  /** The first coordinator has answered. */
  onCluster(clusterId: ClusterId): void
  /** A coordinator has answered, leader or not. */
  onUp(connection: Connection): void
  /** The connection to the leader has changed; undefined when no leader is known. */
  onLeader(connection: Connection | undefined): void
  /** The connected leader has confirmed that it leads. From now on it processes ACKs. */
  onServing(connection: Connection): void
  /** The coordinators have just refused this process's certificate or token, so waiting for a leader is pointless. */
  onDenied(error: Error): void
  /** A request was answered. */
  onReply(message: ServerMessage, connection: Connection): void
  /** A participant got PREPARE, a decision or a question. It answers over the same connection. */
  onOrder(order: ParticipantOrder, connection: Connection): void
  /** Receives the messages of the leader's deadlock detection. */
  readonly waits: WaitListener
}

/** Messages that a coordinator sends to a participant without a request. */
export type ParticipantOrder = Extract<ServerMessage, { kind: 'prepare' | 'decision' | 'askInDoubt' }>

const REPLIES: ReadonlySet<Message['kind']> = new Set(['outcome', 'claimed', 'refused', 'adminResult'])

/** Maximum number of coordinators to dial, so that a faulty one can't make this process dial any number of addresses. */
const MEMBERS_MAX = 16

const UNCONFIGURED_ADVICE =
  'Add it to `resources` in the configuration of every coordinator, or enlist it under the name that it has there.'

/** After how many misses in a row to report a leader. Followers still name a leader that has just died, so one miss is no proof. */
const MISSES_UNTIL_REPORT = 3

/** A coordinator, or an address at which one is expected. */
interface Member {
  readonly address: string
  readonly isSeed: boolean
  link: Link
  connection: Connection | undefined
  nodeId: NodeId | undefined
  lastError: Error | undefined
  /** Its refusal of the credentials was logged, and it has not accepted them since. */
  isDenialLogged?: boolean
}

/**
 * Keeps connections to all coordinators, and knows which of them leads.
 *
 * A connection to each coordinator, not only to the leader, makes a failover short: the survivors send the new leader's name over an
 * open connection, and the client sends its requests over another open one. An idle connection costs a heartbeat a second.
 */
export class CoordinatorConnections {
  readonly #options: CoordinatorConnectionsOptions
  readonly #events: CoordinatorEvents
  readonly #members = new Map<string, Member>()
  readonly #unconfigured: UnconfiguredDatabases
  #clusterId: ClusterId | undefined
  /** The leader that a coordinator named last. If the hint is outdated, that node refuses requests and names another one. */
  #leader: LeaderHint | undefined
  #active: Connection | undefined
  /** The leader that had no connection at the last calls of `reportMissedLeader`, and the number of these calls. */
  #missed: { readonly nodeId: NodeId | undefined; readonly times: number } = { nodeId: undefined, times: 0 }
  #isClosed = false

  constructor(options: CoordinatorConnectionsOptions, events: CoordinatorEvents) {
    const { tls, logger } = options
    this.#options = tls === undefined ? options : { ...options, tls: logReloads(tls, logger) }
    this.#events = events
    this.#unconfigured = new UnconfiguredDatabases(options.logger, UNCONFIGURED_ADVICE)
    this.#clusterId = options.clusterId
  }

  /** Starts to connect. */
  start(): void {
    for (const { host, port } of this.#options.addresses) this.#add(formatAddress(host, port), { host, port }, true)
  }

  /** Dials every missing coordinator at once, because a caller waits. */
  dialNow(): void {
    for (const member of this.#members.values()) if (member.connection === undefined) member.link.hurry()
  }

  /**
   * Reports to the connected coordinators that this process can't reach the leader that they name. Call it while requests wait. A leader
   * that the other coordinators reach hands over when more applications miss it than reach it.
   */
  reportMissedLeader(): void {
    const nodeId = this.#active === undefined ? this.#leader?.nodeId : undefined
    this.#missed = { nodeId, times: nodeId === this.#missed.nodeId ? this.#missed.times + 1 : 1 }
    const isClient = (this.#options.role ?? 'client') === 'client'
    if (nodeId === undefined || !isClient || this.#missed.times < MISSES_UNTIL_REPORT) return
    const json = JSON.stringify({ node: nodeId })
    for (const { connection } of this.#members.values())
      connection?.send({ kind: 'admin', requestId: 0, method: 'leader.missed', json })
  }

  /** Notes the leader that a coordinator named; undefined when it knows none. */
  noteLeader(hint: LeaderHint | undefined, from: Connection): void {
    if (hint === undefined) {
      if (from === this.#active) this.#setLeader(undefined)
    } else this.#setLeader(hint)
  }

  /** The open connections to coordinators. */
  *connections(): Iterable<Connection> {
    for (const { connection } of this.#members.values()) if (connection !== undefined) yield connection
  }

  /** Describes each connection, for the error of a request that no leader answered. */
  describe(): string {
    const parts = [...this.#members.values()].map((member) => `${member.address}: ${stateOf(member, this.#active)}`)
    return parts.length === 0 ? 'not connected yet' : parts.join('; ')
  }

  /** The last error of a coordinator that is not connected. */
  get lastError(): Error | undefined {
    for (const { connection, lastError } of this.#members.values()) {
      if (connection === undefined && lastError !== undefined) return lastError
    }
    return undefined
  }

  close(): void {
    this.#isClosed = true
    for (const member of this.#members.values()) member.link.close('the client closed')
    this.#members.clear()
    this.#active = undefined
  }

  #add(key: string, { host, port }: Address, isSeed: boolean): Member | undefined {
    const known = this.#members.get(key)
    if (known !== undefined || this.#members.size >= MEMBERS_MAX) return known
    const { network, clock, random, tls } = this.#options
    const link = new Link({
      network,
      host,
      port,
      tls,
      clock,
      seed: Math.floor(random() * 2 ** 32),
      hello: () => this.#hello(),
      onUp: (connection) => this.#up(member, connection),
      onDown: (error) => this.#down(member, error),
      onMessage: (message) => this.#receive(member, message),
    })
    const member: Member = {
      address: key,
      isSeed,
      link,
      connection: undefined,
      nodeId: undefined,
      lastError: undefined,
    }
    this.#members.set(key, member)
    return member
  }

  #hello(): Hello {
    const { role = 'client', name, token } = this.#options
    return helloOf({ role, name, token, clusterId: this.#clusterId })
  }

  #up(member: Member, connection: Connection): void {
    const welcome = connection.remote as Welcome
    if (!this.#isOurs(member, welcome)) return
    member.connection = connection
    member.nodeId = welcome.node.nodeId
    member.lastError = undefined
    member.isDenialLogged = false
    if (this.#dropDuplicate(member)) return
    this.#events.onUp(connection)
    if (welcome.leader !== undefined) this.#setLeader(welcome.leader)
    else if (this.#leader?.nodeId === member.nodeId) this.#setLeader(undefined)
    else this.#refresh()
  }

  #isOurs(member: Member, welcome: Welcome): boolean {
    if (this.#clusterId === undefined) {
      this.#clusterId = welcome.clusterId
      this.#events.onCluster(welcome.clusterId)
    }
    if (welcome.clusterId === this.#clusterId) return true
    // The configured addresses belong to different clusters: use the first one's, and send nothing to the other.
    const message = `${member.address} belongs to cluster "${welcome.clusterId}", the others to "${this.#clusterId}"; check the addresses`
    member.lastError = new HandshakeRejectedError(RejectionCode.wrongCluster, message)
    this.#options.logger.error({ address: member.address }, message)
    member.link.close('another cluster')
    return false
  }

  /** Drops a second connection to the same coordinator (by name and by IP address). Configured addresses stay. */
  #dropDuplicate(member: Member): boolean {
    for (const other of this.#members.values()) {
      if (other === member || other.nodeId !== member.nodeId || other.connection === undefined) continue
      const surplus = member.isSeed ? other : member
      if (surplus.isSeed) continue
      surplus.link.close('connected twice')
      surplus.connection = undefined
      this.#members.delete(surplus.address)
      this.#refresh()
      return surplus === member
    }
    return false
  }

  #down(member: Member, error: Error): void {
    member.connection = undefined
    member.lastError = error
    this.#options.logger.debug({ address: member.address, err: error }, 'no connection to a coordinator')
    this.#refresh()
    if (!isAccessDenied(error)) return
    const { address } = member
    if (member.isDenialLogged !== true) warn(this.#options.logger, { address }, `${address}: ${error.message}`)
    member.isDenialLogged = true
    if (this.#isLockedOutBy(member)) this.#events.onDenied(error)
  }

  /** One follower's refusal is not enough, because its access rules may be outdated. */
  #isLockedOutBy(refusing: Member): boolean {
    if (this.#active !== undefined) return false
    const leader = this.#leader
    if (leader !== undefined && (leader.nodeId === refusing.nodeId || leader.address === refusing.address)) return true
    const errors = [...this.#members.values()].map(({ lastError }) => lastError)
    return errors.every((error) => error !== undefined) || errors.filter(isAccessDenied).length > errors.length / 2
  }

  #receive(member: Member, message: Message): void {
    const { connection } = member
    if (connection === undefined) return
    if (REPLIES.has(message.kind)) {
      this.#events.onReply(message as ServerMessage, connection)
    } else if (message.kind === 'prepare' || message.kind === 'decision' || message.kind === 'askInDoubt') {
      this.#events.onOrder(message, connection)
    } else if (message.kind === 'deadlock') {
      this.#events.waits.condemned(message)
    } else if (message.kind === 'unconfigured') {
      this.#unconfigured.warnAbout(message.databases, message.configured)
    } else if (message.kind === 'leader') {
      const wasActive = connection === this.#active
      this.noteLeader(message.leader, connection)
      const isItself = message.leader?.nodeId === member.nodeId
      if (isItself && wasActive && connection === this.#active) this.#events.onServing(connection)
    }
  }

  #setLeader(hint: LeaderHint | undefined): void {
    this.#leader = hint
    if (hint !== undefined && this.#memberOf(hint.nodeId) === undefined) {
      const address = parseAddress(hint.address)
      if (address !== undefined) this.#add(hint.address, address, false)?.link.hurry()
    }
    this.#refresh()
  }

  #memberOf(nodeId: NodeId): Member | undefined {
    for (const member of this.#members.values()) {
      if (member.nodeId === nodeId && member.connection !== undefined) return member
    }
    return undefined
  }

  #refresh(): void {
    if (this.#isClosed) return
    const active = this.#leader === undefined ? undefined : this.#memberOf(this.#leader.nodeId)?.connection
    if (active === this.#active) return
    this.#active = active
    this.#events.onLeader(active)
  }
}

function formatAddress(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

function stateOf({ connection, lastError }: Member, leader: Connection | undefined): string {
  if (connection !== undefined && leader === undefined) return 'connected, but it names no leader that can be reached'
  if (connection !== undefined) return connection === leader ? 'connected, and it leads' : 'connected'
  return lastError?.message ?? 'connecting'
}
